package model

import (
	"fmt"
	"slices"
	"testing"

	"ottla/internal/base/longtest"
)

const logMax = 5 // entries in the log of a partition

const ( // kinds of entries, and decisions
	batch = 1 + iota
	commit
	abort
)

type entry struct {
	kind, epoch uint8
	sent        uint8 // of a batch: the transaction in which the producer sent it
	txn         uint8 // of a batch: the transaction that it joined
	by          uint8 // of a marker: the coordinator's epoch
}

// Revisions of the catalog. The first topic is in volume 0. The second has the same name, and is in volume 1.
const (
	firstTopic = iota
	deleted
	purged // every volume has the deletion
	secondTopic
)

// question is a first batch that waits for the coordinator.
type question struct {
	on, allowed bool
	sent, since uint8
}

type partition struct {
	log            [logMax]entry
	end, committed uint8
	revision       uint8 // of its volume's catalog
	asked          question
}

// producerState is the producer's entry: the fold of a log.
type producerState struct {
	open                  bool
	epoch, first, end, by uint8
}

func fold(log []entry) (e producerState) {
	for i, x := range log {
		e.epoch, e.end = max(e.epoch, x.epoch), uint8(i+1)
		switch {
		case x.kind != batch:
			e.open, e.by = false, x.by
		case !e.open:
			e.open, e.first = true, uint8(i)
		}
	}
	return e
}

// changedSince reports whether a transaction of the producer began or ended at or after an offset. It is the guard of
// batches and of markers.
func (e producerState) changedSince(offset uint8) bool {
	if e.open {
		return e.first >= offset
	}
	return e.end > offset
}

const ( // states of a transactional id
	complete = iota
	ongoing
	decided
)

type record struct {
	state, txn, epoch, decision uint8
	holds                       bool // the partition, by name
}

const ( // how far a coordinator is with a marker
	idle        = iota
	provedEarly // only in a negative control
	looked
	appended
)

type coordinator struct {
	record
	revision         uint8
	phase, at, since uint8 // at is a volume; since is an offset there
}

func (c coordinator) knowsTopic() bool { return c.revision == firstTopic || c.revision == secondTopic }

// marker is a request on its way.
type marker struct {
	kind, epoch, by, to, since uint8
}

type world struct {
	revision uint8 // of the controller
	p        [2]partition
	c        [2]coordinator // owners of the coordinator's volume, one after the other
	owner    uint8
	durable  record
	late     marker // may arrive at any time, and again
	crashed  bool   // a partition's volume was taken over, or split

	txn, epoch uint8 // of the producer
	added      bool
	sentWith   [2]uint8 // epoch plus one of each batch that was sent
	wasStored  [2]bool  // in the topic that is deleted
	decisions  [2]uint8
}

type rules struct {
	version  int  // of transactions: 1 keeps the producer's epoch, 2 raises it at each end
	recreate bool // the topic may be deleted and recreated

	noBatchGuard, noAnswerProof                                        bool
	noMarkerGuard, noMarkerProof, proofFirst, lookAtEnd                bool
	coordinatorEpochs, markerRaises                                    bool // Kafka's two checks of a marker
	purgesEarly, noRevision, revisionInMemory, elsewhereIsGone, noWait bool

	bothCommitted int // states in which both transactions are committed and complete
	from, to      world
	yield         func(step[world])
}

func (r *rules) next(w world, yield func(step[world])) {
	if w.decisions == [2]uint8{commit, commit} && w.durable.state == complete {
		r.bothCommitted++
	}
	r.from, r.yield = w, yield
	r.producerSteps(&r.from)
	for v := range uint8(len(w.p)) {
		r.partitionSteps(&r.from, v)
	}
	for c := range w.owner + 1 {
		r.answerSteps(&r.from, c)
		r.markerSteps(&r.from, c)
	}
	if w.late.kind != 0 && r.accepts(&r.from, w.late) {
		r.do("the delayed marker arrives", func(n *world) string { return r.deliver(n, n.late) })
	}
	r.clusterSteps(&r.from)
}

// entries bounds a log. Two topics have many more states than one.
func (r *rules) entries() uint8 {
	if r.recreate {
		return logMax - 1
	}
	return logMax
}

// do takes one step.
func (r *rules) do(label string, change func(*world) (wrong string)) {
	r.to = r.from
	wrong := change(&r.to)
	if wrong == "" {
		wrong = r.to.hangs()
	}
	r.yield(step[world]{r.to, label, wrong})
}

