package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/member"
	"ottla/internal/node"
	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/overview"
)

// This file has the model of the tests of erasure, and its comparison with the logs, the files and the objects.

// markedRecord is a record with bytes that no other has. The mark of a tombstone is its key, which the earlier records
// of that key share.
type markedRecord struct {
	mark, key string
	offset    int64
	created   time.Time
	aborted   bool
	removed   time.Time // when the record was first seen to be removed, which is never too early; or zero
}

func (r *markedRecord) isTombstone() bool { return r.mark == r.key }

// markedLog is a partition.
type markedLog struct {
	ledgerPlace
	records []*markedRecord
	start   int64 // as DeleteRecords has set it
	// last is the latest batch of the idempotent producer, or nil.
	last       kmsg.Request
	lastOffset int64
}

// erasureWorld is a simulated cluster or broker with marked records. Only the test's goroutine uses it.
type erasureWorld struct {
	*ledger
	k     *ledgerClient // an idempotent producer, which also sends all other requests
	rng   *rand.Rand
	tally *eventTally
	marks int
	logs  []*markedLog // of the topics that exist

	removed   []*markedRecord // in the order of their removal
	confirmed int             // the first records of removed were seen to be erased
	// upSince is the end of the last outage that excuses a delay. Takeovers and restarts do not change it.
	upSince   time.Time
	lastFault time.Time
	// unreported is a broker whose disk the scans skip, or 0.
	unreported int32
}

func (w *erasureWorld) must(what string, err error) {
	if w.c.t.Helper(); err != nil {
		w.c.t.Fatalf("%s: %s: %v", time.Now().UTC().Format(time.DateTime), what, err)
	}
}

func (w *erasureWorld) newMark() string {
	w.marks++
	return fmt.Sprintf("%s%06d%s", markPrefix, w.marks, markSuffix)
}

func (w *erasureWorld) noteRemoved(r *markedRecord, how string) {
	if r.removed.IsZero() {
		r.removed, w.removed = time.Now(), append(w.removed, r)
		w.tally.add("removed by "+how, 1)
	}
}

// read returns the records of a partition by their offsets, as a consumer with the given isolation level sees them.
func (w *erasureWorld) read(l *markedLog, isolation int8) map[int64]batch.Record {
	start := w.k.must(l.route(), earliestRequest(l.ledgerPlace)).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
	found := map[int64]batch.Record{}
	for next, began := start, time.Now(); ; {
		req := readRequest(l.topic.name, l.index, next)
		req.IsolationLevel = isolation
		resp, err := w.k.do(l.route(), req)
		if resp == nil {
			w.must("fetch "+l.String(), err)
		}
		p := &resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		if err != nil && l.topic.retention > 0 && !mayRetry(err) {
			w.must("fetch "+l.String(), w.startHasMoved(l, next, err))
			return w.read(l, isolation)
		}
		w.must("fetch "+l.String(), err)
		next, err = takeRecords(p, next, found)
		if w.must("parse "+l.String(), err); next >= p.HighWatermark {
			return found
		}
		if len(p.RecordBatches) == 0 { // the markers of a transaction may be on their way
			if elapse(simBackoff); time.Since(began) > time.Minute {
				w.must(l.String(), fmt.Errorf("a reader is stuck at offset %d of %d", next, p.HighWatermark))
			}
		}
	}
}

// startHasMoved returns err unless retention has passed the offset.
func (w *erasureWorld) startHasMoved(l *markedLog, offset int64, err error) error {
	if w.k.must(l.route(), earliestRequest(l.ledgerPlace)).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset > offset {
		return nil
	}
	return err
}

