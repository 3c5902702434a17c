package registry

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema"
)

// This file keeps Avro schemas readable for the clients of all languages, although Java's parser accepts more.

// makePortable replaces the text of an offer that only Java can parse. It leaves a text that the subject already has,
// so that its id stays the same.
func (c *call) makePortable(o *offer) error {
	source := o.source
	if !o.isAvro() || o.isImport() {
		return nil
	}
	portable, invalid, err := compute(c.ctx, c.Registry, func() (*schema.Source, error) {
		return source.Portable(), nil
	})
	if invalid != nil {
		return invalidSchema(invalid)
	}
	if portable == nil || err != nil {
		return err
	}
	known, err := c.findIn(c.index.versions(c.subject, everything), o)
	if known != nil || err != nil {
		return err
	}
	o.source = portable
	o.Schema = portable.Text()
	o.prints, err = c.fingerprint(&o.content, o.source)
	return err
}

// latestAvro returns the text of the subject's latest version, or "" unless both it and the offer are Avro.
func (c *call) latestAvro(o *offer) (string, error) {
	v := find(c.index.versions(c.subject, onlyLive), latest)
	if v == nil || !o.isAvro() {
		return "", nil
	}
	s, err := c.load(c.ctx, v)
	if err != nil || !s.isAvro() {
		return "", err
	}
	return s.Schema, nil
}

func (c *content) isAvro() bool {
	kind, known := schemaTypes[c.Type]
	return known && kind == sr.TypeAvro
}

// dropAvroComments removes the comments of an Avro schema that an import or a move has stored, and reports whether
// there were any. A text that is invalid in other ways too is served unchanged.
func (c *content) dropAvroComments() bool {
	if !c.isAvro() {
		return false
	}
	plain := schema.WithoutAvroComments(c.Schema)
	if plain == c.Schema || !json.Valid([]byte(plain)) {
		return false
	}
	c.Schema = plain
	return true
}
