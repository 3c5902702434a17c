//go:build e2e

package migrate

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
	"ottla/test/harness/e2e"
)

const laterTopic = "mail.later" // It is created after the standby has started.

// regions follows docs/operate/standby.md.
type regions struct {
	*move
	primary, standby *site
	written          []write // to laterTopic, until the primary dies
}

// write is an acknowledged batch.
type write struct {
	end int64
	at  time.Time
}

func loseRegion(brokers int) func(*trial) {
	return func(t *trial) {
		r := &regions{
			primary: t.startSite("primary", brokers, keepAll...),
			standby: t.startSite("standby", brokers, keepAll...),
		}
		r.move = &move{trial: t, source: r.primary.side, target: r.standby.side}
		c := r.follow()
		r.die()
		r.switchOver()
		c.join(r.target)
		l := r.target.startLoad(ordersTopic)
		l.awaitRounds(3)
		back := t.startSite("new-primary", brokers, keepAll...)
		back.migrate("start", "--from", r.target.bootstrap(), "--topics", ".*", "--standby")
		r.findLostRecords()
		l.stop()
		c.awaitEnd(r.target)
		c.leave()
		back.migrate("finish", "--topics", ".*", "--timeout", waitMax.String())
		compare(r.target, back.side, ordersTopic, leakTopic, laterTopic)
		t.Require(back.access() == r.standby.access(), "the access is\n%s\nwant\n%s", back.access(), r.standby.access())
		c.join(back.side)
		l = back.startLoad(ordersTopic)
		l.awaitRounds(3)
		l.stop()
		c.awaitEnd(back.side)
		c.leave()
		t.Logf("%s has read each of %d records once, on three sites", c.name, c.delivered)
	}
}

// follow starts the standby, and changes the primary under load. It returns a consumer that has stopped, and whose
// offsets the standby has.
func (r *regions) follow() *consumer {
	const rule = " --operation read --topic " + ordersTopic
	r.source.create(ordersTopic, partitions)
	r.source.create(leakTopic, partitions)
	r.source.ottla("acl add --user eve" + rule)
	r.load = r.source.startLoad(ordersTopic)
	c := r.addConsumer("franz-go")
	r.target.migrate("start", "--from", r.source.bootstrap(), "--topics", ".*", "--standby")
	r.Require(strings.Contains(r.target.access(), "eve"), "the start has not copied the ACL")
	if r.standby.isCluster() {
		for i := range r.standby.cluster.Brokers {
			r.standby.restart(i)
			r.primary.restart(i)
			r.load.awaitRounds(20)
		}
	}
	r.source.create(laterTopic, 1)
	r.source.ottla("acl remove --execute --user eve" + rule)
	r.source.ottla("acl add --user bob" + rule)
	r.source.ottla("quota set --user bob consumer_byte_rate=1000")
	r.load.awaitRounds(3)
	r.load.stop()
	c.awaitEnd(r.source)
	c.leave()
	r.Await("the changes on the standby", func() error {
		from := r.source.access()
		to := r.target.access()
		return e2e.Unless(from == to && r.source.committed(c.name, ordersTopic) == r.target.committed(c.name, ordersTopic),
			"it has\n%s\nwant\n%s", to, from)
	})
	r.awaitCopy()
	r.target.awaitStatus(laterTopic, func(t migrate.Topic) bool { return t.Standby && !t.CompleteUntil.IsZero() })
	r.target.migrate("status")
	r.Logf("the standby has followed a new topic, a revocation, a grant, a quota and a group")
	return c
}

// die ends the primary during writes. An open transaction has held back the last ones, so some are certainly lost.
func (r *regions) die() {
	writeOne := func() {
		offset := r.source.produce(laterTopic, 0, r.newBatch(batch.NoProducerID))
		r.written = append(r.written, write{offset + batchRecords, time.Now()})
	}
	writeOne()
	r.target.awaitStatus(laterTopic, func(t migrate.Topic) bool {
		writeOne()
		return t.CompleteUntil.After(r.written[0].at)
	})
	open := r.source.newTransactor("open", kgo.NoCompression()).producer
	r.Cleanup(open.Close)
	r.Must(open.BeginTransaction(), open.ProduceSync(r.Ctx, &kgo.Record{Topic: laterTopic}).FirstErr())
	for range 5 {
		writeOne()
		timing.Sleep(r.Ctx, roundInterval)
	}
	for _, b := range r.primary.cluster.Brokers {
		if r.primary.isCluster() {
			r.Must(b.Signal(syscall.SIGSTOP)) // A lost region does not even refuse connections.
		} else {
			b.Kill()
		}
	}
	wait := time.Second
	died := time.Now()
	if r.standby.isCluster() { // The standby must remember its lag.
		wait = 20 * time.Second
		timing.Sleep(r.Ctx, wait)
		r.standby.restart()
	}
	r.Await("the metric of the alert", func() error {
		since := time.Since(died)
		lag, err := r.standby.gauge(`ottla_migration_standby_lag_seconds{topic="` + laterTopic + `"}`)
		r.Require(err != nil || lag >= since.Seconds(),
			"the lag is %.1f s, but the source has been dead for %v", lag, since)
		return e2e.Unless(err == nil && lag >= wait.Seconds(), "the lag is %v: %v", lag, err)
	})
}

func (r *regions) switchOver() {
	printed := r.target.migrate("finish", "--topics", ".*", "--force")
	r.Require(matches("complete until", printed), "finish does not say from when records may be missing")
	until := r.target.awaitStatus(laterTopic, func(t migrate.Topic) bool { return t.Forced }).Topics[0].CompleteUntil
	r.Require(until.After(r.written[0].at), "the copy is complete only until %v", until)
	end := r.target.ends(laterTopic)[0]
	lost := 0
	for _, w := range r.written {
		if w.end > end {
			r.Require(w.at.After(until),
				"the batch of %v is missing, but the copy claims to be complete until %v", w.at, until)
			lost++
		}
	}
	r.Require(lost > 0, "no batch is lost, so the time was not tested")
	r.Logf("%d of %d batches are lost, all of them written after the reported time", lost, len(r.written))
}

// findLostRecords lets the former primary return. The standby must report its records, and not copy them.
func (r *regions) findLostRecords() {
	end := r.target.ends(laterTopic)[0]
	r.primary.restart()
	status := r.target.awaitStatus(laterTopic, func(t migrate.Topic) bool { return t.WrittenToSource != nil })
	want := r.source.ends(laterTopic)[0] - end
	r.Require(*status.Topics[0].WrittenToSource == want, "%d offsets are only on the source, want %d",
		*status.Topics[0].WrittenToSource, want)
	r.source.refuses("save the records that only it has",
		"start", "--from", r.target.bootstrap(), "--topics", ".*", "--standby")
}

// gauge returns the value of a series on the broker that exports it.
func (s *site) gauge(series string) (value float64, err error) {
	pages, err := s.metrics()
	_, rest, found := strings.Cut(pages, series+" ")
	if err != nil || !found {
		return 0, errors.Join(err, fmt.Errorf("no broker exports %s", series))
	}
	_, err = fmt.Sscan(rest, &value)
	return value, err
}

// metrics returns the pages of all brokers.
func (s *site) metrics() (pages string, err error) {
	client := http.Client{Timeout: waitMax}
	for _, b := range s.cluster.Brokers {
		resp, err := client.Get("http://" + b.HTTP + "/metrics")
		if err != nil {
			return "", err
		}
		page, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil {
			return "", err
		}
		pages += string(page)
	}
	return pages, nil
}
