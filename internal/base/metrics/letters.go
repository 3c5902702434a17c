package metrics

import (
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// lettersQuietTime is how long a group must have had no dead letter before another may take its series. It keeps a leak
// of groups from replacing the series all the time, and is longer than the range of the alert.
const lettersQuietTime = 2 * time.Hour

// GroupLetters counts the dead letters of a bounded number of share groups, and the sum for the others.
type GroupLetters struct {
	letters *prometheus.CounterVec
	mu      struct {
		sync.Mutex
		limit int
		last  map[string]time.Time // for each label value but otherNames, the time of its last dead letter
	}
}

func newGroupLetters(r prometheus.Registerer) *GroupLetters {
	opts := counterOpts("group", "dead_letters_total", "Dead letters of a share group, for this broker's partitions.")
	g := &GroupLetters{letters: prometheus.NewCounterVec(opts, []string{"group"})}
	g.mu.last = map[string]time.Time{}
	r.MustRegister(g.letters)
	return g
}

// SetLimit sets the number of groups that get a series, which is 0 at first.
func (g *GroupLetters) SetLimit(groups int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.limit = groups
}

// Add counts dead letters that were written.
func (g *GroupLetters) Add(now time.Time, group string, letters int) {
	label := strings.ToValidUTF8(group, "\uFFFD")
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.admitLocked(now, label) {
		g.mu.last[label] = now
	} else {
		label = otherNames
	}
	g.letters.WithLabelValues(label).Add(float64(letters))
}

// admitLocked reports whether a group gets a series. It may remove that of the group which has been quiet the longest.
func (g *GroupLetters) admitLocked(now time.Time, label string) bool {
	if label == otherNames { // Unlike a topic, a group can have this name.
		return false
	}
	_, found := g.mu.last[label]
	if found || len(g.mu.last) < g.mu.limit {
		return true
	}
	quietest := ""
	since := now
	for other, last := range g.mu.last {
		if last.Before(since) {
			quietest = other
			since = last
		}
	}
	if now.Sub(since) < lettersQuietTime {
		return false
	}
	delete(g.mu.last, quietest)
	g.letters.DeleteLabelValues(quietest)
	return true
}
