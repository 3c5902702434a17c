package manager

import (
	"context"
	"errors"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/protocol/migrate"
)

// force ends the copies whatever differs. It still takes from a live source what it can: the records that were there at
// the start, and then the offsets and rules. It does not wait for producers, consumers or transactions.
func (o *cutover) force(ctx context.Context) error {
	for {
		if err := o.attemptForce(ctx); !errors.Is(err, errLate) {
			return err
		}
	}
}

func (o *cutover) attemptForce(ctx context.Context) error {
	cs := o.reread(o.requested).in(migrate.Copying, migrate.Stopped)
	if len(cs) == 0 {
		return nil
	}
	o.job.setPending("trying the source")
	o.last = o.compare(ctx, cs)
	waited, err := o.awaitCopies(ctx, cs)
	if err != nil {
		return err
	}
	cs = o.reread(cs)
	if waited {
		o.last = o.compare(ctx, cs)
	}
	if len(o.last.parts) > 0 {
		o.job.setPending("copying committed offsets, ACLs and quotas")
		if _, err := o.apply(ctx, o.last); errors.Is(err, errLate) {
			return err
		} else if err != nil {
			o.job.warnf("%v", err)
		}
		if len(o.last.with(migrate.Pending)) > 0 {
			o.last = o.compare(ctx, o.reread(cs))
		}
	}
	for i, d := range o.last.differences {
		if d.Severity == migrate.Pending { // nothing will mend it now
			o.last.differences[i].Severity = migrate.Blocking
		}
	}
	_ = o.refuse(o.last) // it marks the differences as accepted, and refuses none
	if err := o.confirm(ctx); err != nil {
		return err
	}
	return o.conclude(ctx, cs)
}

// awaitCopies waits until the copies have the records of the last comparison, or have stopped receiving records.
func (o *cutover) awaitCopies(ctx context.Context, cs copies) (waited bool, err error) {
	for healthy := time.Now(); ; waited = true {
		cs = o.reread(cs).in(migrate.Copying)
		r := o.poll(ctx, cs)
		behind := ""
		for _, c := range cs {
			ends, compared := o.last.ends[c.ID]
			list := r.of(c)
			for i := range max(len(list), len(ends)) {
				var p migrate.Progress // of a partition that the follower is about to add
				if i < len(list) {
					p = list[i]
				}
				if i < len(ends) && p.End >= ends[i].Stable { // It has the records of the comparison.
					continue
				}
				switch {
				case isCatchingUp(p):
					behind = c.Name
					healthy = time.Now()
				case compared && time.Since(healthy) < failingMax:
					behind = c.Name
				}
			}
		}
		if behind == "" {
			return waited, ctx.Err()
		}
		o.job.setPending("waiting for topic " + behind +
			" to catch up, because its source is alive; `ottla migrate abort` does not wait")
		if !timing.Sleep(ctx, attemptInterval) {
			return waited, ctx.Err()
		}
	}
}
