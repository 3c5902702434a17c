package schema

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/schema/protobuf"
)

const (
	// cachedMax and cachedBytesMax limit the number and the text of the schemas in the cache, and in each session.
	cachedMax      = 1000
	cachedBytesMax = 8 << 20
	// cachedAgeMax is the age at which a new session fetches a schema again. A registry that is reset reuses its ids.
	cachedAgeMax = time.Minute
	// loadsMax limits the schemas that are being loaded at once, and loadTimeout the time for each.
	loadsMax    = 16
	loadTimeout = 30 * time.Second
)

// compiled is a schema that is ready for use. One of avro, json and proto is set.
type compiled struct {
	ref     Ref
	text    string
	bytes   int // of the text, with references
	fetched time.Time

	avro  *avroType
	json  *jsonSchema
	proto *protobuf.Files
}

// task is work in the background, which continues if its caller stops waiting.
type task[T any] struct {
	done   chan struct{}
	result T
	err    error
}

func start[T any](work func() (T, error)) *task[T] {
	t := &task[T]{done: make(chan struct{})}
	go func() {
		defer close(t.done)
		defer func() {
			// The work passes untrusted schemas to libraries, whose bugs must not stop the broker.
			if cause := recover(); cause != nil {
				t.err = fmt.Errorf("failed to process the schema: %v", cause)
			}
		}()
		t.result, t.err = work()
	}()
	return t
}

func (t *task[T]) wait(ctx context.Context) (result T, err error) {
	select {
	case <-t.done:
		return t.result, t.err
	case <-ctx.Done():
		return result, context.Cause(ctx)
	}
}

// cache holds the schemas that were loaded. It holds no failures, so false ids cannot displace real ones. Loads outlive
// the page that started them, so a reload finds the schemas of a slow registry.
type cache struct {
	registry *registry

	mu      sync.Mutex
	loaded  map[schemaID]*compiled
	loading map[schemaID]*task[*compiled]
}

func (c *cache) get(id schemaID) *compiled {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.loaded[id]
}

func (c *cache) forget(id schemaID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.loaded, id)
}

// load fetches and compiles a schema, or waits for another caller's load of it.
func (c *cache) load(ctx context.Context, id schemaID) (*compiled, error) {
	c.mu.Lock()
	t := c.loading[id]
	if t == nil && len(c.loading) < loadsMax {
		t = start(func() (s *compiled, err error) {
			defer func() { c.finish(id, s) }()
			return c.compile(id.ref())
		})
		c.loading[id] = t
	}
	c.mu.Unlock()
	if t == nil {
		return nil, fmt.Errorf("%w: %d other schemas are still being loaded", ErrUnavailable, loadsMax)
	}
	return t.wait(ctx)
}

func (c *cache) finish(id schemaID, s *compiled) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.loading, id)
	if s != nil {
		keep(c.loaded, id, s)
	}
}

// keep adds s to table, and evicts arbitrary other schemas to stay within the limits.
func keep(table map[schemaID]*compiled, id schemaID, s *compiled) {
	delete(table, id)
	bytes := s.bytes
	for otherID, other := range table {
		if len(table) >= cachedMax || bytes+other.bytes > cachedBytesMax {
			delete(table, otherID)
		} else {
			bytes += other.bytes
		}
	}
	table[id] = s
}

// compile fetches a schema and compiles it. It has its own timeout, because it may outlive the caller of load.
func (c *cache) compile(ref Ref) (*compiled, error) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	from, err := c.registry.fetch(ctx, ref)
	if err != nil {
		return nil, err
	}
	s := &compiled{ref: ref, text: from.main.Schema, bytes: from.bytes, fetched: time.Now()}
	switch from.main.Type {
	case sr.TypeProtobuf:
		s.ref.Format = Protobuf
		s.proto, err = protobuf.Compile(ctx, mainProto, from.protoFiles())
	case sr.TypeJSON:
		s.ref.Format = JSONSchema
		s.json = newJSONSchema(s.text, from.named)
		var top struct{ Title string }
		_ = json.Unmarshal([]byte(s.text), &top) // the title is optional
		s.ref.Name = top.Title
	default:
		s.ref.Format = Avro
		s.avro, err = compileAvro(append(from.ordered, s.text))
		if err == nil {
			s.ref.Name = s.avro.nameOf(nil)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("invalid schema: %.500s", err.Error())
	}
	return s, nil
}
