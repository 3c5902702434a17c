package membership

import (
	"errors"
	"maps"
	"slices"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

// This file tracks the last rows of volumes, and the volumes whose rows are lost or out of reach.

// waitingLogInterval is how often a broker logs that a volume waits for a database.
const waitingLogInterval = time.Minute

// noteFailure receives the reason why a volume has stopped or could not be opened. It may be nil.
func (c *Cluster) noteFailure(number uint32, err error) {
	c.process.database.noteLostRows(number, err, c.Follower.Layout())
	if !errors.Is(err, volume.ErrTailWaits) {
		return
	}
	if logged, found := c.waiting.Load(number); !found || time.Since(logged.(time.Time)) >= waitingLogInterval {
		c.waiting.Store(number, time.Now())
		c.parts.Logger.Error("a volume is not served, because it needs a database that this broker cannot use", "volume", number, "error", err)
	}
}

// noteLostRows remembers the failure of a volume if the database lacks its rows. The broker remains fit, because no
// other could serve that volume either.
func (d *database) noteLostRows(number uint32, err error, l *layout.Layout) {
	if d == nil || !errors.Is(err, volume.ErrRowsLost) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lost[number] = lostVolume{err: err, run: l.VolumeOf(uint64(number)).Run}
}

// checkFormerOwners reports the served volumes that lack a row which a former owner has committed. They keep running,
// because clients may already rely on the commits that have replaced it.
func (c *Cluster) checkFormerOwners() {
	d := c.process.database
	if d == nil {
		return
	}
	others, _ := c.View.Roster()
	// This broker may itself be a former owner of a volume that it serves again.
	all := append(slices.Clip(others), member.Other{Entry: member.Entry{ID: c.ID, Rows: d.lastRows(nil)}})
	for _, h := range c.volumes.homes() {
		number := h.Share.Number
		for _, other := range all {
			err := h.Volume.CheckRow(func(k logdb.Key) logdb.Mark { return other.Rows[k.Log][k.Volume] })
			if err == nil {
				continue
			}
			d.mu.Lock()
			_, known := d.lost[number]
			d.mu.Unlock()
			d.noteLostRows(number, err, c.Follower.Layout())
			if !known {
				d.logger.Error("a volume has continued without commits that its former owner had acknowledged", "broker", other.ID, "error", err)
				h.Logs.RecordLoss(true, "volume %d has continued without commits that broker %d had acknowledged before epoch %d", number, other.ID, h.Volume.Epoch())
			}
		}
	}
}

// noteLayout forgets the failures of the volumes that are served again.
func (d *database) noteLayout(l *layout.Layout) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.lost, func(number uint32, v lostVolume) bool { return l.VolumeOf(uint64(number)).Run > v.run })
}

// noteClosed remembers the last row of a volume that is no longer served. No heartbeat may have had it, if this broker
// was cut off from the store.
func (d *database) noteClosed(v *volume.Volume) {
	if k, last, ok := v.Row(); ok {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.closed.Set(k, last)
	}
}

// lastRows returns the last rows of the served and the closed volumes, for the broker's heartbeat.
func (d *database) lastRows(homes []HomeParts) member.Rows {
	rows := member.Rows{}
	if d != nil {
		d.mu.Lock()
		for log, marks := range d.closed {
			rows[log] = maps.Clone(marks)
		}
		d.mu.Unlock()
	}
	for _, h := range homes {
		if k, last, ok := h.Volume.Row(); ok {
			rows.Set(k, last)
		}
	}
	return rows
}

// countDoubt adds a takeover that may lack commits to the metrics. The volume has logged and listed it.
func (c *Cluster) countDoubt(v *volume.Volume) {
	if v.Doubt() == volume.NoDoubt {
		return
	}
	c.process.database.tail.PossibleLosses.Inc()
	if v.Doubt() == volume.SeriousDoubt {
		c.parts.Metrics.Log.Losses.Inc()
	}
}