// hangs finds an open transaction for which no marker will come.
func (w *world) hangs() string {
	if w.durable.state != complete && w.durable.holds {
		return ""
	}
	for v := range w.p {
		p := &w.p[v]
		if v == 0 && w.revision >= deleted {
			continue
		}
		for end := p.committed; end <= p.end; end++ {
			if fold(p.log[:end]).open {
				return "a transaction hangs"
			}
		}
	}
	return ""
}

func (w *world) write(x record) { w.c[w.owner].record, w.durable = x, x }

// serves reports whether a volume has the partition, by its own catalog.
func (w *world) serves(v uint8) bool { return w.p[v].revision == v*secondTopic }

func (w *world) acknowledged(txn uint8) bool {
	return w.wasStored[txn] || slices.ContainsFunc(w.p[:], func(p partition) bool {
		return slices.ContainsFunc(p.log[:p.committed], func(x entry) bool { return x.kind == batch && x.sent == txn })
	})
}

func (r *rules) producerSteps(w *world) {
	c := w.c[w.owner]
	if w.txn == 2 {
		return
	}
	if w.sentWith[w.txn] == 0 && (w.added || r.version == 2) {
		r.do("the producer sends a batch", func(n *world) string { n.sentWith[n.txn] = n.epoch + 1; return "" })
	}
	if c.state == decided {
		return
	}
	if r.version == 1 && !w.added && c.knowsTopic() {
		r.do("the producer adds the partition", func(n *world) string {
			n.write(record{state: ongoing, txn: n.txn, epoch: c.epoch, holds: true})
			n.added = true
			return ""
		})
	}
	decide := func(label string, decision uint8, raise bool) {
		end := func(n *world) string {
			if raise {
				n.epoch++
			}
			n.write(record{decided, n.txn, n.epoch, decision, c.state == ongoing})
			n.decisions[n.txn], n.txn, n.added = decision, n.txn+1, false
			return ""
		}
		r.do(label, end)
		if v := c.revision / secondTopic; c.state == ongoing && c.knowsTopic() && w.serves(v) {
			r.do("the coordinator looks and then decides, which is its proof", func(n *world) string {
				n.c[n.owner].phase, n.c[n.owner].at, n.c[n.owner].since = looked, v, r.look(n, v)
				return end(n)
			})
		}
	}
	if c.state == ongoing {
		decide("the transaction times out", abort, true)
	}
	if w.sentWith[w.txn] != 0 {
		decide("the producer aborts", abort, r.version == 2)
	}
	if c.state == ongoing && w.acknowledged(w.txn) {
		decide("the producer commits", commit, r.version == 2)
	}
}

func (r *rules) look(w *world, v uint8) uint8 {
	if r.lookAtEnd {
		return w.p[v].end
	}
	return w.p[v].committed
}

func (r *rules) partitionSteps(w *world, v uint8) {
	p := &w.p[v]
	if p.committed < p.end {
		r.do("the partition's volume commits", func(n *world) string { n.p[v].committed++; return "" })
	}
	if p.asked.on {
		r.do("the partition gives up its question", func(n *world) string { n.p[v].asked = question{}; return "" })
	}
	if !w.serves(v) || p.end == r.entries() {
		return
	}
	e := fold(p.log[:p.end])
	for txn := range uint8(2) {
		epoch := w.sentWith[txn] - 1
		stored := slices.ContainsFunc(p.log[:p.end], func(x entry) bool { return x.kind == batch && x.sent == txn })
		if w.sentWith[txn] == 0 || epoch < e.epoch || stored {
			continue
		}
		add := func(n *world) string {
			x := entry{kind: batch, epoch: epoch, sent: txn, txn: txn}
			if r.version == 1 { // as on one broker, a late batch joins the transaction that is under way
				x.txn = n.durable.txn
			}
			n.p[v].log[p.end], n.p[v].end, n.p[v].asked = x, p.end+1, question{}
			return ""
		}
		switch {
		case e.open && e.epoch == epoch:
			r.do("a batch joins the open transaction", add)
		case !p.asked.on:
			r.do("a first batch arrives, and the partition asks", func(n *world) string {
				n.p[v].asked = question{on: true, sent: txn, since: p.end}
				return ""
			})
		case p.asked.allowed && p.asked.sent == txn && (r.noBatchGuard || !e.changedSince(p.asked.since)):
			r.do("the partition appends the first batch", add)
		}
	}
}

