package model

import (
	"fmt"
	"testing"
)

// This model has the rows of one volume (internal/cluster/volume/tail.go), with two owners in turn, and one failover of
// the database. Each commit is one bit. Fences and bundles in the store are atomic, as the log's own rules ensure.

const tailCommits, tailRows = 4, 6

// tailRule names a rule that a negative control switches off.
type tailRule string

const (
	fenceRows      tailRule = "a new owner fences the rows"
	awaitDurable   tailRule = "a commit waits until its row is durable"
	proveByWriting tailRule = "only a write proves ownership"
	checkPrevious  tailRule = "a row follows the one that its owner knows"
	trimBundled    tailRule = "only rows with a bundle are deleted"
	checkAnchor    tailRule = "a new owner finds the last row of the log"
)

type tailRow struct{ epoch, commit uint8 }

// server is a database. It has the rows from first to last.
type server struct {
	rows        [tailRows + 1]tailRow
	first, last uint8
	durable     uint8 // the last row that the standby has
}

type tailOwner struct {
	phase   uint8 // 0 before its fence in the store, 1 after it, 2 while it serves, 3 when it has stopped
	last    uint8 // its last durable row
	has     uint8 // the commits up to that row
	pending uint8 // the commit that it is writing, or 0
	bundled uint8 // the row of its last bundle
}

type tailState struct {
	servers [2]server // the primary, and the former one
	failed  bool      // the failover has happened
	owners  [2]tailOwner
	// The store has the epoch of its last fence, and the commits up to one row.
	epoch, stored, row, rowEpoch uint8
	commits, acknowledged        uint8
}

type tailModel struct {
	off   tailRule
	lossy bool // the standby is asynchronous, and the former primary is gone
}

func (m tailModel) next(s tailState, yield func(step[tailState])) {
	if t := s; t.servers[0].durable < t.servers[0].last {
		t.servers[0].durable++
		yield(step[tailState]{to: t, label: "the standby receives a row"})
	}
	if t := s; !t.failed {
		t.failed, t.servers[1], t.servers[0].last = true, t.servers[0], t.servers[0].durable
		t.servers[0].first = min(t.servers[0].first, t.servers[0].last)
		yield(step[tailState]{to: t, label: "the standby is promoted"})
	}
	for i, o := range s.owners {
		do := func(t tailState, action, wrong string) {
			yield(step[tailState]{to: t, label: fmt.Sprint("owner ", i+1, " ", action), wrong: wrong})
		}
		switch t := s; o.phase {
		case 0:
			t.epoch, t.owners[i].phase = uint8(i+1), 1
			do(t, "fences the store", "")
		case 1:
			m.load(t, i, do)
		case 2:
			m.bundle(t, i, do)
			m.use(t, i, 0, do)
			if s.failed && !m.lossy {
				m.use(t, i, 1, do)
			}
		}
	}
}

// load fences the rows, and reads them. The step includes the wait for the standby.
func (m tailModel) load(t tailState, i int, do func(tailState, string, string)) {
	db, o := &t.servers[0], &t.owners[i]
	if db.last == tailRows {
		return
	}
	if m.off != fenceRows {
		db.last++
		db.rows[db.last], db.durable = tailRow{epoch: uint8(i + 1)}, db.last
	}
	if m.off != checkAnchor && (t.row < db.first || t.row > db.last || db.rows[t.row].epoch != t.rowEpoch) {
		o.phase = 3
		do(t, "finds rows missing", wrongIf(!m.lossy, "the volume cannot open, although the database lost nothing"))
		return
	}
	*o = tailOwner{phase: 2, last: db.last, has: t.stored, bundled: t.row}
	for n := max(t.row, db.first) + 1; n <= db.last; n++ {
		o.has |= db.rows[n].commit
	}
	switch {
	case o.has&(o.has+1) != 0:
		do(t, "starts to serve", "the directory has a commit without an earlier one")
	case m.lossy:
		t.acknowledged = o.has // A loss that nothing in the store reveals cannot be noticed.
		do(t, "starts to serve", wrongIf(db.last <= t.row, "the loss of rows that the store has was not noticed"))
	default:
		do(t, "starts to serve", wrongIf(t.acknowledged&^o.has != 0, "an acknowledged commit is lost"))
	}
}

func (m tailModel) bundle(s tailState, i int, do func(tailState, string, string)) {
	o, db := s.owners[i], s.servers[0]
	if t := s; t.epoch == uint8(i+1) {
		t.stored, t.row, t.rowEpoch, t.owners[i].bundled = o.has, o.last, uint8(i+1), o.last
		do(t, "writes a bundle", "")
	}
	keep := o.bundled
	if m.off == trimBundled {
		keep = o.last
	}
	if t := s; keep > db.first && keep <= db.last && db.rows[keep].epoch == uint8(i+1) {
		t.servers[0].first = keep
		do(t, "deletes rows", "")
	}
}

// use makes the requests of an owner to one server.
func (m tailModel) use(s tailState, i, at int, do func(tailState, string, string)) {
	o, db, epoch := s.owners[i], s.servers[at], uint8(i+1)
	where := []string{" on the primary", " on the former primary"}[at]
	replaced := i == 0 && s.owners[1].phase == 2
	newest := db.rows[db.last]
	// A write completes once the synchronous standby has it, and so never on a former primary.
	completes := at == 0 && (m.lossy || db.durable == db.last)
	if db.last == o.last && newest.epoch == epoch && (completes || m.off == proveByWriting) {
		do(s, "confirms its ownership"+where, wrongIf(replaced && m.off != fenceRows, "a former owner serves"))
	}
	if t := s; o.pending == 0 && t.commits < tailCommits {
		t.owners[i].pending, t.commits = o.has+1, t.commits+1
		do(t, "starts a commit", "")
	}
	if o.pending == 0 || o.last == tailRows {
		return
	}
	follows := db.last == o.last && (newest.epoch == epoch || m.off == fenceRows)
	if t := s; follows || m.off == checkPrevious && db.last < o.last {
		for n := db.last + 1; n <= o.last; n++ {
			t.servers[at].rows[n] = tailRow{}
		}
		t.servers[at].last, t.servers[at].rows[o.last+1] = o.last+1, tailRow{epoch, o.pending}
		do(t, "inserts a row"+where, "")
	}
	if t := s; db.last == o.last+1 && newest == (tailRow{epoch, o.pending}) && (completes || m.off == awaitDurable) {
		t.owners[i].last, t.owners[i].has, t.owners[i].pending = o.last+1, o.has|o.pending, 0
		t.acknowledged |= o.pending
		do(t, "acknowledges"+where, wrongIf(replaced && s.owners[1].has&o.pending == 0, "the new owner lacks an acknowledged commit"))
	}
}

func wrongIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func TestTail(t *testing.T) {
	start := tailState{epoch: 1, row: 1, rowEpoch: 1, owners: [2]tailOwner{{phase: 2, last: 1, bundled: 1}}}
	start.servers[0] = server{first: 1, last: 1, durable: 1, rows: [tailRows + 1]tailRow{1: {epoch: 1}}}
	for _, m := range []tailModel{
		{},
		{lossy: true},
		{off: fenceRows},
		{off: awaitDurable},
		{off: proveByWriting},
		{off: trimBundled},
		{off: checkPrevious, lossy: true},
		{off: checkAnchor, lossy: true},
	} {
		states, run := explore(start, m.next)
		report(t, fmt.Sprintf("%+v", m), m.off != "", states, run)
	}
}
