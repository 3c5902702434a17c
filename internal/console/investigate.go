package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/client/query"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

const (
	investigatePath = "/investigate"
	// investigationsMax limits the concurrent investigations, and verdictsMax the results that are kept.
	investigationsMax, verdictsMax = 2, 16
	// investigationTTL is how long an investigation is kept after its user last viewed it. It is then cancelled, and
	// its verdict is discarded.
	investigationTTL = 5 * time.Minute
	// countTimeout limits how long a page waits for the estimate that precedes a list of groups.
	countTimeout = 5 * time.Second
)

// investigation holds the progress and the result of one investigation, for display.
type investigation struct {
	Running  bool
	Progress collect.Progress
	// Step is the investigation's current step, and Steps is the total. There is one step for each kind of data
	// collected from the cluster, and one more for sampling it a second time.
	Step    int
	Steps   int
	Verdict *diagnose.Verdict
	Problem string
	cancel  context.CancelFunc
	expiry  *time.Timer
}

// View returns the report, with the same wording as in `ottla investigate`.
func (i *investigation) View() *report.View { return report.NewView(i.Verdict) }

// Figures returns the charts of the report.
func (i *investigation) Figures() []report.Figure { return report.Figures(i.Verdict) }

// FoundLeak reports whether the verdict has a leak of any kind, or a topic that may leak. i may be nil.
func (i *investigation) FoundLeak() bool {
	if i == nil || i.Verdict == nil {
		return false
	}
	leaks := func(l diagnose.Leftover) bool { return l.Leaks }
	return len(i.Verdict.Leaks()) > 0 || slices.ContainsFunc(i.Verdict.Leftovers, leaks)
}

// MeanBirths returns the mean number of new producers per second if a leak comes in bursts, and otherwise 0.
func (i *investigation) MeanBirths() float64 { return i.Verdict.MeanBirths().PerSecond }

// investigations holds the latest investigation of each user. Results are not shared, because a verdict can reveal data
// that other users may not see.
type investigations struct {
	sync.Mutex
	byUser  map[string]*investigation
	running int
	closed  bool
	ended   sync.WaitGroup
}

// get returns a copy of the user's investigation, or nil if there is none. It restarts the expiry timer.
func (all *investigations) get(u User) *investigation {
	all.Lock()
	defer all.Unlock()
	i := all.byUser[u.owner()]
	if i == nil {
		return nil
	}
	i.expiry.Reset(investigationTTL)
	return new(*i)
}

// discard cancels the user's investigation, and forgets its result.
func (all *investigations) discard(user string) {
	all.Lock()
	defer all.Unlock()
	if i := all.byUser[user]; i != nil {
		i.cancel()
		i.expiry.Stop()
		delete(all.byUser, user)
	}
}

func (r *request) investigate() error {
	o := collect.Options{
		Bootstrap: r.console.options.Bootstrap,
		Client:    r.user.Connect,
		Tool:      r.console.options.Tool,
		Interval:  r.console.options.interval,
		Given: evidence.Given{
			ClientConfig:  r.console.options.ClientConfig,
			BrokerConfigs: r.console.options.BrokerConfigs,
		},
	}
	if !r.console.investigations.start(r.user, o, &r.console.lists) {
		return &problem{
			http.StatusServiceUnavailable, "Other users are investigating this cluster. Try again in a minute.",
		}
	}
	return r.done("", "/producers")
}

// start starts an investigation unless the user already has one running. It returns false if a limit is reached or the
// console is closed.
func (all *investigations) start(u User, o collect.Options, lists *query.ListGuard) bool {
	user := u.owner()
	all.Lock()
	defer all.Unlock()
	before := all.byUser[user]
	if before != nil && before.Running {
		return true
	}
	// A user's new result replaces their former one, so it needs no further slot.
	lacksSlot := before == nil && len(all.byUser) == verdictsMax
	if all.closed || all.running == investigationsMax || lacksSlot {
		return false
	}
	if all.byUser == nil {
		all.byUser = map[string]*investigation{}
	}
	// The investigation outlives the request that starts it, but not the token of its user.
	ctx, cancel := u.untilExpiry(context.Background())
	i := &investigation{Running: true, Steps: len(collect.SourceNames()) + 1, cancel: cancel}
	i.expiry = time.AfterFunc(investigationTTL, func() {
		all.Lock()
		defer all.Unlock()
		cancel()
		// The user may have started another investigation since.
		if all.byUser[user] == i {
			delete(all.byUser, user)
		}
	})
	all.byUser[user] = i
	all.running++
	all.ended.Go(func() { all.run(ctx, i, o, lists, u.token) })
	return true
}

func (all *investigations) run(
	ctx context.Context, i *investigation, o collect.Options, lists *query.ListGuard, token string,
) {
	o.NoLists = lists.Paused()
	o.Progress = func(p collect.Progress) {
		all.Lock()
		defer all.Unlock()
		i.Progress = p
		for step, name := range collect.SourceNames() {
			if name == p.Source {
				i.Step = max(i.Step, step)
			}
		}
	}
	scan, err := collect.Scan(ctx, o)
	if errors.Is(context.Cause(ctx), errTokenExpired) { // A partial scan would report its brokers as failed.
		err = errors.New("your token expired while the investigation was running; start it again")
	}
	var verdict *diagnose.Verdict
	if err == nil {
		pauseFailed(lists, scan)
		verdict = diagnose.Diagnose(scan)
	}
	all.Lock()
	defer all.Unlock()
	all.running--
	i.Running = false
	i.Verdict = verdict
	if err != nil {
		i.Problem = withoutToken(err.Error(), token)
	}
}

// pauseFailed keeps pages and later investigations from requesting lists from the brokers that failed to send one
// during a scan. Ottla's lists cannot exhaust its memory.
func pauseFailed(lists *query.ListGuard, scan *evidence.Scan) {
	for i := range scan.Brokers {
		if b := &scan.Brokers[i]; b.ListFailure != "" && scan.Cluster.Vendor != evidence.VendorOttla {
			lists.Pause(b.ID, time.Now())
		}
	}
}

// countGroups implements query.ListGuard.Count.
func countGroups(ctx context.Context, connect []kgo.Opt) (map[int32]int, error) {
	return collect.CountGroups(ctx, collect.Options{Client: connect, TimeMax: countTimeout})
}

func (all *investigations) close() {
	all.Lock()
	all.closed = true
	for _, i := range all.byUser {
		i.cancel()
		i.expiry.Stop()
	}
	all.Unlock()
	all.ended.Wait()
}
