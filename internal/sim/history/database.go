package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/clustertool"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// databasePatience is how long a command retries a server that fails.
const databasePatience = 30 * time.Second

// topicChangesMax limits changeTopicsAndCheck, which is slow, and takes the records from other features.
const topicChangesMax = 3

// databases are the servers of PostgreSQL in a history. Options.database is the one that the brokers of a site use.
type databases struct {
	servers      []*databaseServer // all that were ever used
	replicas     replicas
	failover     *failover // nil once the operator has dealt with it
	lagUnchecked bool      // the operator has not looked for a negative lag since the last loss
	newTopics    int
	changes      int // the calls of changeTopicsAndCheck
}

// databaseServer is what a URL leads to. After a failover, that is the promoted standby.
type databaseServer struct {
	*logdb.Mem
	url string
	// outOfReach is set if the manual says that erasure does not reach the rows: for a former primary, and for a
	// database whose loss the operator has accepted, or that the operator has declared gone.
	outOfReach bool
}

func init() {
	addFeature(historyFeature{
		name:      "database",
		order:     -80,
		share:     0.17,
		needs:     []string{"cluster"},
		configure: func(h *simHistory, rng *rand.Rand, o *world.Options) { o.Database = h.newDatabase(rng).Mem },
		start:     func(h *simHistory, _ *rand.Rand) { h.awaitRows() },
		steps: []historyStep{
			{name: "check the store", kind: byOperator, weight: 2, do: (*simHistory).checkStoreNow},
			{name: "change the topics", kind: byOperator, weight: 3, do: (*simHistory).changeTopicsAndCheck},
		},
		endFaults: func(h *simHistory) { h.C.HealDatabase() },
	})
}

// awaitRows gives the volumes the time to use the database, which they do some seconds after a start or a fault.
func (h *simHistory) awaitRows() {
	for start := time.Now(); time.Since(start) < world.ReturnMax; world.Elapse(time.Second) {
		closed := false
		for number, count := uint32(0), uint32(1); number < count; number++ {
			last, err := volume.LastOf(h.t.Context(), h.C.Store, number)
			closed = closed || err != nil || last.Database == ""
			count = max(count, last.Modulus)
		}
		if !closed {
			return
		}
	}
}

func (h *simHistory) clusterStatus() (status clustertool.ClusterStatus, err error) {
	err = h.execute(simCommand{args: []string{"cluster", "status", "-o", "json"}}).decode(&status)
	return status, err
}

// ownsAll reports whether each volume has an owner.
func ownsAll(status clustertool.ClusterStatus) bool {
	return !slices.ContainsFunc(status.Volumes, func(v clustertool.VolumeStatus) bool { return v.Owner == nil })
}

func (h *simHistory) checkStoreNow(rng *rand.Rand) bool {
	if h.C.O.Single || h.databases.failover != nil {
		return false
	}
	if !h.faulty {
		for _, w := range h.usualWorks() { // A check seldom finds an idle cluster.
			h.doUsualWork(w, rng, false)
		}
	}
	h.checkStore(false)
	return true
}

// changeTopicsAndCheck is planned work on a healthy cluster, whose applications are in business before and after it.
func (h *simHistory) changeTopicsAndCheck(rng *rand.Rand) bool {
	if h.C.O.Single || !h.plan.has("topic deletions") || !h.plan.has("transactions") {
		return false
	}
	h.databases.changes++
	if h.databases.changes > topicChangesMax {
		return false
	}
	if h.faulty {
		h.rest()
	}
	for range 8 {
		h.writeInTransaction(rng)
	}
	for _, w := range h.usualWorks() {
		h.doUsualWork(w, rng, true)
	}
	for _, s := range featureNamed("topic deletions").steps {
		s.do(h, rng)
	}
	h.checkStoreNow(rng)
	return true
}

var excuseVolumesDiffer = ledger.NewExcuse("the volumes' catalogs differ after a loss",
	"`cluster check` must find that, and the repair must end it: docs/cluster/repair.md#volumes-that-differ.")

// checkStore runs `cluster check`, and reports whether the volumes differ. Only a loss can explain that.
func (h *simHistory) checkStore(afterLoss bool) (differ bool) {
	if h.t.Failed() {
		return false
	}
	r := h.ottla("cluster", "check")
	differ = strings.Contains(r.stdout, volumesDiffer)
	if differ && !afterLoss {
		h.Report("cluster check", ledger.RuleClaim.Broken("no loss was reported, but it says: %s", r.stdout))
	} else if differ {
		excuseVolumesDiffer.Use()
	}
	return differ
}

// newDatabase returns an empty database, with or without a synchronous standby.
func (h *simHistory) newDatabase(rng *rand.Rand) *databaseServer {
	db := logdb.NewMem()
	db.SetServer(logdb.Server{Timeline: logdb.NewLog(), Version: "15", SynchronousStandby: rng.IntN(3) > 0})
	return h.serverOf(db)
}

// serverOf gives a database a URL, unless it has one.
func (h *simHistory) serverOf(db *logdb.Mem) *databaseServer {
	all := &h.databases.servers
	for _, s := range *all {
		if s.Mem == db {
			return s
		}
	}
	s := &databaseServer{Mem: db, url: fmt.Sprintf("postgres://db%d/ottla", len(*all)+1)}
	*all = append(*all, s)
	return s
}

// databasesInReach returns the servers whose live rows erasure covers.
func (h *simHistory) databasesInReach() []*databaseServer {
	return slices.DeleteFunc(slices.Clone(h.databases.servers), func(s *databaseServer) bool { return s.outOfReach })
}

// openDatabase is a command's connection. Like the real one, it gives up if the server keeps failing.
func (h *simHistory) openDatabase(url string, _ *slog.Logger) (clustertool.Database, error) {
	i := slices.IndexFunc(h.databases.servers, func(s *databaseServer) bool { return s.url == url })
	if i < 0 {
		return nil, fmt.Errorf("the history has no database %s", url)
	}
	db := commandDatabase{h.databases.servers[i].Mem}
	if err := db.Probe(h.t.Context()); err != nil {
		db.Mem = logdb.NewMem()
		db.SetError(err)
	}
	return db, nil
}

type commandDatabase struct{ *logdb.Mem }

func (commandDatabase) Close() {}

func (d commandDatabase) Probe(ctx context.Context) error {
	for start := time.Now(); ; world.Elapse(time.Second) {
		_, err := d.TableID(ctx)
		if err == nil || errors.Is(err, objects.ErrGaveUp) {
			return err
		}
		if time.Since(start) >= databasePatience || ctx.Err() != nil {
			return fmt.Errorf("%w: %w", objects.ErrGaveUp, err)
		}
	}
}
