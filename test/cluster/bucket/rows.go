package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

const (
	// databaseFormat is the format of a head at level 2 that names a database. All other rules are those of format 2.
	databaseFormat = 3
	// rowBytesMax is the size of the largest commit that may be a row.
	rowBytesMax = 4 << 20
	// findTriesMax limits the attempts to read a tail that keeps switching.
	findTriesMax = 5
)

var logID = regexp.MustCompile(`^[0-9a-f]{32}$`)

// mark identifies a row of the database.
type mark struct{ Number, Epoch uint64 }

func (m mark) String() string { return fmt.Sprintf("row %d of epoch %d", m.Number, m.Epoch) }

type row struct {
	mark
	data []byte
}

// table returns the rows of a volume from a number on, in order, as of one moment.
type table func(ctx context.Context, log string, volume, from uint64) ([]row, error)

// validateDatabase checks the fields of format 3 in a head as it is stored.
func (h head) validateDatabase() error {
	switch {
	case h.Format < databaseFormat && (h.Database != "" || h.Row != mark{} || h.Missing != mark{}):
		return faultf("an object of format %d has fields of format 3", h.Format)
	case (h.Format == databaseFormat || h.Database != "") && !logID.MatchString(h.Database):
		return faultf("the log id %q is not 32 hexadecimal digits", h.Database)
	case h.Row.Epoch > h.Epoch, (h.Row.Number == 0) != (h.Row.Epoch == 0):
		return faultf("an object of epoch %d cannot include %s", h.Epoch, h.Row)
	case h.Missing != mark{} && (h.Missing.Number <= h.Row.Number || h.Missing.Epoch >= h.Epoch):
		return faultf("an object of epoch %d with %s cannot miss %s", h.Epoch, h.Row, h.Missing)
	}
	return nil
}

// followsInDatabase is the part of follows that concerns the log id and the row.
func (e entry) followsInDatabase(before entry) error {
	adjacent := e.n == before.n+1
	repeatsFence := adjacent && before.Fence && e.Row == before.Row && e.Database == before.Database
	switch {
	case adjacent && before.acceptsLoss && !e.Fence:
		return faultf("a commit follows an accepted loss, without a fence between them")
	case e.Missing != mark{} && e.Fence && adjacent && e.Missing != before.Missing:
		return faultf("a fence misses %s, but the previous object does not", e.Missing)
	case e.Missing != mark{} && !e.Fence && !repeatsFence:
		return faultf("a commit that misses %s must follow a fence, and repeat its row", e.Missing)
	case e.Database == before.Database:
		if e.Row != before.Row && (e.Row.Number <= before.Row.Number || (e.Fence && adjacent)) {
			return faultf("%s comes after %s, fence: %t", e.Row, before.Row, e.Fence)
		}
	case e.level == 3: // See followsAtLevel3.
	case e.Database == "":
		return faultf("the log has left its database")
	case e.Row != mark{}:
		return faultf("a new log id starts with %s", e.Row)
	case before.Database == "" && e.Fence && e.Owner == 0: // a move
	case before.Fence && before.Owner != 0 && !e.Fence && adjacent: // an accepted loss
	case before.Fence && before.Owner != 0 && e.Fence && e.n == before.n+2: // the same, after its object was deleted
	default:
		return faultf("log id %q comes after %q, and this is neither a move nor an accepted loss", e.Database, before.Database)
	}
	if e.level == 3 {
		return e.followsAtLevel3(before)
	}
	return nil
}

// noteLoss records what a commit of the current log id shows about lost rows. It is called in the order of the log.
func (c *volumeChecker) noteLoss(e entry, changes []byte) error {
	if e.Fence || e.Database != c.newest.Database {
		return nil
	}
	c.missing = e.Missing
	switch {
	case e.Missing != mark{} && len(changes)+len(e.Parts) > 0:
		return faultf("a commit that misses %s has changes", e.Missing)
	case e.Missing == mark{} && e.Row != mark{} && e.Row.Epoch < e.Epoch:
		return faultf("a false bundle: it lacks the last rows up to %s", e.Row)
	}
	return nil
}

