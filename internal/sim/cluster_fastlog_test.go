package sim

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
const simDatabaseLatency, simDatabaseMax = 2 * time.Millisecond, 5 * time.Second

// createStore starts the store at simOptions.level, as an earlier version would.
func (c *simCluster) createStore() {
	ctx, o := c.t.Context(), volume.Options{Store: c.store, Level: c.o.level, Local: disk.NewMem(), Dir: "/new"}
	if c.o.database != nil {
		o.Database = c.o.database
	}
	_, err := volume.Save(ctx, o)
	if count := uint32(c.configOf(1, false, nil).Int("store.volumes")); err == nil && count > 1 {
		err = volume.Grow(ctx, c.store, 1, count)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// cutDatabase makes a broker's requests to the database hang until their timeout. heal ends that.
func (c *simCluster) cutDatabase(id int32) {
	c.note("cut broker %d off from the database", id)
	c.update(func() { c.databaseCuts[id] = true })
}

var errDatabaseFails = errors.New("the database is away (injected)")

// interruptDatabase makes all requests to the database fail or hang, until healDatabase.
func (c *simCluster) interruptDatabase(fails bool) {
	if fails {
		c.note("fail all requests to the database")
		c.o.database.SetError(errDatabaseFails)
		return
	}
	for _, id := range c.ids() {
		c.cutDatabase(id)
	}
}

// healDatabase ends all faults of the database, if the cluster has one.
func (c *simCluster) healDatabase() {
	if db := c.o.database; db != nil {
		db.SetError(nil)
		db.SetFaults(0, 0, 0)
		c.update(func() {
			clear(c.databaseCuts)
			c.databaseFull = false
		})
	}
}

// useDatabase leads a broker's requests to another database than simOptions.database. If db is nil, the broker starts
// without one.
func (c *simCluster) useDatabase(id int32, db *logdb.Mem) { c.update(func() { c.databases[id] = db }) }

// fillDatabase makes the database reject the rows of volumes, or accept them again. The brokers' checks still pass.
func (c *simCluster) fillDatabase(full bool) {
	c.note("the database is full: %t", full)
	c.update(func() { c.databaseFull = full })
}

func (c *simCluster) databaseOf(id int32) *logdb.Mem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if db, other := c.databases[id]; other {
		return db
	}
	return c.o.database
}

// simDatabase is a process's connection to the database.
type simDatabase struct{ p *simProcess }

// pass takes a request or its response through the cuts.
func (d simDatabase) pass(ctx context.Context) error {
	for c := d.p.c; ; {
		c.mu.Lock()
		blocked, changed := c.frozen[d.p.id] || c.databaseCuts[d.p.id], c.changed
		c.mu.Unlock()
		if d.p.life.Err() != nil {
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
	db := d.p.c.databaseOf(d.p.id)
	elapse(simDatabaseLatency / 2)
	err := execute(context.Background(), db)
	timing.Sleep(ctx, simDatabaseLatency/2)
	return cmp.Or(d.pass(ctx), err)
}

// add is do for a request that fillDatabase rejects.
func (d simDatabase) add(ctx context.Context, execute func(context.Context, *logdb.Mem) error) error {
	d.p.c.mu.Lock()
	full := d.p.c.databaseFull
	d.p.c.mu.Unlock()
	if full {
		execute = func(context.Context, *logdb.Mem) error { return errors.New("the database is full") }
	}
	return d.do(ctx, execute)
}

func (d simDatabase) Create(ctx context.Context, log string) error {
	return d.do(ctx, func(ctx context.Context, m *logdb.Mem) error { return m.Create(ctx, log) })
}

func (d simDatabase) Append(ctx context.Context, k logdb.Key, after logdb.Mark, epoch int32, data []byte) error {
	d.p.c.mu.Lock()
	hook := d.p.c.appendHook
	d.p.c.mu.Unlock()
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
	if db := d.p.c.databaseOf(d.p.id); db != nil {
		return db.Server()
	}
	return logdb.Server{}, false
}
