package cli

import (
	"bytes"
	"strings"
	"testing"

	"ottla/internal/base/disk"
)

// TestCheckWithoutCatalog checks that a data directory without its catalog is distinguished from an unrelated
// directory.
func TestCheckWithoutCatalog(t *testing.T) {
	for made, want := range map[string]string{"d/producers": "has lost its catalog.log", "d/photos": "is not a data directory"} {
		mem := disk.NewMem()
		if err := mem.MkdirAll(made); err != nil {
			t.Fatal(err)
		}
		var out bytes.Buffer
		if code := Run(t.Context(), Env{Args: []string{"check", "d"}, Stdout: &out, Stderr: &out, FS: mem}); code != 1 || !strings.Contains(out.String(), want) {
			t.Errorf("%s: exit code %d, %s, want %q", made, code, &out, want)
		}
	}
}
