package cli

import (
	"errors"
	"math"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/catalog"
)

const oldestIs = "oldest version that can open the data: "

func TestSourceVersion(t *testing.T) {
	git := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: "true"}}
	const devel = string(versions.Current) + "-devel"
	for _, c := range []struct {
		commit, module, want string
		settings             []debug.BuildSetting
	}{
		{module: "(devel)", want: devel},
		{commit: "abc", want: devel + "-abc", settings: git},
		{want: devel + "-0123456789ab-modified", settings: git},
		{module: "v0.0.0-20260102030405-0123456789ab", want: devel + "-0123456789ab"},
		{module: "v1.2.3", want: "v1.2.3"},
	} {
		if got := sourceVersion(c.commit, &debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestOldestVersionOfDirectory(t *testing.T) {
	entry := func(table catalog.Table, e ...catalog.Entry) func(*catalog.Catalog) error {
		return func(c *catalog.Catalog) error { return c.SetEntries(table, e) }
	}
	copied := func(record, source string) func(*catalog.Catalog) error {
		return func(c *catalog.Catalog) error {
			i := catalog.Import{EpochBase: 1, ReadOnly: true, Record: `{"state":"copying","source":"s"` + record + `}`}
			return c.BeginImport([]catalog.ImportedTopic{{Name: "a", Partitions: 1, Import: i}}, catalog.Entry{Key: "s", Value: source})
		}
	}
	checkedCompacted := func(record string) func(*catalog.Catalog) error {
		return func(c *catalog.Catalog) error {
			record := `{"state":"copying","source":"s","tombstones_checked":true` + record + `}`
			topic := catalog.ImportedTopic{
				Name:       "a",
				Partitions: 1,
				Configs:    map[string]string{"cleanup.policy": "compact"},
				Import:     catalog.Import{EpochBase: 1, ReadOnly: true, Record: record},
			}
			return c.BeginImport([]catalog.ImportedTopic{topic}, catalog.Entry{Key: "s", Value: "{}"})
		}
	}
	feature := func(name string) func(*catalog.Catalog) error {
		return func(c *catalog.Catalog) error { return c.SetFeatures(map[string]int16{name: 1}) }
	}
	for name, c := range map[string]struct {
		change     func(*catalog.Catalog) error
		file, want string
	}{
		"new":            {want: "0.1\n"},
		"an ACL":         {change: entry(catalog.TableACLs, catalog.Entry{Key: "a"}), want: "0.2 (users"},
		"a removed user": {change: entry(catalog.TableUsers, catalog.Entry{Key: "a"}, catalog.Entry{Key: "a", Removed: true}), want: "0.2"},
		"a known key":    {change: feature("transaction.version"), want: "0.2 (the setting transaction.version)"},
		"a quota":        {change: entry(catalog.TableQuotas, catalog.Entry{Key: "a", Value: "{}"}), want: "0.3 (quotas)"},
		"a wide quota":   {change: entry(catalog.TableQuotas, catalog.Entry{Key: "a", Value: `{"a.wide":1}`}), want: "0.4"},
		"a copy":         {change: copied("", "{}"), want: "0.4"},
		"a partial copy": {change: copied(`,"no_acls":true`, "{}"), want: "0.5"},
		"a restore":      {file: catalog.RestoredName, want: "0.5"},
		"a standby":      {change: copied(`,"standby":true`, "{}"), want: "0.6 (a standby"},
		"a renamed copy": {change: copied("", `{"rename":{"from":"b","to":"a"}}`), want: "0.6 (a running copy"},
		"a verdict":      {change: copied(`,"standby":true,"missed_tombstones":true`, "{}"), want: "0.7 (a running copy that may"},
		"a raise":        {change: copied(`,"former_retention_ms":5,"retention_raised":"2026-01-02T03:04:05Z"`, "{}"), want: "0.7"},
		"a lineage":      {change: copied(`,"standby":true,"unrestored":"2026-01-02T03:04:05Z"`, "{}"), want: "0.7 (a standby"},
		"from a standby": {change: copied("", `{"restore":"standby"}`), want: "0.7 (a running copy from"},
		"maybe a backup": {change: copied("", `{"maybe_backup":true}`), want: "0.7 (a running copy from"},
		"a checked copy": {change: copied(`,"tombstones_checked":true`, "{}"), want: "0.4"},
		"moved keys":     {change: checkedCompacted(""), want: "0.8 (a running copy of a compacted"},
		"standby's keys": {change: checkedCompacted(`,"standby":true`), want: "0.7 (a standby of a compacted"},
		"a paused copy":  {change: copied("", `{"paused":true}`), want: "0.8 (a paused copy)"},
		"streams groups": {change: (*catalog.Catalog).EnableStreamsGroups, want: "0.6 (a dead-letter topic, a streams group"},
		"a new key":      {change: feature("new.key"), want: string(versions.Current) + " (the setting new.key)"},
		"a bad source":   {change: copied("", "{"), want: "unknown (the source"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestStore(t, disk.NewMem())
			s.must(s.fs.MkdirAll("data"))
			opened, err := catalog.Open(catalog.Options{FS: s.fs, Dir: "data", NodeID: 1})
			s.must(err)
			if c.change != nil {
				s.must(c.change(opened))
			}
			s.must(opened.Close())
			if c.file != "" {
				s.must(disk.WriteFileAtomic(s.fs, "data/"+c.file, nil))
			}
			s.run("check data", 0, oldestIs+c.want)
		})
	}
}

// After a crash, a catalog that has lost its last change is no problem, but only version 0.6 holds removal for it.
func TestOldestVersionOfShortCatalog(t *testing.T) {
	mem, _ := withOlderCatalog(t)
	s := newTestStore(t, mem)
	log, err := disk.ReadFile(mem, "data/catalog.log", math.MaxInt32)
	s.must(err)
	s.must(disk.WriteFileAtomic(mem, "data/catalog.log", log[:len(log)-5]))
	s.must(mem.RemoveAll("data/.ottla-clean"))
	s.run("check data", 0, oldestIs+"0.6 (a catalog that has lost")
}

// Version 0.1 would serve aborted records, even if the logs are the only remaining trace of transactions.
func TestOldestVersionWithoutTransactionState(t *testing.T) {
	s := newTestStore(t, disk.NewMem())
	n, err := startBusyNode(s.fs)
	s.must(err)
	defer n.Kill()
	s.must(n.EnsureTopic("a", 1))
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.TransactionalID("a"))
	s.must(err)
	defer client.Close()
	s.must(client.BeginTransaction())
	s.must(client.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())
	s.must(client.EndTransaction(t.Context(), kgo.TryAbort))
	// The abort completes after its response, and the topic cannot be deleted until then.
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); <-time.After(10 * time.Millisecond) {
		_, err = kadm.NewClient(client).DeleteTopic(t.Context(), "__transaction_state")
		if !errors.Is(err, kerr.PolicyViolation) {
			break
		}
	}
	s.must(err)
	s.must(n.Stop(t.Context()))

	// The restart completes the deletion.
	restarted, err := startBusyNode(s.fs)
	s.must(err)
	s.must(restarted.Stop(t.Context()))
	s.must(s.fs.RemoveAll("data/producers"))
	s.run("check data", 0, oldestIs+"0.2 (transactions)")
}

