package volume

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ottla/internal/base/fanout"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// This file finds the traces that lost rows leave in the log. All are in the first commit of an epoch:
//
//   - It has head.Missing if its owner lacked a row. Earlier versions drop that field from their fences.
//   - Earlier versions wrote a false bundle instead: its head.Row is the row that the owner lacked, but its changes end
//     with the last row that the database had. A server that has all rows seems to continue it, but a replay would skip
//     those in between.
//   - Otherwise it includes its owner's fence among the rows, so no earlier epoch can have a row with that number.

// firstCommitsPerRound is how many first commits are requested at a time. Most logs have only one or two.
const firstCommitsPerRound = 8

// firstCommits holds the first commits of a volume's epochs, newest first and without their changes.
type firstCommits []entry

// readHead returns the header of a log object. It verifies the checksum only if the header is long or shows a loss.
func (l *objectLog) readHead(ctx context.Context, position uint64) (h head, err error) {
	start, err := get(ctx, l.store, l.name(position), 0, fenceBytesMax)
	if err != nil {
		return h, err
	}
	n, size := binary.Uvarint(start)
	if size > 0 && n <= uint64(len(start)-size) {
		err := json.Unmarshal(start[size:][:n], &h)
		if err == nil && !h.followsLoss() {
			return h, nil
		}
	}
	h, _, err = getHead(ctx, l.store, l.name(position))
	return h, err
}

// followsLoss reports whether h is a commit of an owner that has found rows missing. Every other commit includes a row
// of its own epoch, or starts a log id.
func (h head) followsLoss() bool {
	foundMissing := h.Missing != logdb.Mark{}
	return (foundMissing && !h.Fence) || h.isFalseBundle()
}

func (h head) isFalseBundle() bool {
	return !h.Fence && h.Missing == logdb.Mark{} && h.Row.Number > 0 && h.Row.Epoch < h.Epoch
}

// readFirstCommits returns those of the current log id that still exist. l.fences must be complete.
func (l *objectLog) readFirstCommits(ctx context.Context) (all firstCommits, err error) {
	var wanted []entry
	next := l.next
	for _, n := range slices.Backward(slices.Sorted(slices.Values(l.fences))) {
		if n+1 < next {
			wanted = append(wanted, entry{position: n + 1})
		}
		next = n
	}
	for round := range slices.Chunk(wanted, firstCommitsPerRound) {
		errs := fanout.All(len(round), len(round), func(i int) (err error) {
			round[i].head, err = l.readHead(ctx, round[i].position)
			return err
		})
		for i, e := range round {
			err := errs[i]
			if errors.Is(err, ErrCorrupt) { // A replay reports that if the volume needs the object.
				continue
			}
			if errors.Is(err, fs.ErrNotExist) { // Sweeps delete the oldest objects, so no earlier one exists.
				return all, nil
			}
			if err != nil {
				return nil, err
			}
			if e.head.Database != l.head.Database {
				return all, nil
			}
			all = append(all, e)
		}
	}
	return all, nil
}

// findFences sets l.fences without reading the whole log.
func (l *objectLog) findFences(ctx context.Context) (err error) {
	epoch := int32(0) // at the position head.Covered
	if l.head.Base != "" {
		b, err := readBase(ctx, l.store, l.number, l.head.Base)
		if err != nil {
			return err
		}
		l.fences = b.Fences
		epoch = int32(len(b.Fences))
	}
	// Each fence raises the epoch by one, so a bisection finds them: a range has as many as its ends differ in epochs.
	var search func(from, to uint64, fromEpoch, toEpoch int32) error
	search = func(from, to uint64, fromEpoch, toEpoch int32) error {
		if fromEpoch >= toEpoch || from >= to {
			return nil
		}
		if uint64(toEpoch-fromEpoch) >= to-from {
			for n := from + 1; n <= to; n++ {
				l.fences = append(l.fences, n)
			}
			return nil
		}
		middle := from + (to-from)/2
		h, err := l.readHead(ctx, middle)
		if errors.Is(err, fs.ErrNotExist) {
			return &objectError{l.name(middle), "is missing"}
		}
		if err == nil {
			err = search(from, middle, fromEpoch, h.Epoch)
		}
		if err == nil {
			err = search(middle, to, h.Epoch, toEpoch)
		}
		return err
	}
	return search(l.head.Covered, l.next-1, epoch, l.head.Epoch)
}

// missing returns the Missing of the newest header h, even if the fence of an earlier version has dropped it.
func (c firstCommits) missing(h head) logdb.Mark {
	if len(c) > 0 && c[0].head.Row == h.Row {
		return c[0].head.Missing
	}
	return h.Missing
}

