package volume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/base/timing"
)

const (
	// A volume checks its contact with the store after each such part of Options.EraseDeadline, and waits as long for
	// the result. It therefore stops within a quarter of the deadline.
	contactChecksPerDeadline = 8
	// contactWaitMin keeps a very short deadline from turning a brief outage of the store into a takeover.
	contactWaitMin = 30 * time.Second
)

// errCutOff is the failure of a volume that cannot tell whether it has a new owner.
var errCutOff = errors.New("the store is unreachable")

// stopIfCutOff fails the volume after a long time without contact with the store, so that the caller removes the local
// copy. A new owner may have deleted records, which nothing would erase from that copy.
func (v *Volume) stopIfCutOff() {
	wait := max(v.options.EraseDeadline/contactChecksPerDeadline, contactWaitMin)
	for timing.Sleep(v.ctx, wait) {
		ctx, cancel := context.WithTimeout(v.ctx, wait)
		err := v.checkLog(ctx)
		expired := errors.Is(ctx.Err(), context.DeadlineExceeded)
		cancel()
		if err != nil && expired {
			v.fail(fmt.Errorf("%w for %v: %w", errCutOff, wait, err))
		}
	}
}
