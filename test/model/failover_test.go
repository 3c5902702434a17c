package model

import (
	"fmt"
	"math/bits"
	"slices"
	"testing"
)

// This model has the volumes of a store during one failover of its database, in which any of their owners die. A dead
// owner's volume falls back to an earlier state: that of the promoted standby, or of a later bundle. There are two
// changes of the catalog, or the transactions of one producer on one partition and on others that are left out.
//
// The number of a transaction stands for its times, which all come from the coordinator's clock. Sequence numbers are
// left out, so a partition accepts more than it would. No request outlives its sender.

const failoverTransactions, failoverChanges = 3, 2

const (
	stopAsynchronous   tailRule = "without a synchronous standby, one of several volumes stops"
	trustSynchronous   tailRule = "with a synchronous standby, a volume stops only for a difference"
	reportDoubt        tailRule = "a volume that continues reports a possible loss"
	compareCatalogs    tailRule = "the catalogs are compared"
	comparePartition   tailRule = "a partition that is behind its coordinator stops"
	compareCoordinator tailRule = "a coordinator that is behind a partition stops"
	readEarlier        tailRule = "the comparison reads the coordinator's earlier decisions"
	readMarker         tailRule = "the comparison notices that the marker of the current decision is already there"
	spareInFlight      tailRule = "changes and markers in flight are no difference"
	awaitLiveOwners    tailRule = "the comparison waits until each other tail is closed or fenced"
	awaitNoTakeover    tailRule = "the comparison does not wait for another takeover"
	markBeforeServing  tailRule = "a partition gets the markers of decided transactions before it is served"
	distrustVersion1   tailRule = "an ongoing transaction of version 1 can only abort"
	saveAllOrNone      tailRule = "the former primary's rows need a repair once another volume has continued"
	awaitBatches       tailRule = "a producer commits only if each partition that it has added has acknowledged a batch"
	abortJoined        tailRule = "the repair aborts a transaction that batches of the next one have joined"
	repairCatalogs     tailRule = "the repair aligns the catalogs"
	repairOpen         tailRule = "the repair ends the open transactions"
)

// The kinds of damage.
const (
	abortedRead  = "an aborted record is read as committed"
	staysOpen    = "a transaction stays open for good"
	staysClosed  = "a volume stays closed for good"
	silentLoss   = "an acknowledged commit is lost, and nothing reports it"
	needlessStop = "an operator is needed after a failover to the synchronous standby"
)

// The standby that is promoted. The brokers cannot tell the last two apart.
const (
	noPromotion = iota
	asynchronousStandby
	synchronousStandby
	wrongStandby
)

// The phases of a volume.
const (
	volumeServed  = iota
	volumeInDoubt // its owner has rows in memory that the promoted standby may lack, and acknowledges nothing
	volumeFenced
	volumeStopped
)

type coordinatorLog struct {
	state, txn, epoch uint8
	holds             bool                            // the transaction includes the partition
	doubted           bool                            // it was ongoing at a takeover
	decisions         [failoverTransactions + 1]uint8 // of the transactions that included it
}

type partitionLog struct {
	open          uint8 // a bit for each transaction that has a batch after the last marker
	epoch, marked uint8 // marked is the transaction of that marker
}

type volumeLog struct {
	catalog uint8 // a bit for each change
	c       coordinatorLog
	p       partitionLog
}

type failoverState struct {
	now, kept [2]volumeLog // kept is what the store and the standby have together
	former    [2]volumeLog // what the former primary has of a volume that is fenced or stopped
	phase     [2]uint8
	promoted  uint8
	changes   uint8
	delivered bool // the coordinator remembers that the partition has acknowledged the marker
	// The producer. committed has a bit for each transaction whose commit it has requested.
	txn, epoch, committed uint8
	begun, mayWrite       bool

	lost, reported bool
}

type failoverModel struct {
	off                    tailRule
	volumes                int
	version                int // of transactions; 0 changes the catalog instead
	coordinator, partition int // their volumes
}

type failoverStep func(to failoverState, label, wrong string)

func (m failoverModel) next(s failoverState, yield func(step[failoverState])) {
	do := func(to failoverState, label, wrong string) {
		if wrong == "" {
			wrong = m.damage(to)
		}
		yield(step[failoverState]{to: to, label: label, wrong: wrong})
	}
	if m.version == 0 {
		m.changeCatalog(s, do)
	} else {
		m.produce(s, do)
		m.coordinate(s, do)
	}
	m.failOver(s, do)
	for v := range m.volumes {
		m.takeOver(s, v, do)
	}
	m.repair(s, do)
}

