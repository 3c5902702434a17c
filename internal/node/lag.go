package node

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"ottla/internal/broker"
	"ottla/internal/cluster/peers"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/lag"
	"ottla/internal/coordination/share"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// This file connects the tracker of a home's groups to the partitions of all volumes.

const (
	// lagCallBytesMax allows for the probes of the largest group, and for the deletions of one call.
	lagCallBytesMax = 16 << 20
	// shareLossWaitMax is how long retention waits for the states of share groups to load.
	shareLossWaitMax = time.Second
)

var (
	lagCallLimits = callLimits{
		requestBytes:  lagCallBytesMax,
		responseBytes: lagCallBytesMax,
		timeout:       lag.RespondTimeMax + time.Second,
	}

	// lagProbeCall only reads. It does not confirm the ownership, which would cost a request to the store in each pass.
	lagProbeCall = newHomeCall("lag-probe", lagCallLimits,
		func(ctx context.Context, h *home, queries *[]lag.Query) (*[]lag.Query, error) {
			if h.isOwner() {
				lag.Respond(ctx, localPartitions{h}, *queries)
			}
			return queries, nil
		})
	// lagDeletedCall must not arrive twice, so it is repeated only if it has certainly not arrived.
	lagDeletedCall = newHomeCall("lag-deleted", lagCallLimits,
		func(_ context.Context, h *home, deletions *[]*lag.Deletion) (*struct{}, error) {
			h.lag.Deleted(*deletions)
			return &struct{}{}, nil
		})
)

func newLagPool(c *config.Config) *lag.Pool { return lag.NewPool(namesMax(c, "metrics.groups.max")) }

func (h *home) newTracker() *lag.Tracker {
	pool := newLagPool(h.config)
	if h.mode == modeCluster {
		pool = h.front.lagPool
	}
	return lag.New(lag.Options{
		Groups:    h.groups,
		NewProber: h.newProber,
		IsOwner:   h.isOwner,
		Pool:      pool,
		Metrics:   h.metrics.Lag,
		Logger:    h.logger,
	})
}

// newExpiryObserver implements coordinator.Options.NewExpiryObserver.
func (h *home) newExpiryObserver() coordinator.ExpiryObserver {
	return h.lag.NewExpiryObserver(func(group string, offsets []coordinator.ExpiredOffset, isComplete bool) {
		broker.LogExpiredOffsets(h.trail, group, offsets, isComplete)
	})
}

// isOwner reports whether this broker has no reason to doubt that it owns the home. It makes no request.
func (h *home) isOwner() bool {
	if h.mode == modeSingle {
		return true
	}
	select {
	case <-h.volume.Lost():
		return false
	default:
	}
	if h.mode != modeCluster {
		return true
	}
	for _, v := range h.front.cluster.Follower.Layout().Slots {
		hasLaterOwner := v.Number == h.share.Number && v.Run > h.catalog.Run()
		if hasLaterOwner {
			return false
		}
	}
	return h.front.cluster.Follower.Current(time.Now())
}

// localPartitions implements lag.Partitions.
type localPartitions struct{ home *home }

// Partition implements lag.Partitions.
func (l localPartitions) Partition(topic [16]byte, index int32) *partition.Partition {
	t, found := l.home.catalog.TopicByID(topic)
	if !found || index < 0 || int(index) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[index]
}

// ShareState implements lag.Partitions.
func (l localPartitions) ShareState(
	ctx context.Context, group string, topic [16]byte, index int32,
) (*share.State, error) {
	if l.home.queues == nil {
		return nil, nil
	}
	return l.home.queues.Stored(ctx, group, topic, index)
}

// volumeOf returns the number of the volume that has the partition with the given internal number.
func (h *home) volumeOf(number uint64) uint32 {
	if h.share.Has(number) {
		return h.share.Number
	}
	return h.front.cluster.Follower.Layout().VolumeOf(number).Number
}

// volumeProbes holds the probes for one volume.
type volumeProbes struct {
	number    uint64 // of one of its partitions
	queries   []lag.Query
	origins   []*lag.Probe // of the probes in queries, in order
	lastQuery int          // the index of the query from which the last of queries was taken
}

// newProber implements lag.Options.NewProber. The prober calls the volumes in parallel, and skips those that have
// failed in one of its earlier calls.
func (h *home) newProber() lag.Prober {
	var failed sync.Map // the volumes that have not responded
	return func(ctx context.Context, queries []lag.Query) (calls int) {
		if h.share.Modulus <= 1 {
			lag.Respond(ctx, localPartitions{h}, queries)
			return 1
		}
		var running sync.WaitGroup
		for volume, v := range h.splitProbes(queries) {
			if _, skip := failed.Load(volume); skip {
				continue
			}
			calls++
			running.Go(func() {
				if !v.send(ctx, h) {
					failed.Store(volume, true)
				}
			})
		}
		running.Wait()
		return calls
	}
}

