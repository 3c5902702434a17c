package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

// store runs a store's server with its files below a directory, until it is interrupted. It prints the location of the
// store, and the environment for its clients.
func store(ctx context.Context, args []string) error {
	if len(args) != 2 || args[0] == "dir" {
		return errUsage
	}
	s, err := harness.StartStore(ctx, harness.StoreOptions{Kind: args[0], Dir: args[1], Delays: delayed.S3()})
	if err != nil {
		return err
	}
	defer s.Kill()
	fmt.Printf("# %s\nexport '%s'\n", s.Location, strings.Join(s.Env, "' '"))
	<-ctx.Done()
	return nil
}

// withStore runs a command beside a temporary server. The command gets the settings for that server, and the
// location of the store in OTTLA_TEST_STORE.
func withStore(ctx context.Context, args []string) error {
	if len(args) < 2 || args[0] == "dir" {
		return errUsage
	}
	dir, err := os.MkdirTemp("", "ottla-store-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := harness.StartStore(ctx, harness.StoreOptions{Kind: args[0], Dir: dir, Delays: delayed.S3()})
	if err != nil {
		return err
	}
	defer s.Kill()
	cmd := exec.CommandContext(ctx, args[1], args[2:]...)
	cmd.Env = append(os.Environ(), "OTTLA_TEST_STORE="+s.Location)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
