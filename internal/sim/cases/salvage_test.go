package cases

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cli/inspect"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/fixture"
)

// TestAcceptLoss corrupts each data/ object in turn, and never restores it. Check must identify the object, Salvage
// must keep every intact batch, and no offset may be reused.
func TestAcceptLoss(t *testing.T) {
	longtest.Slow(t)
	withFilledStores(t, testAcceptLoss)
}

func testAcceptLoss(t *testing.T, filled *objects.Mem, before *acked) {
	corruptions := slices.DeleteFunc(storeCorruptions(t, filled), func(h corruption) bool { return !strings.HasPrefix(h.target, "data/") })
	for _, h := range sample(corruptions, 3) {
		inBubble(t, h.name, func(t *testing.T) {
			store, a := filled.Clone(), before.clone()
			h.apply(t, store)
			local := exportStore(t, store)
			exported := localFiles(t, local, "/export")
			// Expect the check to report the object only if the corruption changes the export. The export is unchanged
			// if a later write has superseded the corrupt bytes.
			if !maps.EqualFunc(exported, localFiles(t, exportStore(t, filled), "/export"), bytes.Equal) {
				wantCheckToName(t, store, h.target)
			}
			salvageExport(t, filled, local)
			mustTakeOverStore(t, importUnchanged(t, local, "/export")).wantIntact(a, exported)
		})
	}
}

// TestExportOfDamagedStore corrupts each data/ object in turn. A plain export must fail with the object's name and
// leave no file, unless a later commit has replaced the corrupt bytes.
func TestExportOfDamagedStore(t *testing.T) {
	longtest.Slow(t)
	withFilledStores(t, testExportOfDamagedStore)
}

func testExportOfDamagedStore(t *testing.T, filled *objects.Mem, _ *acked) {
	export := func(t *testing.T, store objects.Store) (map[string][]byte, error) {
		local := disk.NewMem()
		err := volume.Export(t.Context(), volume.Options{Store: store, Local: local, Dir: "/export"}, func(copied disk.FS) error {
			_, err := inspect.VerifyExport(t.Context(), copied, "/export")
			return err
		})
		return localFiles(t, local, "/export"), err
	}
	var whole map[string][]byte
	inBubble(t, "intact", func(t *testing.T) {
		whole = localFiles(t, exportStore(t, filled), "/export")
		if files, err := export(t, filled); err != nil || !maps.EqualFunc(files, whole, bytes.Equal) {
			t.Fatalf("the export has failed, or its verification has changed it: %v", err)
		}
	})
	corruptions := slices.DeleteFunc(storeCorruptions(t, filled), func(h corruption) bool { return !strings.HasPrefix(h.target, "data/") })
	refusedFlips := 0
	for _, h := range sample(corruptions, 5) {
		inBubble(t, h.name, func(t *testing.T) {
			store := filled.Clone()
			h.apply(t, store)
			files, err := export(t, store)
			if err == nil && maps.EqualFunc(files, whole, bytes.Equal) {
				return
			}
			if !errors.Is(err, disk.ErrDamaged) || !strings.Contains(err.Error(), h.target) || len(files) > 0 {
				t.Errorf("the export left %d files, with the error: %v", len(files), err)
			}
			if strings.HasPrefix(h.name, "flip") {
				refusedFlips++
			}
		})
	}
	if refusedFlips == 0 {
		t.Error("no flipped bit was noticed")
	}
}

func exportStore(t *testing.T, store objects.Store) *disk.Mem {
	local := disk.NewMem()
	o := volume.Options{Store: store, Local: local, Dir: "/export", ZeroMissing: true}
	if err := volume.Export(t.Context(), o, func(disk.FS) error { return nil }); err != nil {
		t.Fatal(err)
	}
	return local
}

// importUnchanged copies a directory into a new store, without a recovery.
func importUnchanged(t *testing.T, from disk.FS, dir string) objects.Store {
	o := volume.Options{Store: objects.NewMem(), Local: disk.NewMem(), Dir: "/import", Interval: -1}
	if err := volume.Import(t.Context(), o, from, dir, func(string) bool { return false }); err != nil {
		t.Fatal(err)
	}
	return o.Store
}

func checkStore(t *testing.T, store objects.Store) (*inspect.Report, error) {
	fsys, end, err := volume.Inspect(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "/check"})
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	return inspect.Check(t.Context(), fsys, "/check", false)
}

func wantCheckToName(t *testing.T, store objects.Store, object string) {
	report, err := checkStore(t, store)
	said := fmt.Sprint(err)
	if err == nil {
		said = fmt.Sprint(report.Problems)
	}
	if !strings.Contains(said, object) || strings.Contains(fmt.Sprint(report), "will truncate") {
		t.Errorf("the check does not name the object, or takes it for a torn write: %v, %+v", err, report)
	}
}

// salvageExport salvages an export as the manual describes, which includes restoring a corrupt catalog from a backup.
func salvageExport(t *testing.T, backup objects.Store, local disk.FS) {
	report, err := inspect.Salvage(t.Context(), local, "/export")
	if err != nil && report != nil {
		const name = "/export/catalog.log"
		if err := disk.WriteFileAtomic(local, name, localFiles(t, exportStore(t, backup), "/export")[name]); err != nil {
			t.Fatal(err)
		}
		report, err = inspect.Check(t.Context(), local, "/export", true)
	}
	// The report may list only repaired index files. The corrupt object may hold the indexes of intact segments. Those
	// indexes are exported as zeros and then rebuilt. Any other repair would drop valid producer state.
	unexpected := func(p inspect.Problem) bool { return !p.Repaired || !strings.HasSuffix(p.Where, "index") }
	if err != nil || slices.ContainsFunc(report.Problems, unexpected) {
		t.Fatalf("salvage: %v\n%+v", err, report)
	}
}

// wantIntact checks that a broker on a salvaged export serves exactly the intact batches. exported holds the files from
// before the salvage.
func (n *wholeNode) wantIntact(a *acked, exported map[string][]byte) {
	for _, p := range a.shards() {
		var segments string
		for name, content := range exported {
			if strings.HasPrefix(name, "/export/"+p.String()+"/") {
				segments += string(content)
			}
		}
		for _, b := range a.batches[p] {
			resp := n.fetchAt(p, b.offset, 0)
			header := string(binary.BigEndian.AppendUint64(nil, uint64(b.offset))) + string(b.bytes[8:12])
			at := strings.Index(segments, header)
			intact := at >= 0 && strings.HasPrefix(segments[at+16:], string(b.bytes[16:]))
			if resp.ErrorCode != 0 || intact != b.servedBy(resp.RecordBatches) {
				n.t.Errorf("%s at %d: intact is %v, but the response has error %d and %d bytes\n%s", p, b.offset, intact, resp.ErrorCode, len(resp.RecordBatches), n.log)
			}
		}
		n.must("produce", n.add(a, p, fixture.BatchOf(-1, -1, -1, 1, 0)))
		if b := a.batches[p][len(a.batches[p])-1]; !b.servedBy(n.fetchAt(p, b.offset, 0).RecordBatches) {
			n.t.Errorf("%s: a new record is not served", p)
		}
	}
	code, _ := n.committedOffset()
	n.must("fetch the group's offset", code)
}
