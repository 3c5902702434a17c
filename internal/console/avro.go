package console

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"
)

const (
	// decodedBytesMax is the largest key or value that is decoded as Avro or JSON.
	decodedBytesMax = 1 << 20
	// registryTimeout limits the duration of a request to the schema registry, and schemaBytesMax the size of its
	// response.
	registryTimeout, schemaBytesMax = 3 * time.Second, 1 << 20
	// schemasMax limits the schemas that one page may request, including referenced schemas. Data that merely looks
	// like Avro could otherwise cause a request for every record.
	schemasMax = 100
	// frameBytes is the size of the prefix of a value whose schema is in a registry: a zero byte and the schema id.
	frameBytes = 5
)

// registry is a schema registry client with a cache that lasts for one console request. It uses Confluent's REST API,
// which other registries implement too.
type registry struct {
	ctx      context.Context
	address  string
	schemas  map[uint32]schemaResult
	requests int
	down     error // set if the registry is unreachable; stops further requests
}

type schemaResult struct {
	schema *avro.Schema
	err    error
}

func newRegistry(ctx context.Context, address string) *registry {
	return &registry{ctx: ctx, address: strings.TrimSuffix(address, "/"), schemas: map[uint32]schemaResult{}}
}

func isFramed(b []byte) bool { return len(b) >= frameBytes && b[0] == 0 }

// decode converts an Avro value with a schema id prefix to JSON. whole is false if the value is too large to decode.
func (r *registry) decode(b []byte, whole bool) ([]byte, error) {
	switch {
	case r == nil:
		return nil, errors.New("the console has no schema registry; set console.schema.registry.url or pass --schema-registry")
	case !isFramed(b):
		return nil, errors.New("the data does not start with a zero byte and a schema id")
	case !whole:
		return nil, errors.New("the data is too large to decode on this page")
	}
	id := binary.BigEndian.Uint32(b[1:])
	f, known := r.schemas[id]
	if !known {
		f.schema, f.err = r.parse(&avro.SchemaCache{}, "/schemas/ids/"+strconv.FormatUint(uint64(id), 10), map[string]bool{})
		if len(r.schemas) < schemasMax {
			r.schemas[id] = f
		}
	}
	if f.err != nil {
		return nil, fmt.Errorf("schema %d: %w", id, f.err)
	}
	var value any
	if rest, err := f.schema.Decode(b[frameBytes:], &value); err != nil || len(rest) > 0 {
		return nil, fmt.Errorf("the data does not match schema %d", id)
	}
	return f.schema.EncodeJSON(value)
}

// schemaResponse is the registry's response to a request for a schema.
type schemaResponse struct {
	Schema     string `json:"schema"`
	Type       string `json:"schemaType"` // empty means Avro
	References []struct {
		Subject string `json:"subject"`
		Version int    `json:"version"`
	} `json:"references"`
}

// parse fetches and parses the schema at path. It first parses the referenced schemas that are not yet in seen.
func (r *registry) parse(cache *avro.SchemaCache, path string, seen map[string]bool) (*avro.Schema, error) {
	seen[path] = true
	s, err := r.get(path)
	if err != nil {
		return nil, err
	}
	if s.Type != "" && s.Type != "AVRO" {
		return nil, fmt.Errorf("unsupported schema type %.20q", s.Type)
	}
	for _, ref := range s.References {
		if path := fmt.Sprintf("/subjects/%s/versions/%d", url.PathEscape(ref.Subject), ref.Version); !seen[path] {
			if _, err := r.parse(cache, path, seen); err != nil {
				return nil, fmt.Errorf("referenced subject %.100q: %w", ref.Subject, err)
			}
		}
	}
	return cache.Parse(s.Schema)
}

func (r *registry) get(path string) (s schemaResponse, err error) {
	if r.requests++; r.down != nil {
		return s, r.down
	} else if r.requests > schemasMax {
		return s, fmt.Errorf("the limit of %d schemas per page was reached", schemasMax)
	}
	ctx, cancel := context.WithTimeout(r.ctx, registryTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.address+path, nil)
	if err != nil {
		return s, errors.New("the schema registry URL is invalid")
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		// Unwrap drops the URL, which may contain credentials.
		r.down = fmt.Errorf("failed to reach the schema registry: %w", errors.Unwrap(err))
		return s, r.down
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		if err := json.NewDecoder(io.LimitReader(resp.Body, schemaBytesMax)).Decode(&s); err != nil {
			return s, fmt.Errorf("invalid response from the schema registry: %w", err)
		}
		return s, nil
	case http.StatusNotFound:
		return s, errors.New("not found in the schema registry")
	}
	return s, fmt.Errorf("the schema registry returned HTTP status %d", resp.StatusCode)
}
