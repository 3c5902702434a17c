package schema

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema/protobuf"
)

// Session converts the records of one page or command, and limits its use of the registry. It may live long: failures
// are retried after RetryInterval. It is not safe for concurrent use.
type Session struct {
	ctx     context.Context
	schemas *Schemas
	known   map[schemaID]*compiled
	budget  budget
	index   []int // reused for each record
}

// Session returns a new session, whose waits end when ctx is done.
func (s *Schemas) Session(ctx context.Context) *Session {
	return &Session{ctx: ctx, schemas: s, known: map[schemaID]*compiled{}}
}

// schema returns a schema from the session, from the shared cache, or from the registry. A session keeps using the copy
// that it has, whatever its age.
func (s *Session) schema(id schemaID, class idClass) (*compiled, error) {
	if c := s.known[id]; c != nil {
		return c, nil
	}
	c, err := s.cachedOrLoaded(id, class)
	if err != nil {
		return nil, err
	}
	keep(s.known, id, c)
	return c, nil
}

// cachedOrLoaded loads a schema unless the cache has a recent copy. An old copy remains in use if the registry cannot
// be asked.
func (s *Session) cachedOrLoaded(id schemaID, class idClass) (*compiled, error) {
	cached := s.schemas.cache.get(id)
	if cached != nil && time.Since(cached.fetched) < cachedAgeMax {
		return cached, nil
	}
	fresh, err := s.budget.load(s.ctx, s.schemas.cache, id, class)
	if err == nil {
		return fresh, nil
	}
	cannotAsk := errors.Is(err, ErrUnavailable) || errors.Is(err, errSkipped)
	if cached != nil && cannotAsk {
		return cached, nil
	}
	return nil, err
}

// Decode appends data to dst as compact JSON, with fields in the order of the schema. It returns ErrPlain, without
// allocating, if no schema applies. Any other error is a reason to show to the user. After an error it returns dst.
func (s *Session) Decode(dst []byte, p Part, data []byte) ([]byte, Ref, error) {
	if s == nil || s.schemas == nil || data == nil {
		return dst, Ref{}, ErrPlain
	}
	f, found := readFrame(p, data)
	if !found || !f.id.possible() || s.schemas.cache == nil {
		return s.schemas.decodeLocal(dst, p, data)
	}
	c, err := s.schema(f.id, classOf(f.id, p.Key, len(data)))
	if err != nil {
		return dst, f.id.ref(), err
	}
	var out []byte
	ref := c.ref
	switch {
	case c.avro != nil:
		out, err = c.avro.decodeBody(dst, f.body, c.bytes)
		ref.Name = c.avro.nameOf(f.body)
	case c.proto != nil:
		out, ref.Message, err = s.decodeProtobuf(dst, c.proto, f)
	default:
		out, err = appendJSONRecord(dst, f.body)
	}
	if err != nil {
		return dst, ref, ref.mismatch(err)
	}
	return out, ref, nil
}

func appendCompact(dst, text []byte) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	err := json.Compact(out, text)
	return out.Bytes(), err
}

func (s *Session) decodeProtobuf(dst []byte, files *protobuf.Files, f frame) (out []byte, message string, err error) {
	if s.index, f.body, err = f.message(s.index[:0]); err != nil {
		return nil, "", err
	}
	m, err := files.ByIndex(s.index)
	if err != nil {
		return nil, "", err
	}
	out, err = m.AppendJSON(dst, f.body)
	return out, m.Name(), err
}

// Lookup returns the schema for new records: the latest version of the subject TOPIC-key or TOPIC-value, or else the
// local message type. A registry that cannot be asked is an error, because the topic may have a schema.
func (s *Session) Lookup(p Part) (ref Ref, found bool, err error) {
	if s == nil || s.schemas == nil {
		return Ref{}, false, nil
	}
	name := s.schemas.messageType(p)
	c, err := s.latest(subject{topic: p.Topic, key: p.Key})
	switch {
	case err != nil:
		return Ref{}, false, err
	case c == nil && name == "":
		return Ref{}, false, nil
	case c == nil:
		_, ref, err = s.schemas.localMessage(name)
		return ref, err == nil, err
	case c.proto == nil:
		return c.ref, true, nil
	}
	m, err := c.message(name)
	if err != nil {
		return Ref{}, false, err
	}
	ref = c.ref
	ref.Message = m.Name()
	return ref, true, nil
}

