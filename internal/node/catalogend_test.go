package node

import (
	"bytes"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/layout"
)

var catalogFile = filepath.Join("data", catalog.LogName)

func readCatalog(t *testing.T, fsys disk.FS) []byte {
	t.Helper()
	b, err := disk.ReadFile(fsys, catalogFile, math.MaxInt32)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func writeCatalog(t *testing.T, fsys disk.FS, b []byte) {
	t.Helper()
	if err := disk.WriteFileAtomic(fsys, catalogFile, b); err != nil {
		t.Fatal(err)
	}
}

func acceptCatalog(t *testing.T, fsys disk.FS) {
	t.Helper()
	if _, err := AcceptCatalog(fsys, "data"); err != nil {
		t.Fatal(err)
	}
}

// endDamages change the last frame of a catalog, which starts at last.
var endDamages = map[string]func(b []byte, last int) []byte{
	"two bytes":             func(b []byte, _ int) []byte { copy(b[len(b)-4:], "XY"); return b },
	"one bit":               func(b []byte, _ int) []byte { b[len(b)-4] ^= 1; return b },
	"zeros":                 func(b []byte, last int) []byte { clear(b[last:]); return b },
	"truncated in a frame":  func(b []byte, _ int) []byte { return b[:len(b)-3] },
	"truncated at a border": func(b []byte, last int) []byte { return b[:last] },
}

// withLastTopic starts a broker whose last change is the creation of a topic. It returns the position of that frame.
func withLastTopic(t *testing.T, fsys disk.FS) (n *Node, last int) {
	t.Helper()
	n = start(t, fsys)
	createTopic(t, n, "first", 1)
	last = len(readCatalog(t, fsys))
	createTopic(t, n, "last", 1)
	return n, last
}

func TestCatalogEndAfterCleanStop(t *testing.T) {
	stopped := disk.NewMem()
	n, last := withLastTopic(t, stopped)
	stop(t, n)
	for name, damage := range endDamages {
		t.Run(name, func(t *testing.T) {
			mem := stopped.KillClone()
			damaged := damage(readCatalog(t, mem), last)
			writeCatalog(t, mem, damaged)
			const command = "`ottla check --accept-catalog data`"
			for attempt := range 2 {
				n, err := Start(t.Context(), Options{Config: testConfig(t), FS: mem})
				if err == nil {
					stop(t, n)
				}
				if err == nil || !strings.Contains(err.Error(), command) {
					t.Fatalf("attempt %d: got %v, want a refusal that names %s", attempt, err, command)
				}
			}
			if !bytes.Equal(readCatalog(t, mem), damaged) {
				t.Error("a refused startup has changed the catalog")
			}
			if _, err := RecoveredView(t.Context(), mem, "data", layout.Whole, slog.New(slog.DiscardHandler)); err == nil {
				t.Error("an import takes the directory, want a refusal")
			}
			acceptCatalog(t, mem)
			n := start(t, mem)
			if first, last := n.home.partitionsOf("first"), n.home.partitionsOf("last"); first != 1 || last != 0 || !n.home.removalHeld() {
				t.Errorf("got %d and %d partitions, and held=%t; want 1, 0 and a hold", first, last, n.home.removalHeld())
			}
			stop(t, n)
			stop(t, start(t, mem))
		})
	}
}

func TestCatalogEndAfterKill(t *testing.T) {
	killed := disk.NewMem()
	n, last := withLastTopic(t, killed)
	n.Kill()
	whole := readCatalog(t, killed)
	for name, c := range map[string]struct {
		file []byte
		held bool
	}{
		"a torn write":              {slices.Concat(whole, whole[last:len(whole)-3]), false},
		"copied during a write":     {whole[:len(whole)-3], true},
		"replaced by an older copy": {whole[:last], true},
	} {
		t.Run(name, func(t *testing.T) {
			mem := killed.KillClone()
			writeCatalog(t, mem, c.file)
			for run := range 2 {
				n := start(t, mem)
				if held := n.home.removalHeld(); held != c.held {
					t.Errorf("run %d: removal is held: %t, want %t", run, held, c.held)
				}
				stop(t, n)
			}
		})
	}
}

// Earlier versions write no mark, and leave an existing one behind the catalog's end.
func TestCatalogEndOfEarlierVersions(t *testing.T) {
	mem, mark := disk.NewMem(), filepath.Join("data", catalog.EndName)
	stop(t, start(t, mem))
	if err := mem.Rename(mark, "outdated"); err != nil {
		t.Fatal(err)
	}
	n, _ := withLastTopic(t, mem)
	stop(t, n)
	if err := mem.Rename("outdated", mark); err != nil {
		t.Fatal(err)
	}
	n = start(t, mem)
	if n.home.removalHeld() {
		t.Error("an outdated mark holds removal")
	}
	stop(t, n)
	if err := mem.Remove(mark); err != nil {
		t.Fatal(err)
	}
	b := readCatalog(t, mem)
	writeCatalog(t, mem, b[:len(b)-3])
	if err := verifyCatalogEnd(mem, "data", n.logger); err == nil {
		t.Error("a torn end after a clean stop is accepted without a mark, want a refusal")
	}
}

func TestHoldSuspendsRemovalUntilLifted(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem, noCleaning)
	createTopic(t, n, "old", 1)
	record := &kgo.Record{Topic: "old", Timestamp: time.Now().AddDate(0, -1, 0)}
	if err := client(t, n).ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
	compactTopic(t, n, "keyed")
	stop(t, n)
	acceptCatalog(t, mem)
	n = start(t, mem, noCleaning)
	expect := func(when string, held bool) {
		t.Helper()
		old, err := n.catalog.Partition("old", 0)
		if err != nil {
			t.Fatal(err)
		}
		if deleted, err := old.Retain(t.Context(), time.Now()); err != nil || (deleted == 0) != held {
			t.Errorf("%s: retention deleted %d segments, %v; want held=%t", when, deleted, err, held)
		}
		if p := n.home.newCleaner().pick(t.Context()); (p == nil) != held {
			t.Errorf("%s: the cleaner has work: %t; want held=%t", when, p != nil, held)
		}
		if keep := n.home.keepMillis(offsetsRetention, time.Minute)(); (keep == math.MaxInt64) != held {
			t.Errorf("%s: offsets are kept for %d ms; want held=%t", when, keep, held)
		}
		_, page := get(t, n, "/metrics")
		shown := []bool{strings.Contains(page, "ottla_removal_held 1"), strings.Contains(n.banner(), "HELD"), n.overview(t.Context()).RemovalHeld}
		if slices.Contains(shown, !held) {
			t.Errorf("%s: the metric, banner and overview show %v; want %t", when, shown, held)
		}
	}
	expect("after the startup", true)
	admin := kadm.NewClient(client(t, n))
	if r, err := admin.AlterBrokerConfigsState(t.Context(), []kadm.AlterConfig{{Name: "log.segment.bytes", Value: new("2000000")}}); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	expect("after an AlterConfigs that omits the key", true)
	if r, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: removalHold}}); err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	expect("after the hold was lifted", false)
}

