package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/protocol/schemacall"
	"ottla/internal/schema"
)

// decodeNotesMax limits the undecodable keys and values that consume reports on stderr.
const decodeNotesMax = 10

// session returns a session for the records of a topic, or nil if the flags name no schemas and builtIn is nil.
func (f *schemaFlags) session(ctx context.Context, topic string, builtIn http.RoundTripper) (*schema.Session, error) {
	schemas, err := f.open(builtIn)
	if schemas == nil {
		return nil, err
	}
	session := schemas.Session(ctx)
	if schemas.HasRegistry() {
		return session, nil
	}
	for _, key := range []bool{false, true} {
		if _, found, err := session.Lookup(schema.Part{Topic: topic, Key: key}); found || err != nil {
			return session, err
		}
	}
	return nil, exit.Usagef("--proto-file needs the topic's message type: add --proto-type %s=MESSAGE", topic)
}

// partOf returns the key or the value of a record, with its name.
func partOf(r *kgo.Record, key bool) (part schema.Part, name string, data *[]byte) {
	part = schema.Part{Topic: r.Topic, Key: key, Headers: r.Headers}
	if key {
		return part, "key", &r.Key
	}
	return part, "value", &r.Value
}

// recordDecoder decodes the records that consume prints. Without a session, it decodes nothing.
type recordDecoder struct {
	session *schema.Session
	// findSession, if set, is called for the first record that seems to have a schema id. Other topics cost no request.
	findSession func() *schema.Session
	notes       io.Writer
	failures    int
}

// openDecoder prepares f.decoder, which works until ctx is cancelled.
func (f *consumeFlags) openDecoder(ctx context.Context, topic string, notes io.Writer) (err error) {
	var builtIn http.RoundTripper
	f.decoder.notes = notes
	if wanted := f.schemas.wantsBuiltIn() && !f.kcat; wanted && len(f.schemas.types) > 0 {
		if builtIn, err = f.builtInRegistry(ctx); err != nil {
			return err
		}
	} else if wanted {
		f.decoder.findSession = func() *schema.Session { return f.builtInSession(ctx) }
	}
	f.decoder.session, err = f.schemas.session(ctx, topic, builtIn)
	return err
}

// builtInSession returns nil if the cluster has no registry. If that is unknown, the session reports its own failures.
func (f *consumeFlags) builtInSession(ctx context.Context) *schema.Session {
	asking, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	// Unlike the client of the registry, this one soon leaves a seed that does not respond.
	client, err := f.Dial(kgo.WithContext(asking))
	if err != nil { // The same settings have worked for the consumer.
		return nil
	}
	defer client.Close()
	if offered, err := schemacall.Offered(asking, client); !offered && err == nil {
		return nil
	}
	transport, err := f.dialRegistry(ctx)
	if err != nil {
		return nil
	}
	return (*schema.Schemas).WithBuiltIn(nil, transport).Session(ctx)
}

// decode returns the JSON of a key or value and the name of its type, or else the reason why it is undecodable. Plain
// data has none of them.
func (d *recordDecoder) decode(r *kgo.Record, key bool) (text []byte, typeName, reason string) {
	part, name, data := partOf(r, key)
	if d.findSession != nil && schema.NamesSchema(part, *data) {
		d.session = d.findSession()
		d.findSession = nil
	}
	text, ref, err := d.session.Decode(nil, part, *data)
	if err == nil || errors.Is(err, schema.ErrPlain) {
		return text, ref.TypeName(), ""
	}
	d.failures++
	if d.failures <= decodeNotesMax {
		fmt.Fprintf(d.notes, "partition %d offset %d: the %s is printed raw: %v\n", r.Partition, r.Offset, name, err)
	} else if d.failures == decodeNotesMax+1 {
		fmt.Fprintln(d.notes, "further undecodable records are printed raw without a note; -o json has the reason for each")
	}
	return nil, "", err.Error()
}

