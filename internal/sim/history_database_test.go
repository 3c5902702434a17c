package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
	"ottla/internal/node/clustertool"
)

// databasePatience is how long a command retries a server that fails.
const databasePatience = 30 * time.Second

// databases are the servers of PostgreSQL in a history. simOptions.database is the one that the brokers of a site use.
type databases struct {
	servers []*databaseServer // all that were ever used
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
		name: "database", order: -80, share: 0.03, needs: []string{"cluster"},
		configure: func(h *simHistory, rng *rand.Rand, o *simOptions) { o.database = h.newDatabase(rng).Mem },
	})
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
	for start := time.Now(); ; elapse(time.Second) {
		_, err := d.TableID(ctx)
		if err == nil || errors.Is(err, objects.ErrGaveUp) {
			return err
		}
		if time.Since(start) >= databasePatience || ctx.Err() != nil {
			return fmt.Errorf("%w: %w", objects.ErrGaveUp, err)
		}
	}
}
