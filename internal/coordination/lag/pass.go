package lag

import (
	"context"
	"math"
	"slices"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/protocol/backlog"
)

const (
	// passInterval is the shortest time between two passes.
	passInterval = 5 * time.Second
	// slowPassInterval is the longest time between two passes, unless that would exceed busyPassShare.
	slowPassInterval = 30 * time.Second
	// callPause is the time between two passes for each home that a pass calls, up to slowPassInterval. Each home may
	// call every other, so at a fixed interval the calls would grow with the square of the volumes.
	callPause = 400 * time.Millisecond
	// snapshotGrace is how long a snapshot is exported after the next one was due. Old figures are worse than none.
	snapshotGrace = time.Minute
	// chunkProbes is the number of probes after which a pass sends them, which bounds its memory.
	chunkProbes = 4096
)

// pass is a running measurement of all watched groups.
type pass struct {
	tracker *Tracker
	probe   Prober
	chunk   []*measurement
	// probes counts those in chunk.
	probes int
	work   time.Duration
	calls  int // the most of one chunk; work accounts for the number of chunks
	// unstored counts the admitted groups that have neither members nor positions, and so are not in the census.
	unstored int

	snapshot metrics.LagSnapshot
	kept     map[string]bool
	counters map[lossKey]int64
}

// runPass selects the groups to watch, measures them, and publishes the result.
func (t *Tracker) runPass(ctx context.Context, now time.Time) {
	withMembers := t.opts.Groups.WithMembers()
	p := &pass{tracker: t, probe: t.opts.NewProber(), kept: map[string]bool{}, counters: map[lossKey]int64{}}
	p.work = time.Duration(len(withMembers)) * entryCost
	allowed := t.opts.Pool.allowances(t.claim)
	var used claim
	var total size
	refused := refusals{earlier: t.refused, names: map[string]bool{}}
	for _, c := range t.candidates(now.UnixMilli(), withMembers) {
		r := c.rank(now.UnixMilli())
		left := allowed[r].minus(total)
		if left.groups <= 0 || ctx.Err() != nil {
			break
		}
		if !c.watched {
			postponed := refused.postpone(c.name)
			if postponed {
				continue
			}
		}
		workBefore := p.work
		taken := p.admit(ctx, c, left)
		if taken.groups == 0 {
			refused.add(c.name, p.work-workBefore)
		}
		used[r] = used[r].plus(taken)
		total = total.plus(taken)
	}
	p.flush(ctx)
	work := t.opts.Pool.update(t.claim, used, p.work)
	t.mu.Lock()
	// flush has marked all groups that this pass has admitted, so the others are no longer watched.
	for name := range t.watched {
		if !p.kept[name] {
			delete(t.watched, name)
		}
	}
	t.mu.Unlock()
	t.counters = p.counters
	t.refused = refused.carried()

	t.nextPass = time.Now().Add(passPause(work, p.calls))
	snapshot := p.snapshot
	expires := t.nextPass.Add(snapshotGrace)
	idleWatched := total.groups - used[hasMembers].groups - p.unstored
	snapshot.Omitted = len(withMembers) - used[hasMembers].groups + max(t.census.idle-idleWatched, 0)
	snapshot.GroupsMax = t.opts.Pool.limits.groups
	snapshot.Current = func() bool { return time.Now().Before(expires) && t.opts.IsOwner() }
	t.opts.Metrics.Set(&snapshot)
}

// passPause returns the time until the next pass, from the work of one pass of each of the broker's trackers, and
// from the calls of this tracker's pass.
func passPause(work time.Duration, calls int) time.Duration {
	wanted := max(passInterval, work*passShare, time.Duration(calls)*callPause)
	return max(min(wanted, slowPassInterval), work*busyPassShare)
}

// candidates returns the groups that a pass tries, each once, in order.
func (t *Tracker) candidates(now int64, withMembers map[string]bool) []candidate {
	limit := t.opts.Pool.limits.groups * candidatesPerGroup
	var list []candidate
	for name, g := range t.watched {
		c := candidate{name: name, used: g.used, advanced: g.advanced, members: withMembers[name], watched: true}
		if g.hadMembers && !c.members { // They may have committed since.
			c.used = now
		}
		list = append(list, c)
	}
	for name := range withMembers {
		if len(list) < len(t.watched)+limit && t.watched[name] == nil && isExportable(name) {
			list = append(list, candidate{name: name, members: true})
		}
	}
	for _, c := range t.census.candidates {
		if t.watched[c.name] == nil && !withMembers[c.name] {
			list = append(list, c)
		}
	}
	return best(now, list, limit)
}