// shown returns the record with JSON in place of the decodable parts that the format prints.
func (d *recordDecoder) shown(r *kgo.Record, format *lineFormat) *kgo.Record {
	if d.session == nil && d.findSession == nil {
		return r
	}
	shown := *r
	for i, printed := range []bool{format.key, format.value} {
		_, _, data := partOf(&shown, i == 0)
		if printed {
			if text, _, _ := d.decode(r, i == 0); text != nil {
				*data = text
			}
		}
	}
	return &shown
}

// recordEncoder encodes the records that produce writes. Without a session, it changes nothing.
type recordEncoder struct {
	session *schema.Session
	topic   string
	saved   bool                // The input is that of --input json, whose data may be encoded already.
	refs    map[bool]schema.Ref // by Part.Key; lacks a part that has no schema
	note    func(string)
}

// encoder looks up the topic's schemas once, so that a registry that is down stops the command before it writes.
func (f *produceFlags) encoder(
	ctx context.Context, topic string, builtIn http.RoundTripper, note func(string),
) (e recordEncoder, err error) {
	e = recordEncoder{topic: topic, saved: f.input == output.JSON, refs: map[bool]schema.Ref{}, note: note}
	if e.session, err = f.schemas.session(ctx, topic, builtIn); e.session == nil || err != nil {
		return e, err
	}
	for _, key := range []bool{false, true} {
		switch ref, found, err := e.session.Lookup(schema.Part{Topic: topic, Key: key}); {
		case err != nil:
			return e, fmt.Errorf("nothing was written: %w", err)
		case found:
			e.refs[key] = ref
		case !key && builtIn == nil:
			note("topic " + phrase.Typed(topic) + " has no schema for values, so they are written unchanged")
		}
	}
	return e, nil
}

// prepare looks at the topic, and sets the encoder of parser. Flags that name schemas are checked before the broker is
// asked.
func (f *produceFlags) prepare(
	ctx context.Context, topic string, limits *recordLimits, parser *lineParser,
) (missing bool, err error) {
	f.seeksRegistry = f.schemas.wantsBuiltIn() && !f.kcat
	// The encoder must wait until look has found out whether the cluster has a registry. Until then, only the flags can
	// be checked.
	if f.seeksRegistry {
		_, err = f.schemas.registry.options()
	} else {
		parser.encoder, err = f.encoder(ctx, topic, nil, parser.note)
	}
	if err != nil {
		return false, err
	}
	wanted := f.seeksRegistry
	if missing, err = f.look(ctx, topic, limits); err != nil || !wanted {
		return missing, err
	}
	var builtIn http.RoundTripper
	if f.hasRegistry {
		if builtIn, err = f.dialRegistry(ctx); err != nil {
			return missing, err
		}
	}
	parser.encoder, err = f.encoder(ctx, topic, builtIn, parser.note)
	return missing, err
}

// isBlankLine reports whether a record comes from a blank line where JSON is expected. Editors leave such lines.
func (e *recordEncoder) isBlankLine(r *kgo.Record) bool {
	_, valueHasSchema := e.refs[false]
	if !valueHasSchema || e.saved {
		return false
	}
	return r.Key == nil && r.Value != nil && len(bytes.TrimSpace(r.Value)) == 0
}

// encode replaces the JSON in the key and the value of a record.
func (e *recordEncoder) encode(r *kgo.Record) error {
	keyErr := e.encodePart(r, true)
	valueErr := e.encodePart(r, false)
	return cmp.Or(keyErr, valueErr)
}

func (e *recordEncoder) encodePart(r *kgo.Record, key bool) (err error) {
	part, name, data := partOf(r, key)
	ref, found := e.refs[key]
	if !found || *data == nil {
		return nil
	}
	part.Topic = e.topic
	if e.saved {
		if _, _, err := e.session.Decode(nil, part, *data); err == nil {
			return nil
		} else if errors.Is(err, schema.ErrUnavailable) {
			return fmt.Errorf("%s: %w", name, err)
		}
		if !json.Valid(*data) {
			e.note("some " + name + "s are neither JSON nor decodable with a schema: they are restored unchanged")
			return nil
		}
	}
	if *data, err = e.session.Encode(ref, *data); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	// Readers would prefer an outdated id in a header to the new one. Records may share their slice of headers.
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
		return h.Key == part.IDHeader()
	})
	return nil
}
