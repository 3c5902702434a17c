package registry

import (
	"regexp"
	"strings"

	"ottla/internal/protocol/batch"
)

// Ottla assigns no GUIDs, but an import may bring that of another registry, which records may have in a header.

var guidPattern = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// withGUID adds a GUID, unless it is empty, to the fields of a schema.
func withGUID(fields []byte, guid string) []byte {
	if guid == "" {
		return fields
	}
	return joined(map[string]string{"guid": guid}, fields)
}

// checkGUID checks the GUID of an import, and converts it to lower case. The caller must hold the lock.
func (c *call) checkGUID(o *offer) error {
	o.GUID = strings.ToLower(o.GUID)
	if o.GUID == "" {
		return nil
	} else if !guidPattern.MatchString(o.GUID) {
		return fail(codeInvalidSchema, "The GUID %.50q is invalid.", o.GUID)
	}
	id, taken := c.index.idOfGUID(o.GUID)
	if !taken || id == *o.ID {
		return nil
	}
	holder, same, err := c.holder(id, o.prints)
	if err == nil && holder != nil && !same {
		return fail(codeNotPermitted, "The GUID %s already belongs to another schema.", o.GUID)
	}
	return err
}

// addGUID completes a version that was imported without its GUID, and returns the GUID that the version then has. The
// caller must hold the lock.
func (c *call) addGUID(v *version, guid string) (string, error) {
	if own := v.extra().guid; own != "" || guid == "" {
		return own, nil
	}
	if err := c.pin([]int32{v.id}); err != nil { // Writing the version again changes the order of its id's records.
		return "", err
	}
	s, err := c.load(c.ctx, v)
	if err != nil {
		return "", err
	}
	value := joined(v.place(), withGUID(s.verbatim().fields, guid))
	if len(value) > valueBytesMax {
		return "", errTooLarge
	}
	return guid, c.write(batch.Record{Key: keyOf(typeSchema, v.subject, v.number), Value: value})
}
