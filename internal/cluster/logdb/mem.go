package logdb

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// ErrNoResponse is returned when Mem simulates a lost request or response, or an outage.
var ErrNoResponse = errors.New("logdb: no response")

// Mem is an in-memory Database for tests and simulations.
type Mem struct {
	mu     sync.Mutex
	rows   map[Key][]Row // never changed in place, so that clones can share them
	table  string
	server Server
	err    error // the result of all requests during an outage
	random *rand.Rand
	faults int
	late   time.Duration
}

// NewMem returns an empty database without faults.
func NewMem() *Mem {
	return &Mem{rows: map[Key][]Row{}, table: NewLog(), server: Server{Timeline: NewLog()}}
}

// SetServer changes the result of Server, as a promotion or a new configuration does. It ignores s.Changes.
func (m *Mem) SetServer(s Server) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.server = s.After(m.server)
}

// Promote starts a new timeline, which is hidden if the last one was.
func (m *Mem) Promote() {
	s, _ := m.Server()
	if IsHidden(s.Timeline) {
		s.Timeline = HiddenTimeline(NewLog())
	} else {
		s.Timeline = NewLog()
	}
	m.SetServer(s)
}

// Server implements Database.
func (m *Mem) Server() (Server, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.server, true
}

// SetFaults makes one in every requests lose its response, one get lost, and one take effect up to late after it has
// failed. 0 disables faults.
func (m *Mem) SetFaults(every int, seed uint64, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.faults = every
	m.late = late
	m.random = rand.New(rand.NewPCG(seed, 0))
}

// SetError makes all requests fail with err. nil ends the outage.
func (m *Mem) SetError(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = err
}

// Clone returns a copy without faults, such as a backup or an asynchronous standby.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Mem{rows: maps.Clone(m.rows), table: m.table, server: m.server}
}

// Restore replaces the content and the server with those of another database.
func (m *Mem) Restore(from *Mem) {
	from = from.Clone()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rows = from.rows
	m.table = from.table
	m.server = from.server.After(m.server)
}

// Data returns the data of all rows, in no particular order.
func (m *Mem) Data() (data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, rows := range m.rows {
		for _, r := range rows {
			data = append(data, r.Data...)
		}
	}
	return data
}

// request calls do with m.mu held, unless a fault prevents that. A late call happens only for a change.
func (m *Mem) request(ctx context.Context, change bool, do func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := cmp.Or(ctx.Err(), m.err); err != nil {
		return err
	}
	if m.faults <= 0 {
		return do()
	}
	switch fault := m.random.IntN(m.faults); {
	case fault > 2:
		return do()
	case fault == 0 && change: // the response is lost
		_ = do()
	case fault == 1 && change: // the request takes effect late
		time.AfterFunc(time.Duration(m.random.Int64N(int64(m.late)+1)), func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			_ = do()
		})
	}
	return ErrNoResponse
}

// TableID implements Database.
func (m *Mem) TableID(ctx context.Context) (id string, err error) {
	err = m.request(ctx, false, func() error {
		id = m.table
		return nil
	})
	return id, err
}

// Start implements Database.
func (m *Mem) Start(ctx context.Context, k Key, first Mark) error {
	return m.request(ctx, true, func() error {
		m.rows[k] = []Row{{Mark: first}}
		return nil
	})
}

// Create implements Database.
func (m *Mem) Create(ctx context.Context, log string) error {
	return m.request(ctx, true, func() error {
		for number := range uint32(Volumes) {
			if k := (Key{log, number}); m.rows[k] == nil {
				m.rows[k] = []Row{{}}
			}
		}
		return nil
	})
}

// Append implements Database.
func (m *Mem) Append(ctx context.Context, k Key, after Mark, epoch int32, data []byte) error {
	row := Row{Mark{after.Number + 1, epoch}, slices.Clone(data)}
	return m.request(ctx, true, func() error {
		rows := m.rows[k]
		if len(rows) == 0 || rows[len(rows)-1].Mark != after {
			return ErrStale
		}
		m.rows[k] = append(slices.Clip(rows), row)
		return nil
	})
}

// Fence implements Database.
func (m *Mem) Fence(ctx context.Context, k Key, epoch int32) (Mark, bool, error) {
	err := m.request(ctx, true, func() error {
		if rows := m.rows[k]; len(rows) > 0 && rows[len(rows)-1].Epoch < epoch {
			m.rows[k] = append(slices.Clip(rows), Row{Mark: Mark{rows[len(rows)-1].Number + 1, epoch}})
		}
		return nil
	})
	if err != nil {
		return Mark{}, false, err
	}
	return m.Newest(ctx, k)
}

// Newest implements Database.
func (m *Mem) Newest(ctx context.Context, k Key) (newest Mark, found bool, err error) {
	err = m.request(ctx, false, func() error {
		if rows := m.rows[k]; len(rows) > 0 {
			newest = rows[len(rows)-1].Mark
			found = true
		}
		return nil
	})
	return newest, found, err
}

// Read implements Database.
func (m *Mem) Read(ctx context.Context, k Key, from uint64) (rows []Row, err error) {
	err = m.request(ctx, false, func() error {
		for _, r := range m.rows[k] {
			if r.Number >= from {
				rows = append(rows, Row{r.Mark, slices.Clone(r.Data)})
			}
		}
		return nil
	})
	return rows, err
}

// Trim implements Database.
func (m *Mem) Trim(ctx context.Context, k Key, keep Mark) error {
	return m.request(ctx, true, func() error {
		if i := slices.IndexFunc(m.rows[k], func(r Row) bool { return r.Mark == keep }); i >= 0 {
			m.rows[k] = append([]Row{{Mark: keep}}, m.rows[k][i+1:]...)
		}
		return nil
	})
}

// Drop implements Database.
func (m *Mem) Drop(ctx context.Context, k Key) error {
	return m.request(ctx, true, func() error {
		delete(m.rows, k)
		return nil
	})
}

// Purge implements Database.
func (m *Mem) Purge(ctx context.Context, volume uint32, logs []string) error {
	return m.request(ctx, true, func() error {
		for _, log := range logs {
			delete(m.rows, Key{log, volume})
		}
		return nil
	})
}
