package clustertool

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/versions"
	"ottla/internal/node"
)

// AcceptLoss makes a store continue although the database may lack its rows, and repairs the differences between its
// volumes. At level 3, it is MoveLog if it finds neither. After an error, the result has the volumes that it has
// changed. It may be interrupted and repeated at any point.
func AcceptLoss(ctx context.Context, o MoveOptions) (Moved, error) {
	m, err := o.start(ctx)
	result := Moved{Level: m.plan.Level}
	switch {
	case err != nil:
		return result, err
	case m.plan.Level < versions.LogSwitch.Level() && !slices.ContainsFunc(m.volumes, storedVolume.inDatabase):
		return result, fmt.Errorf("%s has never used a database, so there is no loss to accept; omit --accept-loss", o.Location)
	case o.Database == nil && len(m.plan.Lost) > 0 && !o.WithoutDatabase:
		return result, ErrNoDatabase
	}
	needed, err := m.planRepair(ctx)
	if err != nil {
		return result, fmt.Errorf("%w; nothing was changed", err)
	}
	if !needed {
		return m.complete(ctx)
	}
	if err := m.confirm(ctx); err != nil {
		return result, err
	}
	if err := m.checkUnchanged(ctx); err != nil {
		return result, err
	}
	temp, err := m.makeTemp()
	if err != nil {
		return result, err
	}
	all, err := node.AcceptLoss(ctx, m.volumeOptions(temp))
	result.Accepted = &all
	if err != nil {
		err = fmt.Errorf("failed to accept the loss in %s: %w; run the command again before you start a broker", o.Location, err)
	}
	return result, errors.Join(err, o.FS.RemoveAll(temp))
}

// planRepair completes m.plan, and reports whether the store needs a repair.
func (m *move) planRepair(ctx context.Context) (needed bool, err error) {
	needed = len(m.plan.Lost) > 0 || m.plan.Level < versions.LogSwitch.Level()
	if !needed {
		if needed, err = m.hasDoubtfulTail(ctx); err != nil {
			return false, err
		}
	}
	// Volume 0 is marked first and unmarked last. In between, the catalogs differ on purpose.
	if err := m.inspect(ctx, node.RefuseUnfinishedLoss); errors.Is(err, node.ErrLossUnfinished) {
		return true, nil
	} else if err != nil && !needed {
		return false, err
	}
	m.plan.Comparison, err = m.compare(ctx)
	needed = needed || len(m.plan.Differences) > 0
	readsWork := ctx.Err() == nil && m.store.ReadErr() == nil
	if err != nil && needed && readsWork { // Damage must not prevent the repair.
		m.plan.Repairs = append(m.plan.Repairs, fmt.Sprintf("this list may be incomplete: %v", err))
		err = nil
	}
	return needed, err
}

// hasDoubtfulTail reports whether a failover separates the rows of a dead owner from this server or from another
// volume. A live owner has all its rows in memory.
func (m *move) hasDoubtfulTail(ctx context.Context) (found bool, err error) {
	if !slices.ContainsFunc(m.volumes, storedVolume.inDatabase) {
		return false, nil
	}
	var s ClusterStatus
	if err := s.pollBrokers(ctx, m.store, nil); err != nil {
		return false, err
	}
	abandoned := slices.DeleteFunc(slices.Clone(m.volumes), func(v storedVolume) bool {
		return !v.inDatabase() || s.describeVolume(v).Owner != nil
	})
	found = slices.ContainsFunc(abandoned, func(v storedVolume) bool {
		return slices.Contains(m.plan.Unproven, v.Number)
	})
	if found || len(abandoned) == 0 {
		return found, nil
	}
	m.plan.Continued, err = m.findContinued(ctx)
	return len(m.plan.Continued) > 0, err
}

// checkUnchanged returns an error if the confirmed plan is outdated, because a broker has written to the store as it
// stopped.
func (m *move) checkUnchanged(ctx context.Context) error {
	if m.plan.Level < versions.LogSwitch.Level() {
		return nil
	}
	now, err := m.start(ctx)
	if err == nil && (!slices.Equal(now.plan.Lost, m.plan.Lost) || !slices.Equal(now.volumes, m.volumes)) {
		return errors.New("the volumes are not as they were a moment ago; nothing was changed. Run the command again")
	}
	return err
}
