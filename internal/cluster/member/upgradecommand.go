package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

const (
	// upgradeInterval is how often Upgrade reads the log and the status entries.
	upgradeInterval = time.Second
	// upgradeWaitMax is how long Upgrade waits for the owner, once no old broker is left.
	upgradeWaitMax = 5 * time.Minute
)

// Upgrade raises a store to a level, one at a time, and returns when it is there. It waits for as long as a broker that
// does not support that level is running, and calls waiting once for each such process. During that wait, the store
// holds no request to upgrade. Upgrade may be interrupted and repeated at any point.
func Upgrade(ctx context.Context, store objects.Store, level int, waiting func(old Entry)) error {
	u := upgrader{store: objects.Retrying(store), level: level, waiting: waiting}
	for {
		last, err := volume.Last(ctx, store)
		switch {
		case err != nil || last.Level >= level:
			return err
		case last.Level == 0:
			return errors.New("no broker has served from this store; a new store needs no upgrade")
		}
		if done, err := u.step(ctx, last.Epoch, last.Level+1); done || err != nil {
			return err
		}
		if !timing.Sleep(ctx, upgradeInterval) {
			return context.Cause(ctx)
		}
	}
}

// upgrader is the state of one call of Upgrade. Its durations count only the pauses between steps, because a slow store
// also delays the brokers.
type upgrader struct {
	store   objects.Store
	level   int // the goal
	waiting func(Entry)
	brokers map[int32]watchedBroker
	waited  time.Duration // since an old broker was last seen
}

type watchedBroker struct {
	Entry
	silent time.Duration
}

// step takes the next action on a store whose log is in the given epoch, and whose owner could rise to the level next.
func (u *upgrader) step(ctx context.Context, epoch int32, next int) (done bool, err error) {
	all, err := Entries(ctx, u.store)
	if err != nil {
		return false, err
	}
	requested, err := isRequested(ctx, u.store, epoch, next)
	if err != nil {
		return false, err
	}
	before := u.brokers
	old, owned := u.observe(all, epoch)
	u.waited += upgradeInterval
	switch {
	case len(old) > 0:
		u.waited = 0
		if requested { // The wait has no limit, and a request must not outlast an interrupted command.
			if err := withdrawRequest(ctx, u.store, next); err != nil {
				return false, err
			}
		}
		return false, u.awaitOld(ctx, old, before)
	case u.waited > upgradeWaitMax:
		err := fmt.Errorf("the serving broker has not upgraded the store within %s; see its log", upgradeWaitMax)
		return false, errors.Join(err, withdrawRequest(ctx, u.store, next))
	case !owned: // No broker would follow a request, so the command raises the store itself.
		if err = volume.Upgrade(ctx, u.store, epoch, u.level); errors.Is(err, volume.ErrLost) {
			return false, nil
		}
		return err == nil, err
	case requested:
		return false, nil
	}
	text, err := json.Marshal(upgradeRequest{formatVersion, epoch})
	if err != nil {
		return false, err
	}
	return false, u.store.Put(ctx, requestName(next), text)
}

// observe records the brokers' heartbeats. It returns the brokers that block the upgrade, and whether a broker that may
// be running owns the given epoch or a later one.
func (u *upgrader) observe(all []Entry, epoch int32) (old []watchedBroker, owned bool) {
	brokers := make(map[int32]watchedBroker, len(all))
	for _, e := range all {
		b := watchedBroker{Entry: e}
		if before, known := u.brokers[e.ID]; known && !e.changedSince(&before.Entry) {
			b.silent = before.silent + upgradeInterval
		}
		brokers[e.ID] = b
		if blocksUpgrade(e, u.level) {
			old = append(old, b)
		}
		if e.Epoch >= epoch && e.claimsVolume() && b.silent < silenceMax {
			owned = true
		}
	}
	u.brokers = brokers
	return old, owned
}

// awaitOld reports the old brokers that the previous step has not seen, and retires the entries of the silent ones. A
// broker that was only slow writes its entry again.
func (u *upgrader) awaitOld(ctx context.Context, old []watchedBroker, before map[int32]watchedBroker) error {
	var dead []string
	for _, b := range old {
		if last, known := before[b.ID]; !known || last.Process != b.Process || !blocksUpgrade(last.Entry, u.level) {
			u.waiting(b.Entry)
		}
		if b.silent < silenceMax {
			continue // It may still be running.
		}
		if len(b.Rows) == 0 {
			dead = append(dead, entryName(b.ID))
			continue
		}
		// The entry must remain, because the next owners of its volumes compare these rows with the database.
		b.State = Left
		b.Volumes = nil
		text, err := json.Marshal(b.Entry)
		if err == nil {
			err = u.store.Put(ctx, entryName(b.ID), text)
		}
		if err != nil {
			return err
		}
	}
	return u.store.Delete(ctx, dead)
}
