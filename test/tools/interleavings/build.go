package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// The packages in "rewritten" get yield points, at which a goroutine may pause. They are all the concurrent packages
// between a client's request and the disk. Their tests are run together with those of the simulation, which tests the
// whole broker on a crashing disk.
var (
	rewritten = []string{
		"storage/journal", "storage/seglog", "storage/partition", "storage/pidstore", "storage/catalog",
		"coordination/statelog", "coordination/coordinator", "coordination/transactor", "coordination/sharestate",
		"cluster/volume", "cluster/member", "migrate/copier", "migrate/manager",
	}
	tested = append([]string{"sim", "sim/cases", "sim/history"}, rewritten...)
)

// mainFile is added to each tested package. After a failure, it prints the last disk operations.
const mainFile = `package %s

import (
	"fmt"
	"os"
	"testing"

	"ottla/internal/base/disk"
)

func TestMain(m *testing.M) {
	code := m.Run()
	if code != 0 {
		fmt.Print(disk.LastTrace())
	}
	os.Exit(code)
}
`

// builder builds the test binaries.
type builder struct {
	root string // the module root
	dir  string // holds the rewritten sources and the binaries, which later builds reuse
}

func newBuilder() (*builder, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOMOD: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(out)))
	// the go command and internal/lint skip directories named .cache
	return &builder{root, filepath.Join(root, "bin", ".cache", "interleavings")}, nil
}

func (b *builder) packageDir(pkg string) string { return filepath.Join(b.root, "internal", pkg) }

// files returns the files of a package that match pattern. It fails if there are none, as after the package has moved.
func (b *builder) files(pkg, pattern string) ([]string, error) {
	names, err := filepath.Glob(filepath.Join(b.packageDir(pkg), pattern))
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("internal/%s has no files %s", pkg, pattern)
	}
	return names, err
}

// command returns a command that runs a package's test binary in the package's directory, where its test data is.
func (b *builder) command(pkg string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(b.dir, path.Base(pkg)+".test"), args...)
	cmd.Dir = b.packageDir(pkg)
	return cmd
}

// build rewrites the sources and builds the test binaries. It returns the number of yield points.
func (b *builder) build(packages *regexp.Regexp) (places int, err error) {
	var w rewriter
	o := overlay{dir: b.dir, Replace: map[string]string{}}
	for _, pkg := range rewritten {
		names, err := b.files(pkg, "*.go")
		if err != nil {
			return 0, err
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			source, err := os.ReadFile(name)
			if err != nil {
				return 0, err
			}
			if source, err = w.file(name, source); err != nil {
				return 0, err
			}
			if err := o.add(name, source); err != nil {
				return 0, err
			}
		}
	}
	// Vet would analyze each rewritten package and all above it once more. make lint has checked their originals.
	args := []string{"test", "-c", "-vet=off", "-ldflags=-s -w", "-o", b.dir + string(filepath.Separator)}
	var paths []string
	for _, pkg := range tested {
		if !packages.MatchString(pkg) {
			continue
		}
		err := o.add(filepath.Join(b.packageDir(pkg), "interleavings_main_test.go"),
			fmt.Appendf(nil, mainFile, path.Base(pkg)))
		if err != nil {
			return 0, err
		}
		paths = append(paths, "./internal/"+pkg)
	}
	return w.places, o.build(b.root, args, paths)
}

// overlay is the input of go build -overlay, which replaces or adds source files.
type overlay struct {
	dir     string            // holds the replacement files
	Replace map[string]string // maps each original path to its replacement
}

func (o *overlay) add(name string, source []byte) error {
	// The suffix hides the file from gofmt -l.
	copied := filepath.Join(o.dir, "src", filepath.Base(filepath.Dir(name)), filepath.Base(name)+".copy")
	o.Replace[name] = copied
	if err := os.MkdirAll(filepath.Dir(copied), 0o755); err != nil {
		return err
	}
	return os.WriteFile(copied, source, 0o644)
}

// build runs go in the module's root.
func (o *overlay) build(root string, args, packages []string) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	name := filepath.Join(o.dir, "overlay.json")
	if err := os.WriteFile(name, text, 0o644); err != nil {
		return err
	}
	cmd := exec.Command("go", append(append(args, "-overlay", name), packages...)...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd, err, out)
	}
	return nil
}

// faultWords matches the test files that crash a disk, inject disk faults, or use a shared store. The tests of the
// simulation, sharestate, copier and manager do so through helpers, so it matches all files of those packages.
var faultWords = regexp.MustCompile(`^package (sim|cases|history|sharestate|copier|manager)\b|` +
	`\bdisk\.NewFaults\b|\.CrashClone\b|\.KillClone\b|\bobjects\.NewMem\b`)

// canaries matches the names of tests that crash a deliberately unreliable disk repeatedly, and expect to detect
// damage. They are skipped, because such a disk does no harm under some goroutine schedules.
var canaries = regexp.MustCompile(`Canary|Caught|Noticed`)

// tests returns the names of a package's tests, except those that match the pattern canaries. If underFaults is set, it
// considers only the files that inject faults or use a shared store (see faultWords).
func (b *builder) tests(pkg string, underFaults bool) (names []string, err error) {
	files, err := b.files(pkg, "*_test.go")
	if err != nil {
		return nil, err
	}
	for _, name := range files {
		source, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if underFaults && !faultWords.Match(source) {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Test") && !canaries.MatchString(fn.Name.Name) {
				names = append(names, fn.Name.Name)
			}
		}
	}
	return names, nil
}
