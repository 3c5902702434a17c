package member

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// StuckInDatabase is the Fitness.Stuck of a broker that cannot use the database. No directory has this name.
const StuckInDatabase = "(database)"

// Database is what a broker knows about the database of its setting store.log.
type Database struct {
	Address string `json:"address,omitempty"` // the URL without its secrets
	// Version and SynchronousStandby describe the server of the last connection. They are unknown if Version is empty.
	Version            string `json:"version,omitempty"`
	SynchronousStandby bool   `json:"synchronous_standby,omitempty"`
	// HiddenTimeline reports that each restart of that server counts as a failover.
	HiddenTimeline bool `json:"hidden_timeline,omitempty"`
	// Server identifies that server. Versions before 0.8 omit it.
	Server logdb.Instance `json:"server,omitzero"`
	// Problem is the reason why the broker cannot use the database, or cannot open a volume with it. Lost is set if
	// that reason is volume.ErrRowsLost.
	Problem string `json:"problem,omitempty"`
	Lost    bool   `json:"lost,omitempty"`
	// Bypassed is the reason why volumes of the broker commit to the store instead, or empty if none does.
	Bypassed string `json:"bypassed,omitempty"`
}

// Rows holds rows that a broker has committed, by log id and volume.
type Rows map[string]map[uint32]logdb.Mark

// Set records the last row of a volume. It replaces the row of any other log id, so there is one for each volume.
func (r Rows) Set(k logdb.Key, last logdb.Mark) {
	for log, marks := range r {
		delete(marks, k.Volume)
		if len(marks) == 0 {
			delete(r, log)
		}
	}
	if r[k.Log] == nil {
		r[k.Log] = map[uint32]logdb.Mark{}
	}
	r[k.Log][k.Volume] = last
}

// update calls Set for each row of from.
func (r Rows) update(from Rows) {
	for log, marks := range from {
		for number, last := range marks {
			r.Set(logdb.Key{Log: log, Volume: number}, last)
		}
	}
}

// LastRows returns the rows of a sequence that the heartbeats have. The highest does not imply the others, because an
// owner on a promoted standby uses the numbers of lost rows again.
func LastRows(ctx context.Context, s objects.Store, k logdb.Key) (rows []logdb.Mark, err error) {
	all, err := Entries(ctx, s)
	for _, e := range all {
		if m, ok := e.Rows[k.Log][k.Volume]; ok {
			rows = append(rows, m)
		}
	}
	return rows, err
}

var errBlocked = errors.New("member: this broker cannot open a volume")

// awaitUnblocked waits for at most heartbeatInterval. It keeps a standby that cannot take over from polling the store.
func (m *member) awaitUnblocked(ctx context.Context) {
	end := time.Now().Add(heartbeatInterval)
	for m.options.Host.Blocked() && time.Now().Before(end) {
		if !timing.Sleep(ctx, probeInterval) {
			return
		}
	}
}

// untilBlocked returns a context that is cancelled with errBlocked once this broker is blocked.
func (m *member) untilBlocked(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go timing.Every(ctx, probeInterval, func(time.Time) {
		if m.options.Host.Blocked() {
			cancel(errBlocked)
		}
	})
	return ctx, func() { cancel(nil) }
}
