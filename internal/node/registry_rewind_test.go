package node

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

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

func allLive(string) bool { return true }

func TestRestoredSchemasTopicSkipsIDs(t *testing.T) {
	for source, skips := range map[string]bool{
		`{"cluster_id":"other"}`:                     false,
		`{"cluster_id":"other","restore":"backup"}`:  true,
		`{"cluster_id":"other","restore":"standby"}`: true,
		`{"cluster_id":"other","maybe_backup":true}`: true,
		`{"cluster_id":"OWN"}`:                       true,
	} {
		n := start(t, disk.NewMem(), registryOn)
		running := catalog.Import{EpochBase: 1, ReadOnly: true, Record: `{"state":"stopped","source":"a"}`}
		copied := []catalog.ImportedTopic{{Name: registry.Topic, Partitions: 1, Import: running}}
		stored := catalog.Entry{Key: "a", Value: strings.Replace(source, "OWN", n.catalog.ClusterID(), 1)}
		if err := n.catalog.BeginImport(copied, stored); err != nil {
			t.Fatal(err)
		}
		topic, _ := n.catalog.Topic(registry.Topic)
		finished := catalog.Import{EpochBase: 1, Record: `{"state":"finished","source":"a"}`}
		if err := n.catalog.SetImports(map[[16]byte]catalog.Import{topic.ID: finished}); err != nil {
			t.Fatal(err)
		}
		switch got := n.home.schemaRewind(); {
		case skips && got.Name == "":
			t.Errorf("after a copy from %s, the next id may name a lost schema", source)
		case !skips && got.Name != "":
			t.Errorf("a move from %s has the rewind %+v", source, got)
		}
		stop(t, n)
	}
}

