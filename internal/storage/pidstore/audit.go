package pidstore

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"

	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/producer"
)

// Audit proves that the entries of a cold store agree with the logs, offline and in
// bounded memory: it folds the logs once more, into a scratch store, and compares.
//
// What it compares is what a start makes of both: it adds the batches behind the checkpoint to an entry. A batch that they
// push out of an entry may be gone from the log, because compaction goes by all that was appended.
type Audit struct {
	cold, scratch *coldstate.Store
	batch         *coldstate.Batch
	chunk         int
	folds         map[auditKey]*producer.Entry // those that are not in the scratch store yet
}

type auditKey struct {
	num uint64 // of the partition
	pid int64
}

// NewAudit prepares an audit of cold. scratch must be empty; it may be thrown away afterwards.
func NewAudit(cold, scratch *coldstate.Store) *Audit {
	return &Audit{cold: cold, scratch: scratch, batch: scratch.NewBatch(), chunk: batchChunk(scratch), folds: map[auditKey]*producer.Entry{}}
}

// Close ends the audit. It does not close the stores.
func (a *Audit) Close() { a.batch.Close() }

// Batch folds one batch of a partition's log. Call it for every batch from the log start on, in order.
func (a *Audit) Batch(num uint64, pid int64, in producer.Incoming, stored producer.Stored) error {
	if !Tracks(pid, in) {
		return nil
	}
	e := a.folds[auditKey{num, pid}]
	if e == nil {
		if len(a.folds) == a.chunk {
			if err := a.spill(); err != nil {
				return err
			}
		}
		e = &producer.Entry{Epoch: in.Epoch}
		if _, err := getEntry(a.scratch, num, pid, e); err != nil {
			return err
		}
		a.folds[auditKey{num, pid}] = e
	}
	e.Apply(in, stored, 0)
	return nil
}

func getEntry(cold *coldstate.Store, num uint64, pid int64, e *producer.Entry) (bool, error) {
	var buf [producer.EncodedBytesMax]byte
	val, found, err := cold.Get(num, pid, buf[:0])
	if err == nil && found {
		err = producer.Decode(val, e)
	}
	if err != nil {
		return false, fmt.Errorf("partition %d, producer %d: %w: %w", num, pid, ErrColdRead, err)
	}
	return found, nil
}

func (a *Audit) spill() error {
	var buf []byte
	for _, k := range slices.SortedFunc(maps.Keys(a.folds), func(a, b auditKey) int {
		return cmp.Or(cmp.Compare(a.num, b.num), cmp.Compare(a.pid, b.pid))
	}) {
		buf = a.folds[k].Encode(buf[:0])
		a.batch.Put(k.num, k.pid, buf)
	}
	clear(a.folds)
	return a.batch.Commit()
}

// Span is the part of a partition's log by which its entries can be judged.
type Span struct {
	// Start is where the log begins. Entries may remember what lay before it.
	Start int64
	// Compacted is up to where the log was compacted. Compaction forgets idle producers, and keeps older batches of theirs that have
	// records: so below it the log may know more than the store.
	Compacted int64
	// Salvaged is the offset below which damaged batches may have been removed. The entries still remember them.
	Salvaged int64
	// Checkpoint is the position up to which the entries claim to be complete. They may be ahead of it.
	Checkpoint int64
}

// Compare compares the entries of a partition with its log, all batches of which are folded. report is called for every
// disagreement; an error of it ends the comparison. Compare returns how many entries the cold store has.
func (a *Audit) Compare(num uint64, log Span, report func(pid int64, problem string) error) (entries int64, err error) {
	if err := a.spill(); err != nil {
		return 0, err
	}
	if val, found, err := a.cold.Get(num, markKey, nil); err != nil {
		return 0, err
	} else if found && (len(val) != markBytes || val[0] != markVersion || binary.BigEndian.Uint64(val[1:]) > math.MaxInt64) {
		if err := report(markKey, fmt.Sprintf("recovery mark %x is not readable", val)); err != nil {
			return 0, err
		}
	}
	nextHave, stop := iter.Pull2(auditEntries(a.cold, num))
	defer stop()
	nextWant, stop := iter.Pull2(auditEntries(a.scratch, num))
	defer stop()
	have, errHave, some := nextHave()
	want, errWant, more := nextWant()
	for some || more {
		if err := errors.Join(errHave, errWant); err != nil {
			return entries, err
		}
		var problem string
		pid, inStore, inLog := have.pid, some && (!more || have.pid <= want.pid), more && (!some || want.pid <= have.pid)
		switch {
		case !inStore:
			pid = want.pid
			if last := log.lastApplied(&want.entry); last >= log.Compacted {
				problem = fmt.Sprintf("the log has batches up to offset %d, but the cold store has no entry", last)
			}
		case !inLog:
			problem = log.disagreement(have, producer.Entry{})
		default:
			problem = log.disagreement(have, want.entry)
		}
		if problem != "" {
			if err := report(pid, problem); err != nil {
				return entries, err
			}
		}
		if inStore {
			entries++
			have, errHave, some = nextHave()
		}
		if inLog {
			want, errWant, more = nextWant()
		}
	}
	return entries, nil
}

