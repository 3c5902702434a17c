package world

import (
	"cmp"
	"context"
	"errors"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/volume"
)

// simDatabaseLatency is the time of a request to the database, and simDatabaseMax its timeout.
const (
	simDatabaseLatency = 2 * time.Millisecond
	simDatabaseMax     = 5 * time.Second
)

// createStore starts the store at Options.level, as an earlier version would.
func (c *Cluster) createStore() {
	ctx := c.T.Context()
	o := volume.Options{Store: c.Store, Level: c.O.Level, Local: disk.NewMem(), Dir: "/new"}
	if c.O.Database != nil {
		o.Database = c.O.Database
	}
	_, err := volume.Save(ctx, o)
	if count := uint32(c.ConfigOf(1, false, nil).Int("store.volumes")); err == nil && count > 1 {
		err = volume.Grow(ctx, c.Store, 1, count)
	}
	if err != nil {
		c.T.Fatal(err)
	}
}

// CutDatabase makes a broker's requests to the database hang until their timeout. heal ends that.
func (c *Cluster) CutDatabase(id int32) {
	c.Note("cut broker %d off from the database", id)
	c.Update(func() { c.databaseCuts[id] = true })
}

// ErrDatabaseFails is the error of a request to a database that is down.
var ErrDatabaseFails = errors.New("the database is away (injected)")

// InterruptDatabase makes all requests to the database fail or hang, until HealDatabase.
func (c *Cluster) InterruptDatabase(fails bool) {
	if fails {
		c.Note("fail all requests to the database")
		c.O.Database.SetError(ErrDatabaseFails)
		return
	}
	for _, id := range c.IDs() {
		c.CutDatabase(id)
	}
}

// HealDatabase ends all faults of the database, if the cluster has one.
func (c *Cluster) HealDatabase() {
	if db := c.O.Database; db != nil {
		db.SetError(nil)
		db.SetFaults(0, 0, 0)
		c.Update(func() {
			clear(c.databaseCuts)
			c.databaseFull = false
		})
	}
}

// UseDatabase leads a broker's requests to another database than Options.database. If db is nil, the broker starts
// without one.
func (c *Cluster) UseDatabase(id int32, db *logdb.Mem) { c.Update(func() { c.Databases[id] = db }) }

// FillDatabase makes the database reject the rows of volumes, or accept them again. The brokers' checks still pass.
func (c *Cluster) FillDatabase(full bool) {
	c.Note("the database is full: %t", full)
	c.Update(func() { c.databaseFull = full })
}

// DatabaseOf returns the database that a broker connects to.
func (c *Cluster) DatabaseOf(id int32) *logdb.Mem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if db, other := c.Databases[id]; other {
		return db
	}
	return c.O.Database
}

// simDatabase is a process's connection to the database.
type simDatabase struct{ p *Process }

// pass takes a request or its response through the cuts.
func (d simDatabase) pass(ctx context.Context) error {
	for c := d.p.C; ; {
		c.mu.Lock()
		blocked := c.frozen[d.p.ID] || c.databaseCuts[d.p.ID]
		changed := c.changed
		c.mu.Unlock()
		if d.p.Life.Err() != nil {
			return errKilled
		}
		if !blocked || ctx.Err() != nil {
			return ctx.Err()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// do executes a request after half of its latency. Once sent, it is executed even if the caller has gone.
func (d simDatabase) do(ctx context.Context, execute func(context.Context, *logdb.Mem) error) error {
	ctx, cancel := context.WithTimeout(ctx, simDatabaseMax)
	defer cancel()
	if err := d.pass(ctx); err != nil {
		return err
	}
	db := d.p.C.DatabaseOf(d.p.ID)
	Elapse(simDatabaseLatency / 2)
	err := execute(context.Background(), db)
	timing.Sleep(ctx, simDatabaseLatency/2)
	responseErr := d.pass(ctx) // If the response is lost, the broker never sees the result.
	return cmp.Or(responseErr, err)
}

// add is do for a request that FillDatabase rejects.
func (d simDatabase) add(ctx context.Context, execute func(context.Context, *logdb.Mem) error) error {
	d.p.C.mu.Lock()
	full := d.p.C.databaseFull
	d.p.C.mu.Unlock()
	if full {
		execute = func(context.Context, *logdb.Mem) error { return errors.New("the database is full") }
	}
	return d.do(ctx, execute)
}

func (d simDatabase) Create(ctx context.Context, log string) error {
	return d.do(ctx, func(ctx context.Context, m *logdb.Mem) error { return m.Create(ctx, log) })
}

func (d simDatabase) Append(ctx context.Context, k logdb.Key, after logdb.Mark, epoch int32, data []byte) error {
	d.p.C.mu.Lock()
	hook := d.p.C.AppendHook
	d.p.C.mu.Unlock()
	return d.add(ctx, func(ctx context.Context, m *logdb.Mem) error {
		if hook != nil {
			hook(m)
		}
		return m.Append(ctx, k, after, epoch, data)
	})
}

func (d simDatabase) Fence(ctx context.Context, k logdb.Key, epoch int32) (newest logdb.Mark, found bool, err error) {
	err = d.add(ctx, func(ctx context.Context, m *logdb.Mem) (err error) {
		newest, found, err = m.Fence(ctx, k, epoch)
		return err
	})
	return newest, found, err
}

func (d simDatabase) Newest(ctx context.Context, k logdb.Key) (newest logdb.Mark, found bool, err error) {
	err = d.do(ctx, func(ctx context.Context, m *logdb.Mem) (err error) {
		newest, found, err = m.Newest(ctx, k)
		return err
	})
	return newest, found, err
}

func (d simDatabase) Read(ctx context.Context, k logdb.Key, from uint64) (rows []logdb.Row, err error) {
	err = d.do(ctx, func(ctx context.Context, m *logdb.Mem) (err error) {
		rows, err = m.Read(ctx, k, from)
		return err
	})
	return rows, err
}

func (d simDatabase) Trim(ctx context.Context, k logdb.Key, keep logdb.Mark) error {
	return d.do(ctx, func(ctx context.Context, m *logdb.Mem) error { return m.Trim(ctx, k, keep) })
}

func (d simDatabase) Drop(ctx context.Context, k logdb.Key) error {
	return d.do(ctx, func(ctx context.Context, m *logdb.Mem) error { return m.Drop(ctx, k) })
}

func (d simDatabase) Purge(ctx context.Context, volume uint32, logs []string) error {
	return d.do(ctx, func(ctx context.Context, m *logdb.Mem) error { return m.Purge(ctx, volume, logs) })
}

func (d simDatabase) Start(ctx context.Context, k logdb.Key, first logdb.Mark) error {
	return d.do(ctx, func(ctx context.Context, m *logdb.Mem) error { return m.Start(ctx, k, first) })
}

func (d simDatabase) TableID(ctx context.Context) (id string, err error) {
	err = d.do(ctx, func(ctx context.Context, m *logdb.Mem) (err error) {
		id, err = m.TableID(ctx)
		return err
	})
	return id, err
}

// Server knows of a change even before a request has found it, which can only make a tail close sooner.
func (d simDatabase) Server() (logdb.Server, bool) {
	if db := d.p.C.DatabaseOf(d.p.ID); db != nil {
		return db.Server()
	}
	return logdb.Server{}, false
}
