package volume

import (
	"context"
	"errors"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
)

// TestTransfer checks that an import followed by an export preserves a directory, and that an interrupted import cannot
// be opened.
func TestTransfer(t *testing.T) {
	from, store, ctx := disk.NewMem(), objects.NewMem(), context.Background()
	want := map[string]string{"/from/catalog.log": "topics", "/from/a-0/0.log": string(make([]byte, 3*copyTestBytes)), "/from/skipped": "x", "/from/empty": ""}
	for _, dir := range []string{"/from", "/from/a-0", "/from/b-0"} {
		if err := from.MkdirAll(dir); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range want {
		if err := disk.WriteFileSynced(from, name, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	options := func(store objects.Store, dir string) Options {
		return Options{Store: store, Local: disk.NewMem(), Dir: dir, Interval: -1, CheckpointBytes: copyTestBytes, wholeBytes: 1}
	}
	skip := func(path string) bool { return path == "skipped" }
	interrupted, cancel := context.WithCancel(ctx)
	if err := Import(interrupted, options(store, "/copy"), from, "/from", func(path string) bool {
		if path == "a-0/0.log" {
			cancel()
		}
		return false
	}); !errors.Is(err, context.Canceled) {
		t.Fatalf("a cancelled import: %v", err)
	}
	if _, err := Open(ctx, options(store, "/copy")); !errors.Is(err, errUnfinished) {
		t.Errorf("opening an unfinished import: %v", err)
	}
	if err := Import(ctx, options(store, "/copy"), from, "/from", skip); err != nil {
		t.Fatal(err)
	}
	if err := Import(ctx, options(store, "/copy"), from, "/from", skip); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("a second import: %v", err)
	}
	out := options(store, "/from")
	accept := func(disk.FS) error { return nil }
	if err := Export(ctx, out, accept); err != nil {
		t.Fatal(err)
	}
	delete(want, "/from/skipped")
	for name, text := range want {
		if got, err := disk.ReadFile(out.Local, name, 1<<30); string(got) != text || err != nil {
			t.Errorf("%s has %d bytes, %v", name, len(got), err)
		}
	}
	if names, err := out.Local.List("/from"); len(names) != 4 || err != nil {
		t.Errorf("the export contains %v, %v", names, err)
	}
	if err := Export(ctx, options(objects.NewMem(), "/from"), accept); err == nil {
		t.Error("exporting an empty store succeeded")
	}
}

const copyTestBytes = 100 << 10
