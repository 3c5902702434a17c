package volume

import "time"

const (
	// A commit waits only for a window between gatherBytesMin and gatherBytesMax. A smaller one is no bulk load. A
	// larger one gains little, and might outgrow a row.
	gatherBytesMin = 48 << 10
	gatherBytesMax = rowBytesMax / 2
	// The wait ends half of a commit's duration after that commit, but within these bounds.
	gatherWaitMin = 5 * time.Millisecond
	gatherWaitMax = 20 * time.Millisecond
	// smallSyncBytes is the size below which the changes of a sync are not part of a bulk load.
	smallSyncBytes = 8 << 10
)

// gatherer lets one commit carry all requests that a producer has in flight, its window.
//
// A producer that is limited by its window sends all of it again when a commit ends. If the first request started the
// next commit, the others would wait for two, and the store would get twice as many. So under such a load, a commit
// waits until most of the usual amount is back.
//
// A client that sends and waits would gain nothing from that. So a sync ends the wait if it is small or follows a call
// of Hurry, and nothing waits after a commit that had only one sync in flight.
type gatherer struct {
	window   int64     // the bytes that were recently in flight together
	deadline time.Time // the end of the wait for the next commit
	hurried  time.Time // when Hurry was last called

	// The remaining fields describe the buffered changes.
	syncs  int   // the number of syncs that wait for them
	synced int64 // their size at the last of these syncs
	urgent bool  // one of these syncs has ended the wait
}

// Hurry announces a write whose client sends nothing more until it is committed. The commit of the syncs that follow
// shortly does not wait for others.
func (v *Volume) Hurry() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.gather.hurried = time.Now()
}

// noteSync records a sync that has new changes. buffered is the size of all buffered changes.
func (g *gatherer) noteSync(buffered int64) {
	if buffered-g.synced < smallSyncBytes || time.Since(g.hurried) < gatherWaitMax {
		g.urgent = true
	}
	g.syncs++
	g.synced = buffered
}

// waits reports whether a commit should wait for more syncs, if the deadline allows.
func (g *gatherer) waits() bool {
	bulk := g.window >= gatherBytesMin && g.window <= gatherBytesMax
	mostIsBack := g.synced >= g.window*7/8
	return bulk && g.syncs > 0 && !g.urgent && !mostIsBack
}

// startCommit records that a commit has taken the buffered changes. It returns the number of their syncs.
func (g *gatherer) startCommit() (syncs int) {
	syncs = g.syncs
	*g = gatherer{window: g.window, hurried: g.hurried}
	return syncs
}

// endCommit records the end of a commit with the given size and number of syncs.
func (g *gatherer) endCommit(bytes int64, syncs int, started, now time.Time) {
	// The syncs that have arrived during the commit were in flight together with its own.
	if syncs+g.syncs < 2 {
		g.window = 0
		return
	}
	g.window = max(bytes+g.synced, g.window*15/16) // grows at once, but shrinks by at most a sixteenth per commit
	g.deadline = now.Add(min(max(now.Sub(started)/2, gatherWaitMin), gatherWaitMax))
}
