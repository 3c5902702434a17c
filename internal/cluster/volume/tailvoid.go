package volume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/backoff"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/objects"
)

// The rows of a closed tail are void, but still contain records. The headers list such a sequence until an owner has
// deleted it, or the operator has declared its database gone. The time of erasure does not advance in between. No other
// sequence is ever deleted, because other stores may share the table. See tailpurge.go for rows that come back.

const (
	// voidMax limits the void sequences of a volume, and thus the size of a header. At the limit, no tail opens.
	voidMax = 16
	// The pause between two attempts to delete them doubles from voidPause to voidPauseMax.
	voidPause    = 2 * time.Second
	voidPauseMax = time.Minute
	// closeDropMax is how long Close tries to delete them.
	closeDropMax = time.Second
)

// Sequence identifies the rows of a volume, and the table that has them.
type Sequence struct {
	Log   string `json:"log"`
	Table string `json:"table"`
}

// goneName returns the name of the object which declares that the database of a log id no longer exists.
func goneName(log string) string { return "gone/" + log }

// Forget records that the database with the given void sequences no longer exists. Their owners then stop listing them.
func Forget(ctx context.Context, store objects.Store, void []Sequence) error {
	for _, s := range void {
		if err := objects.Retrying(store).Put(ctx, goneName(s.Log), []byte(`{"format":1}`)); err != nil {
			return err
		}
	}
	return nil
}

// VoidOf returns the void sequences that a volume's newest header lists, except those that were passed to Forget.
func VoidOf(ctx context.Context, store objects.Store, number uint32) (void []Sequence, err error) {
	_, h, _, err := newestIntact(ctx, store, number)
	for _, s := range h.Void {
		_, getErr := get(ctx, store, goneName(s.Log), 0, 0)
		if !isOutcome(getErr) {
			return nil, getErr
		}
		forgotten := getErr == nil
		if !forgotten {
			void = append(void, s)
		}
	}
	return void, err
}

func (v *Volume) voidSequences() []Sequence {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.void
}

// voidLoop deletes the void sequences until the volume stops. taken is the position of the owner's fence.
func (v *Volume) voidLoop(taken uint64) {
	v.recordPredecessor(taken)
	pauses := backoff.Doubling(voidPause, voidPauseMax)
	for {
		var retry <-chan time.Time
		v.deleteVoid(v.ctx)
		if len(v.voidSequences()) > 0 {
			retry = time.After(pauses.Next())
		}
		select {
		case <-retry:
		case <-v.voided:
			pauses.Reset()
			if v.tail.Load() != nil { // The tail has opened, perhaps on another server.
				_ = v.purge(v.ctx) // The next sweep repeats it, and reports a failure.
			}
		case <-v.ctx.Done():
			return
		}
	}
}

// deleteVoid makes one attempt for each void sequence. The database logs its failures.
func (v *Volume) deleteVoid(ctx context.Context) {
	void := v.voidSequences()
	table := ""
	if len(void) > 0 && v.options.Database != nil {
		table, _ = v.options.Database.TableID(ctx)
	}
	for _, s := range void {
		deleted := false
		if s.Table == table { // Success in another table would leave the rows where they are.
			err := v.options.Database.Drop(ctx, logdb.Key{Log: s.Log, Volume: v.options.Number})
			deleted = err == nil
		}
		if !deleted && !v.isGone(ctx, s.Log) {
			continue
		}
		// Record the sequence before it leaves the headers, because a restored backup may bring its rows back.
		if err := v.recordVoid(ctx, s.Log); err != nil { // The store logs its failures too.
			continue
		}
		v.unlistVoid(s)
		v.signal()
	}
}

// unlistVoid ends the wait for a void sequence. With the last one, it withdraws the advice of the last sweep, because
// the next may be minutes away. The time of erasure still advances only in a sweep.
func (v *Volume) unlistVoid(s Sequence) {
	v.mu.Lock()
	defer v.mu.Unlock()
	reported := v.mu.erasure.sweepProblem == v.voidProblemLocked()
	v.mu.void = slices.DeleteFunc(slices.Clone(v.mu.void), func(other Sequence) bool { return other == s })
	if reported {
		v.mu.erasure.sweepProblem = v.voidProblemLocked()
	}
}

// isGone reports whether a log id is known to have been passed to Forget.
func (v *Volume) isGone(ctx context.Context, log string) bool {
	_, err := v.options.Store.Get(ctx, goneName(log), 0, 0)
	return err == nil
}

// voidProblemLocked explains why void sequences hold up erasure, or returns "".
func (v *Volume) voidProblemLocked() string {
	if len(v.mu.void) == 0 {
		return ""
	}
	return fmt.Sprintf("a database still has rows of volume %d; give store.log its URL until they are deleted, or run `ottla cluster forget-database` if it is gone", v.options.Number)
}
