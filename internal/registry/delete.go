package registry

import (
	"slices"

	"ottla/internal/protocol/batch"
)

// A soft deletion hides a version, but its id still finds the schema. Only a version that was soft-deleted can be
// deleted permanently.

func (c *call) deleteVersion() (any, error) {
	unlock, err := c.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	permanent := c.flag("permanent")
	among := everything
	if number, _ := c.versionNumber(); number == latest && !permanent { // byVersion reports an invalid number.
		among = onlyLive
	}
	v, err := c.byVersion(among)
	switch {
	case err != nil:
		return nil, err
	case permanent && !v.deleted.Load():
		return nil, fail(codeVersionNotSoftDeleted, "Version %d of the subject '%s' must be soft-deleted before it is deleted permanently.", v.number, v.subject)
	case !permanent && v.deleted.Load():
		return nil, fail(codeVersionSoftDeleted, "Version %d of the subject '%s' was soft-deleted. Set permanent=true to delete it permanently.", v.number, v.subject)
	}
	if err := c.checkDeletion([]*version{v}, permanent); err != nil {
		return nil, err
	}
	// The pin comes first, because a deletion changes which record of the id is the first; see ids.go.
	if err := c.pin([]int32{v.id}); err != nil {
		return nil, err
	}
	if permanent {
		return v.number, c.write(c.removal([]*version{v})...)
	}
	s, err := c.load(c.ctx, v)
	if err != nil {
		return nil, err
	}
	deleted := place{Subject: v.subject, Version: v.number, ID: v.id, Deleted: true}
	value := joined(deleted, s.verbatim().fields)
	return v.number, c.write(batch.Record{Key: keyOf(typeSchema, v.subject, v.number), Value: value})
}

func (c *call) deleteSubject() (any, error) {
	unlock, err := c.lock()
	if err != nil {
		return nil, err
	}
	defer unlock()
	all, err := c.subjectVersions(everything)
	permanent := c.flag("permanent")
	live := c.index.versions(c.subject, onlyLive)
	switch {
	case err != nil:
		return nil, err
	case permanent && len(live) > 0:
		return nil, fail(codeSubjectNotSoftDeleted,
			"The subject '%s' must be soft-deleted before it is deleted permanently.", c.subject)
	case !permanent && len(live) == 0:
		return nil, fail(codeSubjectSoftDeleted,
			"The subject '%s' was soft-deleted. Set permanent=true to delete it permanently.", c.subject)
	}
	if err := c.checkDeletion(all, permanent); err != nil {
		return nil, err
	}
	if !permanent {
		value := encode(subjectVersion{c.subject, find(all, latest).number})
		return numbersOf(live), c.write(batch.Record{Key: keyOf(typeDeleteSubject, c.subject, 0), Value: value})
	}
	if err := c.pin(idsOf(all)); err != nil { // As in deleteVersion, this precedes the tombstones.
		return nil, err
	}
	records := slices.Concat(c.removal(all), c.settingRemoval(typeConfig), c.settingRemoval(typeMode))
	return numbersOf(all), c.write(records...)
}

// checkDeletion refuses to delete versions that others reference. A soft-deleted schema still decodes old records, so
// it keeps its references from being deleted permanently. Their numbers could otherwise be reused for other schemas.
func (c *call) checkDeletion(versions []*version, permanent bool) error {
	if err := c.checkWritable(); err != nil {
		return err
	}
	for _, v := range c.index.referrers(versions) {
		if !permanent && v.deleted.Load() { // A soft-deleted referrer blocks only a permanent deletion.
			continue
		}
		if c.sees(v.subject) {
			return fail(codeReferenced, "One or more references exist to the schema, such as in version %d of the subject '%s'. Delete that first.", v.number, v.subject)
		}
		return fail(codeReferenced, "One or more references exist to the schema, in a subject that you may not see.")
	}
	return nil
}

// removal returns the records that delete versions permanently.
func (c *call) removal(versions []*version) []batch.Record {
	_, highest := c.index.totals()
	records := []batch.Record{highestIDRecord(highest)}
	for _, v := range versions {
		records = append(records, tombstones(keyOf(typeSchema, v.subject, v.number), v.extra().keys)...)
	}
	return append(records, c.textRemoval(versions)...)
}
