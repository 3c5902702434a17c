package registry

import (
	"context"
	"errors"
	"slices"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/schema/protobuf"
)

// An id stands for the text of its first record, and a new version with that id repeats the text. A topic that another
// registry or Ottla 0.6 has written can have more texts under one id. Deletions and compaction change which of them
// comes first, so a pin, which is a record with a copy of the first text, makes the choice durable.
//
// A version with another text keeps that text. If it is even another schema, the version is displaced: its id must not
// reach a producer, because consumers would decode the records with the wrong schema.

const (
	// settleTimeMax limits the time that a request spends on ids that it does not need, and settlePause is the wait
	// after an attempt that did not finish.
	settleTimeMax = 2 * time.Second
	settlePause   = 10 * time.Second
	// pinBatchBytes is the size from which a batch of pins takes no more.
	pinBatchBytes = 32 << 10
)

// holderOf returns the version or the pin whose text an id stands for, or nil if no version has the id.
func (c *call) holderOf(id int32) (*version, error) {
	holder := c.index.holder(id)
	if holder == nil || !c.index.isOverwritten(holder) {
		return holder, nil
	}
	_, err := c.load(c.ctx, holder)
	if errors.Is(err, ErrGone) {
		c.index.forgetOverwritten(holder)
		return c.index.holder(id), nil
	}
	return holder, err
}

// detectDisplaced reports whether the id of a version stands for another schema. It logs each such version once.
func (c *call) detectDisplaced(v *version) (bool, error) {
	holder, err := c.holderOf(v.id)
	if err != nil || holder == nil || holder.text == v.text {
		return false, err
	}
	if holder.sketch == v.sketch {
		same, err := c.areEquivalent(holder, v)
		if err != nil || same {
			return false, err
		}
	}
	alreadyReported := v.reported.Swap(true)
	if !alreadyReported {
		c.logger.Warn("two different schemas have the same id; the id keeps the first, so register the other again",
			"id", v.id, "subject", v.subject, "version", v.number, "first_subject", holder.subject)
	}
	return true, nil
}

func (c *call) areEquivalent(a, b *version) (bool, error) {
	first, err := c.printsOf(a)
	if err != nil {
		return false, err
	}
	second, err := c.printsOf(b)
	if err != nil {
		return false, err
	}
	if first.references != second.references {
		return false, nil
	}
	if first.Sorted == second.Sorted {
		return true, nil
	}
	// Ottla 0.6 has compared files that are now too large to parse.
	one, err := c.load(c.ctx, a)
	if err != nil {
		return false, err
	}
	other, err := c.load(c.ctx, b)
	if err != nil {
		return false, err
	}
	return one.Type == "PROTOBUF" && other.Type == "PROTOBUF" && protobuf.SameTokens(one.Schema, other.Schema), nil
}

// servedPrints returns the prints of the texts that clients get for a version: its own, and that of its id if it
// differs. Both have the same message indexes. A displaced version has none, so that nothing matches it.
func (c *call) servedPrints(v *version) ([]*prints, error) {
	displaced, err := c.detectDisplaced(v)
	if err != nil || displaced {
		return nil, err
	}
	own, err := c.printsOf(v)
	if err != nil {
		return nil, err
	}
	holder := c.index.holder(v.id)
	if holder == nil || holder.text == v.text {
		return []*prints{own}, nil
	}
	ofID, err := c.printsOf(holder)
	if err != nil {
		return nil, err
	}
	return []*prints{own, ofID}, nil
}

// refuseDisplaced returns an error if a version is displaced.
func (c *call) refuseDisplaced(v *version) error {
	displaced, err := c.detectDisplaced(v)
	if !displaced {
		return err
	}
	return fail(codeNotPermitted, "Version %d of the subject '%s' has the id %d, which belongs to another schema. Read it by its number with deleted=true, and register it again to give it a new id.", v.number, v.subject, v.id)
}

