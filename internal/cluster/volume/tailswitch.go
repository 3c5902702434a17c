package volume

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/logdb"
)

// At level 3, the owner opens and closes the tail. While it is closed, the headers name no database, the store is
// complete, and the volume works as if it had never had one. Only the commit loop switches, so it is the only writer of
// the log whenever no bundleLoop runs. test/model checks the first four rules.
//
// # Rules
//
//  1. Closing is one bundle. It holds every commit that has none, also one whose row has an unknown outcome. The rows
//     of the sequence are void from then on; see tailvoid.go. If a fence has taken the name of that bundle, the volume
//     is lost, and the new owner reads the rows.
//  2. Once the owner has decided to close, it adds no row, and starts no check of ownership in the database. An owner
//     that takes over a closed tail adds no fence to the rows.
//  3. Only an owner that has read all rows closes. A takeover of an open tail therefore needs the database, and waits
//     for it.
//  4. Opening starts a new sequence. Its first row is durable before a header names it, and that header is known to
//     exist before the next row is added. Nothing is committed or confirmed in between.
//  5. The header describes the server on which all rows of the sequence were acknowledged. If the server changes, the
//     tail closes first. A new owner can thus tell whether a failover may have lost rows; see tailfailover.go.
//  6. While the store takes no bundles, a tail stays open unless it is unsafe, because closing would stop all commits.

const (
	// closeAfter is how long a request to the database may take, including its retries, before the tail closes. A row
	// gets another second for each MiB.
	closeAfter = 3 * time.Second
	// After the database has failed a tail, the next one opens no sooner than reopenPause. That doubles up to
	// reopenPauseMax while failures follow each other.
	reopenPause    = 2 * time.Second
	reopenPauseMax = 30 * time.Second
)

// The reasons to close a tail, apart from lost rows and Advice.Close.
var (
	errSlowDatabase  = errors.New("the database has completed no request for " + closeAfter.String())
	errServerChanged = errors.New("the database has a new server or timeline, or has gained or lost its synchronous standby")
	errOwnerLeaves   = errors.New("the volume is being closed")
)

// Advice is what the owner's broker knows about the database and the other brokers.
type Advice struct {
	// Raise moves a volume from level 2 to level 3.
	Raise bool
	// Open allows a tail to open. Close, if not nil, is the reason why an open one must close.
	Open  bool
	Close error
}

func (o *Options) advice() Advice {
	if o.Advise == nil {
		return Advice{}
	}
	return o.Advise()
}

// tailServer describes where the rows of a sequence are.
type tailServer struct {
	Table       string `json:"table"`
	Timeline    string `json:"timeline"`
	Synchronous bool   `json:"synchronous,omitempty"`
}

func serverOf(table string, s logdb.Server) tailServer {
	return tailServer{Table: table, Timeline: s.Timeline, Synchronous: s.SynchronousStandby}
}

// checkServer returns errServerChanged at level 3, unless each request so far has gone to the server in the header.
func (v *Volume) checkServer(t *tail) error {
	s, _ := t.db.Server()
	if (s.Changes != t.changes || serverOf(t.table, s) != t.server) && v.switches() {
		return errServerChanged
	}
	return nil
}

// Level returns the level of the volume's last log object.
func (v *Volume) Level() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.listed.level
}

// switches reports whether the next log object has level 3, so that it may open or close the tail. It latches
// Advice.Raise, so that the level cannot fall again after a caller has acted on the result.
func (v *Volume) switches() bool {
	if v.level.Load() == 2 && v.options.advice().Raise {
		v.level.Store(int32(versions.LogSwitch.Level()))
	}
	return int(v.level.Load()) >= versions.LogSwitch.Level()
}

// headIsStaleLocked reports whether a log object is needed only for its header.
func (v *Volume) headIsStaleLocked() bool {
	return v.mu.listed.level != int(v.level.Load()) || v.mu.listed.void != len(v.mu.void)
}

// endTail decides to close t, which ends its requests. It reports false at level 2, where it does nothing.
func (v *Volume) endTail(t *tail, cause error) bool {
	if !v.switches() {
		return false
	}
	t.cancel(cause)
	v.signal()
	return true
}

// storeLags reports whether the bundles of t are overdue.
func (v *Volume) storeLags(t *tail) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(t.queue) > 0 && time.Since(t.queue[0].at) >= BundleInterval+overdueAfter
}