// splitProbes groups the probes by the volume that has their partition. It omits those of unknown topics.
func (h *home) splitProbes(queries []lag.Query) map[uint32]*volumeProbes {
	byVolume := map[uint32]*volumeProbes{}
	for i, q := range queries {
		t, found := h.catalog.TopicByID(q.Topic)
		if !found {
			continue
		}
		for k := range min(len(q.Probes), t.PartitionCount()) {
			number := t.Number(q.Probes[k].Index)
			volume := h.volumeOf(number)
			v := byVolume[volume]
			if v == nil {
				v = &volumeProbes{number: number, lastQuery: -1}
				byVolume[volume] = v
			}
			if v.lastQuery != i { // the query's first probe for this volume
				v.queries = append(v.queries, lag.Query{Topic: q.Topic, Share: q.Share})
				v.lastQuery = i
			}
			part := &v.queries[len(v.queries)-1]
			part.Probes = append(part.Probes, q.Probes[k])
			v.origins = append(v.origins, &q.Probes[k])
		}
	}
	return byVolume
}

// send replaces the probes by their responses, and reports whether the call has succeeded. A broker of an earlier
// version lacks it, so the lag of its partitions is unknown.
func (v *volumeProbes) send(ctx context.Context, from *home) bool {
	responses, err := lagProbeCall.do(ctx, from, v.number, &v.queries)
	if err != nil {
		return false
	}
	origins := v.origins
	for _, q := range *responses {
		for _, p := range q.Probes[:min(len(q.Probes), len(origins))] {
			*origins[0] = p
			origins = origins[1:]
		}
	}
	return true
}

// observedRetention applies retention in a home, and tells the coordinators of all groups what it has deleted.
type observedRetention struct {
	home   *home
	outbox *lag.Outbox // the deletions for other volumes; the caller must wait for it at the end
}

func newObservedRetention(h *home) observedRetention {
	r := observedRetention{home: h, outbox: &lag.Outbox{}}
	r.outbox.Send = r.sendDeletions
	return r
}

// sendDeletions implements lag.Outbox.Send.
func (r observedRetention) sendDeletions(ctx context.Context, number uint64, deletions []*lag.Deletion) (retry bool) {
	_, err := lagDeletedCall.do(ctx, r.home, number, &deletions)
	if err == nil || peers.IsUnknownCall(err) {
		return false
	}
	// Of a handler's error, only the text arrives.
	return errors.Is(err, peers.ErrNotSent) || errors.Is(err, membership.ErrNoOwner) ||
		strings.Contains(err.Error(), membership.ErrNotHere.Error())
}

// retain applies retention to a partition, and announces the deleted records to the coordinators of all groups.
func (r observedRetention) retain(ctx context.Context, p *partition.Partition) error {
	offsets, hasGroups := r.home.catalog.Topic(coordinator.Topic)
	if !hasGroups {
		_, err := p.Retain(r.home.background.load, time.Now())
		return err
	}
	_, err := p.RetainObserved(r.home.background.load, time.Now(), func(from, to int64) func() {
		d := &lag.Deletion{Topic: p.Topic(), TopicID: p.TopicID(), Partition: p.Index(), From: from, To: to}
		unlisted := r.addShareLosses(ctx, d)
		return func() {
			r.home.metrics.Lag.Lost.Add(float64(unlisted))
			r.announce(ctx, d, offsets)
		}
	})
	return err
}

// addShareLosses calls d.AddShare for all share groups, and returns the sum of its results.
func (r observedRetention) addShareLosses(ctx context.Context, d *lag.Deletion) (unlisted int64) {
	if r.home.queues == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, shareLossWaitMax)
	defer cancel()
	// Retention must continue after an error, which the manager has reported.
	_ = r.home.queues.EachStored(ctx, d.TopicID, d.Partition, func(group []byte, s *share.State) {
		unlisted += d.AddShare(group, s)
	})
	return unlisted
}

// announce sends a deletion to each volume that has a partition of the topic of offsets.
func (r observedRetention) announce(ctx context.Context, d *lag.Deletion, offsets *catalog.Topic) {
	sent := map[uint32]bool{}
	for index := range int32(offsets.PartitionCount()) {
		number := offsets.Number(index)
		volume := r.home.volumeOf(number)
		if sent[volume] {
			continue
		}
		sent[volume] = true
		if r.home.share.Has(number) {
			r.home.lag.Deleted([]*lag.Deletion{d})
		} else {
			r.outbox.Add(ctx, number, d)
		}
	}
}
