package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/output"
	"ottla/internal/client/query"
)

// These limits are generous enough for a Kafka broker whose JVM heap is full. Such a broker may take a minute to
// respond, or drop connections and respond only to the third attempt.
const (
	timeoutDefault = 4 * time.Minute
	// Tries is the number of attempts among which --timeout is divided.
	Tries = 3
	// tryTimeoutMin is the minimum timeout of an attempt. A shorter --timeout is spent on a single attempt.
	tryTimeoutMin = 20 * time.Second
	// NoticeDelay is the delay before the first "still waiting" notice, and NoticeInterval the time between later ones.
	NoticeDelay, NoticeInterval = 5 * time.Second, 20 * time.Second
)

// tryTimeout returns the timeout of one attempt, clamped to the range that kgo accepts.
func tryTimeout(limit time.Duration) time.Duration {
	const (
		kgoMin = 100 * time.Millisecond
		kgoMax = 15 * time.Minute
	)
	timeout := max(limit/Tries, min(limit, tryTimeoutMin))
	return min(max(timeout, kgoMin), kgoMax)
}

// unknownOutcomeError is the failure of a change that was not rejected.
type unknownOutcomeError struct{ error }

func (e unknownOutcomeError) Error() string {
	return e.error.Error() + "\nThe outcome is unknown: the request may have taken effect, or may still do so. Check before you retry"
}

func (e unknownOutcomeError) Unwrap() error { return e.error }

// markUnknown adds a note to the error of a command if that has sent a change, and err does not prove that it failed.
func (f *inflight) markUnknown(err error) error {
	if err == nil || f.changes.Load() == 0 || !query.IsUnknown(err) || errors.As(err, new(unknownOutcomeError)) {
		return err
	}
	return unknownOutcomeError{err}
}

// inflight tracks the requests and dials that are waiting for a broker.
type inflight struct {
	// lost is called when the response to an unrepeatable request is lost. It must stop the client. A retry could fail
	// although the first attempt succeeded, or affect a resource that was created in the meantime.
	lost func(error)
	// changes counts the requests that were sent and may have changed something.
	changes atomic.Int64

	mu sync.Mutex
	// The until field is the command's deadline. Requests that finish later are still listed as pending, so that the
	// timeout error can report them.
	until   time.Time
	waiting map[requestKey]time.Time // start time of each request
}

type requestKey struct {
	node    int32 // broker id; negative if not yet known
	address string
	request string
}

var (
	_ kgo.HookBrokerWrite = (*inflight)(nil)
	_ kgo.HookBrokerRead  = (*inflight)(nil)
)

func (f *inflight) add(k requestKey) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting == nil {
		f.waiting = map[requestKey]time.Time{}
	}
	f.waiting[k] = time.Now()
}

func (f *inflight) remove(k requestKey) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.until.IsZero() || time.Now().Before(f.until) {
		delete(f.waiting, k)
	}
}

func newRequestKey(broker kgo.BrokerMetadata, key int16) requestKey {
	address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
	return requestKey{broker.NodeID, address, kmsg.NameForKey(key)}
}

func (f *inflight) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	// A change counts even if the write has failed, because that does not prove that the broker got nothing.
	if !query.IsReadOnly(key) {
		f.changes.Add(1)
	}
	if err == nil {
		f.add(newRequestKey(broker, key))
	}
}

func (f *inflight) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	k := newRequestKey(broker, key)
	if err != nil && f.lost != nil && query.IsUnrepeatable(key) {
		f.lost(unknownOutcomeError{fmt.Errorf("the connection closed while waiting for %s: %w", &k, err)})
	}
	f.remove(k)
}

// longest returns a description and the age of the oldest pending request, or "" if there is none.
func (f *inflight) longest() (what string, waited time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for k, since := range f.waiting {
		if d := time.Since(since); what == "" || d > waited {
			what = k.String()
			waited = d
		}
	}
	return what, waited
}

func (k requestKey) String() string {
	broker := k.address
	if k.node >= 0 {
		broker = fmt.Sprintf("broker %d at %s", k.node, k.address)
	}
	if k.request == "" {
		return "a connection to " + broker
	}
	return fmt.Sprintf("%s to respond to %s", broker, k.request)
}

// start monitors a client until stop is called. It periodically prints the oldest pending request, and calls lost if
// the response to an unrepeatable request is lost.
func (f *inflight) start(ctx context.Context, lost func(error), out io.Writer, limit time.Duration) (stop func()) {
	f.mu.Lock()
	f.until, _ = ctx.Deadline()
	f.lost = lost
	f.waiting = nil
	f.mu.Unlock()
	end := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for pause := NoticeDelay; ; pause = NoticeInterval {
			select {
			case <-end:
				return
			case <-time.After(pause):
			}
			if what, _ := f.longest(); what != "" {
				output.PrintLine(out, "ottla: still waiting for %s; the total time limit is %s (--timeout)", what, ShortSpan(limit))
			}
		}
	}()
	// stop waits for the goroutine, so that no notice follows the command's result.
	return func() {
		close(end)
		<-ended
	}
}

// ShortSpan formats a duration in flag syntax without trailing zero units: 4m, not 4m0s.
func ShortSpan(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
