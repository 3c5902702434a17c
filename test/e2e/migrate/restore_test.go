//go:build e2e

package migrate

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol/migrate"
	"ottla/test/harness"
	"ottla/test/harness/e2e"
)

// The topics that are deleted by mistake.
const (
	lostTopic      = "lost.orders" // all its records are past their retention
	lostState      = "lost.state"  // compacted
	recreatedTopic = "recreated"   // a producer creates it again
	renamedTopic   = "recreated-old"

	reader       = "franz-go" // It keeps reading ordersTopic, and has offsets for the deleted topics.
	readerOffset = 4
)

// restore follows docs/operate/restore-topic.md.
type restore struct {
	*move
	live     *site
	before   map[string][]view // the deleted topics, by the names under which they return
	retried  []byte            // the last batch of an idempotent producer in lostTopic
	retryAt  int64
	snapshot *harness.Cluster // the copy of the backup
}

func restoreTopics(brokers int) func(*trial) {
	return func(t *trial) {
		live := t.startSite("live", brokers, append(slices.Clone(keepAll), "log.retention.ms=-1")...)
		r := &restore{move: &move{trial: t, source: live.side}, live: live}
		r.fill()
		if !live.isCluster() { // It must stop for its backup.
			r.backUp()
		}
		r.load = live.startLoad(ordersTopic)
		c := r.addConsumer(reader)
		r.load.awaitRounds(3)
		if live.isCluster() {
			r.backUp()
			r.refuseCopiedStore()
		}
		access := r.makeMistakes()
		r.bringBack()
		r.verify()
		t.Require(live.access() == access, "the access was\n%s\nand is\n%s", access, live.access())
		r.load.stop()
		c.awaitEnd(live.side)
		c.leave()
		t.Require(live.committed(reader, ordersTopic) > 0, "the group has lost its offset for %s", ordersTopic)
		t.Logf("%s has read each of the %d records of %s once, without leaving its group", reader, c.delivered, ordersTopic)
	}
}

func (r *restore) fill() {
	live := r.live
	live.create(lostTopic, partitions, "retention.ms=1", "segment.ms=1")
	live.create(lostState, partitions, "cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0")
	for _, topic := range []string{recreatedTopic, ordersTopic, leakTopic} {
		live.create(topic, partitions)
	}
	l := live.startLoad(lostTopic, lostState, recreatedTopic)
	l.awaitRounds(5)
	l.stop()
	r.retried = r.newBatch(live.newProducerID())
	r.retryAt = live.produce(lostTopic, 0, r.retried)
	offsets := kadm.OffsetsList{
		{Topic: lostTopic, At: readerOffset}, {Topic: recreatedTopic, At: readerOffset}, {Topic: ordersTopic},
	}
	r.Await("the commit", func() error { return live.admin.CommitAllOffsets(r.Ctx, reader, offsets.Offsets()) })
	live.ottla("user add eve")
	live.ottla("acl add --user eve --operation read --topic " + lostTopic)
	live.ottla("quota set --user eve consumer_byte_rate=1000")
	r.before = map[string][]view{
		lostTopic:    live.read(lostTopic, committed),
		lostState:    live.read(lostState, committed),
		renamedTopic: live.read(recreatedTopic, committed),
	}
}

func (r *restore) backUp() {
	backup := r.File("backup")
	r.snapshot = &harness.Cluster{Binary: r.Binary, Dir: r.File("copy")}
	if r.live.isCluster() {
		r.snapshot.Store = r.File("copy-store")
		r.CombinedOutput(r.Binary, "cluster", "export", backup, "--store", r.live.cluster.Store)
		r.CombinedOutput(r.Binary, "cluster", "import", backup, "--store", r.snapshot.Store)
		return
	}
	b := r.live.cluster.Brokers[0]
	r.Must(b.Stop(r.Ctx))
	r.CombinedOutput("mkdir", "-p", filepath.Join(r.snapshot.Dir, "local"))
	r.CombinedOutput("cp", "-a", b.Data, filepath.Join(r.snapshot.Dir, "local", "broker1"))
	r.live.restart()
}

