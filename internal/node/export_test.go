package node

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/catalog"
)

// TestUnfinishedExportIsRefused checks that serve and import reject the directory of an export that was killed during
// verification.
func TestUnfinishedExportIsRefused(t *testing.T) {
	ctx, store, local := t.Context(), objects.NewMem(), disk.NewMem()
	v, err := volume.Open(ctx, volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy", Interval: -1})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(disk.WriteFileSynced(v.FS(), "/copy/"+catalog.LogName, nil), v.Close(ctx)); err != nil {
		t.Fatal(err)
	}
	err = volume.Export(ctx, volume.Options{Store: store, Local: local, Dir: "/backup", Interval: -1}, func(disk.FS) error {
		for command, err := range map[string]error{
			"serve":  checkDirectory(local, "/backup"),
			"import": Import(ctx, local, "/backup", t.TempDir(), slog.New(slog.DiscardHandler)),
		} {
			if err == nil || !strings.Contains(err.Error(), "unfinished export") {
				t.Errorf("%s: %v", command, err)
			}
		}
		return nil
	})
	if err = errors.Join(err, checkDirectory(local, "/backup")); err != nil {
		t.Errorf("the finished export: %v", err)
	}
}
