package clustertool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/node/config"
)

const (
	// growSilenceMax is how long after its last heartbeat Grow treats a broker as running.
	growSilenceMax = 15 * time.Second
	// Without progress, Grow reports after each growStallNotice, and gives up after growStallMax.
	growStallNotice = 30 * time.Second
	growStallMax    = 5 * time.Minute
	// uploadTime is the assumed duration of a small upload to S3, which limits the rate of commits.
	uploadTime = 50 * time.Millisecond
)

// ErrVolumeCount is returned by Grow for a number of volumes that the store cannot have.
var ErrVolumeCount = errors.New("invalid number of volumes")

// sharedBudgets are the keys that the homes of package node divide, with a minimum for each volume.
var sharedBudgets = []string{
	"producer.state.memory.bytes", "group.state.memory.bytes", "share.state.memory.bytes",
	"log.cleaner.dedupe.buffer.size",
}

// GrowOptions are the arguments of Grow. All are required.
type GrowOptions struct {
	Location string // the bucket URL or directory of the object store
	Volumes  int
	Logger   *slog.Logger
	// Confirm is called before anything is written. Its error cancels the growth.
	Confirm func(GrowPlan) error
	// Progress is called with the number of volumes that are split and served again. If stalled is not 0, there has
	// been no progress for that long.
	Progress func(ready int, stalled time.Duration)
}

// GrowPlan describes the effects of a growth.
type GrowPlan struct {
	From, To int
	Brokers  int           // those that run and are not drained
	Interval time.Duration // between two uploads of a volume that is never idle
	Cost     float64       // of the commits of one such volume, in US dollars a day
	Prices   Prices
	// Exceeded lists the memory budgets that are below MemoryBytes, the minimum for To volumes, on some broker.
	Exceeded    []string
	MemoryBytes int64
}

// Grow requests a number of volumes, and waits until the brokers serve them all. It reports false if the store had
// them already. It may be interrupted and repeated at any point.
func Grow(ctx context.Context, o GrowOptions) (grown bool, err error) {
	if o.Volumes < 1 {
		return false, fmt.Errorf("%w: a store has 1 to %d", ErrVolumeCount, volume.CountMax)
	}
	store, err := openCluster(ctx, o.Location, o.Logger)
	if err != nil {
		return false, err
	}
	all, wanted, err := readVolumes(ctx, store)
	switch {
	case err != nil:
		return false, err
	case all[0].last.Level == 0:
		return false, fmt.Errorf("%s contains no Ottla data; for a new store, start the brokers with the key store.volumes", o.Location)
	case o.Volumes != int(wanted):
		if err := o.request(ctx, store, all[0].last.Level, wanted); err != nil {
			return false, err
		}
	case len(all) == o.Volumes && !slices.ContainsFunc(all[1:], storedVolume.awaitsOwner):
		return false, nil
	}
	if err := o.await(ctx, store); err != nil {
		return false, fmt.Errorf("%w. The request for %d volumes remains in effect; run the command again to see its progress", err, o.Volumes)
	}
	return true, nil
}

// checkVolumeCount returns an error unless a store can grow from one count to another.
func checkVolumeCount(from, to int) error {
	choice := suggestVolumeCount(from, to)
	switch {
	case to < from:
		return fmt.Errorf("%w: the store has %d, and the count cannot shrink; %s", ErrVolumeCount, from, choice)
	case to > volume.CountMax:
		return fmt.Errorf("%w: the limit is %d, and the store has %d; %s",
			ErrVolumeCount, volume.CountMax, from, choice)
	case to%from != 0:
		return fmt.Errorf("%w: %d is not a multiple of the current %d; %s", ErrVolumeCount, to, from, choice)
	}
	return nil
}

// suggestVolumeCount describes the multiples of from that are nearest to the count to.
func suggestVolumeCount(from, to int) string {
	highest := volume.CountMax / from * from
	below := min(to/from*from, highest)
	nextFactor := min(to, highest)/from + 1
	above := max(nextFactor, 2) * from // A growth at least doubles the count.
	switch {
	case highest == from:
		return "this store cannot grow any further"
	case above > highest:
		return fmt.Sprintf("the highest possible count is %d", highest)
	case below <= from:
		return fmt.Sprintf("the next possible count is %d", above)
	}
	return fmt.Sprintf("choose %d or %d", below, above)
}

// request checks that the cluster can grow, has the operator confirm it, and records the new count.
func (o *GrowOptions) request(ctx context.Context, store objects.Store, level int, from uint32) error {
	if level < versions.SeveralVolumes.Level() {
		return fmt.Errorf("%s is at level 1, which has only one volume; first run: ottla cluster upgrade --store %[1]s", o.Location)
	}
	if err := checkVolumeCount(int(from), o.Volumes); err != nil {
		return err
	}
	s := ClusterStatus{Cost: Cost{Prices: pricesOf(store)}}
	if err := s.pollBrokers(ctx, store, nil); err != nil {
		return err
	}
	if err := s.checkSplits(ctx, store); err != nil {
		return err
	}
	plan := s.planGrowth(int(from), o.Volumes)
	if plan.Brokers == 0 {
		return errors.New("no broker is running, or all are drained; nothing was changed. The brokers split the volumes, so start one first")
	}
	if err := o.Confirm(plan); err != nil {
		return err
	}
	if err := s.checkSplits(ctx, store); err != nil { // the confirmation may have taken long
		return err
	}
	err := volume.Grow(ctx, store, from, uint32(o.Volumes))
	if errors.Is(err, fs.ErrExist) {
		chain, err := volume.Growth(ctx, store, []uint32{1})
		if err != nil {
			return err
		}
		return fmt.Errorf("another command has requested %d volumes in the meantime; this one has changed nothing", chain[len(chain)-1])
	}
	return err
}