// answerSteps are those of a coordinator that is asked about a first batch.
func (r *rules) answerSteps(w *world, by uint8) {
	c := w.c[by]
	for v := range uint8(len(w.p)) {
		q := w.p[v].asked
		if !q.on || q.allowed || c.state == decided || w.sentWith[q.sent]-1 != c.epoch || c.revision < v*secondTopic && !r.noRevision {
			continue
		}
		switch {
		case c.state == ongoing && by == w.owner:
			r.do("the coordinator proves, and says yes", func(n *world) string { n.p[v].asked.allowed = true; return "" })
		case c.state == ongoing && r.noAnswerProof:
			r.do("a former coordinator says yes", func(n *world) string { n.p[v].asked.allowed = true; return "" })
		case r.version == 2 && by == w.owner:
			r.do("the coordinator adds the partition, and says yes", func(n *world) string {
				n.write(record{state: ongoing, txn: q.sent, epoch: c.epoch, holds: true})
				n.p[v].asked.allowed = true
				return ""
			})
		}
	}
}

// markerSteps are those of a coordinator that has decided. A marker arrives at once, or its sender gives up and it
// becomes the late one. A delay for which the sender waits is the same as a delay before the proof.
func (r *rules) markerSteps(w *world, by uint8) {
	c, owns := w.c[by], by == w.owner
	if c.state != decided {
		return
	}
	finish := func(n *world) string { // the record is committed later
		n.c[by] = coordinator{record: record{txn: c.txn, epoch: c.epoch}, revision: c.revision}
		return ""
	}
	if c.phase != idle {
		r.do("a coordinator gives up, to try again", func(n *world) string { n.giveUp(by); return "" })
	}
	v := c.revision / secondTopic
	unchecked := r.noMarkerProof || r.proofFirst
	switch {
	case c.phase == idle && (!c.holds || c.revision == purged):
		r.do("a coordinator has no partition to mark", finish)
	case c.phase == idle && r.proofFirst:
		if owns {
			r.do("a coordinator proves", func(n *world) string { n.c[by].phase = provedEarly; return "" })
		}
	case c.phase <= provedEarly && c.knowsTopic() && w.serves(v) && (owns || unchecked): // else no proof will follow
		r.do("a coordinator looks", func(n *world) string {
			n.c[by].phase, n.c[by].at, n.c[by].since = looked, v, r.look(n, v)
			return ""
		})
	case c.phase == looked && (owns || unchecked):
		m := marker{c.decision, c.epoch, by, c.at, c.since}
		r.do("a coordinator proves if it must, and sends a marker that is delayed", func(n *world) string { n.late = m; n.giveUp(by); return "" })
		if r.accepts(w, m) {
			r.do("a coordinator proves if it must, and sends a marker that arrives", func(n *world) string {
				wrong := r.deliver(n, m)
				n.c[by].phase, n.c[by].since = appended, n.p[m.to].end
				return wrong
			})
		}
	case c.phase == appended && (r.noWait || w.p[c.at].committed >= c.since):
		r.do("a coordinator hears that the marker is there", finish)
	}
	if r.elsewhereIsGone && c.phase == idle && w.crashed {
		r.do("a coordinator asks the volume that had the partition, and takes it for deleted", finish)
	}
}

func (w *world) giveUp(by uint8) { w.c[by].phase, w.c[by].at, w.c[by].since = idle, 0, 0 }

func (r *rules) accepts(w *world, m marker) bool {
	p := &w.p[m.to]
	e := fold(p.log[:p.end])
	switch {
	case !w.serves(m.to), p.end == r.entries(),
		!r.noMarkerGuard && e.changedSince(m.since),
		r.coordinatorEpochs && m.by < e.by,
		r.markerRaises && e.open && m.epoch == e.epoch:
		return false
	}
	return true
}

func (r *rules) deliver(n *world, m marker) (wrong string) {
	p := &n.p[m.to]
	e := fold(p.log[:p.end])
	if m.epoch < e.epoch { // the partition is past it, which counts as done
		return ""
	}
	for _, x := range p.log[e.first:p.end] {
		if e.open && n.decisions[x.txn] != m.kind {
			wrong = "a marker ends a transaction against its decision, or before it"
		}
	}
	p.log[p.end] = entry{kind: m.kind, epoch: m.epoch}
	if r.coordinatorEpochs {
		p.log[p.end].by = m.by
	}
	p.end++
	return wrong
}

