package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker whose heap is full answers after a minute, or closes connections and answers the third request.
const (
	timeoutDefault = 4 * time.Minute
	// tries is how many requests fit into the time limit one after the other, if none is answered.
	tries = 3
	// tryLeast is the least time for an answer; a shorter limit leaves room for one request.
	tryLeast = 20 * time.Second
	// quiet is for how long a command waits without a word, and quietAgain until it says so again.
	quiet, quietAgain = 5 * time.Second, 20 * time.Second
)

// tryTimeout is how long one answer may take, within the limits of kgo.
func tryTimeout(limit time.Duration) time.Duration {
	return min(max(limit/tries, min(limit, tryLeast), 100*time.Millisecond), 15*time.Minute)
}

// onceOnly are the requests that are not sent again if the connection ends before the answer: done twice they fail, or meet what was made meanwhile.
var onceOnly = []string{kmsg.CreateTopics.Name(), kmsg.DeleteTopics.Name(), kmsg.CreatePartitions.Name(), kmsg.DeleteGroups.Name()}

// unanswered is what brokers were asked and have not answered yet.
type unanswered struct {
	lost func(error) // is told of a lost answer to one of onceOnly; it has to end the client, which would send it again

	mu      sync.Mutex
	until   time.Time              // what ends later was ended by the time limit, and stays
	waiting map[question]time.Time // since when
}

type question struct {
	node    int32 // negative: not known yet
	address string
	request string
}

var (
	_ kgo.HookBrokerWrite = (*unanswered)(nil)
	_ kgo.HookBrokerRead  = (*unanswered)(nil)
)

func (u *unanswered) asked(q question) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.waiting == nil {
		u.waiting = map[question]time.Time{}
	}
	u.waiting[q] = time.Now()
}

func (u *unanswered) answered(q question) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.until.IsZero() || time.Now().Before(u.until) {
		delete(u.waiting, q)
	}
}

func questionOf(broker kgo.BrokerMetadata, key int16) question {
	return question{broker.NodeID, net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port))), kmsg.NameForKey(key)}
}

func (u *unanswered) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil {
		u.asked(questionOf(broker, key))
	}
}

func (u *unanswered) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	q := questionOf(broker, key)
	if err != nil && u.lost != nil && slices.Contains(onceOnly, q.request) {
		u.lost(fmt.Errorf("the connection ended while waiting for %s: %w\nIt may be done or not: look before you repeat it", &q, err))
	}
	u.answered(q)
}

// longest is what has been waited for longest, and how long; "": nothing.
func (u *unanswered) longest() (what string, waited time.Duration) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for q, since := range u.waiting {
		if d := time.Since(since); what == "" || d > waited {
			what, waited = q.String(), d
		}
	}
	return what, waited
}

func (q question) String() string {
	broker := q.address
	if q.node >= 0 {
		broker = fmt.Sprintf("broker %d at %s", q.node, q.address)
	}
	if q.request == "" {
		return "a connection to " + broker
	}
	return fmt.Sprintf("an answer of %s to %s", broker, q.request)
}

// begin watches a client until stop is called: it says from time to time what is waited for, and tells lost what must not be asked again.
func (u *unanswered) begin(ctx context.Context, lost func(error), out io.Writer, limit time.Duration) (stop func()) {
	u.mu.Lock()
	u.until, _ = ctx.Deadline()
	u.lost, u.waiting = lost, nil
	u.mu.Unlock()
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for pause := quiet; ; pause = quietAgain {
			select {
			case <-end:
				return
			case <-time.After(pause):
			}
			if what, _ := u.longest(); what != "" {
				printLine(out, "ottla: still waiting for %s; up to %s in all (--timeout)", what, shortSpan(limit))
			}
		}
	}()
	return func() { close(end); <-ended }
}

// shortSpan writes a duration as a flag takes it, without zeros at its end: 4m, not 4m0s.
func shortSpan(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