// admit measures a group if it still exists and fits into left, and returns its size.
func (p *pass) admit(ctx context.Context, c candidate, left size) size {
	partitionsMax := max(min(left.partitions, groupPartitionsMax), 0)
	positions, err := p.tracker.opts.Groups.Positions(c.name, partitionsMax)
	unstored := positions.Members == 0 && len(positions.Topics) == 0 && (positions.Share || positions.Committed == 0)
	before := p.tracker.watched[c.name]
	topicsMax := min(left.topics, groupTopicsMax)
	if !positions.SubscriptionKnown && !positions.Share {
		positions.AddUncommitted(before.lingering(time.Now().UnixMilli()), partitionsMax)
	}
	p.work += groupCost + time.Duration(positions.Size())*probeCost
	if len(positions.Topics) > topicsMax { // A wide subscription must not cost the group its other series.
		isUncommitted := func(t coordinator.TopicPositions) bool { return t.Uncommitted }
		positions.Topics = slices.DeleteFunc(positions.Topics, isUncommitted)
	}
	s := size{groups: 1, topics: len(positions.Topics), partitions: positions.Size()}
	isGone := unstored && s.topics == 0
	// Positions fails for a group with too many partitions, and for one whose shard is not loaded.
	if err != nil || isGone || s.topics > topicsMax {
		return size{}
	}
	if unstored && !c.members {
		p.unstored++
	}
	if before == nil && c.advanced != 0 { // A group that is new to the passes keeps the times from the census.
		before = &groupState{used: c.used, advanced: c.advanced}
	}
	p.chunk = append(p.chunk, newMeasurement(time.Now().UnixMilli(), c.name, positions, before))
	p.probes += s.partitions
	if p.probes >= chunkProbes {
		p.flush(ctx)
	}
	return s
}

// flush completes the measurements of the chunk.
func (p *pass) flush(ctx context.Context) {
	var queries []Query
	for _, m := range p.chunk {
		queries = append(queries, m.queries...)
	}
	calls := p.probe(ctx, queries)
	p.calls = max(p.calls, calls)
	now := time.Now().UnixMilli()
	for _, m := range p.chunk {
		p.chargeProbes(m)
		p.export(m, m.finish(now, p.tracker.started))
		p.tracker.mu.Lock()
		p.tracker.watched[m.name] = m.state
		p.kept[m.name] = true
		p.tracker.mu.Unlock()
	}
	p.chunk = nil
	p.probes = 0
}

// chargeProbes adds the work of a group's responses to that of the pass. It must precede m.finish.
func (p *pass) chargeProbes(m *measurement) {
	for i, q := range m.queries {
		states := m.state.topics[m.positions.Topics[i].Name].partitions
		for index := range q.Probes {
			if q.Share != nil {
				p.work += shareCost
			}
			if !q.Probes[index].Searched {
				continue
			}
			if states[index].measured || p.tracker.searches >= freeSearches {
				p.work += searchCost
			} else {
				p.tracker.searches++
			}
		}
	}
}

// export adds a group to the snapshot.
func (p *pass) export(m *measurement, r *backlog.Report) {
	value := func(n *int64) float64 {
		if n == nil {
			return math.NaN()
		}
		return float64(*n)
	}
	g := metrics.GroupLag{Name: m.name, Kind: m.positions.Type, Members: m.positions.Members, Abandoned: r.Abandoned}
	g.Topics = make([]metrics.TopicLag, len(r.Topics))
	for i, t := range r.Topics {
		key := lossKey{m.name, m.positions.Topics[i].ID}
		lost := max(p.tracker.counters[key], p.tracker.losses.get(key).records) // The counter must outlast the history.
		if lost > 0 {
			p.counters[key] = lost
		}
		g.Topics[i] = metrics.TopicLag{
			Name:                 t.Name,
			Offsets:              value(t.Lag),
			Seconds:              value(t.AgeSeconds),
			StalledSeconds:       value(t.StalledSeconds),
			RetentionLeftSeconds: value(t.RetentionLeftSeconds),
			RetentionSeconds:     value(t.RetentionSeconds),
			ExpiryLeftSeconds:    value(t.ExpiryLeftSeconds),
			ExpirySeconds:        value(t.ExpirySeconds),
			Lost:                 float64(lost),
			Uncounted:            float64(t.Uncounted),
			Unsubscribed:         t.Unsubscribed,
			KeepsUp:              t.KeepsUp,
			FaustChangelog:       t.FaustChangelog,
		}
	}
	p.snapshot.Groups = append(p.snapshot.Groups, g)
}