// damage judges a state in which no volume waits for a takeover or for the operator.
func (m failoverModel) damage(s failoverState) string {
	switch {
	case s.phase != [2]uint8{}:
		return ""
	case s.now[1].catalog&^s.now[0].catalog != 0:
		return staysClosed
	case s.now[m.partition].p.open != 0 && s.now[m.coordinator].c.state == complete:
		return staysOpen
	}
	return wrongIf(s.lost && !s.reported, silentLoss)
}

func (m failoverModel) changeCatalog(s failoverState, do failoverStep) {
	if t := s; t.phase[0] == volumeServed && t.changes < failoverChanges {
		t.now[0].catalog |= 1 << t.changes
		t.changes++
		do(t, "volume 0 changes the catalog", "")
	}
	if t := s; t.phase == [2]uint8{} && m.volumes > 1 {
		t.now[1].catalog = t.now[0].catalog
		do(t, "volume 1 follows the catalog", "")
	}
}

func (m failoverModel) produce(s failoverState, do failoverStep) {
	c, p := s.now[m.coordinator].c, s.now[m.partition].p
	known := s.phase[m.coordinator] == volumeServed && c.epoch == s.epoch
	for _, holds := range []bool{true, false} {
		if t := s; known && !t.begun && t.txn < failoverTransactions && c.state != decided {
			t.txn, t.begun, t.mayWrite = t.txn+1, true, holds
			log := &t.now[m.coordinator].c
			if log.state == complete {
				log.state, log.txn = ongoing, t.txn
			}
			log.holds = log.holds || holds
			do(t, fmt.Sprintf("transaction %d starts; it includes the partition: %v", t.txn, holds), "")
		}
	}
	// Only the first batch after a marker is verified.
	verified := (p.open != 0 && p.epoch == s.epoch) || (known && c.state == ongoing && c.holds)
	if t := s; t.mayWrite && t.phase[m.partition] == volumeServed && t.epoch >= p.epoch && verified {
		t.now[m.partition].p, t.mayWrite = partitionLog{p.open | 1<<t.txn, t.epoch, p.marked}, false
		do(t, fmt.Sprintf("the partition appends a batch of transaction %d", t.txn), "")
	}
	if !known || !s.begun || c.state != ongoing {
		return
	}
	unsent := s.mayWrite
	s.begun, s.mayWrite = false, false
	if m.version == 2 {
		s.epoch++
	}
	aborted := s
	aborted.now[m.coordinator].c.decide(abort, s.epoch)
	do(aborted, fmt.Sprintf("the producer aborts transaction %d", s.txn), "")
	if c.doubted || (unsent && m.off != awaitBatches) {
		return
	}
	s.now[m.coordinator].c.decide(commit, s.epoch)
	s.committed |= 1 << s.txn
	do(s, fmt.Sprintf("the producer commits transaction %d", s.txn), "")
}

func (c *coordinatorLog) decide(decision, epoch uint8) {
	c.state, c.epoch, c.doubted = decided, epoch, false
	if c.holds {
		c.decisions[c.txn] = decision
	}
}

func (m failoverModel) coordinate(s failoverState, do failoverStep) {
	t, c := s, s.now[m.coordinator].c
	switch {
	case s.phase[m.coordinator] != volumeServed:
	case c.state == ongoing:
		t.now[m.coordinator].c.decide(abort, c.epoch+1)
		do(t, "the transaction times out", "")
	case c.state == decided && (s.delivered || !c.holds):
		log := &t.now[m.coordinator].c
		log.state, log.holds, t.delivered = complete, false, false
		do(t, "the coordinator completes the transaction", "")
	case c.state == decided && s.phase[m.partition] == volumeServed:
		t.delivered = true
		wrong := m.mark(&t, c.txn, c.decisions[c.txn], c.epoch)
		do(t, "the partition appends the marker", wrong)
	}
}

// mark appends a marker, unless its epoch is outdated.
func (m failoverModel) mark(s *failoverState, txn, decision, epoch uint8) (wrong string) {
	p := s.now[m.partition].p
	if epoch < p.epoch {
		return ""
	}
	s.now[m.partition].p = partitionLog{epoch: epoch, marked: txn}
	return wrongIf(decision == commit && p.open&^s.committed != 0, abortedRead)
}

