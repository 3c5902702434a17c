// Command composeconfig prints Compose files as JSON, one after the other, as `docker compose config --format json`
// does. It uses Docker Compose's parser, so test/release/deployed/compose sees the services that an engine would get.
// It is in this module so that programs that import Ottla do not inherit the parser's dependencies.
//
// Interpolation uses the file .env beside each file, and none of the variables of this process.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/compose-spec/compose-go/v2/cli"
)

func main() {
	for _, path := range os.Args[1:] {
		if err := printFile(path); err != nil {
			fmt.Fprintf(os.Stderr, "composeconfig: %s: %v\n", path, err)
			os.Exit(1)
		}
	}
}

func printFile(path string) error {
	// A file may be only a part of a project, so it need not be consistent.
	options, err := cli.NewProjectOptions([]string{path}, cli.WithName("check"), cli.WithEnvFiles(), cli.WithDotEnv,
		cli.WithConsistency(false), cli.WithProfiles([]string{"*"}))
	if err != nil {
		return err
	}
	project, err := options.LoadProject(context.Background())
	if err != nil {
		return err
	}
	text, err := project.MarshalJSON()
	if err != nil {
		return err
	}
	_, err = fmt.Printf("%s\n", text)
	return err
}
