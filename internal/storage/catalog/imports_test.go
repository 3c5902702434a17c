package catalog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/seglog"
)

const testEpochBase = 1000

var (
	copying    = Import{testEpochBase, true, "copying"}
	finished   = Import{testEpochBase, false, "finished"}
	testSource = Entry{Key: "s", Value: "hunter2"}
)

func importedTopic(name string, partitions int32) ImportedTopic {
	return ImportedTopic{Name: name, Partitions: partitions, Import: copying}
}

func beginImport(t *testing.T, c *Catalog, topic ImportedTopic) *Topic {
	t.Helper()
	noErrors(t, c.CheckImport(topic), c.BeginImport([]ImportedTopic{topic}, testSource))
	created, _ := c.Topic(topic.Name)
	return created
}

func setAllImports(c *Catalog, to Import) error {
	all := map[[16]byte]Import{{7}: to} // a deleted topic
	for _, topic := range c.Imports() {
		all[topic.ID] = to
	}
	return c.SetImports(all)
}

// pairs parses KEY=VALUE, separated by spaces.
func pairs(text string) map[string]string {
	out := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func TestRejectedImportChangesNothing(t *testing.T) {
	c := mustOpen(t)
	noErrors(t, createWith(c, "taken", nil).Err)
	before, good := describe(c), importedTopic("a.b", 1)
	for i, x := range []struct {
		topic ImportedTopic
		want  error
	}{
		{importedTopic("taken", 1), ErrTopicExists},
		{good, ErrInvalidTopicName},
		{importedTopic("a_b", 1), ErrInvalidTopicName},
		{importedTopic("__consumer_offsets", 1), ErrInvalidRequest},
		{importedTopic("b", UseDefault), ErrInvalidPartitions},
		{importedTopic("b", PartitionsMax-int32(c.Topics()[0].PartitionCount())), ErrPolicyViolation},
		{ImportedTopic{Name: "b", Partitions: 1, Configs: pairs("unknown=1"), Import: copying}, ErrInvalidConfig},
		{ImportedTopic{Name: "b", Partitions: 1, Import: Import{}}, ErrPolicyViolation},
		{ImportedTopic{Name: "b", Partitions: 1, Import: Import{EpochBase: EpochBaseMax + 1}}, ErrPolicyViolation},
		{ImportedTopic{Name: "b", Partitions: 1, Import: Import{1, true, strings.Repeat("x", ImportRecordBytesMax+1)}}, ErrPolicyViolation},
	} {
		if err := c.BeginImport([]ImportedTopic{good, x.topic}, testSource); !errors.Is(err, x.want) {
			t.Errorf("case %d: got %v, want %v", i, err, x.want)
		}
	}
	if err := c.BeginImport(make([]ImportedTopic, ImportsMax+1), testSource); !errors.Is(err, ErrPolicyViolation) {
		t.Errorf("too many topics: %v", err)
	}
	if err := c.CheckImport(importedTopic("taken", 1)); !errors.Is(err, ErrTopicExists) {
		t.Errorf("checking a topic that exists: %v", err)
	}
	if noErrors(t, c.CheckImport(good)); describe(c) != before {
		t.Error("the catalog has changed")
	}
	checkFormat(t, c)
}

func TestImportedTopicsLife(t *testing.T) {
	n := startNode(t, disk.NewMem())
	defer n.stop()
	c := n.c
	noErrors(t, alterOne(t, c, ResourceBroker, "", "log.flush.interval.messages", OpSet, "9"))
	id := beginImport(t, c, importedTopic("i", 1)).ID
	if n.append(n.create("same-settings", 1).Partitions[0]); c.ShareGroupsEnabled() {
		t.Error("a copy has enabled share groups")
	}
	check := func(readOnly bool, flush int64) {
		t.Helper()
		for i := range int32(2) {
			p, err := c.Partition("i", i)
			noErrors(t, err)
			if s := p.Settings(); s.ReadOnly != readOnly || s.Log.FlushMessages != flush || p.LeaderEpoch() != testEpochBase {
				t.Errorf("%s has epoch %d and %+v, %+v", p.Dir(), p.LeaderEpoch(), s, s.Log)
			}
		}
	}
	noErrors(t, c.FollowSource(id, 2, pairs("max.message.bytes=5000000")), c.EnableShareGroups([][16]byte{id}))
	check(true, 1)
	revision := c.Revision()
	closed, _ := c.ImportableConfigs(pairs("max.message.bytes=1"), nil)
	if noErrors(t, c.FollowSource(id, 2, closed), c.FollowSource(id, 1, nil), setAllImports(c, copying)); c.Revision() != revision {
		t.Error("a step was written without a change")
	}
	noErrors(t, c.FollowSource(id, 2, pairs("retention.ms=5")), setAllImports(c, finished), c.FollowSource(id, 3, pairs("")))
	if topic := c.Imports()[0]; topic.PartitionCount() != 2 || !maps.Equal(topic.Overrides(), pairs("retention.ms=5")) {
		t.Errorf("the topic has %d partitions and %v", topic.PartitionCount(), topic.Overrides())
	}
	for _, next := range []Import{copying, {}, {EpochBase: testEpochBase + 1}} {
		if err := setAllImports(c, next); !errors.Is(err, ErrInvalidRequest) {
			t.Errorf("from %v to %v: %v", finished, next, err)
		}
	}
	noErrors(t, setAllImports(c, Import{EpochBase: testEpochBase}))
	check(false, 9)
	if got := beginImport(t, c, ImportedTopic{Name: "closed", Partitions: 1, Configs: closed, Import: copying}).Overrides(); len(got) > 0 {
		t.Errorf("the copy of a closed topic has %v", got)
	}
	if noErrors(t, c.DeleteTopic("closed")); len(c.Imports()) > 0 {
		t.Error("a forgotten or deleted copy is still listed")
	}
	checkFormat(t, c)
}

func TestImportLeaderEpoch(t *testing.T) {
	for run, want := range map[int32]int32{layout.None: layout.None, 3: EpochBaseMax + 3, math.MaxInt32 - 1: math.MaxInt32} {
		if got := (Import{EpochBase: EpochBaseMax}).LeaderEpoch(run); got != want {
			t.Errorf("run %d has epoch %d, want %d", run, got, want)
		}
	}
}

func TestSecretsOfSources(t *testing.T) {
	faults := disk.NewFaults()
	c := openController(t, disk.NewFaulty(disk.NewMem(), faults))
	stored := func(secret string) bool { return bytes.Contains(readLog(t, c.o.FS), []byte(secret)) }
	noErrors(t, c.BeginImport(nil, Entry{Key: "s", Value: "outdated"}))
	if beginImport(t, c, importedTopic("i", 1)); stored("outdated") || !stored(testSource.Value) {
		t.Error("new credentials have not replaced the old ones")
	}
	var dump strings.Builder
	noErrors(t, Dump(c.o.FS, filepath.Join(testDir, LogName), &dump))
	if s := dump.String(); strings.Contains(s, testSource.Value) || !strings.Contains(s, "epoch-base=1000 read-only=true") {
		t.Errorf("the dump is\n%s", s)
	}
	public := []Entry{{Key: "s", Value: "public"}}
	faults.Add(disk.Fault{Ops: disk.OpWrite, Kind: disk.FaultNoSpace})
	if err := c.ReplaceSecrets(TableSources, public); !errors.Is(err, seglog.ErrDiskFull) || c.Entries(TableSources)["s"] != testSource.Value {
		t.Errorf("on a full disk: %v, and the table has %v", err, c.Entries(TableSources))
	}
	if noErrors(t, c.ReplaceSecrets(TableSources, public)); stored(testSource.Value) {
		t.Error("the secret is still in the file")
	}
}

func TestImportInVolumes(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		parent, child := splitInTwo(t)
		noErrors(t, child.Apply(since(t, parent.Catalog, child.Revision())))
		beginImport(t, parent.Catalog, importedTopic("i", 4))
		noErrors(t, child.Apply(since(t, parent.Catalog, map[bool]uint64{false: child.Revision()}[snapshot])))
		noErrors(t, child.BeginRun(false))
		check := func(v *volumeOf) {
			t.Helper()
			checkFormat(t, v.Catalog)
			local := slices.Collect(v.Imports()[0].Local)
			if len(local) != 1 || local[0].LeaderEpoch() != testEpochBase+v.Run() || !local[0].Settings().ReadOnly {
				t.Errorf("volume %v has lost the state of the copy", v.o.Share)
			}
			if bytes.Contains(readLog(t, v.fs), []byte(testSource.Value)) {
				t.Errorf("volume %v stores the secret", v.o.Share)
			}
		}
		child.close()
		parent.close()
		check(openVolume(t, child.fs, layout.Share{Number: 1, Modulus: 4}))
		check(openVolume(t, parent.fs, layout.Share{Number: 2, Modulus: 4}))
	}
}

