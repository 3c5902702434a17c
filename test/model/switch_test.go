package model

import (
	"fmt"
	"testing"
)

// This model has an owner that closes its tail and opens another (internal/cluster/volume/tailswitch.go), and a second
// owner that takes over at any moment. Each commit is one bit. A row may arrive after its owner has given up, and the
// owner learns the outcome of a log object only in a later step. The rules of one sequence are those of tail_test.go.

const switchCommits = 4

const (
	closeWithPending tailRule = "the closing bundle holds the commit whose row has an unknown outcome"
	noRowAfterClose  tailRule = "no row is added after the decision to close"
	noCheckAfter     tailRule = "no check uses the database after the decision to close"
	readBeforeClose  tailRule = "a takeover of an open tail needs the database"
	newSequence      tailRule = "opening uses a new sequence"
	startFirst       tailRule = "the first row precedes the header"
	awaitOpening     tailRule = "rows and checks wait for the header"
	dropAfterClose   tailRule = "a sequence is deleted only once it is known to be void"
	closeOnChange    tailRule = "the tail closes if the server changes"
)

// The phases of the first owner. In closing and opening, the log object may or may not exist.
const (
	phaseOpen = iota
	phaseClosing
	phaseClosed
	phaseOpening
)

type sequence struct {
	exists, fenced bool
	broken         bool  // a failover has lost rows, so the owner's next row has no predecessor
	rows, unsafe   uint8 // the commits after the row of the header, and those that the standby lacks
}

type switchState struct {
	sequences [3]sequence // 0 stands for none
	// The store has the commits in stored, and its header names a sequence and describes a server.
	stored, named uint8
	synchronous   bool
	// The database is asynchronous, or has had its failover.
	asynchronous, failed bool
	// The first owner. late is a row that it has sent, and that has yet to arrive.
	phase, uses, pending, late, lateIn, commits, acknowledged uint8
	landed, reopened, recorded, failedBefore                  bool
	// The second owner.
	fenced, serves, doubts bool
	has                    uint8
}

type switchModel struct{ off tailRule }

type switchStep func(to switchState, label, wrong string)

func (m switchModel) next(s switchState, yield func(step[switchState])) {
	do := func(to switchState, label, wrong string) {
		if wrong == "" && to.serves && !to.doubts {
			wrong = wrongIf(to.acknowledged&^to.has != 0, "an acknowledged commit is lost, and nothing reports it")
		}
		yield(step[switchState]{to: to, label: label, wrong: wrong})
	}
	m.database(s, do)
	m.commit(s, do)
	m.switchTail(s, do)
	m.takeOver(s, do)
}

func (m switchModel) database(s switchState, do switchStep) {
	if t := s; !t.asynchronous {
		t.asynchronous = true
		do(t, "the standby becomes asynchronous", "")
	}
	if t := s; !t.failed {
		t.failed = true
		for i := range t.sequences {
			q := &t.sequences[i]
			q.rows, q.broken, q.unsafe = q.rows&^q.unsafe, q.unsafe != 0, 0
		}
		do(t, "the standby is promoted", "")
	}
	if t := s; t.late != 0 {
		if q := &t.sequences[t.lateIn]; q.exists && !q.fenced && !q.broken {
			if q.rows |= t.late; t.asynchronous && !t.failed {
				q.unsafe |= t.late
			}
		}
		t.late = 0
		do(t, "a row arrives", "")
	}
}

