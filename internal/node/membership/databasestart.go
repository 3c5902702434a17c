package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

const (
	// volumeChecksMax is how many volumes a starting broker checks concurrently.
	volumeChecksMax = 32
	// volumeChecksTimeMax is how long it takes for all of them.
	volumeChecksTimeMax = 5 * time.Second
	// saveCacheBytes limits the cache of saveRows, which is in memory.
	saveCacheBytes = 16 << 20
)

// startDatabase returns an error if the broker must not join because of its database, or its lack of one. At level 3
// there is no such reason, except that the first broker of a store must be able to connect. first is the status of
// volume 0.
func (p *process) startDatabase(ctx context.Context, first volume.Status) (err error) {
	d := p.database
	isNewStore := first.Level == 0
	optional := first.Level >= versions.LogSwitch.Level()
	switch {
	case !optional:
		err = p.checkDatabase(ctx, first)
	case d != nil:
		d.started()
	}
	if d != nil && err == nil && (isNewStore || optional) {
		// Without this check, the other brokers would close their tails until the next one.
		brief, cancel := context.WithTimeout(ctx, volumeChecksTimeMax)
		defer cancel()
		d.noteCheck(time.Now(), d.identify(brief))
	}
	if d != nil && optional && d.identity() != "" {
		err = p.checkVolumes(ctx, 0, first.Modulus)
	}
	if errors.Is(err, volume.ErrRowsLost) {
		p.saveRows(ctx, first)
	}
	if optional {
		return nil // The owners may close their tails. A takeover reports the error otherwise.
	}
	return err
}

// checkDatabase returns an error unless the broker's database, or its lack of one, fits all volumes. first is the
// status of volume 0.
func (p *process) checkDatabase(ctx context.Context, first volume.Status) error {
	d := p.database
	switch {
	case d == nil && first.Database != "":
		return volume.ErrNoDatabase
	case d != nil:
		d.logID = cmp.Or(first.Database, noLogID)
		// A new store has nothing to compare, but a broker that cannot connect must not start either.
		ping := func() error {
			_, err := d.ping(ctx)
			return err
		}
		if err := objects.Retry(ctx, ping); err != nil {
			return fmt.Errorf("store.log: %w", err)
		}
		if err := volume.CheckDatabase(ctx, p.store, d.rows, 0); err != nil {
			return err
		}
	}
	return p.checkVolumes(ctx, 1, first.Modulus)
}

// checkVolumes returns an error if the database does not fit a volume in the given range. A volume that is damaged or
// unreadable must not keep the broker from serving the others. Its takeover repeats the check.
func (p *process) checkVolumes(ctx context.Context, from, to uint32) error {
	ctx, cancel := context.WithTimeout(ctx, volumeChecksTimeMax)
	defer cancel()
	defer p.store.SetPatience(p.startupPatience()) // forget the requests that were given up
	return fanout.UntilError(max(int(to)-int(from), 0), volumeChecksMax, func(i int) error {
		if err := volume.CheckDatabase(ctx, p.store, p.database.forVolumes(), from+uint32(i)); isMismatch(err) {
			return err
		}
		return nil
	})
}

// saveRows copies to the store what only this database has. Volumes may have continued on a promoted standby, and the
// operator is about to leave that for the former primary. Serving them instead is no option, because they get no owner
// while volume 0, and thus the controller, is stopped.
func (p *process) saveRows(ctx context.Context, first volume.Status) {
	o := p.memberOptions(first.Level).Volume
	o.Store = p.store
	o.Logger = p.options.Logger
	// The broker has not locked a directory yet.
	o.Local = disk.NewMem()
	o.Dir = "/volume"
	o.Budget = nil
	o.CacheBytes = saveCacheBytes
	o.FreeBytesMin = -1
	o.EraseDeadline = 0
	o.Advise = func() volume.Advice { return volume.Advice{Raise: first.Level >= versions.LogSwitch.Level()} }
	saved, err := volume.SaveRows(ctx, o, max(first.Modulus, 1))
	if len(saved) > 0 {
		p.options.Logger.Info("saved the rows of the volumes that the database fits", "volumes", saved)
	}
	if err != nil {
		p.options.Logger.Error("failed to save the rows of the volumes that the database fits; start the broker again", "error", err)
	}
}

// stopIfMoved stops a broker without a database once the controller has one at level 2. Such a broker was forgotten
// during move-log, and would otherwise pass for a standby until it is needed.
func (c *Cluster) stopIfMoved(ctx context.Context) {
	owner := c.View.Owner()
	if c.process.database != nil || owner.Database == nil || owner.Level >= versions.LogSwitch.Level() {
		return
	}
	// The heartbeat is only a hint. The log of volume 0 decides, and after an error the next call reads it again.
	last, err := volume.Last(ctx, c.process.store)
	if err == nil && last.Level < versions.LogSwitch.Level() && last.Database != "" {
		c.fail(volume.ErrNoDatabase)
	}
}
