package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"ottla/internal/cli/scripts"
)

// runningBroker holds the inputs from which a running broker read its settings.
type runningBroker struct {
	flags   *pflag.FlagSet
	environ []string
}

// findBrokers searches the process file system at proc for the brokers with this process's binary and root directory.
// An image's health check is fixed, but users replace its command, or export variables in a script before it.
// sawAll reports whether it could inspect every process, so that an empty result means that no broker runs.
func findBrokers(proc string) (brokers []runningBroker, sawAll bool) {
	dirs, _ := filepath.Glob(filepath.Join(proc, "[0-9]*")) // the pattern is valid
	sawAll = len(dirs) > 0
	for _, dir := range dirs {
		same := func(link string) bool {
			own, ownErr := os.Stat(filepath.Join(proc, "self", link))
			other, err := os.Stat(filepath.Join(dir, link))
			// A process that has exited has no such link.
			sawAll = sawAll && ownErr == nil && (err == nil || errors.Is(err, fs.ErrNotExist))
			return ownErr == nil && err == nil && os.SameFile(own, other)
		}
		if !same("exe") || !same("root") {
			continue
		}
		// A process that has exited in the meantime has no arguments.
		args := readStrings(filepath.Join(dir, "cmdline"))
		environ := readStrings(filepath.Join(dir, "environ"))
		if len(args) == 0 {
			continue
		}
		root := newRoot(&Env{})
		cmd, rest, err := root.Find(scripts.Translate(root, Env{Program: args[0], Args: args[1:]}.FollowLink().Args))
		if err != nil || (cmd != root && cmd.Name() != "serve") {
			continue
		}
		if err := cmd.ParseFlags(rest); err != nil {
			continue
		}
		if !cmd.Flags().Changed("check-config") {
			brokers = append(brokers, runningBroker{cmd.Flags(), environ})
		}
	}
	return brokers, sawAll
}

// brokerToCheck returns the one running broker, or fallback if a process that could not be inspected may be the broker.
// It does not guess otherwise: containers can share a network, so the port of the fallback may belong to another one.
func brokerToCheck(proc string, fallback runningBroker) (runningBroker, error) {
	switch brokers, sawAll := findBrokers(proc); {
	case len(brokers) == 1:
		return brokers[0], nil
	case len(brokers) > 1:
		return runningBroker{}, errors.New("several brokers run from this binary; specify the settings of one instead of --running")
	case sawAll:
		return runningBroker{}, errors.New("the broker is not ready: no broker runs from this binary")
	}
	return fallback, nil
}

// readStrings returns the NUL-terminated strings in a file, or nil if it cannot be read. The kernel bounds their size.
func readStrings(path string) []string {
	content, err := os.ReadFile(path)
	if err != nil || len(content) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(content), "\x00"), "\x00")
}
