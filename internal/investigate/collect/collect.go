// Package collect asks a live cluster for evidence: one file per source, each optional, all under one budget of bytes and
// requests. It only ever reads, except for the producer ids that the counter burns; it never produces and never
// changes a configuration.
//
// It must not draw conclusions: what a source says goes into the scan as data, and whether to ask a costlier source is
// decided by diagnose. Requesting everything would overload a broker that is already failing.
package collect

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/connection"
	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/evidence"
)

// Options say what a scan may do and how long it may take. The zero value of each limit means its default.
type Options struct {
	Bootstrap []string
	// Client are the options of every connection: addresses, TLS, SASL, the dialer. connection makes them.
	Client []kgo.Opt
	Tool   string // "ottla v1.2.3"; also the client software's name and version
	Given  evidence.Given

	BytesMax    int64         // default 256 MiB, read from the network
	RequestsMax int64         // default 20,000
	Timeout     time.Duration // of one request; default 15 s
	TimeMax     time.Duration // of the whole scan; default 5 min
	// Interval is the time between the two rounds of counter and tails; default 20 s.
	Interval time.Duration
	// SetMax is the most producers that a partition may have, by its offsets, for the scan to list them. The broker's
	// free heap can lower it; see listLimits. Default 250,000 producers.
	SetMax int64
	// NoLists are the brokers that get no request for a list, because they failed to send one in an earlier scan.
	NoLists []int32
	// Only and Skip name sources: everything not in Only (if any) and everything in Skip is not asked. ApiVersions and Metadata always are.
	Only, Skip []string
	// Level 0 asks for the counter alone: one InitProducerId per broker (fleet). 1: everything.
	CounterOnly bool
	Topics      []string // only these; all if empty
	ShowIDs     bool     // do not mask transactional ids and header values
	MetricsURLs []string
	LogFiles    []string // request logs, authorizer logs: matched to producer ids
	// Progress is called from one goroutine at a time, not more often than ten times a second.
	Progress func(Progress)

	// Admit is called before the first probe. If it returns an error, Scan returns that error. nil admits every scan.
	Admit func(Identity) error
	// Pause replaces each long wait between two readings. The scan has no connection during the call. Pause may return
	// after until, and that delay does not count against TimeMax. It returns earlier only if the scan's context has ended.
	// If it is nil, the scan waits by itself and keeps its connections.
	Pause func(until time.Time)
}

// The defaults of Options.
const (
	DefaultBytesMax    = 256 << 20
	DefaultRequestsMax = 20_000
	DefaultTimeout     = 15 * time.Second
	DefaultTimeMax     = 5 * time.Minute
	DefaultInterval    = 20 * time.Second
	DefaultSetMax      = 250_000
)

// secondRoundShare is the percentage of the bytes left after the first tails that is kept for the second round.
const secondRoundShare = 20

// ClientID is the client id of all requests, so that an administrator can tell them apart and throttle them.
const ClientID = clientlog.Investigator

// Progress is how far a scan is.
type Progress struct {
	Source   string // what is being asked
	Done     int    // of Total, partitions or probes of that source
	Total    int
	Bytes    int64
	Requests int64
	BytesMax int64
	Elapsed  time.Duration
}

// ErrConnect: no broker answered at all. Its exit code is 4.
type ErrConnect struct{ Cause error }

// Error says which addresses did not answer and why. Silence is what a network without a way gives, and a broker at the end of its heap.
func (e *ErrConnect) Error() string {
	s := "cannot connect: " + e.Cause.Error()
	if e.Failure() == FailureClosed {
		advice := connection.LimitAdvice
		if strings.Contains(s, "is TLS ") || strings.Contains(s, "is SASL ") { // the questions of kgo.ErrFirstReadEOF
			advice = connection.LimitAdviceSecond
		}
		s += "\n" + advice
	}
	if strings.Contains(s, noAnswer) || errors.Is(e.Cause, context.DeadlineExceeded) {
		s += "\nTry another broker. If this one runs, its heap may be full. On its machine, run:\n" +
			"  jcmd PID GC.class_histogram | ottla autopsy -"
	}
	return s
}

// Unwrap gives the cause.
func (e *ErrConnect) Unwrap() error { return e.Cause }

// source is one kind of evidence: one file, and one line in sources.
type source struct {
	name string // an evidence.Source* constant
	// what it asks, and the permissions that it takes: for the plan and the help.
	what        string
	permissions string
	// always: it is asked whatever Only and Skip say, because everything else rests on it. level0: it is part of a sweep of a
	// fleet. twice: it is run again, Interval after the end of its first run, with step.round 1.
	always, level0, twice bool
	// old is set if the source reads old records. Its timeouts then do not count against a broker.
	old bool
	// run asks and writes what it hears into the scan, through its step. A returned error is the same as step.trouble(err, "").
	run func(ctx context.Context, s *step) error
	// most is the most that run would ask in all its rounds, for the plan; the scan has brokers, topics and partitions
	// by then, but no offsets. nil: it asks the cluster nothing.
	most func(s *step) (requests, bytes int64)
}

