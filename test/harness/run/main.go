// Command run offers the harness to shell scripts:
//
//	test/harness/run.sh COMMAND [ARGUMENT...]
//
// Without arguments, it lists its commands. Each is documented at its function.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"ottla/test/harness"
)

var errUsage = errors.New("wrong arguments")

var commands = []struct {
	name, usage string
	run         func(ctx context.Context, args []string) error
}{
	{"with", "BINARY [KEY=VALUE...] -- COMMAND...", with},
	{"ottla", "BINARY DIR [KEY=VALUE...]", startOttla},
	{"kafka", "VERSION DIR HEAP [KEY=VALUE...]", startKafka},
	{"skip-ids", "DIR NEXT", skipIDs},
	{"resume", "DIR", withArgument(resume)},
	{"stop", "DIR", withArgument(stop)},
	{"kill", "DIR", withArgument(kill)},
	{"keep", "DIR (internal)", withArgument(keep)},
	{"port", "", port},
	{"store", "s3|delayed|gcs|azure DIR", store},
	{"with-store", "s3|delayed|gcs|azure COMMAND...", withStore},
	{"certificates", "DIR", withArgument(certificates)},
	{"classpath", "VERSION", printing(harness.KafkaClassPath)},
	{"released", "VERSION|COMMIT", printing(harness.Released)},
}

func withArgument(f func(context.Context, string) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		if len(args) != 1 {
			return errUsage
		}
		return f(ctx, args[0])
	}
}

func printing(f func(context.Context, string) (string, error)) func(context.Context, []string) error {
	return withArgument(func(ctx context.Context, arg string) error {
		result, err := f(ctx, arg)
		if err == nil {
			fmt.Println(result)
		}
		return err
	})
}

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := errUsage
	for _, c := range commands {
		if len(os.Args) > 1 && os.Args[1] == c.name {
			err = c.run(ctx, os.Args[2:])
		}
	}
	cancel()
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
