package broker

import (
	"context"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/partition"
)

// A fetch that has not enough waits without holding records: it counts what becomes
// readable, and reads again when that is enough. A client that asks for 50 MiB and
// an hour costs this broker no more than one that asks for a byte.

// enough says whether the answer can go out (ReplicaManager.fetchMessages).
func (f *fetch) enough() bool {
	if f.failed || f.withheld || f.backlog || !time.Now().Before(f.deadline) {
		return true
	}
	readable, live := int64(0), false
	for i := range f.parts {
		readable += f.parts[i].readable
		live = live || f.parts[i].p != nil
	}
	return !live || readable >= f.bytesMin
}

// hasBacklog reports whether a partition is read from an older segment than the one in which its visible records end.
// As in Kafka's DelayedFetch, such a fetch does not wait for min_bytes, because new records cannot add to its response.
func (f *fetch) hasBacklog(part *fetchPart, s partition.State) bool {
	// Any record satisfies the default of min_bytes, so those fetches need not take the log's lock.
	return f.bytesMin > 1 && part.want.offset < f.end(s) && part.p.SpansSegments(part.want.offset, f.end(s))
}

// count adds whole batches to what is readable. A partition that has more than fits
// counts as full: it can give its share of min_bytes. end is that of before the data
// was read: what came since is not what did not fit.
func (f *fetch) count(part *fetchPart, size, next, end int64) {
	part.readable += size
	part.next = next
	if part.next < end {
		part.readable = max(part.readable, int64(part.want.bytesMax), 1)
	}
}

// offsetBehind returns the offset that follows whole batches, or fallback for none.
func offsetBehind(data []byte, fallback int64) int64 {
	next := fallback
	for len(data) >= batch.HeaderSize {
		h, err := batch.DecodeHeader(data)
		if err != nil || h.Size() > int64(len(data)) {
			break
		}
		next = h.LastOffset() + 1
		data = data[h.Size():]
	}
	return next
}

// catchUp is for a fetch that does not wait for records: those that were acknowledged
// before it came are there for it all the same, as soon as they are durable.
func (f *fetch) catchUp(load *loadBound) {
	for i := range f.parts {
		if part := &f.parts[i]; part.p != nil {
			if s, err := part.p.State(load.of(part.p)); err == nil && part.want.offset >= s.HighWatermark && part.want.offset < s.End {
				_, _ = load.caughtUp(part.p) // what is not durable then is not read
			}
		}
	}
}

// fetchAlarm wakes a waiting fetch. It is reused, because a quiet consumer does little else than wait. A signal that is
// left over from an earlier fetch only makes the next one measure once more.
type fetchAlarm struct {
	waiter *partition.Waiter
	timer  *time.Timer
}

// takeAlarm returns an alarm whose timer fires after wait.
func (b *Broker) takeAlarm(wait time.Duration) *fetchAlarm {
	a, found := b.alarms.Get().(*fetchAlarm)
	if !found {
		return &fetchAlarm{waiter: partition.NewWaiter(), timer: time.NewTimer(wait)}
	}
	a.timer.Reset(wait)
	return a
}

// putAlarm takes back an alarm whose waiter no longer watches any partition.
func (b *Broker) putAlarm(a *fetchAlarm) {
	a.timer.Stop()
	b.alarms.Put(a)
}

// await returns when there is enough, the time is up, a home is removed, the server stops or ctx ends.
func (f *fetch) await(load *loadBound) {
	alarm := f.b.takeAlarm(time.Until(f.deadline))
	defer f.b.putAlarm(alarm)
	w := alarm.waiter
	for i := range f.parts {
		if p := f.parts[i].p; p != nil {
			p.Watch(w)
		}
	}
	defer f.unwatch(w)
	f.b.o.Metrics.Partitions.Waiters.Inc()
	defer f.b.o.Metrics.Partitions.Waiters.Dec()
	var draining <-chan struct{}
	if f.session != nil {
		draining = f.session.Draining
	}
	var scratch []byte
	// Watching comes first and looking second, else what is committed in between
	// would be missed.
	for !f.measure(load, &scratch) {
		select {
		case <-w.C:
		case <-alarm.timer.C:
			return
		case <-f.visit.homeRemoved():
			return
		case <-draining:
			return
		case <-load.parent.Done():
			return
		}
	}
}

func (f *fetch) unwatch(w *partition.Waiter) {
	for i := range f.parts {
		if p := f.parts[i].p; p != nil {
			p.Unwatch(w)
		}
	}
}

// measure counts what became readable since it was last counted, and says whether
// that is enough or whether something else ends the wait.
func (f *fetch) measure(load *loadBound, scratch *[]byte) bool {
	total := int64(0)
	for i := range f.parts {
		part := &f.parts[i]
		if part.p == nil {
			continue
		}
		if f.measurePart(load.of(part.p), part, scratch) {
			return true
		}
		if total += part.readable; total >= f.bytesMin {
			return true
		}
	}
	return false
}

// measurePart says whether the partition ends the wait by itself.
func (f *fetch) measurePart(ctx context.Context, part *fetchPart, scratch *[]byte) bool {
	s, err := part.p.State(ctx)
	if err != nil || part.want.offset < s.LogStart || f.hasBacklog(part, s) {
		return true
	}
	if f.end(s) <= part.next || part.readable >= int64(part.want.bytesMax) {
		return false
	}
	if f.bytesMin <= 1 {
		return true // any record is enough, its size is not needed
	}
	r, _, err := f.readPartition(ctx, part, (*scratch)[:0], part.next, int(int64(part.want.bytesMax)-part.readable), false)
	if err != nil {
		return true
	}
	f.count(part, int64(len(r.Data)), offsetBehind(r.Data, part.next), f.end(s))
	if *scratch = r.Data; cap(r.Data) > scratchBytesMax {
		*scratch = nil
	}
	return false
}

// scratchBytesMax is the largest buffer that a waiting fetch keeps.
const scratchBytesMax = 64 << 10