func (m failoverModel) failOver(s failoverState, do failoverStep) {
	if s.promoted != noPromotion {
		return
	}
	for v := range m.volumes {
		t := s
		t.kept[v] = t.now[v]
		do(t, fmt.Sprintf("the standby or a bundle has volume %d up to here", v), "")
	}
	for v := range m.volumes {
		s.phase[v] = volumeInDoubt
	}
	s.promoted = asynchronousStandby
	do(s, "the primary had no synchronous standby, and a standby is promoted", "")
	s.promoted = wrongStandby
	do(s, "the wrong standby is promoted", "")
	s.promoted, s.kept = synchronousStandby, s.now
	do(s, "the synchronous standby is promoted", "")
}

func (m failoverModel) takeOver(s failoverState, v int, do failoverStep) {
	if s.phase[v] == volumeInDoubt {
		t := s
		t.phase[v], t.kept[v] = volumeServed, volumeLog{}
		do(t, fmt.Sprintf("the owner of volume %d closes its tail", v), "")
		t.phase[v], t.now[v], t.former[v] = volumeFenced, s.kept[v], s.now[v]
		t.delivered = t.delivered && v != m.coordinator
		do(t, fmt.Sprintf("the owner of volume %d dies, and another fences it", v), "")
	}
	if s.phase[v] != volumeFenced {
		return
	}
	stop := func(why string) {
		t := s
		t.phase[v] = volumeStopped
		do(t, fmt.Sprintf("volume %d stops %s", v, why), wrongIf(s.promoted == synchronousStandby, needlessStop))
	}
	if s.now[v] != s.former[v] {
		stop("for evidence of missing rows") // There may be none.
	}
	other, seen := s.phase[1-v], s.now
	if other == volumeInDoubt {
		seen[1-v] = s.kept[1-v]
	}
	switch {
	case m.volumes == 1 || (s.promoted == asynchronousStandby && m.off == stopAsynchronous):
		m.serve(s, v, seen, do)
	case s.promoted == asynchronousStandby || m.off == trustSynchronous:
		stop("on a new timeline")
	case other == volumeInDoubt && m.off != awaitLiveOwners:
	case other == volumeFenced && m.off == awaitNoTakeover:
		do(s, "the volumes wait for each other", staysClosed)
	case m.isBehind(seen, v):
		stop("for a difference")
	default:
		m.serve(s, v, seen, do)
	}
}

// isBehind is the comparison. It reports whether only commits that volume v has lost explain the snapshots.
func (m failoverModel) isBehind(seen [2]volumeLog, v int) bool {
	c, p := seen[m.coordinator].c, seen[m.partition].p
	switch {
	case m.off == spareInFlight && (seen[0].catalog != seen[1].catalog || (p.open != 0 && c.state == decided)):
		return true
	case seen[1].catalog&^seen[0].catalog != 0:
		return v == 0 && m.off != compareCatalogs
	case p.open == 0:
		return c.state == ongoing && p.marked >= c.txn && v == m.coordinator && m.off != compareCoordinator
	case m.agrees(c, p):
		return false
	case c.hasCompleted(p):
		return v == m.partition && m.off != comparePartition
	}
	return v == m.coordinator && m.off != compareCoordinator
}

// agrees reports whether the transaction that is open on the partition is the coordinator's current one.
func (m failoverModel) agrees(c coordinatorLog, p partitionLog) bool {
	sameEpoch := p.epoch == c.epoch || (c.state == decided && p.epoch+1 == c.epoch)
	return c.holds && sameEpoch && (!c.hasCompleted(p) || m.off == readEarlier) &&
		(p.marked < c.txn || c.state == ongoing || m.off == readMarker)
}

// nextDecided returns the first transaction after the partition's last marker that has a decision for it, or 0.
func (c coordinatorLog) nextDecided(p partitionLog) uint8 {
	for txn := p.marked + 1; txn <= failoverTransactions; txn++ {
		if c.decisions[txn] != 0 {
			return txn
		}
	}
	return 0
}

// hasCompleted reports whether the coordinator has completed a transaction whose marker the partition lacks.
func (c coordinatorLog) hasCompleted(p partitionLog) bool {
	txn := c.nextDecided(p)
	return txn != 0 && (txn < c.txn || c.state == complete)
}

