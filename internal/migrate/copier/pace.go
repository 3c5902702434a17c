package copier

import (
	"context"
	"maps"
	"sync"
	"time"
)

// A rate limit holds for all volumes together, and any of them may have the whole backlog. So each fetcher charges its
// reads to one Pacer for the cluster, and waits until they are within the limit.

// paceTimeout limits a call of Options.Pace.
const paceTimeout = 2 * time.Second

// Charge is a number of bytes that a volume has read from a source.
type Charge struct {
	Source         string `json:"source"`
	BytesPerSecond int64  `json:"bytes_per_second"`
	Bytes          int    `json:"bytes"`
}

// Pacer applies the rate limits to the charges of all volumes. The zero value is ready for concurrent use.
type Pacer struct {
	mu       sync.Mutex
	limiters map[Charge]*limiter // without Bytes; a new rate starts without the debt of the old one
}

// Charge returns how long the reader must wait before its next fetch.
func (p *Pacer) Charge(c Charge) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.limiters, func(_ Charge, l *limiter) bool { return l.delay() < -burst })
	if p.limiters == nil {
		p.limiters = map[Charge]*limiter{}
	}
	account := Charge{Source: c.Source, BytesPerSecond: c.BytesPerSecond}
	if p.limiters[account] == nil {
		p.limiters[account] = &limiter{bytesPerSecond: float64(c.BytesPerSecond)}
	}
	p.limiters[account].charge(c.Bytes)
	return p.limiters[account].delay()
}

func (l *link) charge(bytes int) {
	l.limiter.charge(bytes)
	l.unpaced += bytes
}

// pace reports the link's reads since the last call, and returns the time until its next fetch. If the Pacer cannot be
// reached, the volume keeps to its share of the limit.
func (l *link) pace(ctx context.Context) time.Duration {
	bytes := l.unpaced
	l.unpaced = 0
	if bytes == 0 || l.settings.BytesPerSecond <= 0 || l.copier.opts.Pace == nil {
		return l.limiter.delay()
	}
	ctx, cancel := context.WithTimeout(ctx, paceTimeout)
	defer cancel()
	wait, err := l.copier.opts.Pace(ctx, Charge{l.key, l.settings.BytesPerSecond, bytes})
	if err != nil {
		l.limiter.charge(int(float64(bytes)/l.share) - bytes) // fetch has charged the bytes once
	}
	return max(wait, l.limiter.delay())
}
