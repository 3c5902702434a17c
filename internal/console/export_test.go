package console

import (
	"strings"
	"time"

	"ottla/internal/investigate/diagnose"
)

// WithInterval sets the sampling interval of investigations, so that tests can shorten them.
func WithInterval(o Options, interval time.Duration) Options {
	o.interval = interval
	return o
}

// SetVerdict makes v the result of the anonymous user's investigation.
func (c *Console) SetVerdict(v *diagnose.Verdict) {
	c.investigations.Lock()
	defer c.investigations.Unlock()
	c.investigations.byUser = map[string]*investigation{"": {Verdict: v, cancel: func() {}, expiry: time.NewTimer(time.Hour)}}
}

// Changes returns the paths of all routes that modify the cluster.
func Changes() (paths []string) {
	for _, r := range routes() {
		if path, posts := strings.CutPrefix(r.pattern, "POST "); posts && path != investigatePath {
			paths = append(paths, path)
		}
	}
	return paths
}

// Needs returns route.needs by the pattern of each route.
func Needs() map[string]string {
	out := map[string]string{}
	for _, r := range routes() {
		out[r.pattern] = r.needs
	}
	return out
}

// FormPage returns the path of the page on which a rejected form is shown again, or "".
func FormPage(action string) string {
	_, at, _ := formPage(action)
	return at
}

// AgeStalls makes the positions that the console has seen older by d.
func (c *Console) AgeStalls(d time.Duration) {
	c.stalls.Lock()
	defer c.stalls.Unlock()
	for _, v := range c.stalls.samples {
		v.state.since = v.state.since.Add(-d)
	}
}
