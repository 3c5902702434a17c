package connect

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/timing"
	"ottla/internal/cli/output"
)

// While a leader, a coordinator or the controller changes, a cluster names a dead broker or none, or rejects requests.
// kgo retries only some of these failures, so a command repeats the step that has failed.

const (
	// takeoverMax is how long a command repeats steps after the first failure.
	takeoverMax = 15 * time.Second
	// TakeoverPause is the delay before a step is repeated.
	TakeoverPause = 250 * time.Millisecond
)

// takeoverCodes reject a request because its partition or coordinator is changing owners.
var takeoverCodes = []error{
	kerr.LeaderNotAvailable, kerr.NotLeaderForPartition, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
	kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress,
}

// IsTakeoverError reports whether a takeover can cause err.
func IsTakeoverError(err error) bool {
	if shards, is := errors.AsType[*kadm.ShardErrors](err); is {
		return slices.ContainsFunc(shards.Errs, func(s kadm.ShardError) bool { return IsTakeoverError(s.Err) })
	}
	if op, is := errors.AsType[*net.OpError](err); is && op.Op == "dial" {
		return true
	}
	for cause := err; cause != nil; cause = errors.Unwrap(cause) {
		if cause.Error() == "unknown broker" { // kgo does not export this error
			return true
		}
	}
	// Resets that outlast kgo's retries come from a limit on connections; see despiteResets.
	return (kgo.IsRetryableBrokerErr(err) && !errors.Is(err, syscall.ECONNRESET)) ||
		slices.ContainsFunc(takeoverCodes, func(code error) bool { return errors.Is(err, code) })
}

// ErrRepeat is returned by a step that is to be repeated.
var ErrRepeat = errors.New("a leader or coordinator is changing")

// AwaitsTakeover reports whether one of errs may be due to a takeover for which the command still waits. A step that
// would print partial results calls it first, and returns ErrRepeat if it reports true. The first such error starts
// the wait, and may make it probe the brokers.
func (f *Client) AwaitsTakeover(ctx context.Context, errs ...error) bool {
	i := slices.IndexFunc(errs, IsTakeoverError)
	if i < 0 || ctx.Err() != nil {
		return false
	}
	if f.takeover.IsZero() {
		// kgo starts with a random seed, and for some requests tries no other.
		hasSeed := len(f.reach.Seeds) > 1 || f.reach.reachedSeed()
		brokerResponded := errors.As(errs[i], new(*kerr.Error))
		if !brokerResponded && (!hasSeed || !f.probe.reachesBroker(ctx)) {
			return false // the addresses are wrong, or no broker is left to take over
		}
		f.takeover = time.Now()
	}
	// The last attempt needs time to report the real error, also if the first failure came late.
	limit := min(takeoverMax, f.Timeout/2)
	deadline, hasDeadline := ctx.Deadline()
	return time.Since(f.takeover) < limit && (!hasDeadline || time.Until(deadline) > limit)
}

// Repeat calls step until it returns another result than ErrRepeat.
func (f *Client) Repeat(ctx context.Context, step func() error) error {
	for noticed := false; ; {
		if err := step(); !errors.Is(err, ErrRepeat) {
			return err
		}
		if !noticed && time.Since(f.takeover) >= NoticeDelay {
			noticed = true
			output.PrintLine(f.Env.Stderr, "ottla: still waiting for a broker to take over")
		}
		timing.Sleep(ctx, TakeoverPause) // If ctx is done, the next attempt is the last.
	}
}

// effects returns a number that grows whenever the command prints something, or sends a change.
func (f *Client) effects() int64 {
	return f.Env.Out.Writes.Load() + f.ChangesSent()
}

// ForgetTakeover gives the next takeover the whole time to wait again.
func (f *Client) ForgetTakeover() { f.takeover = time.Time{} }

// ChangesSent counts the requests that were sent and may have changed something. It needs an earlier call of Dial.
func (f *Client) ChangesSent() int64 { return f.reach.inflight.changes.Load() }
