package lint

import (
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// layers lists the folders of internal from top to bottom. A package may import its own layer and those below it.
// Tests may import any package.
var layers = []string{
	"sim", "lint", "cli", "node", "console", "registry", "investigate", "migrate", "cluster", "client", "schema",
	"broker", "coordination", "storage", "protocol", "security", "base",
}

// brokerInternals are the layers that a client of any Kafka cluster must not depend on.
var brokerInternals = []string{"migrate", "cluster", "broker", "coordination", "storage", "protocol/server"}

// importRule forbids imports that the order of the layers allows. Each path includes the packages below it.
type importRule struct {
	packages, forbidden, except []string
	reason                      string
}

var importRules = []importRule{{
	packages: []string{"console", "investigate", "client", "migrate/survey"}, forbidden: brokerInternals,
	except: []string{"coordination/share"},
	reason: "it works with any cluster, through the Kafka protocol",
}, {
	packages: []string{"registry"}, forbidden: append([]string{"investigate"}, brokerInternals...),
	reason: "it needs only a log, and the permissions of a user",
}, {
	packages: []string{"schema"}, forbidden: layers, except: []string{"schema", "security/certs", "base"},
	reason: "it needs only the bytes of a record, and a registry's REST API",
}, {
	packages: []string{"cli"}, forbidden: brokerInternals,
	except: []string{"storage", "coordination/share", "coordination/sharestate"},
	reason: "commands reach a running broker through the Kafka protocol",
}, {
	packages: []string{
		"storage/producer", "storage/layout", "protocol/batch", "protocol/summary", "protocol/migrate", "protocol/wire",
		"protocol/fields", "coordination/group", "coordination/txn", "coordination/share", "security/acl", "security/quota",
		"base/phrase",
	},
	forbidden: layers, except: []string{"protocol/batch", "protocol/fields", "coordination/share", "base/iolock", "base/phrase"},
	reason: "it only computes",
}, {
	packages: []string{
		"investigate/curve", "investigate/diagnose", "investigate/evidence", "investigate/explain", "investigate/report",
	},
	forbidden: layers,
	except: []string{
		"investigate/curve", "investigate/diagnose", "investigate/evidence", "investigate/explain",
		"base/phrase", "base/clients",
	},
	reason: "a verdict depends only on the evidence",
}, {
	packages: []string{"investigate/autopsy"}, forbidden: []string{"investigate/collect", "client", "schema"},
	reason: "an autopsy reads only files",
}, {
	packages: []string{"storage/logcheck"}, forbidden: []string{"storage/seglog"},
	reason: "it must not share the bugs of the engine that it checks",
}, {
	packages:  []string{"storage/seglog", "storage/logfile", "storage/compact", "storage/journal"},
	forbidden: []string{"storage/producer", "storage/pidstore", "storage/coldstate"},
	reason:    "only a partition connects a log with its producers",
}, {
	packages:  []string{"storage/pidstore", "storage/coldstate"},
	forbidden: []string{"storage/seglog", "storage/logfile", "storage/journal"},
	reason:    "only a partition connects a log with its producers",
}, {
	packages: []string{"storage", "coordination"}, forbidden: []string{"protocol/server", "protocol/wire", "security"},
	reason: "requests and permissions belong to the broker",
}, {
	packages: []string{"broker"}, forbidden: []string{"protocol/server", "base/disk"},
	reason: "handlers use neither sockets nor files",
}, {
	packages: []string{"protocol/server"}, forbidden: layers, except: []string{"protocol/wire", "base"},
	reason: "it does not interpret requests",
}, {
	packages:  []string{"cluster/objects", "cluster/logdb", "cluster/volume", "cluster/member", "cluster/peers"},
	forbidden: []string{"client", "schema", "broker", "coordination", "storage", "protocol"},
	except:    []string{"storage/layout"},
	reason:    "it handles files and calls without interpreting them",
}, {
	packages:  []string{"node/membership"},
	forbidden: []string{"console", "registry", "investigate", "migrate", "client", "broker", "coordination", "security"},
	reason:    "it reaches the parts that serve clients only through its Host",
}}

// within reports whether name is one of dirs, or lies below one.
func within(name string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(name+"/", dir+"/") })
}

// depth returns the index of a package's layer, or -1.
func depth(pkg string) int {
	return slices.IndexFunc(layers, func(layer string) bool { return within(pkg, layer) })
}

