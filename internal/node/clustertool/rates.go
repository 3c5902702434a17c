package clustertool

import (
	"slices"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
)

// Heartbeats hold only totals. A present rate is the difference between two heartbeats of one process.

// periodMin is the shortest period that gives a rate. A broker whose state changes writes heartbeats in quick
// succession, and too few commits fall between those.
const periodMin = 2 * time.Second

// period returns the time between the broker's first and last heartbeat that Status has read, or 0 if it is too short.
func (b *BrokerStatus) period() time.Duration {
	d := time.Duration(b.Millis-b.first.Millis) * time.Millisecond
	if b.Millis == 0 {
		d = time.Duration(b.Seconds-b.first.Seconds) * time.Second
	}
	if d < periodMin {
		return 0
	}
	return d
}

// measureCost sets the cost of requests from the heartbeats of the live brokers.
func (s *ClusterStatus) measureCost() {
	var total float64
	var shortest time.Duration
	for _, b := range s.Brokers {
		if !b.Lives {
			continue
		}
		period := b.period()
		if period == 0 || b.Requests == nil {
			return // a sum without this broker would be too low
		}
		total += s.Cost.Prices.dailyCost(increase(b.first.Requests, b.Requests), period)
		if shortest == 0 || period < shortest {
			shortest = period
		}
	}
	s.Cost.Requests = total
	s.Cost.Seconds = wholeSeconds(shortest)
}

// measureVolume returns the load and the daily cost of a volume that the broker serves. Both are nil unless the broker
// has served it throughout the period.
func (b *BrokerStatus) measureVolume(now member.VolumeEntry, prices Prices) (*Load, *float64) {
	at := slices.IndexFunc(b.first.Volumes, func(e member.VolumeEntry) bool {
		return e.Number == now.Number && e.Epoch == now.Epoch
	})
	period := b.period()
	if at < 0 || period == 0 || !continues(b.first.Volumes[at].Traffic, now.Traffic) {
		return nil, nil
	}
	before := b.first.Volumes[at].Traffic
	requests := increase(before.Requests, now.Traffic.Requests)
	load := &Load{
		Seconds:        wholeSeconds(period),
		BytesPerSecond: float64(now.Traffic.Bytes-before.Bytes) / period.Seconds(),
	}
	for _, count := range requests {
		load.RequestsPerSecond += float64(count) / period.Seconds()
	}
	return load, new(prices.dailyCost(requests, period))
}

// continues reports whether now is a later reading of the same counters as before.
func continues(before, now volume.Traffic) bool {
	return before.Requests != nil && now.Seconds > before.Seconds && now.Bytes >= before.Bytes
}

func increase(before, now map[string]int64) map[string]int64 {
	out := make(map[string]int64, len(now))
	for kind, count := range now {
		out[kind] = count - before[kind]
	}
	return out
}

func wholeSeconds(d time.Duration) int64 { return int64(d.Round(time.Second).Seconds()) }

// dailyCost extrapolates the cost of the requests that were made in the given time.
func (p Prices) dailyCost(requests map[string]int64, period time.Duration) float64 {
	count := func(kind metrics.StoreRequest) float64 { return float64(requests[kind.String()]) }
	writes := count(metrics.StoreCreate) + count(metrics.StorePut) + count(metrics.StoreList)
	return (writes*p.Write + count(metrics.StoreGet)*p.Read) / period.Seconds() * secondsPerDay
}
