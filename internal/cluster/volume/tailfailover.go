package volume

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/fanout"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/logdb"
)

// An open tail is doubtful if the database is on another timeline than the one that acknowledged its rows. A live owner
// has those rows in memory, and closes the tail. This file has the rules for a dead one, if nothing proves a loss:
//
//  1. A store's only volume continues, because it has a state that it once had.
//  2. With several volumes and no synchronous standby, the volume stops. The others may depend on a lost transaction
//     marker or change of the catalog, and only a repair makes them agree again.
//  3. With several volumes and a synchronous standby, another standby may have been promoted. The volume continues
//     unless another one lacks rows, or Options.Compare finds that this one lacks commits. Both read the store, so they
//     wait for no takeover. A difference is recorded as head.Missing, because its evidence may not last.
//  4. A volume that continues lists a possible loss, and calls Finding.Record, before its tail closes.
//  5. If the server hides its timeline, a restart looks like a failover. The operator may then declare afterwards that
//     its storage is replicated synchronously, so that rule 3 applies instead of rule 2. A standby that the server has
//     only now proves nothing about earlier commits, and is no such declaration.

const (
	// compareName is the directory in the local copy that Options.Compare may use.
	compareName = ".compare"
	// liveOwnersMax is how long live owners may take to close their doubtful tails: an idle one makes a request after
	// BundleInterval, gives it closeAfter, and then uploads a bundle.
	liveOwnersMax  = BundleInterval + closeAfter + BundleInterval
	liveOwnersPoll = 500 * time.Millisecond
)

// ErrDoubtful is the kind of ErrRowsLost for which there is no proof, because only the former primary could give it.
var ErrDoubtful = errors.New("the database had a failover, and may lack the last commits of a dead broker")

// Doubt tells whether a takeover may lack acknowledged commits.
type Doubt int

// The values of Doubt.
const (
	NoDoubt Doubt = iota
	// SlightDoubt means that nothing is lost if the promoted server was the synchronous standby, or if the storage
	// is replicated as the operator has declared.
	SlightDoubt
	// SeriousDoubt means that no standby had to have the commits, or that the other volumes could not be compared.
	SeriousDoubt
)

// Finding is the result of Options.Compare.
type Finding struct {
	// Difference describes a disagreement with the other volumes that only lost commits of this one explain, or is "".
	Difference string
	// Record, if set, stores what the volume's owners must know. Its changes are part of the closing bundle. timeline
	// is that of the former primary.
	Record func(fsys disk.FS, dir, timeline string) error
}

// doubt returns the doubt about the rows that s has acknowledged, if they are read from now.
func (s tailServer) doubt(now logdb.Server) Doubt {
	switch {
	case s.Timeline == "" || s.Timeline == now.Timeline:
		return NoDoubt
	case s.Synchronous:
		return SlightDoubt
	case now.SynchronousStorage && s.mayHaveRestarted(now):
		return SlightDoubt
	}
	return SeriousDoubt
}

// mayHaveRestarted reports whether rule 5 applies to a change from s to now. Both timelines must be hidden. Otherwise,
// revoking a privilege would turn a visible promotion into a restart.
func (s tailServer) mayHaveRestarted(now logdb.Server) bool {
	return logdb.IsHidden(s.Timeline) && logdb.IsHidden(now.Timeline)
}

// doubtOf returns the doubt about the tail of h. It must follow a request to db.
func doubtOf(db logdb.Database, h head) Doubt {
	if h.Database == "" || db == nil {
		return NoDoubt
	}
	now, _ := db.Server()
	return h.Server.doubt(now)
}

// Doubt returns the doubt about the tail that the takeover has found.
func (v *Volume) Doubt() Doubt { return v.inherited.doubt }

// Doubtful reports whether the rows were read from another timeline than the one that acknowledged them.
func (t *Tail) Doubtful() bool { return t.doubt != NoDoubt }

