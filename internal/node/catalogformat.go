package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/member"
)

// rosterWaitMax is how long a change of the catalog's format waits for the versions of the other brokers.
const rosterWaitMax, rosterPollInterval = 10 * time.Second, 100 * time.Millisecond

// checkCatalogFormat implements catalog.Options.CheckFormat. An older broker that starts or returns after the check
// stops when it reads the new format, before it serves a group.
func (h *home) checkCatalogFormat(f versions.Feature) error {
	switch {
	case h.mode == modeSingle:
		return nil
	case h.mode == modeLevel1: // An earlier version must still be able to take such a store over.
		return errors.New("the cluster's store is at level 1, which has no share groups, streams groups or protected topics; first run `ottla cluster upgrade`")
	}
	return h.checkVersions(f, "would stop; upgrade all brokers first")
}

// checkHold implements catalog.Options.CheckHold. A broker without a front, as at store level 1, serves alone.
func (h *home) checkHold() error {
	if h.mode != modeCluster {
		return nil
	}
	return h.checkVersions(versions.RemovalHold, "would keep removing records; upgrade or stop it first")
}

// checkVersions returns an error unless all running brokers have a feature. It recognizes their versions by the format
// of the catalog that they read, so the feature must have come with a new one.
func (h *home) checkVersions(f versions.Feature, effect string) error {
	ctx, cancel := context.WithTimeout(h.listed, rosterWaitMax)
	defer cancel()
	for {
		if others, current := h.front.view.Roster(); current {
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
		switch {
		case o.Offline || o.State == member.Left:
		case o.Format == 0:
			return fmt.Errorf("the version of broker %d is unknown, because its status entry is invalid; try again", o.ID)
		case o.CatalogFormat < version:
			return fmt.Errorf("broker %d runs an older version, which %s", o.ID, effect)
		}
	}
	return nil
}
