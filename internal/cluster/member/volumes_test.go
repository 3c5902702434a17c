package member

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/volume"
)

// TestOtherVolume checks that a start discards the local copy of a volume above 0, and detects a rollback of its log,
// even if a process in between did not serve that volume.
func TestOtherVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, local := newCluster(t), disk.NewMem()
		must := func(errs ...error) {
			t.Helper()
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		run := func(served ...VolumeEntry) error {
			ctx, cancel := context.WithTimeout(t.Context(), silenceMax)
			defer cancel()
			return Run(ctx, Options{
				Store: c.store, Local: local, Path: "/data", Logger: slog.New(slog.DiscardHandler),
				Host: testHost{cluster: c, address: "a:1", store: c.store, describe: func() Entry { return Entry{Volumes: served} }},
			})
		}
		parent, err := volume.Open(t.Context(), volume.Options{Store: c.store, Local: local, Dir: VolumeDir("/data", 0)})
		must(err)
		must(parent.Split(t.Context(), 2), parent.Close(t.Context()))
		v, err := volume.Open(t.Context(), volume.Options{Store: c.store, Number: 1, Local: local, Dir: VolumeDir("/data", 1)})
		must(err)
		must(v.Close(t.Context()), run(VolumeEntry{Share: v.Share(), Epoch: v.Epoch(), Position: v.Position()}), run())
		if _, err := local.Stat(VolumeDir("/data", 1)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the old copy remains: %v", err)
		}
		newest, err := c.store.List(t.Context(), "v/1/log/", "", 1)
		must(err, c.store.Delete(t.Context(), []string{newest[0].Name}))
		if err := run(); !errors.Is(err, ErrRestored) {
			t.Errorf("after a rollback: %v", err)
		}
		must(local.MkdirAll("/data/volume-01"))
		if err := run(); !errors.Is(err, ErrForeign) {
			t.Errorf("with another program's directory: %v", err)
		}
	})
}
