package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
	"ottla/internal/storage/catalog"
)

// This file lets the primary of the database die. failover_runbook.go has what the operator does then.

const (
	// lagMax and lagRowsMax limit how far a standby is behind.
	lagMax     = 30 * time.Second
	lagRowsMax = 64
	// newTopicsMax limits the topics that createNewTopic adds.
	newTopicsMax = 6
	// newTopicPrefix starts their names.
	newTopicPrefix = "project"
)

// successor is the server that takes the place of a dead primary.
type successor string

const (
	synchronousStandby  successor = "the synchronous standby"
	asynchronousStandby successor = "an asynchronous standby"
	otherStandby        successor = "a standby that was not the synchronous one"
	emptyDatabase       successor = "an empty database"
)

// failover is the death of a primary, until the operator has dealt with it.
type failover struct {
	site      *world.Cluster
	at        time.Time
	successor successor
	former    *databaseServer // nil if its disk is lost
	returns   bool            // the operator would make the former primary the primary again
	places    volumePlaces
	logRead   int  // how many lines of the site's log the operator has seen
	continued bool // a volume has continued on the successor, although its owner was dead
	forked    bool // a broker has said that its catalog contradicts the controller's
	lost      bool // Ottla has reported a loss, or a possible one
}

// replicas keeps the latest states of a primary, each of which a standby may have. It is safe for concurrent use.
type replicas struct {
	mu     sync.Mutex
	states []replicaState
	steps  []time.Time // when the latest steps have ended
}

type replicaState struct {
	*logdb.Mem
	until time.Time // when the primary got its next row
}

func init() {
	addFeature(historyFeature{
		// The runbook comes first, because no broker serves while volume 0 is stopped.
		name:  "failovers",
		order: -110,
		given: "database",
		share: 0.75,
		needs: []string{"database", "transactions"},
		// `cluster check` must find the reason for such an exit, unless only the broker's memory had the lost change.
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) { o.MayExitWith = catalog.ErrCorrupt },
		start:     func(h *simHistory, _ *rand.Rand) { h.replicate() },
		steps: []historyStep{
			{name: "the primary dies", kind: byFault, weight: 6, do: (*simHistory).failOver},
		},
		watch: func(h *simHistory) {
			h.replicate()
			h.readFailoverLog()
		},
		recover: (*simHistory).recoverFromFailover,
		quiet:   func(h *simHistory) { h.databases.failover = nil },
		check:   (*simHistory).resetOffsetsAfterEnd,
	})
}

// replicate notes the end of a step, and makes sure that the standbys follow the current site.
func (h *simHistory) replicate() {
	r := &h.databases.replicas
	h.C.Update(func() { h.C.AppendHook = r.add })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.steps = append(r.steps[max(0, len(r.steps)-3):], time.Now())
}

func (r *replicas) add(db *logdb.Mem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.states = append(r.states[max(0, len(r.states)-lagRowsMax):], replicaState{db.Clone(), time.Now()})
}

// lagging returns a standby of db that lacks the last few rows, or those of the last few steps.
func (r *replicas) lagging(db *logdb.Mem, rng *rand.Rand) (standby *logdb.Mem, rows int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, _ := db.Server()
	states := slices.DeleteFunc(slices.Clone(r.states), func(s replicaState) bool {
		then, _ := s.Server()
		return then.Timeline != now.Timeline || time.Since(s.until) > lagMax
	})
	if rng.IntN(4) == 0 {
		states = states[max(0, len(states)-1-rng.IntN(4)):]
	} else {
		since := r.steps[max(0, len(r.steps)-oneOf(rng, 2, 2, 2, 3, 4))]
		states = slices.DeleteFunc(states, func(s replicaState) bool { return s.until.Before(since) })
	}
	if len(states) == 0 {
		return db.Clone(), 0
	}
	return states[0].Mem, len(states)
}

func (h *simHistory) createNewTopic(rng *rand.Rand) bool {
	if h.databases.newTopics == newTopicsMax {
		return false
	}
	h.databases.newTopics++
	t := &ledger.Topic{Name: fmt.Sprint(newTopicPrefix, h.databases.newTopics), Partitions: 1 + rng.Int32N(3)}
	h.topics = append(h.topics, t)
	change := h.CreateTopic(t)
	h.Decide(change, h.ottla("topic", "create", t.Name, "--partitions", fmt.Sprint(t.Partitions)).fate())
	return true
}

// failOver lets the primary die alone, or with the brokers of its zone.
func (h *simHistory) failOver(rng *rand.Rand) bool {
	c := h.C
	db := h.C.O.Database
	if db == nil || h.databases.failover != nil {
		return false
	}
	victims := slices.DeleteFunc(c.IDs(), func(id int32) bool { return !c.IsRunning(id) })
	rng.Shuffle(len(victims), func(i, j int) { victims[i], victims[j] = victims[j], victims[i] })
	if status, err := h.clusterStatus(); err == nil && len(status.Volumes) > 0 { // An idle broker has nothing to lose.
		owner := oneOf(rng, status.Volumes...).Owner
		if i := slices.IndexFunc(victims, func(id int32) bool { return owner != nil && id == *owner }); i > 0 {
			victims[0], victims[i] = victims[i], victims[0]
		}
	}
	victims = victims[:min(len(victims), oneOf(rng, 0, 1, 1, 1, 1, 1, 1, 1, 2, 3))]
	if rng.IntN(5) > 0 {
		h.beBusy(rng, victims)
		h.faulty = true // A step of the queues may have come to rest.
	}
	for _, id := range victims {
		c.Kill(id)
		c.Heal(id)
	}
	f := &failover{
		site:    c,
		at:      time.Now(),
		places:  h.placesOf(c),
		logRead: len(c.Logged("")),
		returns: rng.IntN(3) == 0,
	}
	h.databases.failover = f
	h.say("the primary of the database dies, with the brokers %v", victims)
	h.Disrupt()
	h.promote(f, rng)
	db.SetError(world.ErrDatabaseFails)
	world.Elapse(world.UpTo(rng, 5*time.Second))
	db.SetError(nil)
	if rng.IntN(2) == 0 { // The zone is back.
		for _, id := range victims {
			c.Start(id)
		}
	}
	if rng.IntN(4) > 0 { // The operator is at hand.
		h.rest()
	}
	return true
}