// latest returns the latest schema of a subject, or nil if there is no such subject.
func (s *Session) latest(of subject) (*compiled, error) {
	cache := s.schemas.cache
	if cache == nil {
		return nil, nil
	}
	var latest sr.SubjectSchema
	s.budget.renew()
	err := s.budget.spend(s.ctx, func(ctx context.Context) (err error) {
		if latest, err = cache.registry.client.SchemaByVersion(ctx, of.String(), -1); err != nil {
			return classifySubject(err)
		}
		return nil
	})
	id := schemaID{number: uint32(latest.ID), subject: of}
	switch {
	case errors.Is(err, ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("subject %v: %w", of, err)
	case !id.possible():
		return nil, fmt.Errorf("subject %v: the response of the schema registry has no valid id", of)
	}
	// If the registry was reset, the id stands for another schema now. Records in the old one would be unreadable.
	if c := cache.get(id); c != nil && c.text != latest.Schema.Schema {
		cache.forget(id)
	}
	delete(s.known, id)
	return s.schema(id, repeatedID)
}

// message returns a message type of a Protobuf schema. The default is the first.
func (c *compiled) message(name string) (m *protobuf.Message, err error) {
	if name == "" {
		m, err = c.proto.ByIndex([]int{0})
	} else {
		m, err = c.proto.ByName(name)
	}
	if err != nil {
		return nil, fmt.Errorf("%v: %w", c.ref, err)
	}
	// An index cannot refer to a type of an imported file.
	if own, err := c.proto.ByIndex(m.Index()); err != nil || own.Name() != m.Name() {
		return nil, fmt.Errorf("%v imports the message type %s, but does not define it", c.ref, m.Name())
	}
	return m, nil
}

// Encode converts JSON to a key or value. It accepts what Decode returns, without loss. An error that wraps ErrMismatch
// names the wrong field. The result starts with the schema id, unless ref is a local type or has a GUID. In the latter
// case the record must keep its IDHeader.
func (s *Session) Encode(ref Ref, text []byte) ([]byte, error) { return s.encode(ref, text, nil) }

// encode is like Encode, but accepts the invalid values of was, the record that text replaces, if there is one.
func (s *Session) encode(ref Ref, text, was []byte) (out []byte, err error) {
	out = []byte{} // an empty message is not a tombstone
	if ref.ID == 0 && ref.GUID == "" {
		m, _, err := s.schemas.localMessage(ref.Message)
		if err != nil {
			return nil, err
		}
		return ref.encoded(m.AppendBinary(out, text))
	}
	if !s.schemas.HasRegistry() {
		return nil, fmt.Errorf("%v requires a schema registry", ref)
	}
	id := schemaID{number: uint32(ref.ID), subject: ref.subject}
	copy(id.guid[:], parseUUID(ref.GUID))
	c, err := s.schema(id, repeatedID)
	if err != nil {
		return nil, err
	}
	if ref.GUID == "" {
		out = binary.BigEndian.AppendUint32(append(out, 0), id.number)
	}
	switch {
	case c.avro != nil:
		var odd []string
		if was != nil {
			odd = c.avro.oddValues(ref.body(was))
		}
		return ref.encoded(c.avro.encodeBody(out, text, odd))
	case c.json != nil:
		v, err := c.json.validator(s.ctx)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", ref, err)
		}
		return ref.encoded(v.appendRecord(out, text))
	}
	m, err := c.message(ref.Message)
	if err != nil {
		return nil, err
	}
	if ref.GUID == "" {
		out = appendIndex(out, m.Index())
	}
	return ref.encoded(m.AppendBinary(out, text))
}

func (r Ref) encoded(data []byte, err error) ([]byte, error) {
	if err != nil {
		return nil, r.mismatch(err)
	}
	return data, nil
}
