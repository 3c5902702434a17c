package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// This file contains a broker's part in an upgrade to the next level. The command's part is in upgradecommand.go.

// requestName returns the name of the object that asks the owner to raise the store to a level.
func requestName(level int) string { return fmt.Sprint("level/", level) }

// upgradeRequest is the content of that object. It is addressed to the owner of one epoch, which follows it or
// deletes it. A request that an interrupted command leaves behind thus cannot cause an upgrade much later.
type upgradeRequest struct {
	Format int   `json:"format"`
	Epoch  int32 `json:"epoch"`
}

// blocksUpgrade reports whether e belongs to a broker that may be running and does not support the level.
func blocksUpgrade(e Entry, level int) bool { return e.Formats < level && e.State != Left }

// isRequested reports whether the owner of the given epoch is asked to raise the store to the level.
func isRequested(ctx context.Context, s objects.Store, epoch int32, level int) (bool, error) {
	data, err := objects.Retrying(s).Get(ctx, requestName(level), 0, entryBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	var r upgradeRequest
	return err == nil && json.Unmarshal(data, &r) == nil && r == upgradeRequest{formatVersion, epoch}, err
}

func withdrawRequest(ctx context.Context, s objects.Store, level int) error {
	return objects.Retrying(s).Delete(ctx, []string{requestName(level)})
}

// acceptUpgrade reports whether an upgrade is requested and possible. It deletes a request that an old broker blocks.
func (m *member) acceptUpgrade(ctx context.Context, epoch int32, level int) (bool, error) {
	if requested, err := isRequested(ctx, m.options.Store, epoch, level); !requested {
		return false, err
	}
	all, err := Entries(ctx, m.options.Store)
	if slices.ContainsFunc(all, func(e Entry) bool { return blocksUpgrade(e, level) }) {
		return false, withdrawRequest(ctx, m.options.Store, level)
	}
	return err == nil, err
}

// watchForUpgrade follows a request to the owner of v. At level 1 it closes handOver, because the brokers must start
// anew. At level 2 it sets raise, and the volume rises while it is served.
func (m *member) watchForUpgrade(ctx context.Context, v *volume.Volume, handOver chan<- struct{}, raise *atomic.Bool) {
	for ; v.Level() < versions.LevelMax && ctx.Err() == nil; timing.Sleep(ctx, heartbeatInterval) {
		accepted, _ := m.acceptUpgrade(ctx, v.Epoch(), v.Level()+1) // After an error, the next round retries.
		switch {
		case accepted && m.options.Level == 1:
			close(handOver)
			return
		case accepted:
			raise.Store(true)
			_ = v.ConfirmOwnership(ctx) // This wakes the volume.
		}
	}
	if v.Level() > m.view.Level() {
		m.options.Logger.Info("the store has a new level", "level", v.Level())
		m.view.raiseLevel(v.Level())
	}
}

// upgrade stops serving and raises the store to level 2. It returns ErrLevel after a success, or else errStandBy.
func (m *member) upgrade(ctx context.Context, server Server, v *volume.Volume, epoch int32) error {
	m.options.Logger.Info("this broker is handing over to upgrade the store to level 2")
	// Publish Left only after the fence, or a standby would race to take over at level 1.
	defer m.setState(Left, epoch)
	if err := m.stopServing(server, v, epoch); err != nil {
		m.options.Logger.Warn("failed to hand over cleanly; the next broker will recover as after a crash", "error", err)
	}
	limited, cancel := context.WithTimeout(ctx, closeMax)
	defer cancel()
	accepted, err := m.acceptUpgrade(limited, epoch, 2) // an old broker may have started during the handover
	if accepted {
		if err = volume.Upgrade(limited, m.options.Store, epoch, 2); err == nil {
			return ErrLevel
		}
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, volume.ErrLost) {
		m.options.Logger.Warn("failed to upgrade the store; a broker will take over at the level that it finds", "error", err)
	}
	return errStandBy
}

// checkUpgraded lets a standby find the store upgraded. It returns ErrLevel if that was at level 1. Reading the log is
// expensive, so it is skipped while the owner serves, whose heartbeats then show the level.
func (m *member) checkUpgraded(ctx context.Context, owner Entry, silent time.Duration) error {
	level := m.view.Level()
	if owner.Level <= level {
		serves := owner.State == Serves && silent < silenceMax
		if level == versions.LevelMax || serves || time.Since(m.levelChecked) < heartbeatInterval {
			return nil
		}
	}
	m.levelChecked = time.Now()
	last, err := volume.Last(ctx, m.options.Store)
	if err != nil {
		return nil // The next check retries, and a takeover reports the error.
	}
	if m.options.Level == 1 && last.Level > 1 {
		return ErrLevel
	}
	m.view.raiseLevel(last.Level)
	return nil
}