// takeRecords adds the records from an offset on to found, except those that the response lists as aborted. It returns
// the offset of the next fetch.
func takeRecords(p *kmsg.FetchResponseTopicPartition, from int64, found map[int64]batch.Record) (next int64, err error) {
	ended := map[int64]int64{} // the offset after each producer's last marker
	next = from
	for rest := p.RecordBatches; len(rest) > 0 && err == nil; {
		var b batch.Batch
		if b, err = batch.Parse(rest); err != nil {
			break
		}
		h := b.Header()
		if rest, next = rest[b.Size():], h.LastOffset()+1; h.Control() {
			m, has, markerErr := b.Marker()
			if err = markerErr; has && !m.Commit {
				ended[h.ProducerID] = next
			}
		} else if !slices.ContainsFunc(p.AbortedTransactions, func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return a.ProducerID == h.ProducerID && a.FirstOffset <= h.LastOffset() && a.FirstOffset >= ended[h.ProducerID]
		}) {
			err = b.Records(func(r batch.Record) error {
				if r.Offset >= from {
					found[r.Offset] = batch.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
				}
				return nil
			})
		}
	}
	return next, err
}

// removable returns what may remove the i-th record now, or "".
func (l *markedLog) removable(i int) string {
	r := l.records[i]
	switch age := time.Since(r.created); {
	case l.topic.retention > 0 && age >= l.topic.retention:
		return "retention"
	case !l.topic.compacts:
		return ""
	case r.aborted || slices.ContainsFunc(l.records[i+1:], func(x *markedRecord) bool { return x.key == r.key && !x.aborted }):
		return "compaction"
	case r.isTombstone() && age >= tombstoneLife:
		return "the expiry of tombstones"
	}
	return ""
}

// awaitsRemoval reports whether the broker has yet to remove a record by itself.
func (l *markedLog) awaitsRemoval() bool {
	for i, r := range l.records {
		if r.removed.IsZero() && (l.removable(i) != "" || r.isTombstone() || l.topic.retention == shortRetention) {
			return true
		}
	}
	return false
}

// compareLog reads a partition, and notes the records that retention and compaction have removed.
func (w *erasureWorld) compareLog(l *markedLog, isolation int8) {
	found := w.read(l, isolation)
	for i, r := range l.records {
		got, present := found[r.offset]
		delete(found, r.offset)
		problem := ""
		switch hidden := r.aborted && isolation == 1; {
		case present && (hidden || !r.removed.IsZero()):
			problem = "is visible"
		case present && (string(got.Key) != r.key || !bytes.Equal(got.Value, r.value())):
			problem = "has changed"
		case present || hidden || !r.removed.IsZero():
		case l.removable(i) == "":
			problem = "is lost"
		default:
			w.noteRemoved(r, l.removable(i))
		}
		if problem != "" {
			w.must(l.String(), fmt.Errorf("%+v %s at isolation level %d", *r, problem, isolation))
		}
	}
	if len(found) > 0 {
		w.must(l.String(), fmt.Errorf("records that were never acknowledged: %v", found))
	}
}

// value has the mark twice, because a checksum or the end of an object may divide one.
func (r *markedRecord) value() []byte {
	if r.isTombstone() {
		return nil
	}
	return []byte(r.mark + " is personal data " + r.mark)
}

// compareAll checks all records at both isolation levels, and that a retry of each last batch is recognised.
func (w *erasureWorld) compareAll() {
	for _, l := range w.logs {
		if l.last != nil {
			got := w.k.must(l.route(), l.last).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
			if w.tally.add("retried batches", 1); got != l.lastOffset {
				w.must(l.String(), fmt.Errorf("a retry has the offset %d, want %d", got, l.lastOffset))
			}
		}
		w.compareLog(l, 0)
		w.compareLog(l, 1)
	}
	stored := w.scan() // a scan that finds nothing would confirm any erasure
	for _, l := range w.logs {
		for i, r := range l.records {
			if r.removed.IsZero() && l.removable(i) == "" && !r.isTombstone() && stored[r.mark] == "" {
				w.must(l.String(), fmt.Errorf("the scan does not find %+v", *r))
			}
		}
	}
}

