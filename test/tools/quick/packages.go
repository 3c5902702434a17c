package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

const (
	module      = "ottla"
	lintPackage = module + "/internal/lint"
	// simulation and the packages below it count as one: most of their tests reach the product only through a helper.
	simulation = module + "/internal/sim"
)

// importGraph maps each package of the module to the packages that it or its tests import.
type importGraph map[string][]string

func listPackages(patterns ...string) (importGraph, error) {
	const format = `{{.ImportPath}} {{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}`
	// With -e, a package that does not compile is listed too, and go test reports the error.
	cmd := exec.Command("go", append([]string{"list", "-e", "-f", format}, patterns...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	packages := importGraph{}
	for line := range strings.Lines(string(out)) {
		names := strings.Fields(line)
		packages[names[0]] = names[1:]
	}
	return packages, nil
}

// affected returns the sorted packages to test after a change of files.
func affected(packages importGraph, files []string) []string {
	if slices.Contains(files, "go.mod") {
		return slices.Sorted(maps.Keys(packages))
	}
	selected := map[string]bool{lintPackage: true}
	wholeSimulation := false
	for _, file := range files {
		owner := packages.ownerOf(file)
		onlyForTests := strings.HasSuffix(file, "_test.go") || strings.Contains(file, "/testdata/")
		for name, imports := range packages {
			if name == owner || (!onlyForTests && slices.Contains(imports, owner)) {
				selected[name] = true
				wholeSimulation = wholeSimulation || (!onlyForTests && isSimulation(name))
			}
		}
	}
	for name := range packages {
		if wholeSimulation && isSimulation(name) {
			selected[name] = true
		}
	}
	return slices.Sorted(maps.Keys(selected))
}

func isSimulation(name string) bool { return strings.HasPrefix(name+"/", simulation+"/") }

// unowned returns the sorted files that select no package, such as those of a nested module.
func (g importGraph) unowned(files []string) []string {
	isOwned := func(file string) bool {
		_, found := g[g.ownerOf(file)]
		return found || file == "go.mod"
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(files))), isOwned)
}

// ownerOf returns the package of a file, or "". Embedded files and test data belong to the nearest package above them.
// The package of a source file may no longer exist; its importers must then fail.
func (g importGraph) ownerOf(file string) string {
	dir := path.Join(module, path.Dir(file))
	if strings.HasSuffix(file, ".go") && !strings.Contains(file, "/testdata/") {
		return dir
	}
	for ; dir != "."; dir = path.Dir(dir) {
		if _, found := g[dir]; found {
			return dir
		}
	}
	return ""
}