var errSwitched = errors.New("the log id has changed during the check")

// findEnd is findNewest, and also reads the rows that follow the log. It starts again if the tail has switched.
func (c *volumeChecker) findEnd(ctx context.Context) (err error) {
	for range findTriesMax {
		c.positions = nil
		if err = c.findEndOnce(ctx); !errors.Is(err, errSwitched) {
			break
		}
	}
	return err
}

// findEndOnce reads the rows first, and then lists the log again, because the owner deletes rows once they are in it.
func (c *volumeChecker) findEndOnce(ctx context.Context) error {
	if err := c.findNewest(ctx); err != nil || c.newest.Database == "" {
		return err
	}
	if c.table == nil {
		return errors.New("the newest commits are in a database; give its URL as -log")
	}
	id := c.newest.Database
	rows, err := c.table(ctx, id, c.number, 0)
	if err != nil {
		return err
	}
	c.positions = nil
	if c.last > 0 { // An unfinished split is judged by one listing.
		err = c.findNewest(ctx)
	}
	switch {
	case err != nil || c.last == 0:
		return err
	case c.newest.Database != id:
		return errSwitched
	case len(rows) > 0 && rows[len(rows)-1].Number < c.newest.Row.Number: // The log may have overtaken them.
		later, err := c.table(ctx, id, c.number, c.newest.Row.Number)
		if err != nil {
			return err
		}
		if len(later) > 0 {
			rows = []row{{mark: c.newest.Row}}
		}
	}
	c.rows = rows
	return nil
}

// checkRows checks the volume's rows, and applies those that follow the log.
func (c *volumeChecker) checkRows() error {
	if c.newest.Database == "" || c.last == 0 {
		return nil
	}
	where := fmt.Sprintf("the rows of %s", c)
	start := slices.IndexFunc(c.rows, func(r row) bool { return r.mark == c.newest.Row })
	if start < 0 {
		c.broken = true
		return c.note(where, faultf("the log ends with %s, which the database does not have", c.newest.Row))
	}
	first := c.rows[0]
	if c.newest.Server != (tailServer{}) && (first.Number == 0 || (first.Number == 1 && len(first.data) > 0)) {
		_ = c.note(where, faultf("the sequence starts with %s, and %d bytes; want row 1 without data", first.mark, len(first.data)))
	}
	for i := 1; i < len(c.rows); i++ {
		err := c.rows[i].follows(c.rows[i-1], c.newest.Epoch)
		if err == nil && i > start {
			err = c.applyChanges(c.rows[i].data)
			c.rowsApplied++
		}
		if err != nil {
			c.broken = true
			return c.note(fmt.Sprintf("%s: %s", where, c.rows[i].mark), err)
		}
	}
	if c.missing != (mark{}) && !slices.ContainsFunc(c.rows, func(r row) bool { return r.mark == c.missing }) {
		_ = c.note(where, faultf("the log misses %s, which the database does not have", c.missing))
	}
	for _, b := range c.brokers { // They were read before the rows.
		if seen := b.Rows[c.newest.Database][c.number]; seen.Number > c.rows[len(c.rows)-1].Number {
			_ = c.note(where, faultf("broker %d has committed %s, which the database does not have", b.ID, mark(seen)))
		}
	}
	return nil
}

// follows checks that r is a valid successor of a row, in a volume whose log ends with the given epoch.
func (r row) follows(before row, epoch uint64) error {
	switch {
	case r.Number != before.Number+1 || r.Epoch < max(before.Epoch, 1):
		return faultf("the previous row is %s", before.mark)
	case r.Epoch > epoch:
		return faultf("the log ends with epoch %d", epoch)
	case r.Epoch > before.Epoch && len(r.data) > 0:
		return faultf("the first row of an epoch is not a fence")
	case len(r.data) > rowBytesMax:
		return faultf("the row has %d bytes", len(r.data))
	}
	return nil
}