func TestOldestVersionOfStore(t *testing.T) {
	for _, c := range []struct {
		name    string
		level   int
		streams bool
		want    string
	}{
		{"level 1", 1, false, "0.3 (store level 1)"},
		{"level 2", 2, false, "0.4 (store level 2)"},
		{"level 2 with streams groups", 2, true, "0.6 (a dead-letter"},
		{"level 3", 3, false, "0.6 (store level 3)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTestStore(t, disk.NewMem())
				v, err := volume.Open(t.Context(), volume.Options{Store: s, Local: disk.NewMem(), Dir: "/copy", Level: c.level, Interval: -1})
				s.must(err)
				opened, err := catalog.Open(catalog.Options{FS: v.FS(), Dir: "/copy", NodeID: 1})
				s.must(err)
				if c.streams {
					s.must(opened.EnableStreamsGroups())
				}
				s.must(opened.Close())
				s.must(v.Close(t.Context()))
				s.run("cluster status", 0, oldestIs+c.want)
				s.run("cluster check", 0, oldestIs+c.want)
				s.run("cluster status -o json", 0, `"oldest_version": "`+c.want[:3])
			})
		})
	}
	t.Run("an unreadable catalog beside a later broker", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newTestStore(t, disk.NewMem())
			s.split(3)
			defer s.beat(member.Entry{CatalogFormat: versions.CatalogMax + 1})()
			s.run("cluster status", 0, oldestIs+"unknown")
		})
	})
}
