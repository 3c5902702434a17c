package main

import (
	"context"
	"fmt"
	"strings"

	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

// store runs an S3 server with its objects below a directory, until it is interrupted. It prints the location of the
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
	fmt.Printf("# %s\nexport %s\n", s.Location, strings.Join(s.Env, " "))
	<-ctx.Done()
	return nil
}
