package sourcestore

import (
	"math"
	"slices"
	"time"
)

// sendersMax is the number of outboxes whose last batch is remembered: twice the maximum number of volumes.
const sendersMax = 512

// receipt identifies the last batch that was applied for an Outbox. It is saved together with the counts, so the next
// owner of the registry also recognises a repeated batch.
type receipt struct {
	Sender   uint64 `json:"sender"`
	Sequence uint64 `json:"sequence"`
}

// Apply records the events of a batch. It ignores a batch that it has applied before.
func (r *Registry) Apply(b *Batch, now time.Time) {
	keys := make([]Key, len(b.Events))
	for i := range keys {
		keys[i] = keyOf(b.Events[i].Source)
	}
	age := r.opts.Age()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.acceptLocked(b) {
		return
	}
	for i := range b.Events {
		e := &b.Events[i]
		ago := max(b.Sent-e.At, 0)
		at := now.Add(-ago)
		// Each volume's clock stops while it has no owner, so the clocks drift apart. Correct that in whole steps,
		// because a later write must find its producer in the step in which it was counted.
		shift := int64(math.Round((float64(age) - ago.Seconds() - float64(e.Age)) / float64(r.stepSeconds)))
		step := max(r.step(e.Age)+shift, 0)
		switch e.Kind {
		case kindIssued:
			r.issuedLocked(&keys[i], e.ID, e.Epoch, at)
		case kindBorn:
			r.bornLocked(&keys[i], Birth{Topic: e.Topic, Slowed: e.Slowed, WouldSlow: e.WouldSlow}, step, e.Count, at)
		case kindWrote:
			r.wroteLocked(&keys[i], max(r.step(e.Before)+shift, 0), step, e.Count, at)
		}
	}
}

// acceptLocked reports whether a batch is new, and if so, records its receipt.
func (r *Registry) acceptLocked(b *Batch) bool {
	all := r.mu.receipts
	if at := slices.IndexFunc(all, func(x receipt) bool { return x.Sender == b.Sender }); at >= 0 {
		if b.Sequence <= all[at].Sequence {
			return false
		}
		all = slices.Delete(all, at, at+1)
	}
	excess := max(len(all)+1-sendersMax, 0) // The senders that have been silent the longest are forgotten.
	r.mu.receipts = append(all[excess:], receipt{Sender: b.Sender, Sequence: b.Sequence})
	return true
}

// Reserve keeps a place in the ring for a new id whose source will arrive in a Batch, possibly after a restart.
func (r *Registry) Reserve(id int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if position, kept := r.mu.ring.position(id); kept {
		r.mu.ring.End = max(r.mu.ring.End, position+1)
		r.mu.changed = true
	}
}