// doubtfulError matches both ErrDoubtful and ErrRowsLost.
type doubtfulError struct {
	key        logdb.Key
	declarable bool // rule 5 would let the volume continue
}

// Error returns a text that fits into a heartbeat.
func (e doubtfulError) Error() string {
	if e.declarable {
		return fmt.Sprintf("%v: volume %d of log %s. The server hides its timeline, so it may only have restarted. If its "+
			"storage is replicated synchronously, add synchronous_storage=true to the URL. That is false after a restore, "+
			"a failover between regions, or one to an asynchronous replica. In those cases stop the brokers, and run "+
			"`ottla cluster move-log` with the former primary as --log, or with --accept-loss if that is gone",
			ErrDoubtful, e.key.Volume, e.key.Log)
	}
	return fmt.Sprintf("%v: volume %d of log %s. Stop the brokers, and run `ottla cluster move-log` with the former primary as --log. If that server is gone for good, run `ottla cluster move-log --accept-loss` with the new one", ErrDoubtful, e.key.Volume, e.key.Log)
}

func (doubtfulError) Unwrap() []error { return []error{ErrDoubtful, ErrRowsLost} }

// refuseDoubt applies rule 2 to the header h.
func refuseDoubt(k logdb.Key, h head, now logdb.Server) error {
	if d := h.Server.doubt(now); d == SeriousDoubt && h.Modulus > 1 {
		return doubtfulError{key: k, declarable: h.Server.mayHaveRestarted(now)}
	}
	return nil
}

// judgeFailover returns the doubt with which the volume may continue, or the reason why it must not. rows are those
// that follow the log, up to this owner's fence.
func (v *Volume) judgeFailover(
	ctx context.Context, t *tail, now logdb.Server, rows []logdb.Row,
) (Doubt, Finding, error) {
	doubt := t.server.doubt(now)
	several := v.first.Modulus > 1
	if err := refuseDoubt(t.key, v.first, now); err != nil || doubt == NoDoubt {
		return doubt, Finding{}, err
	}
	if v.options.Compare == nil && several {
		return doubt, Finding{}, doubtfulError{key: t.key}
	}
	if v.options.Compare == nil {
		return doubt, Finding{}, nil
	}
	// A synchronous standby had all rows, but another may have been promoted. Look for traces of that (rule 3).
	v.awaitLiveOwners(ctx)
	err := v.checkOtherTails(ctx)
	if errors.Is(err, ErrRowsLost) {
		return doubt, Finding{}, fmt.Errorf("%w. The promoted server also lacks rows of another volume",
			doubtfulError{key: t.key})
	}
	if err != nil {
		return doubt, Finding{}, notCompared(err)
	}
	o := v.options
	o.Dir = filepath.Join(v.options.Dir, compareName)
	found, err := v.options.Compare(ctx, o)
	switch {
	case found.Difference != "" && several:
		// Record the difference in the header, because its evidence may not last until the next takeover.
		_, err = v.log.append(ctx, changeSet{row: t.bundled, missing: firstLostRow(t.bundled, rows)})
		if err == nil {
			err = rowsLost(t.key, "the promoted server was not the synchronous standby: %s", found.Difference)
		}
	case errors.Is(err, disk.ErrDamaged) && !errors.Is(err, disk.ErrUnreadable):
		// Waiting would not help, and the damage of one partition must not stop all others.
		v.options.Logger.Error("failed to compare the volumes after a failover of the database", "error", err)
		doubt = SeriousDoubt
		err = nil
	case err != nil:
		err = notCompared(err)
	}
	return doubt, found, err
}

// notCompared returns the error of a takeover that must be repeated. It hides the kind of cause, which is about another
// volume.
func notCompared(cause error) error {
	return fmt.Errorf("%w: failed to compare the volumes after its failover: %s", ErrTailWaits, cause.Error())
}