func TestIncompleteCopyOfSchemasIsRewind(t *testing.T) {
	rewindOf := func(record string) registry.Rewind {
		copied := catalog.Topic{Name: registry.Topic, Import: catalog.Import{EpochBase: 1, Record: record}}
		return lastSchemaRewind(rewind{}, []*catalog.Topic{&copied}, allLive)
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

// The registry issues the ids between that time and the present without a wait.
func TestInheritedIDsEndWithTheLastCopy(t *testing.T) {
	copied := func(record string) *catalog.Topic {
		return &catalog.Topic{Name: "payments", Import: catalog.Import{EpochBase: 1, Record: record}}
	}
	topics := []*catalog.Topic{
		copied(`{"state":"finished","ended":"2026-03-02T00:00:00Z"}`),
		copied(`{"state":"finished","ended":"2026-03-01T00:00:00Z"}`),
	}
	want := time.Date(2026, time.March, 2, 0, 0, 0, 0, time.UTC)
	if got := lastSchemaRewind(rewind{}, topics, allLive); !got.Inherited || !got.Time.Equal(want) {
		t.Errorf("two moves have the rewind %+v, want the time %v", got, want)
	}
	if got := lastSchemaRewind(rewind{}, append(topics, copied("")), allLive); !got.Time.IsZero() {
		t.Errorf("a forgotten copy may have ended later than %v", got.Time)
	}
}

// rewindEvents happen to the directory of a stopped broker.
var rewindEvents = map[string]func(disk.FS) error{
	"restore": func(fsys disk.FS) error { return catalog.MarkRestored(fsys, "data") },
	"accepted catalog": func(fsys disk.FS) error {
		_, err := AcceptCatalog(fsys, "data")
		return err
	},
	"failover": func(fsys disk.FS) error { return failover{Time: time.Now()}.write(fsys, "data") },
}

// afterEachRewind runs a test for each event, with its own copy of a stopped broker's files.
func afterEachRewind(t *testing.T, stopped *disk.Mem, test func(t *testing.T, fsys disk.FS, before time.Time)) {
	t.Helper()
	for name, event := range rewindEvents {
		t.Run(name, func(t *testing.T) {
			fsys := stopped.KillClone()
			before := time.Now()
			if err := event(fsys); err != nil {
				t.Fatal(err)
			}
			test(t, fsys, before)
		})
	}
}

// A copy of the topic, and version 0.7, do not see the files that record a rewind.
func TestSkipOfSchemaIDsIsInTheTopic(t *testing.T) {
	stopped := disk.NewMem()
	n := start(t, stopped, registryOn)
	lost := wantRegistration(t, registryClient(t, n), "a", "int", http.StatusOK, "") + 1
	end := schemasEnd(t, n)
	stop(t, n)
	afterEachRewind(t, stopped, func(t *testing.T, fsys disk.FS, _ time.Time) {
		n := start(t, fsys, registryOn)
		poll(t, "the skip", func() bool { return schemasEnd(t, n) > end })
		stop(t, n)
		for _, name := range []string{RewindName, RestoredIDsName, FailoverName} {
			_ = fsys.Remove(filepath.Join("data", name)) // Each event leaves only some of them.
		}
		n = start(t, fsys, registryOn)
		if !n.home.rewind.last.IsZero() {
			t.Fatal("the directory still has its rewind")
		}
		if id := wantRegistration(t, registryClient(t, n), "b", "long", http.StatusOK, ""); id <= lost {
			t.Errorf("the topic lacks the skip: a new schema has the id %d", id)
		}
	})
}

func schemasEnd(t *testing.T, n *Node) int64 {
	t.Helper()
	p, err := n.catalog.Partition(registry.Topic, 0)
	if err != nil {
		t.Fatal(err)
	}
	state, err := p.State(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return state.HighWatermark
}

func TestSwitchWithoutSchemasSkipsIDs(t *testing.T) {
	ended := time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)
	forced := fmt.Sprintf(`{"state":"finished","source":"a","standby":true,"forced":true,"ended":%q}`, ended)
	const verified = `{"state":"finished","source":"a","standby":true}`
	for name, c := range map[string]struct {
		record           string
		ownSchema, skips bool
	}{
		"forced":                       {forced, false, true},
		"forgotten":                    {"", false, true},
		"the way back from a switch":   {verified, false, true},
		"forced, with its own schemas": {forced, true, true},
		"verified, with own schemas":   {verified, true, false},
		"forgotten, with own schemas":  {"", true, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t, disk.NewMem(), registryOn)
			last := 0
			if c.ownSchema {
				last = wantRegistration(t, registryClient(t, n), "a", "int", http.StatusOK, "")
			}
			running := catalog.Import{EpochBase: 1, ReadOnly: true, Record: `{"state":"stopped","source":"a"}`}
			copied := []catalog.ImportedTopic{{Name: "payments", Partitions: 1, Import: running}}
			if err := n.catalog.BeginImport(copied, catalog.Entry{Key: "a", Value: "{}"}); err != nil {
				t.Fatal(err)
			}
			topic, _ := n.catalog.Topic("payments")
			err := n.catalog.SetImports(map[[16]byte]catalog.Import{topic.ID: {EpochBase: 1, Record: c.record}})
			if err != nil {
				t.Fatal(err)
			}
			first := wantRegistration(t, registryClient(t, n), "b", "long", http.StatusOK, "")
			if c.skips && first < 100_000 {
				t.Errorf("the id %d may name a schema of the primary", first)
			}
			if !c.skips && first != last+1 {
				t.Errorf("the id %d follows %d, although none was lost", first, last)
			}
			if next := wantRegistration(t, registryClient(t, n), "c", "bytes", http.StatusOK, ""); next != first+1 {
				t.Errorf("the id %d follows %d, want only one skip", next, first)
			}
		})
	}
}

// The commit sets its own retention, because offsets.retention.minutes cannot be shorter than a minute.
func TestRewindRestartsRetentionOfOffsets(t *testing.T) {
	const retention = time.Second
	stopped := disk.NewMem()
	n := start(t, stopped, fewShards()...)
	createTopic(t, n, "t", 1)
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 4)
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "nightly"
	commit.RetentionTimeMillis = retention.Milliseconds()
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}
	committer := client(t, n, kgo.MaxVersions(versions))
	poll(t, "the commit", func() bool {
		resp, err := commit.RequestWith(t.Context(), committer)
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	stop(t, n)
	<-time.After(retention)
	afterEachRewind(t, stopped, func(t *testing.T, fsys disk.FS, before time.Time) {
		n := start(t, fsys, fewShards("offsets.retention.check.interval.ms=20")...)
		admin := kadm.NewClient(client(t, n))
		lift := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: catalog.HoldKey}}
		if _, err := admin.AlterBrokerConfigs(t.Context(), lift); err != nil {
			t.Fatal(err)
		}
		poll(t, "the expiry", func() bool {
			offsets, err := admin.FetchOffsets(t.Context(), commit.Group)
			return err == nil && len(offsets) == 0
		})
		if kept := time.Since(before); kept < retention-time.Millisecond {
			t.Errorf("the offset has expired %v after the event, want %v", kept, retention)
		}
	})
}
