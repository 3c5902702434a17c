package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/member"
)

const (
	// rosterWaitMax is how long a change of the catalog waits for the versions or the settings of the other brokers.
	rosterWaitMax      = 10 * time.Second
	rosterPollInterval = 100 * time.Millisecond
)

// CheckFormat serves catalog.Options.CheckFormat. An older broker that starts or returns after the check stops when it
// reads the new format, before it serves a group.
func (c *Cluster) CheckFormat(ctx context.Context, f versions.Feature) error {
	return c.checkVersions(ctx, f, "would stop; upgrade all brokers first")
}

// CheckFormatAtLevel1 implements catalog.Options.CheckFormat for a store at level 1. It rejects every feature, because
// an earlier version must still be able to take such a store over.
func CheckFormatAtLevel1(versions.Feature) error {
	return errors.New("the cluster's store is at level 1, which has no share groups, streams groups or protected topics; first run `ottla cluster upgrade`")
}

// CheckHold serves catalog.Options.CheckHold. Level 1 needs no such check, because one broker serves alone.
func (c *Cluster) CheckHold(ctx context.Context) error {
	return c.checkVersions(ctx, versions.RemovalHold, "would keep removing records; upgrade or stop it first")
}

// checkVersions returns an error unless all running brokers have a feature. It recognizes their versions by the format
// of the catalog that they read, so the feature must have come with a new one.
func (c *Cluster) checkVersions(ctx context.Context, f versions.Feature, effect string) error {
	ctx, cancel := context.WithTimeout(ctx, rosterWaitMax)
	defer cancel()
	for {
		if others, current := c.View.Roster(); current {
			return checkAllRead(others, f.Since().Catalog(), effect)
		}
		if !timing.Sleep(ctx, rosterPollInterval) {
			return errors.New("the versions of the other brokers are not known yet; try again")
		}
	}
}

// checkAllRead returns an error unless all running brokers are known to read a format version of the catalog.
// effect says what an older broker would do, and how to avoid that.
func checkAllRead(others []member.Other, version uint32, effect string) error {
	for _, o := range others {
		if o.Offline || o.State == member.Left {
			continue // It does not run; see CheckFormat for its return.
		}
		switch {
		case o.Format == 0:
			return fmt.Errorf("the version of broker %d is unknown, because its status entry is invalid; try again", o.ID)
		case o.CatalogFormat < version:
			return fmt.Errorf("broker %d runs an older version, which %s", o.ID, effect)
		}
	}
	return nil
}
