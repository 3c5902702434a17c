package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
	"ottla/internal/storage/seglog"
)

// ended is the context of a look-up that must not wait.
var ended = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Appended is the outcome of an accepted batch.
type Appended struct {
	BaseOffset    int64
	LogAppendTime int64 // milliseconds since 1970; -1 where the topic keeps the producer's times
	LogStart      int64
	Duplicate     bool // the batch was stored before; BaseOffset is the original one
	// Ticket is done when the batch is durable. It is the zero ticket, which is
	// done, for a duplicate of what is durable already. It comes with
	// producer.ErrDuplicateSequence too.
	Ticket seglog.Ticket
	Seen   pidstore.Seen // zero unless a batch of a producer was appended
}

// AppendOptions say what a batch is, and how urgent. AcksAll, Hurry, Linger and Now are those of seglog.AppendOptions.
type AppendOptions struct {
	AcksAll bool
	Hurry   bool
	Linger  time.Duration
	Now     time.Time
	// Claim is that of seglog.AppendOptions. Coordinated implies seglog.ClaimState.
	Claim seglog.Claim
	// AnySize is for what the broker must be able to write, whatever max.message.bytes is.
	AnySize bool
	// Txn goes with a batch of a transaction.
	Txn Txn
	// Coordinated says that a coordinator writes the batch for a producer: the marker that ends a transaction, or records that belong to one,
	// without sequences. It is not validated.
	Coordinated bool
	// Since, if set, makes the append fail with ErrChanged if a transaction of the producer began or ended after it.
	Since *Point
}

// Append validates the batch and appends it, or recognises it as stored. It does not
// wait until it is durable, but for the recovery of the partition at its first use, the
// look-up of a producer, room in the overlay, and Txn.Begin. Batches of one caller are
// appended in the order of its calls. The bytes of b are patched in place and are
// the caller's again when Append returns.
func (p *Partition) Append(ctx context.Context, b batch.Batch, o AppendOptions) (Appended, error) {
	if p.readOnly() { // before any waiting or validation
		return Appended{}, ErrReadOnly
	}
	l, err := p.open(ctx)
	if err != nil {
		return Appended{}, err
	}
	var in producer.Incoming
	if o.Coordinated {
		o.Claim = seglog.ClaimState // An open transaction stops the consumers that read only committed records.
		in, err = coordinated(b)
	} else if b, err = batch.Validate(b, p.rules(o), o.Now); err == nil {
		in = producer.IncomingOf(b.Header())
	}
	if err != nil {
		return Appended{}, err
	}
	if !b.Header().HasProducer() {
		return p.appendPlain(l, b, o)
	}
	in.FromZero = o.Txn.FromZero
	a, err := p.appendIdempotent(ctx, l, b, in, o)
	if errors.Is(err, errBegins) && o.Txn.Admit != nil {
		return p.appendAdmitted(ctx, l, b, in, o)
	}
	if !errors.Is(err, errBegins) || o.Txn.Begin == nil {
		return a, err
	}
	written, err := o.Txn.Begin(ctx)
	if err != nil {
		return Appended{}, err
	}
	defer written()
	in.Begun = true
	return p.appendIdempotent(ctx, l, b, in, o)
}

func (p *Partition) rules(o AppendOptions) batch.Rules {
	rules := p.settings.Load().Rules
	if o.AnySize {
		rules.MaxBytes = 0
	}
	return rules
}

func (o AppendOptions) ofLog() seglog.AppendOptions {
	return seglog.AppendOptions{AcksAll: o.AcksAll, Hurry: o.Hurry, Linger: o.Linger, Now: o.Now, Claim: o.Claim}
}

// writableLocked returns nil if clients may append to l. The caller must hold appendMu.
func (p *Partition) writableLocked(l *seglog.Log) error {
	switch {
	case p.log.Load() != l:
		return ErrDeleted
	case p.readOnly():
		return ErrReadOnly
	}
	return nil
}

