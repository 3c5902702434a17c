package volume

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
)

// A promoted replica or a restored backup may lack the deletion of a void sequence, which then has its records again.
// So a sequence leaves the headers only once an empty object records its log id. The owner deletes all recorded
// sequences again whenever a tail opens, and in each sweep, before the time of erasure advances. It does not try to
// tell servers apart, because a copy can have the address, the table and the timeline of its original.
//
// Each sequence has its own object, so that a former owner cannot overwrite what the current one has recorded.

const (
	voidPrefix = "void/"
	// recordedMin is how many sequences a volume keeps recorded, whatever their age. A restart or a handover adds one.
	recordedMin = 1000
	// recordedMax limits those that it keeps because they are younger than Options.EraseDeadline, as a backup may be. A
	// database that keeps failing adds two a minute, and its operator is likely to restore a backup from before that.
	recordedMax = listMax / 2
	// purgedMax limits the sequences in one request to the database.
	purgedMax = 1000
	// lookBackMax is how many headers before its fence an owner reads. A clean stop writes up to three.
	lookBackMax = 8
)

// recordedName matches a name in voidPrefix: a position of the log, written so that the newest sorts first, and a log
// id.
var recordedName = regexp.MustCompile(`^[0-9a-f]{16}([0-9a-f]{32})$`)

// recordVoid makes one attempt to record a void sequence. It may be repeated.
func (v *Volume) recordVoid(ctx context.Context, log string) error {
	name := fmt.Sprintf("%s%s%016x%s", prefixOf(v.options.Number), voidPrefix, ^v.last.Load(), log)
	return v.options.Store.Put(ctx, name, nil)
}

// recordPredecessor records the sequences that were void shortly before the fence at the given position, because
// version 0.6 deletes them without a record. One restart may both upgrade a broker and move it to a replica.
func (v *Volume) recordPredecessor(taken uint64) {
	if v.options.Database == nil || v.first.Format < versions.LogSwitch.Level() || v.first.Database != "" {
		return
	}
	l := &objectLog{store: v.options.Store, number: v.options.Number}
	for position := taken - 1; position > 0 && taken-position <= lookBackMax; position-- {
		h, err := l.readHead(v.ctx, position)
		if err != nil || h.Database != "" { // A sweep may have deleted the object.
			return
		}
		for _, s := range h.Void {
			// This fails only if the volume stops.
			_ = objects.Retry(v.ctx, func() error { return v.recordVoid(v.ctx, s.Log) })
		}
		if len(h.Void) > 0 {
			return
		}
	}
}

// listRecorded returns the log ids of the newest recorded sequences, newest first, and the objects of all others and of
// duplicates.
func (v *Volume) listRecorded(ctx context.Context) (logs, surplus []string, err error) {
	prefix := prefixOf(v.options.Number) + voidPrefix
	page, err := list(ctx, v.options.Store, prefix, "", listMax)
	seen := map[string]bool{}
	for _, o := range page {
		match := recordedName.FindStringSubmatch(o.Name[len(prefix):])
		if match == nil { // It belongs to another program.
			continue
		}
		log := match[1]
		// A tool does not know the deadline, and some stores list no times.
		old := v.options.EraseDeadline > 0 && !o.Modified.IsZero() && time.Since(o.Modified) > v.options.EraseDeadline
		full := len(logs) == recordedMax
		expired := old && len(logs) >= recordedMin
		if seen[log] || full || expired {
			surplus = append(surplus, o.Name)
			continue
		}
		seen[log] = true
		logs = append(logs, log)
	}
	return logs, surplus, err
}

// purge makes one attempt to delete the recorded sequences from the owner's database, and forgets the oldest. A failure
// of the database is no error if the operator has declared the last one gone, since store.log may still name that.
func (v *Volume) purge(ctx context.Context) error {
	if v.options.Database == nil || v.Level() < versions.LogSwitch.Level() {
		return nil
	}
	logs, surplus, err := v.listRecorded(ctx)
	if err != nil {
		return err
	}
	if len(surplus) > 0 {
		_ = v.options.Store.Delete(ctx, surplus) // The next call finds them again.
	}
	if t := v.tail.Load(); t != nil { // If the log was restored to an older state, this sequence may be recorded.
		logs = slices.DeleteFunc(logs, func(log string) bool { return log == t.key.Log })
	}
	for some := range slices.Chunk(logs, purgedMax) {
		if err = v.options.Database.Purge(ctx, v.options.Number, some); err != nil {
			break
		}
	}
	if err != nil && v.isGone(ctx, logs[0]) {
		return nil
	}
	return err
}