// checkSplits returns an error if a broker supports only one volume, unless it has been silent since before s was read.
func (s *ClusterStatus) checkSplits(ctx context.Context, store objects.Store) error {
	all, err := member.Entries(ctx, store)
	for _, e := range all {
		if !e.Splits && !s.isSilent(&e) && e.State != member.Left {
			return fmt.Errorf("broker %d (version %s, at %s) supports only one volume; nothing was changed. Stop it, or restart it with this version", e.ID, e.Version, e.Address)
		}
	}
	return err
}

// isSilent reports whether s shows a broker as dead, and its current entry e has no newer heartbeat.
func (s *ClusterStatus) isSilent(e *member.Entry) bool {
	return slices.ContainsFunc(s.Brokers, func(b BrokerStatus) bool { return !b.Lives && sameHeartbeat(&b.Entry, e) })
}

func sameHeartbeat(a, b *member.Entry) bool {
	return a.ID == b.ID && a.Process == b.Process && a.Beat == b.Beat
}

// planGrowth returns the effects of a growth. If the brokers' settings differ, it assumes the worst.
func (s *ClusterStatus) planGrowth(from, to int) GrowPlan {
	p := GrowPlan{From: from, To: to, Prices: s.Cost.Prices, MemoryBytes: int64(to) * node.MemoryShareMin}
	defaults := config.Default()
	for _, b := range s.Brokers {
		if !b.Lives || b.Drained {
			continue
		}
		setting := func(key string, unset int64) int64 {
			if n, err := strconv.ParseInt(b.Settings[key], 10, 64); err == nil {
				return n
			}
			return unset
		}
		p.Brokers++
		millis := setting("store.commit.interval.ms", volume.IntervalDefault.Milliseconds())
		interval := max(time.Duration(millis)*time.Millisecond, uploadTime)
		if b.Database != nil {
			interval = volume.BundleInterval
		}
		if p.Interval == 0 || interval < p.Interval {
			p.Interval = interval
		}
		p.Cost = p.Prices.commits(p.Interval)
		for _, key := range sharedBudgets {
			if setting(key, defaults.Int(key)) < p.MemoryBytes && !slices.Contains(p.Exceeded, key) {
				p.Exceeded = append(p.Exceeded, key)
			}
		}
	}
	return p
}

// await reports the progress that the heartbeats show, until each volume has been served with the new modulus.
func (o *GrowOptions) await(ctx context.Context, store objects.Store) error {
	before, err := member.Entries(ctx, store)
	if err != nil {
		return err
	}
	moduli := make([]uint32, o.Volumes) // the highest with which each volume was served
	lastHeartbeat := time.Now()
	advanced := time.Now()
	reported := time.Now()
	ready := 0
	shown := -1 // The first poll reports in any case.
	for ready < o.Volumes {
		if !timing.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
		all, err := member.Entries(ctx, store)
		if err != nil {
			return err
		}
		now := time.Now()
		if !slices.EqualFunc(all, before, func(a, b member.Entry) bool { return sameHeartbeat(&a, &b) }) {
			lastHeartbeat = now
			before = all
		}
		if raised := raiseModuli(moduli, all); raised {
			advanced = now
			reported = now
			ready = countSplit(moduli)
		}
		switch stalled := now.Sub(advanced).Truncate(time.Second); {
		case now.Sub(lastHeartbeat) >= growSilenceMax:
			return errors.New("no broker is running; the growth continues when one starts")
		case stalled >= growStallMax:
			return fmt.Errorf("the growth has made no progress for %s; see `ottla cluster status` and the brokers' logs", stalled)
		case ready != shown || now.Sub(reported) >= growStallNotice:
			if ready != shown {
				stalled = 0
			}
			shown = ready
			reported = now
			o.Progress(ready, stalled)
		}
	}
	return nil
}

// raiseModuli records the highest modulus with which each volume is served, and reports whether one has risen. moduli
// has an element for each requested volume. A modulus from a later growth counts as the requested one.
func raiseModuli(moduli []uint32, brokers []member.Entry) (raised bool) {
	for _, e := range brokers {
		for _, v := range e.Volumes {
			modulus := min(v.Modulus, uint32(len(moduli)))
			if v.Number < modulus && modulus > moduli[v.Number] {
				moduli[v.Number] = modulus
				raised = true
			}
		}
	}
	return raised
}

// countSplit returns the number of volumes that have reached the requested modulus; see raiseModuli.
func countSplit(moduli []uint32) (n int) {
	for _, modulus := range moduli {
		if int(modulus) == len(moduli) {
			n++
		}
	}
	return n
}
