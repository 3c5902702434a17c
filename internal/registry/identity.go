package registry

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema"
)

// This file finds a schema that is already registered. It compares parsed schemas, because every registry and every
// client formats them in its own way. Parsing is slow, so a search parses only the versions whose sketch matches.

// prints identify the content of a version.
type prints struct {
	schema.Identity
	references, metadata uint64 // 0 if there are none
}

func hash(value any) uint64 {
	sum := sha256.Sum256(encode(value))
	return binary.BigEndian.Uint64(sum[:])
}

func (c *content) referencesHash() uint64 {
	if len(c.References) == 0 {
		return 0
	}
	return hash(slices.SortedFunc(slices.Values(c.References), func(a, b sr.SchemaReference) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Subject, b.Subject), a.Version-b.Version)
	}))
}

// sketch returns a cheap hash, which is the same for any two contents that findIn or findAnywhere would match.
func (c *content) sketch() uint64 {
	return schema.Sketch(schemaTypes[c.Type], c.Schema) ^ c.referencesHash()
}

func (p *prints) sameContent(other *prints) bool {
	return p.Exact == other.Exact && p.references == other.references && p.metadata == other.metadata
}

// admits reports whether the references and the metadata of a version match those of an offer. An offer without
// metadata matches any, because serializers do not know the metadata that people add.
func (p *prints) admits(offered *prints) bool {
	return p.references == offered.references && (p.metadata == offered.metadata || offered.metadata == 0)
}

// resolve returns a schema with its references. An apiError means that they are invalid.
func (c *call) resolve(of *content) (*schema.Source, error) {
	main, err := of.plain()
	if err != nil {
		return nil, err
	}
	bytes := len(of.Schema) + len(of.Metadata)
	if err := c.admit(bytes); err != nil {
		return nil, err
	}
	// Resolve reports all errors alike. This keeps those that are the registry's, and do not make the schema invalid.
	var unreadable error
	get := func(subject string, number int) (sr.Schema, error) {
		v := c.index.version(subject, int32(number))
		if v == nil {
			return sr.Schema{}, errors.New("a version that it references does not exist")
		}
		bytes += int(v.bytes)
		unreadable = c.admit(bytes)
		if unreadable != nil {
			return sr.Schema{}, unreadable
		}
		var s *stored
		s, unreadable = c.load(c.ctx, v)
		if unreadable != nil {
			return sr.Schema{}, unreadable
		}
		return s.plain()
	}
	source, err := schema.Resolver{Get: get, ReferencesMax: referencesMax, BytesMax: sourceBytesMax}.Resolve(main)
	if err != nil {
		return nil, cmp.Or(unreadable, invalidSchema(err))
	}
	return source, nil
}

func invalidSchema(reason error) error { return fail(codeInvalidSchema, "Invalid schema: %v", reason) }

// fingerprint returns the prints of a schema. If source is nil, they are those of its text.
func (c *call) fingerprint(of *content, source *schema.Source) (*prints, error) {
	p := &prints{references: of.referencesHash()}
	var invalid, err error
	if source != nil {
		p.Identity, invalid, err = compute(c.ctx, c.Registry, func() (schema.Identity, error) {
			return source.Identity(c.ctx)
		})
	}
	if source == nil || invalid != nil {
		sum := sha256.Sum256([]byte(of.Type + " " + of.Schema))
		all := schema.Fingerprint(sum[:])
		p.Identity = schema.Identity{Exact: all, Sorted: all, Bare: all}
	}
	var metadata any
	if json.Unmarshal(of.Metadata, &metadata) == nil && withoutBlanks(metadata) != nil {
		p.metadata = hash(metadata)
	}
	return p, err
}

// printsOf returns the prints of a version.
func (c *call) printsOf(v *version) (*prints, error) {
	if p := v.prints.Load(); p != nil {
		return p, nil
	}
	s, err := c.load(c.ctx, v)
	if err != nil {
		return nil, err
	}
	source, err := c.resolve(&s.content)
	if err != nil && !errors.As(err, new(*apiError)) {
		return nil, err
	}
	p, err := c.fingerprint(&s.content, source)
	if err == nil {
		v.prints.Store(p)
	}
	return p, err
}

// findIn returns the newest of the versions that is the offered schema, or nil. It prefers an exact match. The
// sender's message indexes select the same types in the result.
func (c *call) findIn(versions []*version, o *offer) (similar *version, err error) {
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
			if !p.admits(o.prints) {
				continue
			}
			switch {
			case p.Exact == o.prints.Exact:
				return v, nil
			case o.normalize && p.Sorted == o.prints.Sorted, o.wasDescriptor && p.Bare == o.prints.Bare:
				similar = cmp.Or(similar, v)
			}
		}
	}
	return similar, nil
}

// findAnywhere returns a version of any subject that has the offered content, or nil. It prefers the lowest id.
func (c *call) findAnywhere(o *offer) (*version, error) {
	for _, id := range c.index.idsWithSketch(o.sketch()) {
		if v, same, err := c.holder(id, o.prints); same || err != nil {
			return v, err
		}
	}
	return nil, nil
}

// holder returns the version whose schema is served for an id, or nil, and reports whether it has the given content.
func (c *call) holder(id int32, p *prints) (v *version, same bool, err error) {
	v, err = c.holderOf(id)
	if v == nil || err != nil {
		return nil, false, err
	}
	own, err := c.printsOf(v)
	return v, err == nil && own.sameContent(p), err
}
