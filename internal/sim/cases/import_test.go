package cases

import (
	"bytes"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/node/clustertool"
	"ottla/internal/sim/fixture"
)

// tornDirectory returns a single broker's data directory as a power loss may leave it. Some records are only in the
// journal, and a segment, the catalog, the manifests and producer-sources.json end in torn writes.
func tornDirectory(t *testing.T) (left *disk.Mem, a *acked) {
	synctest.Test(t, func(t *testing.T) {
		n := startSingleNode(t, disk.NewMem())
		a = n.createAcked()
		n.work(a, 1)
		n.must("produce", n.add(a, largeShard, fixture.PaddedBatch(-1, -1, -1, 1, 200<<10)))
		n.work(a, 2)
		n.must("produce", n.add(a, orderShards[0], fixture.BatchOf(-1, -1, -1, 1, 0)))
		synctest.Wait()
		left = n.local.KillClone()
	})
	torn := 0
	for name, content := range localFiles(t, left, wholeNodeDir) {
		base := path.Base(name)
		if base == "catalog.log" || base == "producer-sources.json" || strings.HasPrefix(base, "MANIFEST-") || strings.HasSuffix(name, "large-0/00000000000000000000.log") {
			if err := disk.WriteFileSynced(left, name, slices.Concat(content, content[:min(100, len(content)/2)])); err != nil {
				t.Fatal(err)
			}
			torn++
		}
	}
	if torn != 5 {
		t.Fatalf("%d files are torn, want 5", torn)
	}
	return left, a
}

func wantServedWhole(t *testing.T, store objects.Store, a *acked) {
	if report, err := checkStore(t, store); err != nil || len(report.Problems) > 0 {
		t.Errorf("check: %v, %+v", err, report)
	}
	for range 2 {
		n := mustTakeOverStore(t, store)
		if n.wantAllServed(a, "after the import"); n.log.String() != "" {
			t.Errorf("the broker logged errors:\n%s", n.log)
		}
		n.kill()
	}
}

func TestImportAfterPowerLoss(t *testing.T) {
	t.Parallel()
	left, a := tornDirectory(t)
	before, location := localFiles(t, left, wholeNodeDir), t.TempDir()
	if err := clustertool.Import(t.Context(), left, wholeNodeDir, location, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	if !maps.EqualFunc(before, localFiles(t, left, wholeNodeDir), bytes.Equal) {
		t.Error("the import has changed its source")
	}
	inBubble(t, "serve", func(t *testing.T) {
		store, _, err := objects.Open(location)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := exportStore(t, store).Stat("/export/journal-0.log"); err == nil {
			t.Error("the import has left the recovery to the first broker")
		}
		wantServedWhole(t, store, a)
	})
}

// TestImportOfEarlierVersion imports a data directory into an object store without first repairing its torn writes. The
// first broker that opens the store must repair them, and serve all acknowledged data.
func TestImportOfEarlierVersion(t *testing.T) {
	t.Parallel()
	left, a := tornDirectory(t)
	inBubble(t, "serve", func(t *testing.T) { wantServedWhole(t, importUnchanged(t, left, wholeNodeDir), a) })
}