func (m switchModel) commit(s switchState, do switchStep) {
	early := s.phase == phaseOpening && m.off == awaitOpening
	q := s.sequences[s.uses]
	if (s.phase == phaseOpen || early || s.phase == phaseClosing && m.off == noCheckAfter) && q.exists && !q.fenced {
		do(s, "owner 1 confirms its ownership in the database", wrongIf(s.serves, "a former owner serves"))
	}
	if t := s; t.pending == 0 && t.commits < switchCommits {
		t.pending, t.commits = 1<<t.commits, t.commits+1
		do(t, "owner 1 starts a commit", "")
	}
	if t := s; t.phase == phaseClosed && t.pending != 0 && !t.fenced {
		t.stored, t.acknowledged, t.pending = t.stored|t.pending, t.acknowledged|t.pending, 0
		do(t, "owner 1 commits to the store", "")
	}
	if t := s; t.phase == phaseOpen && !t.fenced {
		t.stored |= t.acknowledged
		t.sequences[t.uses].rows &^= t.acknowledged &^ s.stored
		do(t, "owner 1 writes a bundle", "")
	}
	if s.pending == 0 || s.phase != phaseOpen && !early && (s.phase != phaseClosing || m.off != noRowAfterClose) {
		return
	}
	if t := s; t.late == 0 {
		t.late, t.lateIn = t.pending, t.uses
		do(t, "owner 1 sends a row", "")
	}
	sameServer := s.recorded == !s.asynchronous && s.failedBefore == s.failed
	if t := s; q.rows&t.pending != 0 && t.late == 0 && (sameServer || m.off == closeOnChange) {
		t.acknowledged, t.pending = t.acknowledged|t.pending, 0
		do(t, "owner 1 acknowledges a row", "")
	}
}

func (m switchModel) switchTail(s switchState, do switchStep) {
	if t := s; t.uses == 1 && t.sequences[1].exists && (t.phase == phaseClosed || t.phase == phaseClosing && m.off == dropAfterClose) {
		t.sequences[1] = sequence{}
		do(t, "owner 1 deletes the sequence", "")
	}
	switch t := s; {
	case t.phase == phaseOpen:
		t.phase = phaseClosing
		do(t, "owner 1 decides to close", "")
	case t.phase == phaseClosing && !t.landed && !t.fenced:
		if t.landed, t.named, t.stored = true, 0, t.stored|t.acknowledged; m.off != closeWithPending {
			t.stored |= t.pending
		}
		do(t, "the closing bundle arrives", "")
	case t.phase == phaseClosing && t.landed:
		if t.phase, t.landed = phaseClosed, false; t.stored&t.pending != 0 || m.off == closeWithPending {
			t.acknowledged, t.pending = t.acknowledged|t.pending, 0
		}
		do(t, "owner 1 learns that it has closed", "")
	case t.phase == phaseClosed && !t.reopened:
		if t.phase, t.reopened, t.uses = phaseOpening, true, 2; m.off == newSequence {
			t.uses = 1
		}
		t.sequences[t.uses].exists, t.recorded, t.failedBefore = m.off != startFirst, !t.asynchronous, t.failed
		do(t, "owner 1 starts a sequence", "")
	case t.phase == phaseOpening && !t.landed && !t.fenced:
		t.landed, t.named, t.synchronous = true, t.uses, t.recorded
		do(t, "the opening header arrives", "")
	case t.phase == phaseOpening && t.landed:
		t.phase, t.landed, t.sequences[t.uses].exists = phaseOpen, false, true
		do(t, "owner 1 learns that it has opened", "")
	}
}

func (m switchModel) takeOver(s switchState, do switchStep) {
	t, q := s, s.sequences[s.named]
	switch {
	case !s.fenced:
		t.fenced = true
		do(t, "owner 2 fences the store", "")
	case s.serves:
	case s.named == 0 || m.off == readBeforeClose:
		t.serves, t.has = true, s.stored
		do(t, "owner 2 serves from the store", "")
	case !q.exists:
		do(t, "owner 2 finds no sequence", "the volume cannot open, although the database lost nothing")
	default:
		t.serves, t.has, t.sequences[s.named].fenced = true, s.stored|q.rows, true
		t.doubts = !s.synchronous && s.failed != s.failedBefore
		do(t, "owner 2 fences the rows, and serves", wrongIf(q.rows&s.stored != 0, "a commit is applied again after later ones"))
	}
}

func TestSwitch(t *testing.T) {
	start := switchState{named: 1, uses: 1, synchronous: true, recorded: true}
	start.sequences[1].exists = true
	for _, off := range []tailRule{
		"", closeWithPending, noRowAfterClose, noCheckAfter, readBeforeClose, newSequence, startFirst, awaitOpening,
		dropAfterClose, closeOnChange,
	} {
		states, run := explore(start, switchModel{off}.next)
		report(t, fmt.Sprintf("off: %q", off), off != "", states, run)
	}
}