// requestTimeMax returns closeAfter, plus a second for each MiB of the request.
func requestTimeMax(bytes int) time.Duration {
	return closeAfter + time.Duration(bytes)*time.Second>>20
}

// limitRequest ends t unless stop is called in time for a request with the given bytes.
func (v *Volume) limitRequest(t *tail, bytes int) (stop func()) {
	ctx, cancel := context.WithCancel(t.ctx)
	timer := time.AfterFunc(requestTimeMax(bytes), func() { v.endSlowTail(ctx, t) })
	return func() {
		timer.Stop()
		cancel()
	}
}

// endSlowTail ends t as soon as that is possible, unless ctx is cancelled first.
func (v *Volume) endSlowTail(ctx context.Context, t *tail) {
	for {
		if !v.storeLags(t) { // Otherwise closing would stop all commits (rule 6).
			ended := v.endTail(t, errSlowDatabase) // false at level 2, which may rise during the wait
			if ended {
				return
			}
		}
		if !timing.Sleep(ctx, time.Second) {
			return
		}
	}
}

// steer follows the advice. It is called by the commit loop between commits.
func (v *Volume) steer() (owned bool) {
	if !v.switches() {
		return true
	}
	advice := v.options.advice()
	t := v.tail.Load()
	if t == nil {
		if !advice.Open {
			return true
		}
		return v.openTail()
	}
	// A changed server makes the tail unsafe, so it closes even while the store lags (rules 5 and 6).
	if err := v.checkServer(t); err != nil {
		t.cancel(err)
	} else if advice.Close != nil && !v.storeLags(t) {
		t.cancel(advice.Close)
	}
	return true
}

// startOpening marks the volume as opening a tail, if one may open now. Close then waits for the result.
func (v *Volume) startOpening() (started bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	leaving := v.mu.closing || v.mu.released
	possible := v.options.Database != nil && !leaving && len(v.mu.void) < voidMax
	v.mu.opening = possible && !v.setbacks.Pausing(now) && !now.Before(v.mu.paused)
	return v.mu.opening
}

// openTail makes one attempt to open a tail, if one may open now. Only a failure of the store ends the ownership.
func (v *Volume) openTail() (owned bool) {
	started := v.startOpening()
	if !started {
		return true
	}
	// The first row must be durable before a header names it, or a takeover would take it for lost (rule 4).
	t, err := v.startSequence()
	if err != nil {
		pause := v.setbacks.Next(time.Now(), reopenPause, reopenPauseMax)
		if v.ctx.Err() == nil {
			v.options.Logger.Warn("failed to return to the database; the volume keeps committing to the store", "error", err, "pause", pause)
		}
		v.setTail(nil)
		return true
	}
	v.log.head.Database = t.key.Log
	v.log.head.Server = t.server
	if err := v.awaitStore(0, func() error { return v.appendToLog(changeSet{row: t.last}) }); err != nil {
		v.fail(err)
		return false
	}
	v.options.Logger.Info("a volume commits to the database")
	// Use the tail only now that the header exists. A takeover of the header before would not read the rows (rule 4).
	v.setTail(t)
	v.runTail(t)
	notify(v.voided) // The database works, so it can delete earlier sequences.
	return true
}

// startSequence returns a tail whose first row is durable. After an error, that row may remain. It has no data.
func (v *Volume) startSequence() (*tail, error) {
	ctx, cancel := context.WithTimeoutCause(v.ctx, closeAfter, errSlowDatabase)
	defer cancel()
	db := v.options.Database
	key := logdb.Key{Log: logdb.NewLog(), Volume: v.options.Number}
	first := logdb.Mark{Number: 1, Epoch: v.epoch}
	table, err := db.TableID(ctx)
	if err != nil {
		return nil, err
	}
	before, _ := db.Server()
	if err := db.Start(ctx, key, first); err != nil {
		return nil, err
	}
	// The header must describe the server that has acknowledged the first row (rule 5).
	if after, _ := db.Server(); after.Changes != before.Changes {
		return nil, errServerChanged
	}
	t := v.newTail(key, first, table, before)
	t.server = serverOf(table, before)
	return t, nil
}

func (v *Volume) setTail(t *tail) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.tail.Store(t)
	v.mu.opening = false
	v.broadcastLocked()
}

