// Package patched adds switches to copies of the broker's sources, so that a check can show that it detects a bug. The
// product has no such switches.
package patched

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Variable is the environment variable with the name of the patch that takes effect.
const Variable = "RULE_OFF"

// switchFile is added to each patched package.
const switchFile = "package %s\n\nimport \"os\"\n\nvar ruleOff = os.Getenv(%q)\n"

// Patch switches off one rule of the broker.
type Patch struct {
	Name string
	// Aliases are further names that select the patch.
	Aliases []string
	// Old must occur once in File, a path below internal, and is replaced by New. There, OLD stands for Old, and OFF
	// for a condition that holds if Variable selects the patch.
	File, Old, New string
}

// condition returns the expression that replaces OFF.
func (p Patch) condition() string {
	text := fmt.Sprintf("ruleOff == %q", p.Name)
	for _, alias := range p.Aliases {
		text += fmt.Sprintf(" || ruleOff == %q", alias)
	}
	return "(" + text + ")"
}

// Sources returns the changed and the added sources, by their paths below internal. root is the module's directory.
func Sources(root string, patches []Patch) (map[string]string, error) {
	sources := map[string]string{}
	for _, p := range patches {
		if sources[p.File] == "" {
			original, err := os.ReadFile(filepath.Join(root, "internal", p.File))
			if err != nil {
				return nil, err
			}
			sources[p.File] = string(original)
		}
		if n := strings.Count(sources[p.File], p.Old); n != 1 {
			return nil, fmt.Errorf("internal/%s contains %q %d times instead of once; update the patch %q", p.File, p.Old, n, p.Name)
		}
		text := strings.NewReplacer("OLD", p.Old, "OFF", p.condition()).Replace(p.New)
		sources[p.File] = strings.Replace(sources[p.File], p.Old, text, 1)
		dir := path.Dir(p.File)
		sources[dir+"/rule_off.go"] = fmt.Sprintf(switchFile, path.Base(dir), Variable)
	}
	return sources, nil
}

// Overlay writes the patched sources to dir, and returns the file for the go command's flag -overlay.
func Overlay(root, dir string, patches []Patch) (string, error) {
	sources, err := Sources(root, patches)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for name, source := range sources {
		copied := filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+".copy")
		replace[filepath.Join(root, "internal", name)] = copied
		if err := os.WriteFile(copied, []byte(source), 0o644); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}
