package member

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"time"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// This file contains a broker's part in the upgrade from level 1. The command's part is in level1_upgrade.go.

// requestName is the object that asks the owner to upgrade the store.
const requestName = "level/2"

// upgradeRequest is the content of requestName. It is addressed to the owner of one epoch, which follows it or
// deletes it. A request that an interrupted command leaves behind thus cannot cause an upgrade much later.
type upgradeRequest struct {
	Format int   `json:"format"`
	Epoch  int32 `json:"epoch"`
}

// blocksUpgrade reports whether e belongs to a broker that may be running and cannot read format 2.
func blocksUpgrade(e Entry) bool { return e.Formats < 2 && e.State != Left }

// isRequested reports whether the owner of the given epoch is asked to upgrade the store.
func isRequested(ctx context.Context, s objects.Store, epoch int32) (bool, error) {
	data, err := objects.Retrying(s).Get(ctx, requestName, 0, entryBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	var r upgradeRequest
	return err == nil && json.Unmarshal(data, &r) == nil && r == upgradeRequest{formatVersion, epoch}, err
}

func withdrawRequest(ctx context.Context, s objects.Store) error {
	return objects.Retrying(s).Delete(ctx, []string{requestName})
}

// mustUpgrade reports whether an upgrade is requested and possible. It deletes a request that an old broker blocks.
func (m *member) mustUpgrade(ctx context.Context, epoch int32) (bool, error) {
	if requested, err := isRequested(ctx, m.o.Store, epoch); !requested {
		return false, err
	}
	all, err := Entries(ctx, m.o.Store)
	if slices.ContainsFunc(all, blocksUpgrade) {
		return false, withdrawRequest(ctx, m.o.Store)
	}
	return err == nil, err
}

// watchForUpgrade closes requested when the owner of the given epoch must upgrade the store.
func (m *member) watchForUpgrade(ctx context.Context, epoch int32, requested chan<- struct{}) {
	if m.o.Level != 1 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	every(ctx, func() {
		if must, _ := m.mustUpgrade(ctx, epoch); must { // after an error, the next round retries
			close(requested)
			cancel()
		}
	})
}

// upgrade stops serving and upgrades the store. It returns ErrLevel if that succeeded, and otherwise errStandBy.
func (m *member) upgrade(ctx context.Context, server Server, v *volume.Volume, epoch int32) error {
	m.o.Logger.Info("this broker is handing over to upgrade the store to level 2")
	// Publish Left only after the fence, or a standby would race to take over at level 1.
	defer m.setState(Left, epoch)
	if err := m.stopServing(server, v, epoch); err != nil {
		m.o.Logger.Warn("failed to hand over cleanly; the next broker will recover as after a crash", "error", err)
	}
	limited, cancel := context.WithTimeout(ctx, closeMax)
	defer cancel()
	must, err := m.mustUpgrade(limited, epoch) // an old broker may have started during the handover
	if must {
		if err = volume.Upgrade(limited, m.o.Store, epoch); err == nil {
			return ErrLevel
		}
	}
	if err != nil && ctx.Err() == nil && !errors.Is(err, volume.ErrLost) {
		m.o.Logger.Warn("failed to upgrade the store; a broker will take over at the level that it finds", "error", err)
	}
	return errStandBy
}

// checkUpgraded returns ErrLevel if a standby at level 1 finds the store upgraded. Reading the log is expensive, so it
// is skipped while the owner serves at level 1, which an upgrade ends within one heartbeat.
func (m *member) checkUpgraded(ctx context.Context, owner Entry, silent time.Duration) error {
	serves := owner.State == Serves && owner.Level <= 1 && silent < silenceMax
	if m.o.Level != 1 || serves || time.Since(m.levelChecked) < heartbeatInterval && owner.Level <= 1 {
		return nil
	}
	m.levelChecked = time.Now()
	last, err := volume.Last(ctx, m.o.Store)
	if err == nil && last.Level > 1 {
		return ErrLevel
	}
	return nil // The next check retries, and a takeover reports the error.
}