// beBusy lets all applications start and finish some work, because a loss shows only if work is going on. The zone of
// the victims may lose its way to the store first, so that neither bundles nor heartbeats tell of the last rows.
func (h *simHistory) beBusy(rng *rand.Rand, victims []int32) {
	h.awaitRows()
	for range 3 + rng.IntN(6) {
		h.writeInTransaction(rng)
	}
	h.replicate()
	if len(victims) > 0 && rng.IntN(4) > 0 {
		h.say("the brokers %v no longer reach the store", victims)
		for _, id := range victims {
			h.C.CutStore(id)
		}
	}
	end := h.endTransaction
	if rng.IntN(2) == 0 { // A producer that loses no records does not notice the failover, and keeps running.
		end = func(rng *rand.Rand) bool { return h.endTransactionAnd(rng, false) }
	}
	work := []func(*rand.Rand) bool{end, end, end, end, h.produce, h.createNewTopic}
	if h.plan.has("exactly-once") {
		work = append(work, h.processOnce)
	}
	if h.plan.has("groups") {
		work = append(work, h.commitOffset)
	}
	if h.plan.has("queues") {
		for range 3 {
			s := oneOf(rng, featureNamed("queues").steps...)
			work = append(work, func(rng *rand.Rand) bool { return s.do(h, rng) })
		}
	}
	for _, i := range rng.Perm(len(work))[rng.IntN(len(work)-2):] {
		work[i](rng)
	}
	world.Elapse(50 * time.Millisecond) // for the effects on other volumes
	h.replicate()
}

// promote puts another server behind the URL of the dead primary.
func (h *simHistory) promote(f *failover, rng *rand.Rand) {
	db := f.site.O.Database
	server, _ := db.Server()
	standby, lacking := h.databases.replicas.lagging(db, rng)
	switch {
	case rng.IntN(10) == 0:
		f.successor = emptyDatabase
		standby = logdb.NewMem()
		standby.SetServer(server)
	case !server.SynchronousStandby:
		f.successor = asynchronousStandby
	case rng.IntN(4) > 0:
		f.successor = otherStandby
	default:
		f.successor = synchronousStandby
		standby = db.Clone()
		lacking = 0
	}
	if f.successor != emptyDatabase && rng.IntN(2) == 0 {
		f.former = h.serverOf(db.Clone())
		f.former.outOfReach = true
	}
	standby.Promote()
	db.Restore(standby)
	h.say("%s takes its place, without the last %d rows", f.successor, lacking)
}

// usualWork is an application with transactions, and the partitions to which it has written.
type usualWork struct {
	name   string
	places []ledger.Place
}

// usualWorks returns that of each such application on the primary. It omits the partitions that no longer exist.
func (h *simHistory) usualWorks() (all []usualWork) {
	k := h.Client()
	defer k.Close()
	k.Patience = appPatience
	var existing []ledger.Place
	for _, t := range h.topics {
		count, _ := k.PartitionsOf(t) // It is 0 after an error.
		for index := range count {
			existing = append(existing, ledger.Place{Topic: t, Index: index})
		}
	}
	h.Mu.Lock()
	defer h.Mu.Unlock()
	for _, name := range h.apps.names {
		unused := func(p ledger.Place) bool {
			return !slices.ContainsFunc(p.Topic.Records, func(r *ledger.Record) bool {
				return r.Place == p && r.Txn != nil && r.Txn.To == world.ToTransaction(name)
			})
		}
		if places := slices.DeleteFunc(slices.Clone(existing), unused); len(places) > 0 && h.apps.site == h.C {
			all = append(all, usualWork{name, places})
		}
	}
	return all
}

// doUsualWork writes to the partitions, and commits if asked to. It reports whether the application still runs.
func (h *simHistory) doUsualWork(w usualWork, rng *rand.Rand, commit bool) bool {
	h.say("%s writes to %v in its transaction", w.name, w.places)
	h.runApp(w.name, h.apps.versions[w.name], func(k *ledger.Client) error {
		for _, p := range w.places {
			if err := h.writeRecords(k, p, rng); err != nil {
				return err
			}
		}
		if !commit {
			return nil
		}
		h.say("%s has its transaction committed", w.name)
		return k.End(ledger.FateCommitted)
	})
	return h.apps.clients[w.name] != nil
}

// resumeAfterFailover lets each application commit a short transaction, and one in all its partitions. One that has run
// since before the failover may fail, and is restarted. runApp reports the failure of a restarted one.
func (h *simHistory) resumeAfterFailover(f *failover) {
	rng := randomFor(h.plan.seed, "after a failover")
	for _, w := range h.usualWorks() {
		h.doUsualWork(usualWork{w.name, []ledger.Place{oneOf(rng, w.places...)}}, rng, true)
		for range 2 {
			h.readFailoverLog()
			if h.t.Failed() || f.forked || h.doUsualWork(w, rng, true) {
				break
			}
		}
	}
}