func (m failoverModel) serve(s failoverState, v int, seen [2]volumeLog, do failoverStep) {
	s.phase[v], s.reported = volumeServed, s.reported || m.off != reportDoubt
	s.lost, s.former[v] = s.lost || s.now[v] != s.former[v], volumeLog{}
	c, p, wrong := seen[m.coordinator].c, seen[m.partition].p, ""
	if v == m.partition && p.open != 0 && c.state == decided && m.agrees(c, p) && m.off != markBeforeServing {
		wrong = m.mark(&s, c.txn, c.decisions[c.txn], c.epoch)
	}
	if v == m.coordinator && c.state == ongoing && m.version == 1 && m.off != distrustVersion1 {
		s.now[v].c.doubted = true
	}
	do(s, fmt.Sprintf("volume %d continues", v), wrong)
}

// repair is the runbook. The operator stops all brokers first, which closes the tails of live owners.
func (m failoverModel) repair(s failoverState, do failoverStep) {
	if s.phase[0] != volumeStopped && s.phase[1] != volumeStopped {
		return
	}
	saved := s.now
	for v, phase := range s.phase {
		if phase == volumeFenced || phase == volumeStopped {
			saved[v] = s.former[v]
		}
	}
	s.phase, s.kept, s.former, s.delivered = [2]uint8{}, [2]volumeLog{}, [2]volumeLog{}, false
	m.acceptLoss(s, "the operator accepts the loss", do)
	s.now = saved
	if s.reported && m.off != saveAllOrNone {
		m.acceptLoss(s, "the operator accepts the loss with the rows of the former primary", do)
	} else {
		do(s, "the operator saves the rows of the former primary", "")
	}
}

func (m failoverModel) acceptLoss(s failoverState, label string, do failoverStep) {
	s.reported = true
	if m.off != repairCatalogs {
		s.now[0].catalog |= s.now[1].catalog
	}
	c, p, wrong := s.now[m.coordinator].c, s.now[m.partition].p, ""
	if p.open != 0 && m.off != repairOpen {
		txn := c.nextDecided(p)
		decision := c.decisions[txn]
		if bits.OnesCount8(p.open) > 1 && m.off != abortJoined { // They have different leader epochs.
			decision = abort
		}
		wrong = m.mark(&s, txn, decision, p.epoch)
	}
	s.now[m.coordinator].c = coordinatorLog{epoch: 2 * failoverTransactions} // No request of the producer fits.
	do(s, label, wrong)
}

func TestFailover(t *testing.T) {
	catalog := failoverModel{volumes: 2}
	apart := failoverModel{volumes: 2, version: 1, partition: 1}
	bumping := failoverModel{volumes: 2, version: 2, partition: 1}
	single := failoverModel{volumes: 1, version: 1}
	for _, m := range []failoverModel{
		catalog, apart, bumping, single, {volumes: 1, version: 2},
		{volumes: 2, version: 1, coordinator: 1}, {volumes: 2, version: 2, coordinator: 1},
	} {
		states, run := explore(failoverState{}, m.next)
		report(t, fmt.Sprintf("%+v", m), false, states, run)
	}
	for _, c := range []struct {
		off    tailRule
		m      failoverModel
		damage string
	}{
		{stopAsynchronous, catalog, staysClosed},
		{stopAsynchronous, bumping, staysOpen},
		{trustSynchronous, catalog, needlessStop},
		{reportDoubt, catalog, silentLoss},
		{compareCatalogs, catalog, staysClosed},
		{comparePartition, apart, staysOpen},
		{compareCoordinator, bumping, staysOpen},
		{readEarlier, apart, abortedRead},
		{readMarker, apart, abortedRead},
		{spareInFlight, catalog, needlessStop},
		{spareInFlight, bumping, needlessStop},
		{awaitLiveOwners, catalog, staysClosed},
		{awaitLiveOwners, apart, staysOpen},
		{awaitNoTakeover, catalog, staysClosed},
		{markBeforeServing, bumping, staysOpen},
		{markBeforeServing, single, abortedRead},
		{distrustVersion1, apart, abortedRead},
		{saveAllOrNone, catalog, staysClosed},
		{saveAllOrNone, apart, staysOpen},
		{distrustVersion1, single, abortedRead},
		{awaitBatches, apart, abortedRead},
		{abortJoined, apart, abortedRead},
		{repairCatalogs, catalog, staysClosed},
		{repairOpen, bumping, staysOpen},
	} {
		c.m.off = c.off
		states, run := explore(failoverState{}, c.m.next)
		report(t, fmt.Sprintf("%+v", c.m), true, states, run)
		if !slices.Contains(run, c.damage) {
			t.Errorf("%+v: want the damage %q", c.m, c.damage)
		}
	}
}