func (p *Partition) appendPlain(l *seglog.Log, b batch.Batch, o AppendOptions) (Appended, error) {
	p.appendMu.Lock()
	defer p.appendMu.Unlock()
	if err := p.writableLocked(l); err != nil {
		return Appended{}, err
	}
	base, t, err := l.Append(b, o.ofLog())
	if err != nil {
		return Appended{}, err
	}
	return p.appended(l, b.Header(), base, t), nil
}

// appendIdempotent is the promise in one function: look up outside the lock, then
// check, append and remember under it. Keep this order: a producer is judged by
// what was appended, and remembered only when it was.
func (p *Partition) appendIdempotent(ctx context.Context, l *seglog.Log, b batch.Batch, in producer.Incoming, o AppendOptions) (Appended, error) {
	// On a full disk a batch that is stored is still recognised: clients take the
	// error for a sign that theirs is not.
	full := p.o.Logs.WritableFor(o.Claim)
	if full != nil {
		ctx = ended // the look-up would wait for the same disk
	}
	h := b.Header()
	pin, err := p.prod.Lookup(ctx, h.ProducerID)
	if err != nil {
		return Appended{}, cmp.Or(full, err)
	}
	defer p.prod.Release(&pin)
	pin.Bytes = int32(b.Size())
	if err := p.prod.AskIssuer(ctx, &pin, in); err != nil {
		return Appended{}, err
	}

	p.appendMu.Lock()
	defer p.appendMu.Unlock()
	if err := p.writableLocked(l); err != nil {
		return Appended{}, err
	}
	if err := p.o.Logs.Offline(); err != nil {
		// Nothing is judged any more: a batch behind one that failed for this would be
		// called out of order, which sounds as if the client were to blame.
		return Appended{}, err
	}
	if p.changedSince(&pin, o.Since) {
		return Appended{}, ErrChanged
	}
	verdict, original, err := p.prod.Check(&pin, in)
	if errors.Is(err, producer.ErrOutOfOrderSequence) && full != nil {
		return Appended{}, full // likewise, where the one before failed for want of space
	}
	if err != nil {
		return p.refused(l, err), fmt.Errorf("%s: producer %d: %w", p.Dir(), h.ProducerID, err)
	}
	if verdict == producer.Duplicate {
		return p.duplicate(l, original), nil
	}
	if verdict == producer.Begin {
		if !in.Begun {
			return Appended{}, errBegins
		}
		p.transacts.Store(true)
		p.prod.Begin(&pin, l.End())
	}
	base, t, err := l.Append(b, o.ofLog())
	if err != nil {
		return Appended{}, err
	}
	h.BaseOffset = base
	seen := p.prod.Applied(&pin, in, producer.StoredOf(h))
	if in.Marker != producer.NoMarker && base < l.Committed() {
		p.wake() // who was woken by the commit may have looked before the transaction had ended
	}
	a := p.appended(l, h, base, t)
	a.Seen = seen
	return a, nil
}

func (p *Partition) appended(l *seglog.Log, h batch.Header, base int64, t seglog.Ticket) Appended {
	p.traffic.countAppended(h)
	a := Appended{BaseOffset: base, LogAppendTime: -1, LogStart: l.Start(), Ticket: t}
	if h.LogAppendTime() {
		a.LogAppendTime = h.MaxTimestamp
	}
	return a
}

// duplicate answers with the original. If that is not durable yet, the retry joins
// the tickets that are pending, so that it is never acknowledged before its data.
func (p *Partition) duplicate(l *seglog.Log, original producer.Stored) Appended {
	a := Appended{BaseOffset: original.BaseOffset, LogAppendTime: -1, LogStart: l.Start(), Duplicate: true}
	if p.settings.Load().Rules.LogAppendTime {
		a.LogAppendTime = original.Timestamp
	}
	if original.LastOffset >= l.Committed() {
		a.Ticket = l.PendingTicket()
	}
	return a
}

// refused goes with the error of a producer check. That a batch is stored, at an offset
// that is not remembered any more, holds when the ticket is done.
func (p *Partition) refused(l *seglog.Log, err error) Appended {
	if errors.Is(err, producer.ErrDuplicateSequence) {
		return Appended{Ticket: l.PendingTicket()}
	}
	return Appended{}
}
