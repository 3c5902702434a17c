package membership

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

func (c *Cluster) serveActivity(context.Context, *struct{}) (*brokerActivity, error) {
	a := activityOf(c.parts, c.process.requests)
	a.Database = overviewOfDatabase(c.databaseEntry(c.volumes.homes()))
	return a, nil
}

// activityOf returns this broker's use of the cluster's store.
func activityOf(front FrontParts, requests *metrics.Store) *brokerActivity {
	commits, took := front.Metrics.Log.Commits()
	a := &brokerActivity{
		Volumes: map[uint32]*overview.Use{},
		Activity: overview.Activity{
			Version:        front.Version,
			Started:        front.Started.UnixNano(),
			Requests:       sumOfCounts(requests.Requests()),
			Failures:       requests.Failures(),
			FailingSeconds: int64(math.Ceil(requests.Failing().Seconds())),
			Commits:        commits,
			CommitMicros:   took.Microseconds(),
		},
	}
	for h := range front.Homes {
		traffic := h.Volume.Traffic()
		usage := h.Volume.Usage()
		a.Volumes[h.Share.Number] = &overview.Use{
			Epoch:       h.Volume.Epoch(),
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

// Overview returns the brokers and the only volume.
func (s *Shared) Overview(front FrontParts) *overview.Report {
	l := s.Layout()
	id := int32(front.Config.Int("node.id"))
	l.Controller = id
	l.Slots = []layout.Volume{{Share: layout.Whole, Owner: id}}
	l.Differences = s.differences()
	l.Brokers = append(l.Brokers, layout.Broker{ID: id, Rack: front.Config.Text("broker.rack")})
	slices.SortFunc(l.Brokers, func(a, b layout.Broker) int { return cmp.Compare(a.ID, b.ID) })
	return newOverview(1, l, map[int32]*brokerActivity{id: activityOf(front, s.Requests)})
}

// Overview returns an overview with the activity of every broker that responds. Earlier versions reject the call.
func (c *Cluster) Overview(ctx context.Context) *overview.Report {
	l := c.Follower.Layout()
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
	return newOverview(c.View.Level(), l, byID)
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
			Unchecked:  b.Flaw == layout.Unchecked,
			Drained:    b.Flaw == layout.Absent && !b.Offline,
		}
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
func (c *Cluster) refreshAssessment() {
	var a *metrics.Assessment
	if l := c.Follower.Layout(); c.control.Load() != nil && l.Controller == c.ID {
		a = assessmentOf(l)
	}
	c.process.requests.SetAssessment(a)
}

// flawLabels are the values of the label "reason". They are published, so do not change them.
var flawLabels = map[layout.Flaw]string{
	layout.Unreachable:     "unreachable",
	layout.LacksListener:   "listener",
	layout.Full:            "disk",
	layout.LacksAuthorizer: "authorizer",
	layout.Disagrees:       "settings",
	layout.Stuck:           "store",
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
