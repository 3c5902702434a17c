package transactor

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"ottla/internal/coordination/statelog"
	"ottla/internal/coordination/txn"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// The cold store holds two entries for each transactional id, under the id's partition of __transaction_state. Sizes in
// bytes are in parentheses.
//
//	't' id          -> LastEpoch(2), then the id's state as a log record value of version 1
//	'd' due(8) id   -> no value; due is the id's next deadline, see statelog.Due
//
// txn.Txn.LastEpoch is stored separately because not all log records contain it.
const (
	spaceState = 't'
	spaceDue   = 'd'

	epochBytes = 2

	// scanChunk is the number of entries that a scan reads before it reopens its iterator.
	scanChunk = 500
	// expirationSteps sets the precision of an idle transactional id's expiry time, which is rounded up to a multiple
	// of Expiration/expirationSteps. Without rounding, each of the id's transactions would write a different key to the
	// deadline index.
	expirationSteps = 64
	never           = int64(-1)
)

func stateKey(id string) []byte { return append([]byte{spaceState}, id...) }

// coldValue encodes a state for the cold store. It always uses format 1, even if the log uses format 0, which has fewer
// fields.
func coldValue(t *txn.Txn) []byte {
	if t == nil {
		return nil
	}
	value := t.Value(txn.VersionFlexible)
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, epochBytes+len(value)), uint16(t.LastEpoch)), value...)
}

func parseCold(value []byte) (*txn.Txn, error) {
	if len(value) < epochBytes {
		return nil, fmt.Errorf("%w: a cold store value of %d bytes is too short", txn.ErrRecord, len(value))
	}
	t, err := txn.ParseValue(value[epochBytes:])
	if err == nil && t.LastEpoch < 0 {
		t.LastEpoch = int16(binary.BigEndian.Uint16(value))
	}
	return t, err
}

// due returns the next deadline of t in Unix milliseconds. If t is nil, it returns the constant for "no deadline".
func (c *Coordinator) due(t *txn.Txn) int64 {
	if t == nil {
		return never
	}
	expiration := c.opts.Config.Expiration.Milliseconds()
	due := t.DueMillis(expiration)
	if t.State == txn.Ongoing || t.Decided() {
		return max(due, 0)
	}
	step := max(expiration/expirationSteps, 1)
	return max(due-due%step+step, 0)
}

// read returns the state of id from the cold store, or nil if there is none.
func (c *Coordinator) read(p *partition.Partition, id string) (*txn.Txn, error) {
	value, found, err := c.opts.Store.GetBytes(p.Num(), stateKey(id), nil)
	if err != nil || !found {
		return nil, err
	}
	return parseCold(value)
}

// put stores the state of a transactional id, or deletes it if value is nil. The arguments before and due are the id's
// old and new deadline, in Unix milliseconds.
func put(b *coldstate.Batch, num uint64, id string, value []byte, before, due int64) {
	if value == nil {
		b.DeleteBytes(num, stateKey(id))
	} else {
		b.PutBytes(num, stateKey(id), value)
	}
	if before == due {
		return
	}
	if before != never {
		b.DeleteBytes(num, statelog.Due{At: before, ID: id}.Key(spaceDue))
	}
	if due != never {
		b.PutBytes(num, statelog.Due{At: due, ID: id}.Key(spaceDue), nil)
	}
}

// replay brings the cold store up to date with a partition's log. It loads no state into memory.
func (c *Coordinator) replay(ctx context.Context, _ *shard, p *partition.Partition) (use func(), err error) {
	b := c.opts.Store.NewBatch()
	defer b.Close()
	skipped := 0
	fold := func(records batch.Batch) error { return c.fold(b, p.Num(), records, &skipped) }
	err = c.host.Replay(ctx, p, b, fold, func(int64) error { b.DeletePartition(p.Num()); return nil })
	if skipped > 0 {
		p.RecordStateLoss(fmt.Sprintf("%d unreadable records of transactional ids were skipped", skipped))
	}
	return func() {}, err
}

// fold applies a batch of records. It may leave stale deadline keys, which handleDeadline removes when they expire.
// It adds the number of unreadable records to skipped.
func (c *Coordinator) fold(b *coldstate.Batch, num uint64, records batch.Batch, skipped *int) error {
	if records.Header().Control() {
		return nil
	}
	return records.Records(func(r batch.Record) error {
		id, known, err := txn.ParseKey(r.Key)
		var t *txn.Txn
		if err == nil && known && r.Value != nil {
			t, err = txn.ParseValue(r.Value)
		}
		if err != nil || !known {
			*skipped++
			c.opts.Metrics.BadRecords.Inc()
			c.log.Warn("skipped an unreadable record of a transactional id",
				"id", id, "offset", r.Offset, "error", cmp.Or(err, txn.ErrRecord))
			return nil
		}
		put(b, num, id, coldValue(t), never, c.due(t))
		return nil
	})
}

// each calls fn for each transactional id of partition p in the cold store. It stops at the first error.
func (c *Coordinator) each(p *partition.Partition, fn func(id string, t *txn.Txn) error) error {
	visit := func(key, value []byte) ([]byte, error) {
		t, err := parseCold(value)
		// One corrupt state must not hide the other ids.
		if errors.Is(err, txn.ErrRecord) {
			c.opts.Metrics.BadRecords.Inc()
			c.log.Error("the stored state of a transactional id is corrupt; lists of transactions omit it",
				"id", string(key[1:]), "partition", p.Dir(), "error", err)
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		return nil, fn(string(key[1:]), t)
	}
	var from []byte
	for more := true; more; {
		var err error
		from, more, err = c.opts.Store.ScanBytes(p.Num(), []byte{spaceState}, from, scanChunk, visit)
		if err != nil {
			return err
		}
	}
	return nil
}