// checkImport returns an error if pkg must not import imported. Both paths are relative to internal.
func checkImport(pkg, imported string) error {
	if depth(imported) < depth(pkg) {
		return fmt.Errorf("%s must not import %s, which is in a higher layer", pkg, imported)
	}
	for _, r := range importRules {
		if within(pkg, r.packages...) && within(imported, r.forbidden...) && !within(imported, r.except...) {
			return fmt.Errorf("%s must not import %s: %s", pkg, imported, r.reason)
		}
	}
	return nil
}

func TestLayers(t *testing.T) {
	_, sources := load(t)
	for _, s := range sources {
		pkg, found := strings.CutPrefix(path.Dir(s.path), "internal/")
		if !found || s.test {
			continue
		}
		if depth(pkg) < 0 {
			t.Errorf("%s is in none of the layers %v", s.path, layers)
		}
		for _, spec := range s.file.Imports {
			if strings.HasPrefix(spec.Path.Value, `"ottla/test/`) && !within(pkg, "sim") {
				t.Errorf("%s imports %s, which must stay out of the binary", s.path, spec.Path.Value)
			}
			if imported, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "ottla/internal/"); ours {
				if err := checkImport(pkg, imported); err != nil {
					t.Errorf("%s: %v", s.path, err)
				}
			}
		}
	}
}

func TestCheckImport(t *testing.T) {
	for edge, allowed := range map[[2]string]bool{
		{"broker", "storage/seglog"}:                true,
		{"storage/seglog", "storage/journal"}:       true,
		{"client/query", "coordination/share"}:      true,
		{"client/query", "coordination/sharestate"}: false,
		{"client/query", "cli"}:                     false,
		{"client/convention", "schema"}:             true,
		{"schema", "client/query"}:                  false,
		{"schema/protobuf", "storage/catalog"}:      false,
		{"storage/catalog", "cluster/volume"}:       false,
		{"storage/logcheck", "storage/seglog"}:      false,
		{"storage/producer", "base/disk"}:           false,
	} {
		if err := checkImport(edge[0], edge[1]); (err == nil) != allowed {
			t.Errorf("%s imports %s: got %v, want allowed %v", edge[0], edge[1], err, allowed)
		}
	}
}

// TestRulesNameExistingPaths keeps a rule from losing its effect when a package moves.
func TestRulesNameExistingPaths(t *testing.T) {
	names := slices.Concat(pureDirs, osFileDirs)
	for _, layer := range layers {
		names = append(names, path.Join("internal", layer, "doc.go"))
	}
	for _, r := range importRules {
		for _, pkg := range slices.Concat(r.packages, r.forbidden, r.except) {
			names = append(names, path.Join("internal", pkg))
		}
	}
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(root, name)); err != nil {
			t.Error(err)
		}
	}
}

// TestPackagesPageShowsLayers compares the tree at the top of docs/reference/packages.md with the folders.
func TestPackagesPageShowsLayers(t *testing.T) {
	_, sources := load(t)
	var tree strings.Builder
	for _, layer := range layers[depth("cli"):] {
		packages := map[string]bool{}
		for _, s := range sources {
			if parts := strings.Split(s.path, "/"); len(parts) > 3 && within(s.path, "internal/"+layer) {
				packages[parts[2]] = true
			}
		}
		row := fmt.Sprintf("%-14s %s", layer+"/", strings.Join(slices.Sorted(maps.Keys(packages)), " "))
		tree.WriteString(strings.TrimSpace(row) + "\n")
	}
	if page, err := os.ReadFile(packagesPage); err != nil || !strings.Contains(string(page), tree.String()) {
		t.Errorf("docs/reference/packages.md lacks this tree (%v):\n%s", err, &tree)
	}
}

// TestArchitectureShowsLayers compares the first diagram of the architecture page with the order of the layers.
func TestArchitectureShowsLayers(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "internals", "architecture.md"))
	if err != nil {
		t.Fatal(err)
	}
	var shown []string
	for _, box := range regexp.MustCompile(`\["([a-z]+)<br>`).FindAllSubmatch(fencedBlock.Find(page), -1) {
		shown = append(shown, string(box[1]))
	}
	if want := layers[depth("cli"):]; !slices.Equal(shown, want) {
		t.Errorf("docs/internals/architecture.md shows the layers %v, want %v", shown, want)
	}
}