// sources are all kinds of evidence in the order in which they are asked, cheapest first. The second rounds come after
// all first ones.
var sources = []source{
	sourceAPIVersions,
	sourceMetadata,
	sourceConfigs,
	sourceOffsets,
	sourceCounter,
	sourceTails,
	sourceCoordinators,
	sourceHistory,
	sourceClock,
	sourceSets,
	sourceTransactions,
	sourceACLs,
	sourceFingerprint,
	sourceGroups,
	sourceRegistry,
	sourceMetrics,
	sourceLogs,
}

// SourceNames are the names of all sources, for --only and --skip.
func SourceNames() []string {
	var out []string
	for _, src := range sources {
		out = append(out, src.name)
	}
	return out
}

// Scan asks the cluster. It returns what was seen also when it was cut short by ctx or a limit; the sources say so. Its only error
// is *ErrConnect, that of Options.Admit, or options that make no sense.
func Scan(caller context.Context, o Options) (*evidence.Scan, error) {
	ctx, s, end, err := begin(caller, o)
	if err != nil {
		return nil, err
	}
	defer end()
	scan := s.scan
	lines := map[string]*step{}
	for i := range sources {
		step := s.step(&sources[i])
		lines[sources[i].name] = step
		step.runRound(ctx, 0)
		if i == 0 && !s.anybody() {
			return nil, &ErrConnect{s.unreachable()}
		}
		if sources[i].name == evidence.SourceMetadata && o.Admit != nil {
			if err := o.Admit(s.identity()); err != nil {
				return nil, err
			}
		}
		if sources[i].name == evidence.SourceTails {
			s.budget.hold(s.budget.left() * secondRoundShare / 100)
		}
	}
	s.budget.hold(0)
	s.readAgain(caller, ctx, lines)
	for i := range sources {
		scan.Sources = append(scan.Sources, lines[sources[i].name].ledger())
	}
	scan.Interrupted = errors.Is(context.Cause(caller), context.Canceled)
	scan.Budget = s.budget.used()
	scan.Ended = s.now().UTC()
	return scan, nil
}

// EndedEarly is in the reason of a source whose second round did not start.
const EndedEarly = "the scan ended before its second measurement"

// readAgain runs the second rounds, after what became of the topics was asked. ctx is caller with the scan's time limit.
func (s *session) readAgain(caller, ctx context.Context, lines map[string]*step) {
	// The wait ends early enough for the second round to fit into the scan's time, even if a broker times out.
	now := s.now()
	deadline, _ := ctx.Deadline() // begin has set one
	last := deadline.Add(-min(3*s.o.Timeout, deadline.Sub(now)/2))
	renewed := false
	var lost error // why no further request can be sent
	for i := range sources {
		step := lines[sources[i].name]
		if !sources[i].twice || !step.again() {
			continue
		}
		due := step.ended.Add(s.o.Interval)
		if due.After(last) {
			due = last
		}
		if lost == nil && ctx.Err() == nil && s.worthPausing(due) {
			deadline = deadline.Add(s.pause(due))
			extended, cancel := context.WithDeadlineCause(caller, deadline, errTimeMax)
			defer cancel()
			ctx = extended
			lost = s.reconnect(ctx)
		}
		switch {
		case lost != nil:
			step.trouble(lost, "")
		case s.waitShown(ctx, due):
			if topics := lines[evidence.SourceMetadata]; !renewed && topics.again() {
				renewed = true
				topics.runRound(ctx, 1)
			}
			step.runRound(ctx, 1)
		default:
			step.leftOut(EndedEarly + ": " + plain(context.Cause(ctx)))
		}
	}
}

// begin connects, with defaults where options say nothing. The context that it returns also ends with the time for the whole scan; end
// gives everything back.
func begin(ctx context.Context, o Options) (limited context.Context, s *session, end func(), err error) {
	if err := o.complete(); err != nil {
		return nil, nil, nil, err
	}
	limited, cancel := context.WithTimeoutCause(ctx, o.TimeMax, errTimeMax)
	if s, err = open(limited, o); err != nil {
		cancel()
		return nil, nil, nil, err
	}
	return limited, s, func() { s.close(); cancel() }, nil
}

// complete puts defaults where nothing is said, and refuses what makes no sense.
func (o *Options) complete() error {
	o.Given.SomeTopics = len(o.Topics) > 0
	o.BytesMax = orDefault(o.BytesMax, DefaultBytesMax)
	o.RequestsMax = orDefault(o.RequestsMax, DefaultRequestsMax)
	o.Timeout = orDefault(o.Timeout, DefaultTimeout)
	o.TimeMax = orDefault(o.TimeMax, DefaultTimeMax)
	o.Interval = orDefault(o.Interval, DefaultInterval)
	o.SetMax = orDefault(o.SetMax, DefaultSetMax)
	if o.BytesMax < 0 || o.RequestsMax < 0 || o.Timeout < 0 || o.TimeMax < 0 || o.Interval < 0 || o.SetMax < 0 {
		return errors.New("limits of a scan must not be negative")
	}
	for _, list := range [][]string{o.Only, o.Skip} {
		for _, name := range list {
			if !isSource(name) {
				return fmt.Errorf("unknown source %q; valid sources are %v", name, SourceNames())
			}
		}
	}
	return nil
}

func orDefault[T int64 | time.Duration](v, d T) T {
	if v == 0 {
		return d
	}
	return v
}

func isSource(name string) bool {
	for _, src := range sources {
		if src.name == name {
			return true
		}
	}
	return false
}
