package catalog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"ottla/internal/base/disk"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/seglog"
)

func readLog(t *testing.T, fs disk.FS) []byte {
	t.Helper()
	b, err := disk.ReadFile(fs, filepath.Join(testDir, LogName), logBytesMax)
	noErrors(t, err)
	return b
}

// checkFormat checks that the file has the lowest format for the features in use.
func checkFormat(t *testing.T, c *Catalog) {
	t.Helper()
	want := map[bool]uint32{false: 1, true: 2}[c.ShareGroupsEnabled()]
	if len(c.Entries(TableSources))+len(c.Imports()) > 0 {
		want = 3
	}
	if got := binary.BigEndian.Uint32(readLog(t, c.o.FS)[8:]); got != want {
		t.Fatalf("%s has format %d, want %d", LogName, got, want)
	}
}

func stateOf(t *testing.T, c *Catalog, topic *Topic) *Topic {
	t.Helper()
	s, found := c.StateTopic(topic.ID)
	if !found {
		t.Fatalf("topic %s has no state topic", topic.Name)
	}
	return s
}

func (n *node) enable(topic *Topic) *Topic {
	n.t.Helper()
	noErrors(n.t, n.c.EnableShareGroups([][16]byte{topic.ID}))
	return stateOf(n.t, n.c, topic)
}

func TestEnableShareGroups(t *testing.T) {
	faults := disk.NewFaults()
	c := openController(t, disk.NewFaulty(disk.NewMem(), faults))
	topic := createWith(c, "a", nil).Topic
	faults.Add(disk.Fault{Ops: disk.OpWrite, Kind: disk.FaultNoSpace})
	if err := c.EnableShareGroups(nil); !errors.Is(err, seglog.ErrDiskFull) {
		t.Fatalf("on a full disk: %v", err)
	}
	if noErrors(t, c.Compact()); c.ShareGroupsEnabled() {
		t.Fatal("a failed step has enabled share groups")
	}
	checkFormat(t, c)
	first := c.Revision()
	for i, ids := range [][][16]byte{nil, {{7}}, {topic.ID, {7}, topic.ID}, {topic.ID}} { // two add nothing
		noErrors(t, c.EnableShareGroups(ids))
		checkFormat(t, c)
		_, found := c.StateTopic(topic.ID)
		if steps := int(c.Revision() - first); !c.ShareGroupsEnabled() || found != (i >= 2) || steps != i/2+1 {
			t.Fatalf("call %d: enabled %v, state topic %v, %d steps", i, c.ShareGroupsEnabled(), found, steps)
		}
	}
}

func TestStateTopicFollowsItsTopic(t *testing.T) {
	fs := disk.NewMem()
	n := startNode(t, fs)
	defer n.stop()
	for key, value := range map[string]string{
		"log.flush.interval.messages": "1000", "log.retention.ms": "1", "message.max.bytes": "1", "compression.type": "gzip",
		"log.message.timestamp.before.max.ms": "0", "log.cleaner.min.compaction.lag.ms": "1000000",
	} {
		noErrors(t, alterOne(t, n.c, ResourceBroker, "", key, OpSet, value))
	}
	n.append(n.enable(n.create("a", 1)).Partitions[0])
	n.create("between", 1)
	noErrors(t, n.c.CreatePartitions("a", 2, nil, false), alterOne(t, n.c, ResourceTopic, "a", "flush.messages", OpSet, "9"))
	topic, _ := n.c.Topic("a")
	n.append(stateOf(t, n.c, topic).Partitions[1])

	crashed := startNode(t, fs.CrashClone(0, 1))
	defer crashed.stop()
	for _, n := range []*node{n, crashed} {
		for i := range int32(2) {
			p := stateOf(t, n.c, topic).Partitions[i]
			if num := topic.Number(i) + 1<<63; n.c.partitionByNumber(num) != p || !n.c.KnownPartitions()(num) {
				t.Errorf("%s is not known under the number %d", p.Dir(), num)
			}
			if offset := n.append(p); offset != 1 {
				t.Errorf("%s continues at offset %d, want 1", p.Dir(), offset)
			}
			if log, rules := p.Settings().Log, p.Settings().Rules; !log.Compact || log.Delete || log.FlushMessages != 1 ||
				log.MinCompactionMillis != 0 || rules.CompressionType != "producer" || rules.TimestampBeforeMax != -1 {
				t.Errorf("%s has the settings %+v, %+v", p.Dir(), log, rules)
			}
		}
		noErrors(t, n.c.DeleteTopic("a"), n.c.awaitDeletion("a"))
		checkDirectories(t, 0, n.c.o.FS)
		if _, found := n.c.StateTopic(n.create("a", 1).ID); found || n.c.KnownPartitions()(topic.Number(0)|layout.Companion) {
			t.Error("the state topic has outlived its topic")
		}
	}
}

func TestInterruptedDeletionRemovesStateTopic(t *testing.T) {
	fs := disk.NewMem()
	n := startNode(t, fs)
	n.append(n.enable(n.create("a", 1)).Partitions[0])
	n.stop()
	c := mustOpenTest(t, fs) // Without Attach, the files remain.
	noErrors(t, c.DeleteTopic("a"), c.Compact())
	fs = fs.CrashClone(0, 1)
	n = startNode(t, fs)
	defer n.stop()
	noErrors(t, n.c.awaitDeletion("a"))
	checkDirectories(t, 0, fs)
}

