package main

import (
	"context"
	"fmt"

	"ottla/test/harness"
)

// released prints the path of the binary of an earlier commit, which it builds if necessary.
func released(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return errUsage
	}
	binary, err := harness.Released(ctx, args[0])
	if err == nil {
		fmt.Println(binary)
	}
	return err
}
