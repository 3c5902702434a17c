package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
)

// switchVariable is the environment variable with the name of the rule that is off.
const switchVariable = "RULE_OFF"

// switchFile is added to each patched package.
const switchFile = "package %s\n\nimport \"os\"\n\nvar ruleOff = os.Getenv(%q)\n"

// buildDir holds the copies and the test binaries. The go command and internal/lint skip directories named .cache.
func buildDir(root string) string { return filepath.Join(root, "bin", ".cache", "rules") }

// patch returns the changed and the added sources, by their paths below internal.
func patch(root string, all []rule) (map[string]string, error) {
	sources := map[string]string{}
	for _, r := range all {
		if sources[r.file] == "" {
			original, err := os.ReadFile(filepath.Join(root, "internal", r.file))
			if err != nil {
				return nil, err
			}
			sources[r.file] = string(original)
		}
		if n := strings.Count(sources[r.file], r.old); n != 1 {
			return nil, fmt.Errorf("rule %q: internal/%s contains %q %d times instead of once; update test/rules/table.go", r.name, r.file, r.old, n)
		}
		patched := strings.NewReplacer("OLD", r.old, "OFF", fmt.Sprintf("(ruleOff == %q)", r.name)).Replace(r.patched)
		sources[r.file] = strings.Replace(sources[r.file], r.old, patched, 1)
		dir := path.Dir(r.file)
		sources[dir+"/rule_off.go"] = fmt.Sprintf(switchFile, path.Base(dir), switchVariable)
	}
	return sources, nil
}

// build builds the tests of the selected rules. It applies all patches, so that Go's cache serves any selection.
func build(root string, selected []rule) error {
	sources, err := patch(root, rules)
	if err != nil {
		return err
	}
	dir, replace := buildDir(root), map[string]string{}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, source := range sources {
		copied := filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+".copy")
		replace[filepath.Join(root, "internal", name)] = copied
		if err := os.WriteFile(copied, []byte(source), 0o644); err != nil {
			return err
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	if err := os.WriteFile(overlay, text, 0o644); err != nil {
		return err
	}
	cmd := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlay, "-o", dir+string(filepath.Separator))
	cmd.Dir = root
	for _, r := range selected {
		cmd.Args = append(cmd.Args, "./internal/"+r.pkg) // the go command ignores repetitions
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("failed to build the patched tests: %w\n%s", err, out)
	}
	return nil
}