// applied returns the remembered batches that lie before the checkpoint.
func (s Span) applied(e *producer.Entry) []producer.Stored {
	window := e.Window()
	for len(window) > 0 && window[len(window)-1].LastOffset >= s.Checkpoint {
		window = window[:len(window)-1]
	}
	return window
}

// lastApplied is the offset of the last batch or marker before the checkpoint that an entry knows; -1 for none.
func (s Span) lastApplied(e *producer.Entry) int64 {
	last := int64(-1)
	if e.Txn.End <= s.Checkpoint {
		last = e.Txn.End - 1
	}
	if window := s.applied(e); len(window) > 0 {
		last = max(last, window[len(window)-1].LastOffset)
	}
	return last
}

// disagreement compares what an entry says of the log between its start and the
// checkpoint with what the log says. Entries may be ahead of the checkpoint, and
// remember batches that the log has dropped.
func (s Span) disagreement(have auditEntry, want producer.Entry) string {
	if have.bad != nil {
		return have.bad.Error()
	}
	remembered, window := s.applied(&have.entry), s.applied(&want)
	ahead, later := len(remembered) < int(have.entry.Count), int(want.Count)-len(window)
	if have.entry.Epoch != want.Epoch && lastOffset(&want) >= s.Checkpoint {
		return "" // a start forgets its batches: a later one, or a marker, has raised the epoch
	}
	remembered = remembered[max(0, len(remembered)+later-producer.WindowBatches):]
	var inLog []producer.Stored
	for _, b := range remembered {
		lost := b.BaseOffset < s.Salvaged && !slices.ContainsFunc(window, func(w producer.Stored) bool { return w.BaseOffset == b.BaseOffset })
		if b.BaseOffset >= s.Start && !lost {
			inLog = append(inLog, b)
		}
	}
	if !ahead && len(window) > 0 && have.entry.Epoch != want.Epoch {
		return fmt.Sprintf("the entry has epoch %d, but the log has epoch %d", have.entry.Epoch, want.Epoch)
	}
	if len(inLog) > len(window) {
		return fmt.Sprintf("the entry lists a batch at offset %d that is not in the log", inLog[0].BaseOffset)
	}
	if !ahead && len(inLog) < len(window) {
		if missing := window[len(window)-len(inLog)-1]; missing.BaseOffset >= s.Compacted {
			return fmt.Sprintf("the entry lacks the batch at offset %d", missing.BaseOffset)
		}
	}
	if tail := window[len(window)-len(inLog):]; !slices.EqualFunc(tail, inLog, sameBatch) {
		return fmt.Sprintf("the entry lists %+v, but the log contains %+v", inLog, tail)
	}
	return ""
}

// sameBatch compares a batch as the log has it with what an entry remembers. A batch that has lost its youngest records to compaction
// has a smaller timestamp than it was written with.
func sameBatch(inLog, remembered producer.Stored) bool {
	if inLog.Timestamp < remembered.Timestamp {
		inLog.Timestamp = remembered.Timestamp
	}
	return inLog == remembered
}

type auditEntry struct {
	pid   int64
	entry producer.Entry
	bad   error
}

// errStopped ends a scan whose entries nobody wants any more.
var errStopped = errors.New("stopped")

// auditEntries yields the entries of a partition in the order of producer ids, and an error if they end early.
func auditEntries(cold *coldstate.Store, num uint64) iter.Seq2[auditEntry, error] {
	return func(yield func(auditEntry, error) bool) {
		_, _, err := cold.Scan(num, 0, math.MaxInt, func(pid int64, val []byte) error {
			e := auditEntry{pid: pid}
			e.bad = producer.Decode(val, &e.entry)
			if !yield(e, nil) {
				return errStopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, errStopped) {
			yield(auditEntry{}, err)
		}
	}
}
