package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ottla/internal/node/membership"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// This file has the calls that the manager of copies makes to the volumes.

const (
	// reportBytesMax allows for 100,000 partitions, each with 400 bytes and a problem of 2,000.
	reportBytesMax = 256 << 20
	// topicIDsBytesMax allows for all topics that can be copied. An id takes at most 66 bytes as JSON.
	topicIDsBytesMax = 70 * catalog.ImportsMax
	// migrationCallTimeout allows for catalogWaitMax and a few commits.
	migrationCallTimeout = 15 * time.Second
	// verifyTimeout also covers reads of the source.
	verifyTimeout = 10 * time.Minute
)

var progressLimits = callLimits{
	requestBytes:  smallBodyBytes,
	responseBytes: reportBytesMax,
	timeout:       migrationCallTimeout,
}

var verifyLimits = callLimits{
	requestBytes:  topicIDsBytesMax,
	responseBytes: reportBytesMax,
	timeout:       verifyTimeout,
}

var (
	progressCall = newHomeCall("migrate-progress", progressLimits,
		func(ctx context.Context, h *home, _ *struct{}) (*volumeReport, error) {
			return h.report(ctx, h.copier.Progress())
		})
	verifyCall = newHomeCall("migrate-verify", verifyLimits,
		func(ctx context.Context, h *home, topics *[][16]byte) (*volumeReport, error) {
			return h.report(ctx, h.copier.Verify(ctx, *topics))
		})
)

// handleMigrationCalls serves these calls for all homes.
func (c *clusterFront) handleMigrationCalls() {
	paceCall.handle(c)
	progressCall.handle(c)
	verifyCall.handle(c)
	groupNamesCall.handle(c)
	groupsCall.handle(c)
	followCall.handle(c)
	advanceCall.handle(c)
}

// reportOf is the response of one volume to a call that goes to all.
type reportOf[T any] struct {
	Share layout.Share `json:"share"`
	Items []T          `json:"partitions"` // the name is that of the first such call
}

// volumeReport is the progress of the copies in one volume.
type volumeReport = reportOf[migrate.Progress]

// report checks ownership after the progress was read. A later owner may have copied more, or lack the catalog's step.
func (h *home) report(ctx context.Context, partitions []migrate.Progress) (*volumeReport, error) {
	if err := h.checkOwnership(ctx); err != nil {
		return nil, err
	}
	return &volumeReport{Share: h.share, Items: partitions}, nil
}

// migrationVolumes implements manager.Volumes in the home of volume 0.
type migrationVolumes struct{ home *home }

// Progress implements manager.Volumes.
func (v migrationVolumes) Progress(ctx context.Context) ([]migrate.Progress, error) {
	return gatherReports(v.numbers(), func(number uint64) (*volumeReport, error) {
		return progressCall.do(ctx, v.home, number, &struct{}{})
	})
}

// Verify implements manager.Volumes.
func (v migrationVolumes) Verify(ctx context.Context, topics [][16]byte) ([]migrate.Progress, error) {
	return gatherReports(v.numbers(), func(number uint64) (*volumeReport, error) {
		return verifyCall.do(ctx, v.home, number, &topics)
	})
}

// numbers returns the known volumes. With any modulus, a volume has the partition whose number equals its own.
func (v migrationVolumes) numbers() []uint64 {
	numbers := []uint64{0}
	if v.home.mode == modeCluster {
		for _, slot := range v.home.front.cluster.Follower.Layout().Slots {
			numbers = append(numbers, uint64(slot.Number))
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// gatherReports calls the volumes in parallel. It returns the reports that it has received, and an error unless their
// shares cover all partitions: the caller does not know the children of a recent split.
func gatherReports[T any](volumes []uint64, call func(number uint64) (*reportOf[T], error)) (all []T, err error) {
	reports := make([]*reportOf[T], len(volumes))
	errs := make([]error, len(volumes))
	var calls sync.WaitGroup
	for i, number := range volumes {
		calls.Go(func() { reports[i], errs[i] = call(number) })
	}
	calls.Wait()
	slots := uint32(1)
	for i, r := range reports {
		if errs[i] != nil {
			err = cmp.Or(err, fmt.Errorf("volume %d: %w", volumes[i], errs[i]))
			continue
		}
		all = append(all, r.Items...)
		slots = max(slots, r.Share.Modulus)
	}
	if err != nil {
		return all, err
	}
	// A volume that has just been split reports a larger modulus, and so reveals the children that were not called.
	for slot := range uint64(slots) {
		if !slices.ContainsFunc(reports, func(r *reportOf[T]) bool { return r.Share.Has(slot) }) {
			return all, fmt.Errorf("volume %d: %w", slot, membership.ErrNoOwner)
		}
	}
	return all, nil
}

// SkipProducerIDs implements manager.Volumes.
func (v migrationVolumes) SkipProducerIDs(highest int64) error { return v.home.ids.SkipPast(highest) }