func TestHoldFromStartupCannotBeOverridden(t *testing.T) {
	n := start(t, disk.NewMem(), removalHold+"=true")
	r, err := kadm.NewClient(client(t, n)).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: removalHold, Value: new("false")}})
	if err != nil || r[0].Err != nil {
		t.Fatal(r, err)
	}
	if !n.home.removalHeld() {
		t.Error("the catalog has lifted a hold from startup")
	}
}

// The records of a topic that an older catalog does not know must be set aside, also if only the journal has them, or
// the catalog has an earlier topic of that name.
func TestOlderCatalogKeepsLaterTopics(t *testing.T) {
	for _, earlier := range []string{"none", "live", "being deleted"} {
		t.Run("earlier topic: "+earlier, func(t *testing.T) {
			mem := disk.NewMem()
			n := start(t, mem)
			older := readCatalog(t, mem)
			if earlier != "none" {
				createTopic(t, n, "a", 1)
				older = readCatalog(t, mem)
				if err := n.catalog.DeleteTopic("a"); err != nil {
					t.Fatal(err)
				}
			}
			createTopic(t, n, "a", 1)
			if all := readCatalog(t, mem); earlier == "being deleted" {
				magic := all[len(older):][:4]
				older = all[:len(older)+4+bytes.Index(all[len(older)+4:], magic)]
			}
			produce(t, n, "a", "precious")
			if earlier == "none" {
				n.Kill()
				if err := mem.RemoveAll("data/a-0"); err != nil { // as after a power loss
					t.Fatal(err)
				}
			} else {
				stop(t, n)
			}
			writeCatalog(t, mem, older)
			acceptCatalog(t, mem)
			n = start(t, mem)
			wantLosses(t, n, "1")
			stop(t, n)
			names, err := mem.List("data")
			i := slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, "-stray") })
			if err != nil || i < 0 {
				t.Fatalf("got %v, %v; want a directory that was set aside", names, err)
			}
			b, err := disk.ReadFile(mem, filepath.Join("data", names[i], "00000000000000000000.log"), 1<<20)
			if !bytes.Contains(b, []byte("precious")) {
				t.Errorf("the segment has %q, %v; want the record", b, err)
			}
		})
	}
}

// wantLosses checks the counter of losses, once the startup's recovery has ended.
func wantLosses(t *testing.T, n *Node, want string) {
	t.Helper()
	<-n.home.recovered.over
	_, page := get(t, n, "/metrics")
	_, rest, _ := strings.Cut(page, "\nottla_log_losses_total ")
	if got, _, _ := strings.Cut(rest, "\n"); got != want {
		t.Errorf("%q losses are counted, want %s", got, want)
	}
}

func TestHoldDoesNotReviveDeletedTopic(t *testing.T) {
	mem := disk.NewMem()
	stop(t, start(t, mem))
	acceptCatalog(t, mem)
	n := start(t, mem)
	createTopic(t, n, "a", 1)
	produce(t, n, "a", "deleted")
	if err := n.catalog.DeleteTopic("a"); err != nil {
		t.Fatal(err)
	}
	createTopic(t, n, "a", 1) // waits until the old directory is gone
	if err := n.catalog.DeleteTopic("a"); err != nil {
		t.Fatal(err)
	}
	n.Kill()
	wantLosses(t, start(t, mem), "0")
}

func TestMissingJournalFileAfterCleanStopIsNoLoss(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem)
	createTopic(t, n, "a", 1)
	produce(t, n, "a", "first")
	produce(t, n, "a", "second")
	stop(t, n)
	if err := mem.Remove(filepath.Join("data", journal.Names[0])); err != nil { // The other file has the remains.
		t.Fatal(err)
	}
	for range 2 { // The second startup no longer knows of the clean stop.
		n = start(t, mem)
		wantLosses(t, n, "0")
		n.Kill()
	}
}

func TestHoldKeepsProducersOfUnknownTopics(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem)
	older := readCatalog(t, mem)
	createTopic(t, n, "a", 1)
	produce(t, n, "a", "value")
	stop(t, n)
	writeCatalog(t, mem, older)
	acceptCatalog(t, mem)
	n = start(t, mem)
	<-n.home.recovered.over
	if orphans, err := n.home.cold.Orphans(n.catalog.KnownPartitions()); err != nil || len(orphans) != 1 {
		t.Errorf("got the state of the partitions %v, %v; want that of one", orphans, err)
	}
}
