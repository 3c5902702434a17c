package schema

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"
)

const (
	// waitMax limits the time that a session waits for the registry within RetryInterval.
	waitMax = 3 * time.Second
	// doubtfulWaitMax is the part of waitMax after which one failed lookup stops a class of ids that are probably not
	// real; see idClass.doubtful.
	doubtfulWaitMax = time.Second
	// RetryInterval is the time after which a session forgets failures and asks the registry again.
	RetryInterval = 10 * time.Second
	// missesMax limits the failed lookups of each idClass within RetryInterval.
	missesMax = 32
	// doubtfulMissesMax replaces missesMax for a doubtful class.
	doubtfulMissesMax = 4
	// recentIDsMax is the size of the table that recognizes repeated ids.
	recentIDsMax = 251
)

var (
	errSlow    = fmt.Errorf("%w: the schemas did not arrive within %v", ErrUnavailable, waitMax)
	errSkipped = fmt.Errorf("the schema id was not looked up, because those of many similar records were %w", ErrNotFound)
)

// idClass groups schema ids by the signs that they are real. Any data that starts with a zero byte seems to have an id.
// Each class has its own limit of failed lookups, so that such data does not keep real schemas from loading.
type idClass uint8

// An idClass is a combination of these bits.
const (
	inNumber   idClass = 1 << iota // the data has the size of a 64-bit number, which often starts with a zero byte
	largeID                        // the id is at least largeIDMin
	inKey                          // the id is in a record's key, so its failures do not count against values
	repeatedID                     // the id was seen recently; real ids occur in many records

	idClasses = 1 << iota // the number of combinations
)

const (
	// numberBytes is the size of a 64-bit number.
	numberBytes = 8
	// largeIDMin is far above the usual ids, because registries count up from 1 or 100,000.
	largeIDMin = 1 << 24
)

// doubtful reports whether the ids of the class are probably other data that only looks like an id.
func (c idClass) doubtful() bool { return c&(inNumber|largeID) != 0 }

// classOf returns the class of an id that was found in a key or value of size bytes. It never sets repeatedID.
func classOf(id schemaID, key bool, size int) (class idClass) {
	if size == numberBytes {
		class |= inNumber
	}
	if id.number >= largeIDMin {
		class |= largeID
	}
	if key {
		class |= inKey
	}
	return class
}

// budget is a session's use of the registry during one RetryInterval.
type budget struct {
	since  time.Time            // the start of the interval
	waited time.Duration        // the total duration of the requests
	down   error                // set if the registry is unavailable, which stops further requests
	failed map[schemaID]error   // has one entry for each miss, so missesMax bounds its size
	misses [idClasses]int       // the number of failed lookups of each class
	recent [recentIDsMax]uint32 // recently seen ids, each at its number modulo recentIDsMax
}

// renew starts a new interval with a full budget, unless the current one is still running.
func (b *budget) renew() {
	if b.failed == nil || time.Since(b.since) >= RetryInterval {
		*b = budget{since: time.Now(), failed: map[schemaID]error{}}
	}
}

// spend runs request within the remaining time.
func (b *budget) spend(ctx context.Context, request func(context.Context) error) error {
	if b.down != nil {
		return b.down
	}
	began := time.Now()
	ctx, cancel := context.WithTimeoutCause(ctx, waitMax-b.waited, errSlow)
	defer cancel()
	err := request(ctx)
	b.waited += time.Since(began)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	// A denial may concern only one schema, so it does not stop the requests for others.
	if errors.Is(err, ErrUnavailable) && !errors.Is(err, errForbidden) {
		b.down = err
	}
	return err
}

// load loads a schema if the budget allows it.
func (b *budget) load(ctx context.Context, from *cache, id schemaID, class idClass) (s *compiled, err error) {
	b.renew()
	if err := b.failed[id]; err != nil {
		return nil, err
	}
	if b.down != nil {
		return nil, b.down
	}
	seenBefore := b.remember(id)
	if seenBefore {
		class |= repeatedID
	}
	if b.exhausted(class) {
		return nil, errSkipped
	}
	err = b.spend(ctx, func(ctx context.Context) (err error) {
		s, err = from.load(ctx, id)
		return err
	})
	if err != nil {
		b.misses[class]++
		b.failed[id] = fmt.Errorf("%v: %w", id.ref(), err)
		return nil, b.failed[id]
	}
	return s, nil
}

// remember adds id to the recent ids, and reports whether it was already among them.
func (b *budget) remember(id schemaID) (seenBefore bool) {
	slot := &b.recent[id.number%recentIDsMax]
	seenBefore = *slot == id.number
	*slot = id.number
	return seenBefore
}

// exhausted reports whether so many lookups of a class have failed that further ones are skipped.
func (b *budget) exhausted(class idClass) bool {
	misses := b.misses[class]
	switch {
	case !class.doubtful():
		return misses >= missesMax
	case b.waited >= doubtfulWaitMax:
		return misses > 0 // The remaining time is kept for ids that are more likely to be real.
	default:
		return misses >= doubtfulMissesMax
	}
}

// possible reports whether a registry can have assigned id. Ids are positive 32-bit integers.
func (id schemaID) possible() bool {
	return id.guid != [16]byte{} || (id.number > 0 && id.number <= math.MaxInt32)
}
