package clustertool

import (
	"context"
	"fmt"
	"log/slog"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// UpgradeOptions are the arguments of Upgrade. All are required.
type UpgradeOptions struct {
	Location string // the bucket URL or directory of the object store
	Logger   *slog.Logger
	// Confirm is called before anything is written. Its error cancels the upgrade.
	Confirm func() error
	// Waiting is called for each broker that is too old for level 2. The upgrade waits until it has stopped.
	Waiting func(id int32, version, address string)
}

// Upgrade raises a cluster's store to level 2, and reports whether it was at level 1 before.
func Upgrade(ctx context.Context, o UpgradeOptions) (upgraded bool, err error) {
	store, err := openCluster(ctx, o.Location, o.Logger)
	if err != nil {
		return false, err
	}
	switch last, err := volume.Last(ctx, store); {
	case err != nil || last.Level >= 2:
		return false, err
	case last.Level == 0:
		return false, fmt.Errorf("%s contains no Ottla data; a new store needs no upgrade", o.Location)
	}
	if err := o.Confirm(); err != nil {
		return false, err
	}
	if err := member.Upgrade(ctx, store, func(e member.Entry) { o.Waiting(e.ID, e.Version, e.Address) }); err != nil {
		return false, fmt.Errorf("failed to upgrade %s: %w; you can run the command again", o.Location, err)
	}
	return true, nil
}
