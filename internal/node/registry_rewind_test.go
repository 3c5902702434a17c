package node

import (
	"net/http"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/registry"
	"ottla/internal/storage/catalog"
)

func TestRestoreSkipsSchemaIDs(t *testing.T) {
	backup, issued := disk.NewMem(), map[int]bool{}
	n := start(t, backup, registryOn)
	dir := n.dir
	issued[wantRegistration(t, registryClient(t, n), "a", "int", http.StatusOK, "")] = true
	stop(t, n)
	for run, primitive := range []string{"long", "string", "bytes"} {
		fsys := disk.NewMem()
		if err := disk.CopyTree(fsys, dir, backup, dir, func(string) bool { return false }); err != nil {
			t.Fatal(err)
		}
		if run > 0 {
			if err := catalog.MarkRestored(fsys, dir); err != nil {
				t.Fatal(err)
			}
			stop(t, start(t, fsys)) // The next run must still know of the restore.
		}
		n = start(t, fsys, registryOn)
		id := wantRegistration(t, registryClient(t, n), "b", primitive, http.StatusOK, "")
		if issued[id] {
			t.Errorf("after %d restores, the id %d names two schemas", run, id)
		}
		issued[id] = true
		stop(t, n)
	}
}

func TestIncompleteCopyOfSchemasIsRewind(t *testing.T) {
	rewindOf := func(record string) registry.Rewind {
		return schemaRewind(rewind{}, catalog.Import{EpochBase: 1, Record: record})
	}
	if got := rewindOf(`{"state":"finished"}`); got.Name != "" {
		t.Errorf("a verified copy has the rewind %+v", got)
	}
	forgotten := rewindOf("")
	for _, record := range []string{`{"state":"finished","forced":true}`, `{"state":"aborted"}`} {
		if got := rewindOf(record); got.Name == "" || got.Name != forgotten.Name {
			t.Errorf("the copy %s has the rewind %+v, and %+v when it is forgotten", record, got, forgotten)
		}
	}
}
