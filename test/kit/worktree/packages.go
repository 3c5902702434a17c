package worktree

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// AllPackages returns patterns for all packages of the module, including those that go.mod ignores. The current
// directory must be the root of the repository.
func AllPackages() ([]string, error) {
	cmd := exec.Command("bash", "scripts/programs.sh")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("scripts/programs.sh: %w", err)
	}
	return append(strings.Fields(string(out)), "./..."), nil
}