func TestRestoredCatalogKeepsStateTopic(t *testing.T) {
	fs := disk.NewMem()
	n := startNode(t, fs)
	topic := n.create("a", 1)
	backup := readLog(t, fs)
	n.append(n.enable(topic).Partitions[0])
	n.stop()
	noErrors(t, disk.WriteFileAtomic(fs, filepath.Join(testDir, LogName), backup))
	checkDirectories(t, 0, fs)
	n = startNode(t, fs)
	defer n.stop()
	checkFormat(t, n.c)
	if offset := n.append(stateOf(t, n.c, topic).Partitions[0]); offset != 1 {
		t.Errorf("the state topic continues at offset %d, want 1", offset)
	}
}

func TestStateTopicInVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, snapshot := range []bool{false, true} {
			parent, child := splitInTwo(t)
			noErrors(t, child.Apply(since(t, parent.Catalog, child.Revision())))
			topic, _ := parent.Topic("a")
			noErrors(t, parent.EnableShareGroups([][16]byte{topic.ID}), parent.CreatePartitions("a", 10, nil, false))
			if !errors.Is(child.EnableShareGroups(nil), errCopy) || child.ShareGroupsEnabled() {
				t.Fatal("a stored copy has enabled share groups on its own")
			}
			noErrors(t, child.Apply(since(t, parent.Catalog, map[bool]uint64{false: child.Revision()}[snapshot])))
			checkFormat(t, child.Catalog)
			for p := range stateOf(t, child.Catalog, topic).Local {
				(&node{t: t}).append(p)
			}
			child.close()

			// The modulus is no power of two, so it does not ignore layout.Companion by itself.
			child = openVolume(t, child.fs, layout.Share{Number: 3, Modulus: 6})
			topic, _ = child.Topic("a")
			s := stateOf(t, child.Catalog, topic)
			for i, p := range topic.Partitions {
				if own := p != nil; own != (s.Partitions[i] != nil) || own != child.isDir(fmt.Sprint(s.Name, "-", i)) ||
					own != child.KnownPartitions()(s.Number(int32(i))) {
					t.Errorf("partition %d: own is %v, but not for its state", i, own)
				}
			}
			noErrors(t, parent.DeleteTopic("a"), child.Apply(since(t, parent.Catalog, child.Revision())))
			synctest.Wait()
			checkDirectories(t, 0, child.fs)
			if !slices.Equal(child.deleted, []string{"a"}) || child.Removed() != parent.Revision() {
				t.Errorf("the copy has reported %v, and removed up to revision %d", child.deleted, child.Removed())
			}
		}
	})
}

func TestStateTopicCountsTowardsNoLimit(t *testing.T) {
	c := mustOpen(t)
	topic := createWith(c, "a", nil).Topic
	noErrors(t, c.EnableShareGroups([][16]byte{topic.ID}))
	for count := int32(PartitionsPerRequestMax); count <= PartitionsMax; count += PartitionsPerRequestMax {
		noErrors(t, c.CreatePartitions("a", count, nil, false))
	}
	if got := stateOf(t, c, topic).PartitionCount(); got != PartitionsMax {
		t.Errorf("the state topic has %d partitions", got)
	}
}

func TestNamesLikeThoseOfStateTopics(t *testing.T) {
	fs := disk.NewMem()
	n := startNode(t, fs)
	topic := n.create("a", 1)
	name := fmt.Sprintf("__share_state_%x", topic.ID)
	for _, suffix := range []string{"", "mine", strings.Repeat("A", 32), strings.Repeat("x", 32), strings.Repeat("a", 34)} {
		if n.create("__share_state_"+suffix, 1).Internal {
			t.Errorf("the topic with the suffix %q is internal", suffix)
		}
	}
	if err := createWith(n.c, name, nil).Err; !errors.Is(err, ErrInvalidTopicName) {
		t.Fatalf("creating %s: %v", name, err)
	}
	noErrors(t, n.c.committer.propose(func(t *tx) error { // as an earlier version could
		t.add(change{kind: kindTopicCreated, name: name, id: newID(), num: t.nextNum, count: 1})
		return nil
	}))
	for want := range int64(2) {
		p, err := n.c.Partition(name, 0)
		if noErrors(t, err); n.append(p) != want {
			t.Error("the user's topic has lost a record")
		}
		n.stop()
		n = startNode(t, fs)
	}
	defer n.stop()
	if err := n.c.EnableShareGroups([][16]byte{topic.ID}); !errors.Is(err, ErrPolicyViolation) || n.c.ShareGroupsEnabled() {
		t.Fatalf("a state topic took the directories of a user's topic: %v", err)
	}
	noErrors(t, n.c.DeleteTopic(name), n.c.awaitDeletion(name))
	if offset := n.append(n.enable(topic).Partitions[0]); offset != 0 {
		t.Errorf("the state topic starts at offset %d", offset)
	}
}
