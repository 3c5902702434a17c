package console

import (
	"context"
	"net/http"
	"sync"
	"time"

	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

const (
	investigatePath = "/investigate"
	// investigationsMax is how many run at a time, and verdictsMax how many are kept.
	investigationsMax, verdictsMax = 2, 16
	// unwatchedMax is after how long without a look an investigation ends, and its verdict is forgotten.
	unwatchedMax = 5 * time.Minute
)

// investigation is the state of one, as a page shows it.
type investigation struct {
	Running  bool
	Progress collect.Progress
	Step     int // of Steps: the sources, and the second round
	Steps    int
	Verdict  *diagnose.Verdict
	Problem  string
	cancel   context.CancelFunc
	expiry   *time.Timer
}

// View returns the report, which has the same words as that of `ottla investigate`.
func (i *investigation) View() *report.View { return report.NewView(i.Verdict) }

// investigations has the last one of each user: a verdict tells what that user may see.
type investigations struct {
	sync.Mutex
	of      map[string]*investigation
	running int
	closed  bool
	ended   sync.WaitGroup
}

// look returns a copy of a user's investigation; nil if there is none.
func (all *investigations) look(user string) *investigation {
	all.Lock()
	defer all.Unlock()
	i := all.of[user]
	if i == nil {
		return nil
	}
	i.expiry.Reset(unwatchedMax)
	return new(*i)
}

func (r *request) investigate() error {
	o := collect.Options{Bootstrap: r.c.o.Bootstrap, Client: r.user.Connect, Tool: r.c.o.Tool, Interval: r.c.o.interval, Given: evidence.Given{ClientConfig: r.c.o.ClientConfig}}
	if !r.c.investigations.start(r.user.Name, o) {
		return &problem{http.StatusServiceUnavailable, "Other users are investigating this cluster. Try again in a minute."}
	}
	return r.done("", "/")
}

// start begins an investigation unless the user has one running. It returns false if there is no room.
func (all *investigations) start(user string, o collect.Options) bool {
	all.Lock()
	defer all.Unlock()
	before := all.of[user]
	if before != nil && before.Running {
		return true
	}
	if all.closed || all.running == investigationsMax || before == nil && len(all.of) == verdictsMax {
		return false
	}
	if all.of == nil {
		all.of = map[string]*investigation{}
	}
	ctx, cancel := context.WithCancel(context.Background())
	i := &investigation{Running: true, Steps: len(collect.SourceNames()) + 1, cancel: cancel}
	i.expiry = time.AfterFunc(unwatchedMax, func() {
		all.Lock()
		defer all.Unlock()
		if cancel(); all.of[user] == i {
			delete(all.of, user)
		}
	})
	all.of[user] = i
	all.running++
	all.ended.Go(func() { all.run(ctx, i, o) })
	return true
}

func (all *investigations) run(ctx context.Context, i *investigation, o collect.Options) {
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
	var verdict *diagnose.Verdict
	if err == nil {
		verdict = diagnose.Diagnose(scan)
	}
	all.Lock()
	defer all.Unlock()
	all.running--
	if i.Running, i.Verdict = false, verdict; err != nil {
		i.Problem = err.Error()
	}
}

func (all *investigations) close() {
	all.Lock()
	all.closed = true
	for _, i := range all.of {
		i.cancel()
		i.expiry.Stop()
	}
	all.Unlock()
	all.ended.Wait()
}
