// Command run offers the harness to shell scripts:
//
//	go run ./test/harness/run COMMAND [ARGUMENT...]
//
// Without arguments, it lists its commands. Each is documented in its file.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

var errUsage = errors.New("wrong arguments")

var commands = []struct {
	name, usage string
	run         func(ctx context.Context, args []string) error
}{
	{"port", "", port},
	{"released", "COMMIT", released},
	{"store", "s3|delayed DIR", store},
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := errUsage
	for _, c := range commands {
		if len(os.Args) > 1 && os.Args[1] == c.name {
			err = c.run(ctx, os.Args[2:])
		}
	}
	stop()
	if err == nil {
		return
	}
	if errors.Is(err, errUsage) {
		for _, c := range commands {
			fmt.Fprintln(os.Stderr, "usage: run", c.name, c.usage)
		}
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, "harness:", err)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(max(1, exit.ExitCode()))
	}
	os.Exit(1)
}
