package main

import (
	"context"
	"fmt"

	"ottla/test/harness"
)

// port prints a loopback port on which nothing listens.
func port(_ context.Context, args []string) error {
	if len(args) != 0 {
		return errUsage
	}
	address, err := harness.FreeAddress()
	if err == nil {
		fmt.Println(address.Port)
	}
	return err
}