// firstLostRow returns the row that the former owner would have added next. rows follow bundled, and end with the
// fences of the owners that have not served.
func firstLostRow(bundled logdb.Mark, rows []logdb.Row) logdb.Mark {
	last := bundled
	for _, row := range rows {
		if len(row.Data) > 0 || row.Epoch == last.Epoch {
			last = row.Mark
		}
	}
	return logdb.Mark{Number: last.Number + 1, Epoch: last.Epoch}
}

// awaitLiveOwners gives the owners of the other volumes the time to close their doubtful tails. Until then, the store
// and the database may both lack the commits that show a difference.
func (v *Volume) awaitLiveOwners(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, liveOwnersMax)
	defer cancel()
	checkClosed := func(i int) error {
		if uint32(i) == v.options.Number {
			return nil
		}
		_, h, err := newest(ctx, v.options.Store, uint32(i))
		if err == nil && !h.Fence && doubtOf(v.options.Database, h) != NoDoubt { // A fenced owner closes nothing.
			return ErrDoubtful
		}
		return err
	}
	for fanout.UntilError(int(v.first.Modulus), requestsMax, checkClosed) != nil {
		if !timing.Sleep(ctx, liveOwnersPoll) {
			return
		}
	}
}

// checkOtherTails returns ErrRowsLost if the database lacks rows of another doubtful tail, which proves that the wrong
// standby was promoted. The former primary can then supply the rows of all volumes, but only if none has continued.
func (v *Volume) checkOtherTails(ctx context.Context) error {
	return fanout.UntilError(int(v.first.Modulus), tailReadsMax, func(i int) error {
		number := uint32(i)
		if number == v.options.Number {
			return nil
		}
		err := v.options.verifyDoubtfulTail(ctx, number)
		if errors.Is(err, ErrCorrupt) { // The comparison reports that.
			return nil
		}
		return err
	})
}

func (o *Options) verifyDoubtfulTail(ctx context.Context, number uint32) error {
	_, h, err := newest(ctx, o.Store, number)
	if err != nil || doubtOf(o.Database, h) == NoDoubt {
		return err
	}
	var seen []logdb.Mark
	if o.Seen != nil {
		if seen, err = o.Seen(ctx, logdb.Key{Log: h.Database, Volume: number}); err != nil {
			return err
		}
	}
	_, now, t, err := readTail(ctx, o.Store, o.Database, number)
	if err != nil || now.Database != h.Database {
		return err
	}
	_, err = t.Verify(ctx, o.Store, seen)
	return err
}

// reportDoubt applies rule 4. It must precede the bundle that closes the tail, because that removes the evidence.
func (v *Volume) reportDoubt(found Finding) error {
	text := fmt.Sprintf("the database had a failover, so commits of volume %d after %s of log %s may be lost",
		v.options.Number, describeRow(v.first.Row), v.first.Database)
	now, _ := v.options.Database.Server()
	switch slight := v.inherited.doubt == SlightDoubt; {
	case slight && now.SynchronousStorage:
		text += ", unless it was a restart or a failover on synchronously replicated storage, as the URL declares"
		v.options.Logger.Warn("the database had a restart or a failover, and the volume's owner is gone; nothing is lost if synchronous_storage=true holds, which it does not for a restore, a failover between regions, or one to an asynchronous replica", "volume", v.options.Number)
	case slight:
		text += ", unless the promoted server was the synchronous standby"
		v.options.Logger.Warn("the database had a failover, and the volume's owner is gone; nothing is lost if the promoted server was the synchronous standby", "volume", v.options.Number)
	default:
		v.options.Logger.Error("the database had a failover, and the volume's owner is gone; its last acknowledged commits may be lost", "volume", v.options.Number)
	}
	if v.options.ListLoss != nil {
		if err := v.options.ListLoss(v.FS(), v.options.Dir, text, v.inherited.doubt); err != nil {
			return err
		}
	}
	if found.Record == nil {
		return nil
	}
	v.loading = true // The commit loop has not started, so these changes must not wait for it.
	defer func() { v.loading = false }()
	return found.Record(v.Background(), v.options.Dir, v.abandonedTimeline())
}