// scan returns a place for each mark that is in an object, or in a file of a running broker.
func (w *erasureWorld) scan() map[string]string {
	synctest.Wait() // nothing changes until this goroutine waits
	places, ctx := map[string]string{}, w.c.t.Context()
	search := func(place string, data []byte) {
		for i := bytes.Index(data, []byte(markPrefix)); i >= 0 && i+markBytes <= len(data); i = bytes.Index(data, []byte(markPrefix)) {
			places[string(data[i:i+markBytes])], data = place, data[i+len(markPrefix):]
		}
	}
	for _, id := range w.c.ids() {
		if w.c.isRunning(id) && id != w.unreported {
			w.scanFiles(id, "/", search)
		}
	}
	all, err := w.c.store.List(ctx, "", "", math.MaxInt32)
	w.must("list the store", err)
	for _, o := range all {
		data, err := w.c.store.Get(ctx, o.Name, 0, -1)
		w.must("read "+o.Name, err)
		search("the object "+o.Name, data)
	}
	if db := w.c.o.database; db != nil {
		search("the database", db.Data())
	}
	w.tally.add("scans", 1)
	return places
}

func (w *erasureWorld) scanFiles(id int32, name string, search func(place string, data []byte)) {
	fsys := w.c.diskOf(id)
	info, err := fsys.Stat(name)
	if w.must("stat "+name, err); info.Dir {
		names, err := fsys.List(name)
		w.must("list "+name, err)
		for _, child := range names {
			w.scanFiles(id, path.Join(name, child), search)
		}
	} else if info.Size > 0 {
		f, err := fsys.Open(name)
		w.must("open "+name, err)
		data := make([]byte, info.Size)
		_, err = f.ReadAt(data, 0)
		w.must("read "+name, cmp.Or(err, f.Close()))
		search(fmt.Sprintf("the file %s of broker %d", name, id), data)
	}
}

// reported returns what the status command would print or, for a single broker, what its console would show.
func (w *erasureWorld) reported() *overview.Erasure {
	if w.c.o.single {
		report, err := overview.Ask(w.c.t.Context(), simRequestor{w.k.simClient})
		w.must("overview", err)
		return report.Erasure
	}
	entries, err := member.Entries(w.c.t.Context(), w.c.store)
	w.must("read the heartbeats", err)
	return node.ErasureOf(entries, nil)
}

// checkPromise fails if a record is stored although the reported time or the deadline has passed its removal, or if a
// healthy cluster reports no recent time.
func (w *erasureWorld) checkPromise() {
	e, now := w.reported(), time.Now()
	var gone time.Time
	why := "the reported time is"
	if e.Before != nil {
		gone = *e.Before
	}
	if now.Sub(w.upSince) > eraseLimit {
		if e.Overdue || e.Before == nil && now.Sub(w.lastFault) > eraseLimit {
			w.must("a healthy cluster", fmt.Errorf("%s: %q", e.Summary(), e.Problems))
		}
		if e.Before != nil {
			w.tally.raise("greatest age of the reported time, in % of the limit", int(100*now.Sub(gone)/eraseLimit))
		}
		if due := now.Add(-eraseLimit); due.After(gone) {
			gone, why = due, "the deadline has passed for"
		}
	}
	n := w.confirmed
	for n < len(w.removed) && w.removed[n].removed.Before(gone) {
		n++
	}
	if n > w.confirmed {
		w.confirmed = n
		w.checkErased(fmt.Sprint(why, " ", gone.UTC()))
	}
}

// checkErased fails if any of the records that must be gone is stored.
func (w *erasureWorld) checkErased(why string) {
	stored := w.scan()
	for _, r := range w.removed[:w.confirmed] {
		if place := stored[r.mark]; place != "" {
			w.must(why, fmt.Errorf("%s has %s, which was removed by %v", place, r.mark, r.removed.UTC()))
		}
	}
}
