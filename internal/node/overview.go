package node

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
	"ottla/internal/protocol/overview"
	"ottla/internal/storage/layout"
)

// brokerActivity is one broker's part of an overview.
type brokerActivity struct {
	overview.Activity
	Volumes map[uint32]*overview.Use `json:"volumes"`
}

var activityCall = peers.Call[struct{}, brokerActivity]{
	Name:             "activity",
	RequestBytesMax:  1 << 10,
	ResponseBytesMax: 256 << 10,
	Timeout:          2 * time.Second,
}

func (c *clusterFront) serveActivity(context.Context, *struct{}) (*brokerActivity, error) {
	return c.activity(), nil
}

// activity returns this broker's use of the cluster's store.
func (n *Node) activity() *brokerActivity {
	commits, took := n.metrics.Log.Commits()
	a := &brokerActivity{
		Volumes: map[uint32]*overview.Use{},
		Activity: overview.Activity{
			Version:        n.version,
			Started:        n.started.UnixNano(),
			Requests:       sumOfCounts(n.requests.Requests()),
			Failures:       n.requests.Failures(),
			FailingSeconds: int64(math.Ceil(n.requests.Failing().Seconds())),
			Commits:        commits,
			CommitMicros:   took.Microseconds(),
		},
	}
	if n.cluster != nil {
		a.Database = overviewOfDatabase(n.cluster.databaseEntry(n.cluster.volumes.homes()))
	}
	for h := range n.homes.all {
		traffic := h.volume.Traffic()
		usage := h.volume.Usage()
		a.Volumes[h.share.Number] = &overview.Use{
			Epoch:       h.volume.Epoch(),
			Bytes:       traffic.Bytes,
			Requests:    sumOfCounts(traffic.Requests),
			NeededBytes: usage.NeededBytes,
			StoreBytes:  usage.StoreBytes,
			Swept:       usage.Swept,
		}
	}
	return a
}

func sumOfCounts(counts map[string]int64) (sum int64) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// overview implements broker.Options.Overview.
func (n *Node) overview(ctx context.Context) *overview.Report {
	r := n.overviewOfVolumes(ctx)
	r.Erasure = n.erasure()
	r.RemovalHeld = n.catalog.RemovalHeld()
	return r
}

func (n *Node) overviewOfVolumes(ctx context.Context) *overview.Report {
	switch {
	case n.cluster != nil:
		return n.cluster.gatherOverview(ctx)
	case n.shared == nil:
		return &overview.Report{}
	}
	l := n.shared.layout()
	id := int32(n.config.Int("node.id"))
	l.Controller = id
	l.Slots = []layout.Volume{{Share: layout.Whole, Owner: id}}
	l.Differences = n.shared.agreement.list()
	l.Brokers = append(l.Brokers, layout.Broker{ID: id, Rack: n.config.Text("broker.rack")})
	slices.SortFunc(l.Brokers, func(a, b layout.Broker) int { return cmp.Compare(a.ID, b.ID) })
	return newOverview(1, l, map[int32]*brokerActivity{id: n.activity()})
}

// gatherOverview returns an overview with the activity of every broker that responds. Earlier versions reject the call.
func (c *clusterFront) gatherOverview(ctx context.Context) *overview.Report {
	l := c.follower.Layout()
	found := make([]*brokerActivity, len(l.Brokers))
	var calls sync.WaitGroup
	for i, b := range l.Brokers {
		if !b.Offline { // a dead machine would delay every overview until the timeout
			calls.Go(func() { found[i], _ = activityCall.Do(ctx, c, b.Address, &struct{}{}) }) // nil after a failure
		}
	}
	calls.Wait()
	byID := map[int32]*brokerActivity{}
	for i, b := range l.Brokers {
		byID[b.ID] = found[i]
	}
	return newOverview(c.view.Level(), l, byID)
}

func newOverview(level int, l *layout.Layout, activity map[int32]*brokerActivity) *overview.Report {
	// Every version that responds to activityCall also assesses brokers.
	r := &overview.Report{
		Level:       level,
		Assessed:    level > 1 && activity[l.Controller] != nil,
		Differences: l.Differences,
	}
	for _, b := range l.Brokers {
		out := overview.Broker{
			ID:         b.ID,
			Rack:       b.Rack,
			Controller: b.ID == l.Controller,
			Offline:    b.Offline,
			Unfit:      b.Unfit,
		}
		out.Unchecked = b.Flaw == layout.Unchecked
		out.Drained = b.Flaw == layout.Absent && !b.Offline
		if a := activity[b.ID]; a != nil {
			out.Activity = &a.Activity
		}
		r.Brokers = append(r.Brokers, out)
	}
	for slot, v := range l.Slots {
		if v.Run != layout.None && v.Number != uint32(slot) {
			continue // a further slot of a volume that has yet to be split
		}
		// The layout has the last known owner, which may have lost the volume since.
		out := overview.Volume{Number: uint32(slot), Owner: layout.None}
		if a := activity[v.Owner]; a != nil {
			out.Use = a.Volumes[out.Number]
			if out.Use != nil {
				out.Owner = v.Owner
			}
		} else if b, found := l.Broker(v.Owner); found && !b.Offline {
			out.Owner = v.Owner
		}
		r.Volumes = append(r.Volumes, out)
	}
	return r
}

// refreshAssessment exports the controller's judgement of the brokers. Other brokers export none, because their copy of
// it may be outdated.
func (c *clusterFront) refreshAssessment() {
	var a *metrics.Assessment
	if l := c.follower.Layout(); c.control.Load() != nil && l.Controller == c.id {
		a = assessmentOf(l)
	}
	c.requests.SetAssessment(a)
}

// flawLabels are the values of the label "reason". They are published, so do not change them.
var flawLabels = map[layout.Flaw]string{
	layout.Unreachable: "unreachable", layout.LacksListener: "listener", layout.Full: "disk",
	layout.LacksAuthorizer: "authorizer", layout.Disagrees: "settings", layout.Stuck: "store",
}

// assessmentOf returns the labels for a layout. It omits the brokers that are not known to be either fit or unfit.
func assessmentOf(l *layout.Layout) *metrics.Assessment {
	a := &metrics.Assessment{Brokers: map[int32]string{}, Differences: keysOfDifferences(l.Differences)}
	for _, b := range l.Brokers {
		if b.Unfit != "" {
			a.Brokers[b.ID] = cmp.Or(flawLabels[b.Flaw], "other") // layout.Absent hides the flaw
		} else if !b.Offline && b.Flaw < layout.Unchecked {
			a.Brokers[b.ID] = ""
		}
	}
	return a
}

// overviewOfDatabase returns nil for a broker without a database.
func overviewOfDatabase(d *member.Database) *overview.Database {
	if d == nil {
		return nil
	}
	return &overview.Database{
		Address:            d.Address,
		Version:            d.Version,
		SynchronousStandby: d.SynchronousStandby,
		HiddenTimeline:     d.HiddenTimeline,
		Problem:            d.Problem,
		Lost:               d.Lost,
		Bypassed:           d.Bypassed,
	}
}