// check returns ErrRowsLost if one of the commits is a false bundle.
func (c firstCommits) check(k logdb.Key) error {
	for _, e := range c {
		if e.head.isFalseBundle() {
			return fmt.Errorf("%w: volume %d of log %s: an earlier version has written %s without the last rows up to %s. Stop the brokers, and run `ottla cluster move-log --accept-loss` with the server that has the most rows",
				ErrRowsLost, k.Volume, k.Log, logNameOf(k.Volume, e.position), describeRow(e.head.Row))
		}
	}
	return nil
}

// endsFalse reports whether the last commit before the newest header h is a false bundle.
func (c firstCommits) endsFalse(h head) bool {
	return len(c) > 0 && c[0].head.isFalseBundle() && c[0].head.Row == h.Row
}

func (c firstCommits) rows() (rows []logdb.Mark) {
	for _, e := range c {
		rows = append(rows, e.head.Row)
	}
	return rows
}

// overwrites reports whether one of the rows of a volume shows that a later epoch has used the number of lost again.
func overwrites(rows []logdb.Mark, lost logdb.Mark) bool {
	return slices.ContainsFunc(rows, func(m logdb.Mark) bool { return m.Epoch > lost.Epoch && m.Number <= lost.Number })
}

// inherited describes the tail that a takeover has found. It is zero if that was closed.
type inherited struct {
	key    logdb.Key
	starts []logdb.Mark // this owner's fence, and head.Row of the first commits that its takeover has found
	doubt  Doubt
}

// CheckRow returns ErrRowsLost if the volume has continued without the row of a sequence that a former owner has
// committed. A takeover cannot notice that if the former owner reports the row only afterwards.
func (v *Volume) CheckRow(rowOf func(logdb.Key) logdb.Mark) error {
	if row := rowOf(v.inherited.key); overwrites(v.inherited.starts, row) {
		return overwritten(v.inherited.key, row)
	}
	return nil
}

func overwritten(k logdb.Key, row logdb.Mark) error {
	return rowsLost(k, "a broker has committed %s, but the volume has continued without it", describeRow(row))
}

// rowsAfterFalseBundle is fenceRows for a log that ends with a false bundle. The result has the changes that the bundle
// lacks, and omits the data of all other rows.
func (v *Volume) rowsAfterFalseBundle(ctx context.Context, bundle entry) ([]logdb.Row, error) {
	before, _, err := getHead(ctx, v.options.Store, v.log.name(bundle.position-1))
	if err != nil {
		return nil, err
	}
	l := *v.log
	var held []byte // the changes of the bundle that no row has matched yet
	l.head.Row = before.Row
	err = l.readBatch(ctx, []entry{bundle}, readAheadBytes, func(changes []byte) error {
		held = changes
		return nil
	})
	if err != nil {
		return nil, err
	}
	rows, err := fenceRows(ctx, v.options.Database, &l)
	if err != nil {
		return nil, err
	}
	k := logdb.Key{Log: l.head.Database, Volume: l.number}
	dropped := 0
	for i, row := range rows {
		if row.Epoch >= bundle.head.Epoch { // Its owner has worked on a directory that lacked the skipped rows.
			dropped += len(row.Data)
			rows[i].Data = nil
			continue
		}
		if len(held) == 0 { // The bundle has skipped this row, so it keeps its data.
			continue
		}
		if !bytes.HasPrefix(held, row.Data) {
			return nil, rowsLost(k, "%s differs from the store", describeRow(row.Mark))
		}
		held = held[len(row.Data):]
		rows[i].Data = nil
	}
	if dropped > 0 {
		v.options.Logger.Warn("dropped commits that were made after a broker had skipped rows of the database", "volume", l.number, "bytes", dropped)
	}
	return rows, nil
}

// Verify returns ErrRowsLost if the log has skipped rows, or if neither the log nor t has a row that a broker has
// committed. seen holds such rows, and must have been read before t. usable reports whether the rows of t continue the
// log in spite of the error.
func (t *Tail) Verify(ctx context.Context, store objects.Store, seen []logdb.Mark) (usable bool, err error) {
	if t.head.Database == "" {
		return true, nil
	}
	l := &objectLog{store: store, number: t.number, head: t.head, next: t.position + 1}
	if err := l.findFences(ctx); err != nil {
		return false, err
	}
	first, err := l.readFirstCommits(ctx)
	if err != nil {
		return false, err
	}
	k := logdb.Key{Log: t.head.Database, Volume: t.number}
	if err := first.check(k); err != nil {
		return !first.endsFalse(t.head), err // The rows that follow a false bundle do not continue its changes.
	}
	for _, row := range append(slices.Clip(seen), first.missing(t.head)) {
		if lacks(t.head, t.rows, row) {
			return true, rowMissing(k, row)
		}
		if overwrites(first.rows(), row) {
			return true, overwritten(k, row)
		}
	}
	return true, nil
}
