package cli

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"ottla/internal/base/versions"
	"ottla/internal/cli/usage"
)

// Version is set by the linker for releases.
var Version = ""

// Commit is set by the linker for builds from source, for which Go may record none.
var Commit = ""

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version", Args: usage.NoArgs,
		Example: "  ottla version",
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprint(cmd.OutOrStdout(), versionLine())
			return err
		},
	}
}

func versionLine() string {
	return fmt.Sprintf("ottla %s %s %s/%s\n", version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// version returns the version of a release, or that of a build from source.
func version() string {
	if Version != "" {
		return Version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return sourceVersion(Commit, info)
}

// pseudoVersion matches the version that Go gives to a module without a tag. It ends in the commit.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`)

// sourceVersion returns the current version, with the given commit or the one that Go has recorded. There is none after
// go run, or without Git. The result is one word, because scripts split the output of ottla version at spaces.
func sourceVersion(commit string, info *debug.BuildInfo) string {
	recorded, modified := "", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			recorded = s.Value[:min(12, len(s.Value))]
		case s.Key == "vcs.modified" && s.Value == "true":
			modified = "-modified"
		}
	}
	name, module := string(versions.Current)+"-devel", info.Main.Version
	switch pseudo := pseudoVersion.FindStringSubmatch(module); {
	case commit != "":
		return name + "-" + commit
	case recorded != "":
		return name + "-" + recorded + modified
	case pseudo != nil:
		return name + "-" + pseudo[1]
	case module != "" && module != "(devel)" && !strings.HasPrefix(module, "v0.0.0"): // installed by its tag
		return module
	}
	return name
}