// refuseCopiedStore starts a broker on a plain copy of the running cluster's store, and one on a link to that store.
func (r *restore) refuseCopiedStore() {
	store, copied, link := r.live.cluster.Store, r.File("plain-copy"), r.File("link")
	r.Await("a copy of the store", func() error { // A file may vanish during the copy.
		return exec.CommandContext(r.Ctx, "cp", "-aT", store, copied).Run()
	})
	_, err := harness.Start(r.Ctx, harness.Options{
		Binary: r.Binary,
		Store:  copied,
		Data:   copied + "-local",
		Log:    copied + ".log",
	})
	r.Require(matches("seems to be a copy", fmt.Sprint(err)),
		"a broker on a copy of the store must not start, but got: %v", err)

	r.CombinedOutput("ln", "-s", store, link)
	o := r.live.cluster.Brokers[0].Options
	o.Store = link
	o.Data = link + "-local"
	o.Log = link + ".log"
	o.Address = ""
	o.HTTP = ""
	b, err := harness.Start(r.Ctx, o)
	r.Must(err)
	r.Cleanup(b.Kill)
	r.Must(b.Stop(r.Ctx))
	r.Logf("a broker refuses a plain copy of the running store, and accepts another path to the store itself")
}

// makeMistakes revokes access and deletes the topics. It returns the access that must remain.
func (r *restore) makeMistakes() string {
	live := r.live
	live.ottla("user remove eve")
	live.ottla("acl remove --execute --user eve --operation read --topic " + lostTopic)
	live.ottla("quota delete --user eve")
	deleted, err := live.admin.DeleteTopics(r.Ctx, lostTopic, lostState, recreatedTopic)
	r.Must(err, deleted.Error())
	live.create(recreatedTopic, 1)
	live.fill(recreatedTopic, 1)
	r.before[recreatedTopic] = live.read(recreatedTopic, committed)
	var access string
	r.Await("the revocations", func() error {
		access = live.access()
		return e2e.Unless(!strings.Contains(access, "eve"), "the access is\n%s", access)
	})
	return access
}

func (r *restore) bringBack() {
	live := r.live
	// Without the hold, these settings would remove nearly everything.
	from := r.serve(r.snapshot, 1, "log.removal.hold=true",
		"log.retention.check.interval.ms=50", "log.cleaner.backoff.ms=50", "producer.id.expiration.ms=1000").bootstrap()
	for _, own := range live.brokers {
		live.refuses("this very cluster",
			"start", "--topics", "lost.*", "--from", strings.Replace(own, "127.0.0.1", "localhost", 1))
		live.refuses("this very cluster", "start", "--topics", "lost.*", "--from", from+","+own)
	}
	live.refuses("--as recreated-restored", "start", "--topics", recreatedTopic, "--from", from)
	live.migrate("start", "--topics", recreatedTopic, "--from", from, "--as", renamedTopic)
	printed := live.migrate("start", "--topics", "lost.*", "--from", from)
	r.Require(matches(lostTopic+": with retention.ms=1,", printed) && !matches("does not hold", printed),
		"the warnings are wrong")
	if live.isCluster() {
		for i := range live.cluster.Brokers {
			live.restart(i)
			r.load.awaitRounds(10)
		}
	}
	live.migrate("finish", "--topics", "lost.*,"+renamedTopic, "--timeout", waitMax.String())
}

func (r *restore) verify() {
	live := r.live
	for topic, want := range r.before {
		got := live.read(topic, committed)
		r.Require(sum(want).records > 0 && reflect.DeepEqual(got, want), "%s has %+v, want %+v", topic, got, want)
	}
	for topic, want := range map[string]int64{lostTopic: readerOffset, renamedTopic: readerOffset, recreatedTopic: -1} {
		got := live.committed(reader, topic)
		r.Require(got == want, "the group is at offset %d of %s, want %d", got, topic, want)
	}
	got := live.produce(lostTopic, 0, r.retried)
	r.Require(got == r.retryAt, "the batch at offset %d was retried, and got offset %d", r.retryAt, got)
	retention := live.setting(renamedTopic, "retention.ms")
	r.Require(retention == "-1", "the topic has retention.ms=%s, and not the default of its cluster", retention)
	live.awaitStatus(lostTopic, func(t migrate.Topic) bool {
		return t.Backup && t.State == migrate.Finished && !t.Forced
	})
	r.Logf("the topics are back with their records, offsets and producers, and %s is unchanged", recreatedTopic)
}