// settleIDs pins and checks the ids that have several texts. A failure must not fail the request, which may be a read.
// A later one tries again, and a deletion writes the pins that it depends on.
func (c *call) settleIDs(writable bool) {
	mustCheck, mustPin := c.index.hasOpenIDs()
	mustPin = mustPin && writable
	if !mustCheck && !mustPin {
		return
	}
	if !c.settling.TryLock() {
		return
	}
	defer c.settling.Unlock()
	if time.Now().Before(c.settleAfter) {
		return
	}
	whole := c.ctx
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithTimeout(whole, settleTimeMax)
	defer func() {
		cancel()
		// The pins are no change by the request; see Result.Proven.
		c.ctx = whole
		c.proven = false
	}()
	unchecked, unpinned := c.index.openIDs()
	var err error
	if mustPin {
		err = c.locked(func() error { return c.pin(unpinned) })
	}
	checkErr := c.reportDisplaced(unchecked)
	if err := errors.Join(err, checkErr); err != nil {
		c.logger.Info("the schema registry has not finished with the ids that have several texts; will retry", "error", err)
		c.settleAfter = time.Now().Add(settlePause)
	}
}

func (c *call) reportDisplaced(ids []int32) error {
	for _, id := range ids {
		for _, v := range c.index.uses(id) {
			if _, err := c.detectDisplaced(v); err != nil {
				return err
			}
		}
		c.index.markChecked(id)
	}
	return nil
}

// pin writes the pins that are missing for the ids, which must be distinct. The caller must hold the lock.
func (c *call) pin(ids []int32) error {
	var records []batch.Record
	bytes := 0
	for _, id := range ids {
		if !c.index.needsPin(id) {
			continue
		}
		holder, s, err := c.textOf(id)
		if err != nil {
			return err
		}
		value := joined(pinValue{holder.supplier(), id}, s.fields)
		records = append(records, batch.Record{Key: pinKey(id), Value: value})
		bytes += len(value)
		if bytes < pinBatchBytes {
			continue
		}
		if err := c.write(records...); err != nil {
			return err
		}
		records = nil
		bytes = 0
	}
	if len(records) == 0 {
		return nil
	}
	return c.write(records...)
}

// textOf returns the holder of an id that is in use, and its schema as the log has it. The caller must hold the lock.
func (c *call) textOf(id int32) (*version, *stored, error) {
	holder, err := c.holderOf(id)
	if err != nil {
		return nil, nil, err
	}
	s, err := c.load(c.ctx, holder)
	if err != nil {
		return nil, nil, err
	}
	return holder, s.verbatim(), nil
}

func idsOf(versions []*version) (ids []int32) {
	for _, v := range versions {
		ids = append(ids, v.id)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// versionRecords returns the records of a new version. If its id is in use, it gets the text of that id, because
// Confluent's registry ignores a record with another one. The caller must hold the lock.
func (c *call) versionRecords(at place, offered content, guid string) (records []batch.Record, _ error) {
	name := reference{at.Subject, at.Version}
	supplier := at.Subject
	if c.index.holder(at.ID) != nil {
		holder, s, err := c.textOf(at.ID)
		if err != nil {
			return nil, err
		}
		if s.Schema != offered.Schema && s.withoutComments() != s.Schema {
			supplier = holder.supplier()
		}
		offered.Schema = s.Schema
		offered.References = s.References
	} else if c.index.isPinned(at.ID) { // Another registry has deleted the versions, and left the pin.
		records = append(records, batch.Record{Key: pinKey(at.ID)})
	}
	if supplier != at.Subject {
		records = append(records, batch.Record{Key: supplierKey(name), Value: encode(supplierValue{supplier})})
	} else if c.index.hasSupplier(name) { // Likewise.
		records = append(records, batch.Record{Key: supplierKey(name)})
	}
	value := joined(at, withGUID(encode(offered), guid))
	return append(records, batch.Record{Key: keyOf(typeSchema, at.Subject, at.Version), Value: value}), nil
}

// textRemoval returns the tombstones of the pins and the suppliers that only the given versions of a subject need.
func (c *call) textRemoval(versions []*version) (records []batch.Record) {
	for _, v := range versions {
		if c.index.hasSupplier(v.name()) {
			records = append(records, batch.Record{Key: supplierKey(v.name())})
		}
	}
	remains := func(v *version) bool { return find(versions, v.number) != v }
	for _, id := range idsOf(versions) {
		if c.index.isPinned(id) && c.index.firstUse(id, remains) == nil {
			records = append(records, batch.Record{Key: pinKey(id)})
		}
	}
	return records
}
