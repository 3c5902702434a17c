package node

import (
	"context"
	"time"

	"ottla/internal/migrate/copier"
)

var paceLimits = callLimits{
	requestBytes:  smallBodyBytes,
	responseBytes: smallBodyBytes,
	timeout:       migrationCallTimeout,
}

// paceCall charges a volume's reads from a source to the rate limit, which volume 0 applies for the whole cluster. A
// former owner may respond too: the only effect is a wrong pause.
var paceCall = newHomeCall("migrate-pace", paceLimits,
	func(_ context.Context, h *home, c *copier.Charge) (*time.Duration, error) {
		return new(h.front.copyPacer.Charge(*c)), nil
	})

// paceCopy implements copier.Options.Pace.
func (m migrationHost) paceCopy(ctx context.Context, c copier.Charge) (time.Duration, error) {
	wait, err := paceCall.do(ctx, m.home, 0, &c)
	if err != nil {
		return 0, err
	}
	return *wait, nil
}
