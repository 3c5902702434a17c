package cli

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/disk"
)

// TestCheckWithoutTemporaryDirectory covers an unusable TMPDIR, as in a scratch container. The check must put its
// temporary files in the data directory, and remove them afterwards.
func TestCheckWithoutTemporaryDirectory(t *testing.T) {
	mem := disk.NewMem()
	n, err := startBusyNode(mem)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Stop(context.Background()); err != nil {
		t.Fatal(err)
	}
	before, err := mem.List("data")
	if err != nil {
		t.Fatal(err)
	}
	noTemp := disk.NewFaulty(mem, disk.NewFaults(disk.Fault{Ops: disk.OpCreate, Path: os.TempDir(), Times: disk.Forever}))
	out, err := runCheck(noTemp)
	if err != nil || !strings.Contains(out, "TMPDIR") {
		t.Errorf("%v\n%s", err, out)
	}
	if after, err := mem.List("data"); err != nil || !slices.Equal(after, before) {
		t.Errorf("%q, %v, before %q", after, err, before)
	}
}