// closeTail commits b with the bundle that closes t. cause is the failure of a request, or the reason that has ended t.
// At level 2, and if the volume is lost, it returns cause instead. It is called by the commit loop.
func (v *Volume) closeTail(t *tail, b changeSet, cause error) error {
	if v.ctx.Err() != nil || errors.Is(cause, ErrLost) {
		return cause
	}
	ended := v.endTail(t, cause)
	if !ended {
		return cause
	}
	// The bundle includes b even if its row may exist, because all rows are void after it (rule 1).
	b.row = t.last
	b.closes = t
	b.plan.direct = true
	v.enqueue(t, b, true)
	if err := v.awaitBundles(t); err != nil {
		return err
	}
	v.setTail(nil)
	notify(v.voided)
	v.reportClosing(t, cause)
	return nil
}

// reportClosing logs why a tail has closed, and delays the next one if the database is to blame.
func (v *Volume) reportClosing(t *tail, cause error) {
	first := context.Cause(t.ctx)
	if errors.Is(first, errOwnerLeaves) {
		return
	}
	if errors.Is(first, errSlowDatabase) || errors.Is(first, ErrRowsLost) {
		v.setbacks.Next(time.Now(), reopenPause, reopenPauseMax)
	}
	v.options.Logger.Warn("a volume commits to the store instead of the database, which is slower; nothing is lost", "reason", closingReason(first, cause))
}

// closingReason chooses between the error that has ended a tail and the failure of its last request.
func closingReason(ended, failed error) error {
	if errors.Is(ended, errSlowDatabase) {
		ended = failed
	}
	if errors.Is(ended, ErrRowsLost) { // That error advises to accept a loss, but the owner has all rows.
		return errors.New("the database has lost rows, or is another one")
	}
	return ended
}

// closeHead changes the header for the bundle that closes t.
func (v *Volume) closeHead(b *changeSet, t *tail) {
	h := &v.log.head
	h.Void = append(slices.Clip(h.Void), Sequence{Log: t.key.Log, Table: t.table})
	h.Database = ""
	h.Server = tailServer{}
	b.row = logdb.Mark{}
}

// leaveStoreComplete is the last step of Close. It tries to leave no changes in the database, and at level 3 no rows.
func (v *Volume) leaveStoreComplete() {
	limit := time.AfterFunc(closeBundleMax, v.cancel)
	defer limit.Stop()
	err := v.emptyTail()
	if errors.Is(err, ErrLost) { // The new owner has the rows.
		return
	}
	if err != nil {
		// The process still exits with 0, so nothing else shows this.
		if bytes, _ := v.Unbundled(); bytes > 0 || v.switches() {
			v.options.Logger.Warn("closed a volume whose last commits are only in the database; keep that until a broker has served it again", "bytes", bytes)
		}
		return
	}
	ctx, cancel := context.WithTimeout(v.ctx, closeDropMax)
	defer cancel()
	v.deleteVoid(ctx)
	// Wait for the header without the deleted sequences. After a failure, the next owner writes it.
	_ = v.await(func() bool { return v.tail.Load() != nil || !v.headIsStaleLocked() })
}

// emptyTail returns nil once the store has all commits. At level 3, it closes the tail.
func (v *Volume) emptyTail() error {
	// A tail that is opening would be missed, and stay open.
	if err := v.await(func() bool { return !v.mu.opening }); err != nil {
		return err
	}
	t := v.tail.Load()
	if t == nil {
		return nil
	}
	ended := v.endTail(t, errOwnerLeaves)
	if ended {
		return v.await(func() bool { return v.tail.Load() == nil })
	}
	if err := v.awaitBundles(t); err != nil {
		return err
	}
	_ = v.trim() // After a failure, the next owner deletes the rows.
	return nil
}

// await blocks until done, which is called with v.mu held, returns true.
func (v *Volume) await(done func() bool) error {
	defer context.AfterFunc(v.ctx, func() { v.fail(fs.ErrClosed) })()
	v.mu.Lock()
	defer v.mu.Unlock()
	for !done() {
		if v.mu.err != nil {
			return v.mu.err
		}
		v.waitLocked()
	}
	return nil
}

// Bypass reports whether the volume commits to the store although it could have a tail, and whether too many void
// sequences are the reason.
func (v *Volume) Bypass() (closed, tooManyVoid bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	closed = v.tail.Load() == nil && int(v.level.Load()) >= versions.LogSwitch.Level()
	return closed, closed && len(v.mu.void) >= voidMax
}
