package clustertool

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/node/config"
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
	// A broker checks an existing directory before it binds its listeners.
	errAccepted := errors.New("the directory was accepted")
	serve := func() error {
		_, err := node.Start(ctx, node.Options{
			Config: config.Default().With(map[string]string{"log.dirs": "/backup"}), FS: local,
			Listen: func(string, string) (net.Listener, error) { return nil, errAccepted },
		})
		return err
	}
	err = volume.Export(ctx, volume.Options{Store: store, Local: local, Dir: "/backup", Interval: -1}, func(disk.FS) error {
		for command, err := range map[string]error{
			"serve":  serve(),
			"import": Import(ctx, local, "/backup", t.TempDir(), slog.New(slog.DiscardHandler)),
		} {
			if err == nil || !strings.Contains(err.Error(), "unfinished export") {
				t.Errorf("%s: %v", command, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := serve(); !errors.Is(err, errAccepted) {
		t.Errorf("the finished export: %v", err)
	}
}