// TestImportOfManyTopics has steps that exceed a frame in its long form.
func TestImportOfManyTopics(t *testing.T) {
	c, f := openController(t, disk.NewMem()), newFollower(t, 1)
	f.catchUp(t, c)
	topics := make([]ImportedTopic, longtest.Or(2000, ImportsMax))
	for i := range topics {
		topics[i] = importedTopic(fmt.Sprint("t", i), 10)
	}
	last, revision := Import{EpochBase: testEpochBase, Record: strings.Repeat("x", longtest.Or(10, 1000))}, c.Revision()
	noErrors(t, c.BeginImport(topics, testSource), setAllImports(c, last))
	f.catchUp(t, c)
	for _, c := range []*Catalog{f.Catalog, openController(t, c.o.FS)} {
		if got := c.Imports(); len(got) != len(topics) || got[0].Import != last || c.Revision() != revision+2 {
			t.Errorf("got %d topics in %d steps", len(got), c.Revision()-revision)
		}
	}
}

func TestImportableConfigs(t *testing.T) {
	const difference = "message.timestamp.difference.max.ms="
	c := mustOpen(t)
	for _, x := range []struct{ own, inherited, want, rejected string }{
		{inherited: "flush.messages=" + maxLong + " flush.ms=1000 min.insync.replicas=2 segment.bytes=14 confluent.tier.enable=true " +
			"message.format.version=2.8-IV1 retention.ms=604800000 cleanup.policy=delete leader.replication.throttled.replicas="},
		{inherited: "retention.ms=-3600000 cleanup.policy=compact", want: "retention.ms=-1 cleanup.policy=compact"},
		{own: "retention.ms=604800000", inherited: "retention.ms=1", want: "retention.ms=604800000"},
		{inherited: difference + maxLong, want: timestampAfter + "=" + maxLong},
		{inherited: difference + "5 " + timestampAfter + "=7 " + timestampBefore + "=" + maxLong, want: timestampAfter + "=7 " + timestampBefore + "=5"},
		{own: difference + "5 message.format.version=2.8-IV1", want: difference + "5 message.format.version=2.8-IV1"},
		{own: "flush.messages=10 min.insync.replicas=2 segment.bytes=14", rejected: "flush.messages min.insync.replicas segment.bytes"},
		{own: "remote.storage.enable=true local.retention.ms=5", want: "local.retention.ms=5", rejected: "remote.storage.enable"},
		{own: "leader.replication.throttled.replicas=0:1 redpanda.remote.read=true", rejected: "leader.replication.throttled.replicas redpanda.remote.read"},
		{own: "max.compaction.lag.ms=5", inherited: "min.compaction.lag.ms=9", want: "min.compaction.lag.ms=9", rejected: "max.compaction.lag.ms"},
		{inherited: "compression.type=brotli", rejected: "compression.type"},
		{own: "max.message.bytes=0", want: "max.message.bytes=0", rejected: "max.message.bytes"},
		{own: "max.message.bytes=78", want: "max.message.bytes=78", rejected: "max.message.bytes"},
	} {
		got, rejected := c.ImportableConfigs(pairs(x.own), pairs(x.inherited))
		if !maps.Equal(got, pairs(x.want)) || strings.Join(slices.Sorted(maps.Keys(rejected)), " ") != x.rejected {
			t.Errorf("%+v: got %v, rejected %v", x, got, rejected)
		}
		noErrors(t, c.CheckImport(ImportedTopic{Name: "i", Partitions: 1, Configs: got, Import: copying}))
	}
}

// TestRaisedEpochsAreStoredAsSnapshot keeps the files readable for version 0.7, which rejects such a change.
func TestRaisedEpochsAreStoredAsSnapshot(t *testing.T) {
	parent, child := splitInTwo(t)
	beginImport(t, parent.Catalog, importedTopic("i", 4))
	noErrors(t, child.Apply(since(t, parent.Catalog, child.Revision())))
	if err := setAllImports(parent.Catalog, Import{testEpochBase - 1, true, "lower"}); !errors.Is(err, ErrInvalidRequest) {
		t.Errorf("lower epochs: %v", err)
	}
	noErrors(t, setAllImports(parent.Catalog, Import{2 * testEpochBase, true, "resumed"}))
	noErrors(t, child.Apply(since(t, parent.Catalog, child.Revision())))
	for _, v := range []*volumeOf{parent, child} {
		if bytes.Contains(readLog(t, v.fs), []byte(copying.Record)) {
			t.Errorf("volume %v stores the change after the former state", v.o.Share)
		}
		for p := range v.Imports()[0].Local {
			if p.LeaderEpoch() != 2*testEpochBase+v.Run() {
				t.Errorf("%s has epoch %d", p.Dir(), p.LeaderEpoch())
			}
		}
	}
}
