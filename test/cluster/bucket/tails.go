package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// This file has the rules of level 3, at which the owner opens and closes the tail. Each open tail has a new log id.

const (
	// switchFormat is the format of a head at level 3. All other objects have format 2.
	switchFormat = 4
	// voidMax is the number of void sequences that a head may list.
	voidMax = 16
	// tableLog stands in the place of a log id in the row whose data is the id of the table.
	tableLog = "table"
)

// tailServer describes where the rows of an open tail are. It is zero for a tail from level 2.
type tailServer struct {
	Table, Timeline string
	Synchronous     bool
}

// sequence identifies the rows of a closed tail.
type sequence struct{ Log, Table string }

// validateTail checks the fields of format 4 in a head as it is stored.
func (h head) validateTail() error {
	described := h.Server != tailServer{}
	switch {
	case h.Format != switchFormat && (described || h.Void != nil):
		return faultf("an object of format %d has fields of format 4", h.Format)
	case h.Database == "" && (described || h.Row != mark{} || h.Missing != mark{}):
		return faultf("a closed tail has a server or a row")
	case described && (!logID.MatchString(h.Server.Table) || h.Server.Timeline == "" || h.Row.Number == 0):
		return faultf("an open tail needs the id of a table, a timeline and a row, but has %+v and %s", h.Server, h.Row)
	case len(h.Void) > voidMax:
		return faultf("%d sequences are void, but the limit is %d", len(h.Void), voidMax)
	}
	for i, s := range h.Void {
		if !logID.MatchString(s.Log) || !logID.MatchString(s.Table) {
			return faultf("the void sequence %v has an invalid id", s)
		}
		listed := slices.ContainsFunc(h.Void[:i], func(other sequence) bool { return other.Log == s.Log })
		if s.Log == h.Database || listed {
			return faultf("the void sequence %s is in use, or listed twice", s.Log)
		}
	}
	return nil
}

// closes reports whether e lists the tail of an earlier entry as its last void sequence.
func (e entry) closes(before entry) bool {
	return e.Database == "" && len(e.Void) > 0 && e.Void[len(e.Void)-1].Log == before.Database
}

// followsAtLevel3 is the part of follows that concerns the switches of the tail. If objects between the two entries
// were deleted, it may have switched any number of times.
func (e entry) followsAtLevel3(before entry) error {
	opens := e.Database != before.Database && e.Database != ""
	switch {
	case e.Database == before.Database && e.Server != before.Server:
		return faultf("the server of an open tail has changed from %+v to %+v", before.Server, e.Server)
	case opens && (e.Server == tailServer{} || e.Row.Epoch < before.Epoch):
		return faultf("a new tail must describe its server, and have a row from epoch %d on", before.Epoch)
	case e.n != before.n+1:
		return nil
	case e.Fence && (e.Database != before.Database || !slices.Equal(e.Void, before.Void)):
		return faultf("a fence must repeat the tail and the void sequences")
	case opens && before.Database != "":
		return faultf("a tail opens before the last one has closed")
	case opens && e.Row != mark{1, e.Epoch}:
		return faultf("a tail opens with %s, want row 1 of epoch %d", e.Row, e.Epoch)
	}
	kept := e.Void
	if e.closes(before) {
		kept = kept[:len(kept)-1]
		if before.Server.Table != "" && before.Server.Table != e.Void[len(kept)].Table {
			return faultf("the closed tail was in table %s, but is listed with another", before.Server.Table)
		}
	} else if e.Database == "" && before.Database != "" && (!before.Fence || before.Owner == 0) {
		return faultf("the tail closes without a void sequence, and this is not an accepted loss")
	}
	for _, s := range kept {
		if !slices.Contains(before.Void, s) {
			return faultf("the void sequence %s was never the tail", s.Log)
		}
	}
	return nil
}

// noteTail checks the rules that need all earlier entries, or the changes. It is called in the order of the log.
func (c *volumeChecker) noteTail(e, before entry, changes []byte) error {
	opens := e.level == 3 && e.Database != "" && e.Database != before.Database
	_, wasVoid := c.void[e.Database]
	for _, s := range e.Void {
		c.void[s.Log] = s.Table
	}
	switch {
	case opens && (c.logIDs[e.Database] || wasVoid):
		return faultf("a tail opens with the former log id %s", e.Database)
	case opens && e.n == before.n+1 && len(changes)+len(e.Parts) > 0:
		return faultf("the object that opens a tail has changes")
	}
	return nil
}

// checkTable compares the database with the heads. It must be the table of the open tail, and must have no records of a
// sequence that is no longer listed as void, because nothing would erase them.
func (c *volumeChecker) checkTable(ctx context.Context) error {
	if c.table == nil || c.newest.level < 3 {
		return nil
	}
	rows, err := c.table(ctx, tableLog, 0, 0)
	if err != nil {
		return err
	}
	id := ""
	where := fmt.Sprintf("the rows of %s", c)
	if len(rows) > 0 {
		id = string(rows[0].data)
	}
	if want := c.newest.Server.Table; want != "" && id != want {
		_ = c.note(where, faultf("the tail is in table %s, but this one has the id %q", want, id))
	}
	for log, table := range c.void {
		if table != id || slices.Contains(c.newest.Void, sequence{log, table}) {
			continue
		}
		if rows, err = c.table(ctx, log, c.number, 0); err != nil {
			return err
		}
		if !slices.ContainsFunc(rows, func(r row) bool { return len(r.data) > 0 }) {
			continue
		}
		if _, err = c.get(ctx, name{kind: "gone", suffix: log}.String(), 0, -1); errors.Is(err, errMissing) {
			err = c.note(where, faultf("the sequence %s is no longer listed as void, but still has data", log))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkGone checks the objects which declare that the database of a void sequence no longer exists.
func (c *checker) checkGone(ctx context.Context) error {
	for object := range c.objects {
		if n, _ := parseName(object); n.kind != "gone" {
			continue
		}
		var gone struct{ Format int }
		text, err := c.get(ctx, object, 0, -1)
		if err == nil {
			err = decodeJSON(text, &gone, &gone.Format, 1)
		}
		if err := c.note(object, err); err != nil {
			return err
		}
	}
	return nil
}
