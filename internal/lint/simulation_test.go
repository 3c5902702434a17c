package lint

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
)

const simulationDir = "internal/sim"

// simulationOrder lists the packages of the simulation from bottom to top. Each may import only those before it, also
// in its tests. So the ledger cannot know a history's steps, and the world cannot know what is expected of it.
var simulationOrder = []string{"fixture", "world", "ledger", "history"}

// checkSimulationImport returns an error if a file in dir must not import a package. Both paths start at the root.
func checkSimulationImport(dir string, isTest bool, imported string) error {
	if !within(imported, simulationDir) || imported == dir {
		return nil
	}
	if !within(dir, simulationDir) && !isTest {
		return fmt.Errorf("%s must stay out of the binary, so only tests may import it", imported)
	}
	rank := func(pkg string) int { return slices.Index(simulationOrder, strings.TrimPrefix(pkg, simulationDir+"/")) }
	if rank(imported) < 0 || (rank(dir) >= 0 && rank(dir) < rank(imported)) {
		return fmt.Errorf("%s must not import %s: the order is %v", dir, imported, simulationOrder)
	}
	return nil
}

func TestSimulationImports(t *testing.T) {
	_, sources := load(t)
	for _, s := range sources {
		for _, spec := range s.file.Imports {
			imported := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), "ottla/")
			if err := checkSimulationImport(path.Dir(s.path), s.test, imported); err != nil {
				t.Errorf("%s: %v", s.path, err)
			}
		}
	}
}

func TestCheckSimulationImport(t *testing.T) {
	for _, c := range []struct {
		dir      string
		isTest   bool
		imported string
		allowed  bool
	}{
		{"cmd/ottla", false, "internal/sim/fixture", false},
		{"ottlatest", false, "internal/sim/world", false},
		{"internal/node", false, "internal/sim/fixture", false},
		{"internal/node", true, "internal/sim/fixture", true},
		{"internal/sim/history", false, "internal/sim/ledger", true},
		{"internal/sim/cases", true, "internal/sim/ledger", true},
		{"internal/sim/ledger", false, "internal/sim/history", false},
		{"internal/sim/world", true, "internal/sim/ledger", false},
		{"internal/sim/fixture", false, "internal/sim/world", false},
		{"internal/sim/world", false, "internal/sim/unlisted", false},
	} {
		if err := checkSimulationImport(c.dir, c.isTest, c.imported); (err == nil) != c.allowed {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