func (r *rules) clusterSteps(w *world) {
	c := w.c[w.owner]
	if c.record != w.durable {
		r.do("the coordinator's volume commits", func(n *world) string { n.durable = c.record; return "" })
	}
	if w.owner == 0 {
		r.do("the coordinator's volume is taken over", func(n *world) string {
			if !r.noMarkerProof && !r.proofFirst { // fewer states: it can neither prove nor commit
				n.giveUp(0)
			}
			n.owner++
			n.c[n.owner] = coordinator{record: n.durable, revision: c.revision}
			if r.revisionInMemory {
				n.c[n.owner].revision = firstTopic
			}
			return ""
		})
	}
	if r.recreate && w.revision < secondTopic && (w.revision != deleted || w.p[0].revision == deleted || r.purgesEarly) {
		r.do("the controller deletes the topic, purges it, or makes it again", func(n *world) string { n.revision++; return "" })
	}
	if c.revision < w.revision {
		r.do("the coordinator's catalog follows", func(n *world) string { n.c[n.owner].revision++; return "" })
	}
	for v := range uint8(len(w.p)) {
		// Other revisions change nothing for it.
		if to := max(deleted, v*secondTopic); w.p[v].revision < to && w.revision >= to {
			r.do("a partition's catalog follows", func(n *world) string { n.follow(v, to); return "" })
		}
		if w.crashed || !w.serves(v) {
			continue
		}
		r.do("the partition's volume is taken over, or split", func(n *world) string {
			p := &n.p[v]
			clear(p.log[p.committed:])
			p.end, p.asked, n.crashed = p.committed, question{}, true
			for by := range n.owner + 1 {
				if n.c[by].phase == appended && n.c[by].at == v && n.c[by].since > p.end {
					n.giveUp(by)
				}
			}
			return ""
		})
	}
}

// follow brings the catalog of a volume to a revision. The deletion removes the log.
func (w *world) follow(v, revision uint8) {
	w.wasStored = [2]bool{w.acknowledged(0), w.acknowledged(1)}
	w.p[v] = partition{revision: revision}
	if w.late.to == v {
		w.late = marker{}
	}
	for by := range w.owner + 1 {
		if w.c[by].at == v && w.c[by].phase != provedEarly {
			w.giveUp(by)
		}
	}
}

// TestTransactions checks the design and the negative controls. The short form checks the design only under version 2
// with one topic, and each control under the highest version that it breaks.
func TestTransactions(t *testing.T) {
	for _, c := range []struct {
		name   string
		breaks [2]bool // under versions 1 and 2
		rules
	}{
		{"the design", [2]bool{}, rules{}},
		{"the design, with a topic that is recreated", [2]bool{}, rules{recreate: true}},
		{"no guard on a first batch", [2]bool{true, false}, rules{noBatchGuard: true}},
		{"no proof before a yes", [2]bool{true, false}, rules{noAnswerProof: true}},
		{"no guard on a marker", [2]bool{true, true}, rules{noMarkerGuard: true}},
		{"no proof before a marker", [2]bool{true, true}, rules{noMarkerProof: true}},
		{"the proof before the look", [2]bool{true, true}, rules{proofFirst: true}},
		{"the look returns the end of the log", [2]bool{true, true}, rules{lookAtEnd: true}},
		{"a marker is acknowledged before its commit", [2]bool{true, true}, rules{noWait: true}},
		{"a partition that is elsewhere counts as deleted", [2]bool{true, true}, rules{elsewhereIsGone: true}},
		{"a topic is purged before every volume has the deletion", [2]bool{true, true}, rules{recreate: true, purgesEarly: true}},
		{"a question carries no revision", [2]bool{true, true}, rules{recreate: true, noRevision: true}},
		{"the catalog is kept only in memory", [2]bool{true, true}, rules{recreate: true, revisionInMemory: true}},
		{"markers checked by coordinator epoch only", [2]bool{true, true}, rules{noMarkerGuard: true, noMarkerProof: true, coordinatorEpochs: true}},
	} {
		for i, breaks := range c.breaks {
			if short := breaks && (i == 1 || !c.breaks[1]) || i == 1 && c.name == "the design"; !short && !longtest.Enabled() {
				continue
			}
			r := c.rules
			r.version = i + 1
			states, run := explore(world{}, r.next)
			if run == nil && r.bothCommitted == 0 {
				run = []string{"no run commits both transactions"}
			}
			report(t, fmt.Sprintf("version %d: %s", r.version, c.name), breaks, states, run)
		}
	}
	if !longtest.Enabled() {
		return
	}
	kafka := rules{version: 2, noMarkerGuard: true, noMarkerProof: true, coordinatorEpochs: true, markerRaises: true}
	states, run := explore(world{}, kafka.next)
	report(t, "version 2: the same, and a marker must raise the epoch", false, states, run)
}
