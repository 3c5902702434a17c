package registry

import (
	"cmp"
	"slices"
	"sync/atomic"

	"ottla/internal/schema/protobuf"
)

// This file serves applications that look up a .proto file which a build has registered. They have only its compiled
// form, in which a nested message that follows a map field has another message index.

// shiftWarnings records which warnings about a version were logged. Clients repeat their requests at each startup.
type shiftWarnings struct{ atRegistration, atLookup atomic.Bool }

// findCompiled returns the newest of the versions of which the offer is a compiled form, or nil. It prefers one with
// the sender's message indexes. Another still serves the records of top-level messages, so it is returned with a
// warning.
func (c *call) findCompiled(versions []*version, o *offer) (*version, error) {
	if o.Type != "PROTOBUF" {
		return nil, nil
	}
	var shifted *version
	sketch := o.sketch()
	for _, v := range slices.Backward(versions) {
		if v.sketch != sketch {
			continue
		}
		served, err := c.servedPrints(v)
		if err != nil {
			return nil, err
		}
		for _, p := range served {
			if !p.admits(o.prints) || !o.isCompiledFrom(p) {
				continue
			}
			if p.Compiled.Indexes == o.prints.Compiled.Indexes {
				return v, nil
			}
			shifted = cmp.Or(shifted, v)
		}
	}
	if shifted != nil && !shifted.warned.atLookup.Swap(true) {
		c.logger.Warn("a lookup matches a Protobuf schema only with shifted message indexes, so the client's records of nested messages are read as other types; declare nested messages before maps",
			"subject", c.subject, "version", shifted.number, "id", shifted.id)
	}
	return shifted, nil
}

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
	name, _, err := compute(c.ctx, c.Registry, func() (string, error) { return protobuf.TypeAfterMap(text), nil })
	return name, err
}

// warnOfTypeAfterMap logs a result of typeAfterMap, for the version as which the file is registered.
func (c *call) warnOfTypeAfterMap(number int32, name string) {
	if name == "" {
		return
	}
	if v := c.index.version(c.subject, number); v != nil && v.warned.atRegistration.Swap(true) {
		return
	}
	c.logger.Warn("a Protobuf schema has a nested message after a map field, so serializers that look it up write shifted message indexes; declare nested messages before maps",
		"subject", c.subject, "version", number, "type", name)
}
