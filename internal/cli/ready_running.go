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
		same, known := sharesBinaryAndRoot(filepath.Join(proc, "self"), dir)
		sawAll = sawAll && known
		if !same {
			continue
		}
		if broker, found := readBroker(dir); found {
			brokers = append(brokers, broker)
		}
	}
	return brokers, sawAll
}

// sharesBinaryAndRoot compares two processes by their directories in the process file system. known is false if one of
// them could not be inspected.
func sharesBinaryAndRoot(selfDir, dir string) (same, known bool) {
	for _, link := range []string{"exe", "root"} {
		own, err := os.Stat(filepath.Join(selfDir, link))
		if err != nil {
			return false, false
		}
		other, err := os.Stat(filepath.Join(dir, link))
		if err != nil {
			return false, errors.Is(err, fs.ErrNotExist) // A process that has exited has no such link.
		}
		if !os.SameFile(own, other) {
			return false, true
		}
	}
	return true, true
}

// readBroker parses the command line of the process at dir. found is false unless that command runs a broker.
func readBroker(dir string) (_ runningBroker, found bool) {
	args := readStrings(filepath.Join(dir, "cmdline"))
	environ := readStrings(filepath.Join(dir, "environ"))
	if len(args) == 0 { // The process has exited in the meantime.
		return runningBroker{}, false
	}
	root := newRoot(&Env{})
	cmd, rest, err := root.Find(scripts.Translate(root, Env{Program: args[0], Args: args[1:]}.FollowLink().Args))
	if err != nil || (cmd != root && cmd.Name() != "serve") {
		return runningBroker{}, false
	}
	if err := cmd.ParseFlags(rest); err != nil || cmd.Flags().Changed("check-config") {
		return runningBroker{}, false
	}
	return runningBroker{flags: cmd.Flags(), environ: environ}, true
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
