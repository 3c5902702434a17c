package registry

import (
	"slices"
	"sync/atomic"

	"ottla/internal/schema/protobuf"
)

// A Protobuf record identifies its type by message indexes: the position of the message in its file, and of a nested
// message in its parent. The compiler adds a hidden nested message for each map field. So a nested message that follows
// a map field has another index in the compiled file than in the .proto text: its index is shifted.
//
// This file serves applications that have only the compiled form, and look up a text that a build has registered. It
// also warns of shifted indexes. identity.go explains prints and sketches.

// shiftWarnings records which warnings about a version were logged, so that each is logged once, although clients
// repeat their requests at each startup.
type shiftWarnings struct{ atRegistration, atLookup atomic.Bool }

// findCompiled returns the newest of the versions of which the offer is a compiled form, or nil. It prefers a version
// with the sender's message indexes. One with shifted indexes still serves the records of top-level messages, so it is
// the fallback, with a warning.
func (c *call) findCompiled(versions []*version, o *offer) (*version, error) {
	if o.Type != "PROTOBUF" {
		return nil, nil
	}
	var shifted *version
	sketch := o.sketch()
	for _, v := range slices.Backward(versions) {
		if v.sketch != sketch { // The cheap hash rules out a match without parsing the version.
			continue
		}
		served, err := c.servedPrints(v) // those of its own text, and of its id's text if that differs
		if err != nil {
			return nil, err
		}
		for _, p := range served {
			sameReferencesAndMetadata := p.admits(o.prints)
			if !sameReferencesAndMetadata || !o.isCompiledFrom(p) {
				continue
			}
			if p.Compiled.Indexes == o.prints.Compiled.Indexes {
				return v, nil
			}
			if shifted == nil { // The first match is the newest.
				shifted = v
			}
		}
	}
	if shifted != nil {
		c.warnOfShiftedLookup(shifted)
	}
	return shifted, nil
}

func (c *call) warnOfShiftedLookup(v *version) {
	alreadyWarned := v.warned.atLookup.Swap(true)
	if alreadyWarned {
		return
	}
	c.logger.Warn("a lookup matches a Protobuf schema only with shifted message indexes, so the client's records of nested messages are read as other types; declare nested messages before maps",
		"subject", c.subject, "version", v.number, "id", v.id)
}

// isCompiledFrom reports whether the offer is a compiled form of the schema with the prints p. It compares the print of
// the form in which the offer was sent.
func (o *offer) isCompiledFrom(p *prints) bool {
	offered := &o.prints.Compiled
	switch {
	case offered.Indexes == [16]byte{}: // The offer cannot be parsed.
		return false
	case o.wasDescriptor:
		return offered.Descriptor == p.Compiled.Descriptor
	case o.normalize:
		return offered.Normalized == p.Compiled.Normalized
	}
	return offered.Text == p.Compiled.Text
}

// typeAfterMap returns a nested message of the offered file that follows a map field, or "".
func (c *call) typeAfterMap(o *offer) (string, error) {
	if o.Type != "PROTOBUF" || o.wasDescriptor {
		return "", nil
	}
	text := o.sent
	// The dropped result could only be a panic of the parser. It costs the warning, and must not fail the registration.
	name, _, err := compute(c.ctx, c.Registry, func() (string, error) { return protobuf.TypeAfterMap(text), nil })
	return name, err
}

// warnOfTypeAfterMap logs a result of typeAfterMap, for the version as which the file is registered.
func (c *call) warnOfTypeAfterMap(number int32, name string) {
	if name == "" {
		return
	}
	// The index may lack a version that was just written; see call.write. The warning is then logged regardless.
	if v := c.index.version(c.subject, number); v != nil {
		alreadyWarned := v.warned.atRegistration.Swap(true)
		if alreadyWarned {
			return
		}
	}
	c.logger.Warn("a Protobuf schema has a nested message after a map field, so serializers that look it up write shifted message indexes; declare nested messages before maps",
		"subject", c.subject, "version", number, "type", name)
}
