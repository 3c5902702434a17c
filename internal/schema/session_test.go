package schema

import (
	"encoding/binary"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/longtest"
)

const hangs = -1

// mock is a registry in memory. Its schema N is also every version of the subject N-value, and has the GUID N.
type mock struct {
	schemas          []sr.Schema
	requests, status atomic.Int64
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.requests.Add(1)
	if status := m.status.Load(); status == hangs {
		<-r.Context().Done()
		return
	} else if _, password, _ := r.BasicAuth(); status != 0 || password != "hunter2" {
		http.Error(w, password, max(int(status), http.StatusUnauthorized))
		return
	}
	for _, path := range []string{"/schemas/ids/%d", "/subjects/%d-value/", "/schemas/guids/00000000-0000-0000-0000-%d"} {
		var id int
		if _, err := fmt.Sscanf(r.URL.Path, path, &id); err == nil && id <= len(m.schemas) {
			_ = json.NewEncoder(w).Encode(sr.SubjectSchema{ID: id, Schema: m.schemas[id-1]})
			return
		}
	}
	http.Error(w, `{"error_code":40401}`, http.StatusNotFound)
}

func (m *mock) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if m.ServeHTTP(w, r); r.Context().Err() != nil {
		return nil, r.Context().Err()
	}
	return w.Result(), nil
}

func open(t testing.TB, schemas ...sr.Schema) (*Session, *mock) {
	s, m := must(New(Options{Registry: "http://alice:hunter2@registry.invalid"})), &mock{schemas: schemas}
	s.cache.registry.transport = m
	return s.Session(t.Context()), m
}

func refers(name string, id int) []sr.SchemaReference {
	return []sr.SchemaReference{{Name: name, Subject: fmt.Sprint(id, "-value"), Version: 1}}
}

func decode(s *Session, id byte, body string) error {
	_, _, err := s.Decode(nil, Part{}, append([]byte{0, 0, 0, 0, id}, body...))
	return err
}

func writeFile(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFormatsWithReferences(t *testing.T) {
	s, _ := open(t,
		sr.Schema{Schema: `{"type":"record","name":"a.O","fields":[{"name":"to","type":"City"}]}`, References: refers("a.City", 4)},
		sr.Schema{Type: sr.TypeJSON, Schema: `{"properties":{"to":{"$ref":"city.json"}}}`, References: refers("city.json", 5)},
		sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; import "c.proto"; message A {} message B { message O { City to = 1; } }`, References: refers("c.proto", 6)},
		sr.Schema{Schema: `{"type":"record","name":"a.City","fields":[{"name":"name","type":"string"}]}`},
		sr.Schema{Type: sr.TypeJSON, Schema: `{"properties":{"name":{"type":"string"},"twin":{"$ref":"city.json"}}}`, References: refers("city.json", 5)},
		sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax="proto3"; message City { string name = 1; }`})
	const text = `{"to":{"name":"Oslo"}}`
	for i, c := range []struct{ index, body string }{{"", "\x08Oslo"}, {"", text}, {"\x04\x02\x00", "\x0a\x06\x0a\x04Oslo"}} {
		p := Part{Topic: fmt.Sprint(i + 1), Message: "B.O"}
		ref, found, err := s.Lookup(p)
		if !found {
			t.Fatal(err)
		}
		data := must(s.Encode(ref, []byte(text)))
		if got, own, err := s.Decode([]byte("x"), p, data); string(got) != "x"+text || own != ref || string(data[prefixBytes:]) != c.index+c.body {
			t.Errorf("%v: %q is %s, %v", ref, data, got, err)
		}
		_, err = s.Encode(ref, []byte(`{"to":{"name":1}}`))
		if wantError(t, err, "to.name"); !errors.Is(err, ErrMismatch) || !errors.Is(decode(s, byte(i+1), "\x7f"), ErrMismatch) {
			t.Errorf("%v: want ErrMismatch", ref)
		}
		p.Headers = []kgo.RecordHeader{{Key: "__value_schema_id", Value: append([]byte{0: 1, 16: byte(i + 1)}, c.index...)}}
		if got, own, err := s.Decode(nil, p, []byte(c.body)); string(got) != text || string(must(s.Encode(own, got))) != c.body {
			t.Errorf("%v in a header: %s, %v", ref, got, err)
		}
	}
	if _, found, err := s.Lookup(Part{Topic: "1", Key: true}); found || err != nil {
		t.Errorf("missing subject: %v, %v", found, err)
	}
}

func TestLocalFiles(t *testing.T) {
	file := writeFile(t, "a.proto", `syntax="proto3"; message A { string s = 1; }`)
	s := must(New(Options{ProtoFiles: []string{file}, ProtoTypes: must(ParseProtoTypes([]string{"t:key=A"}))})).Session(t.Context())
	for _, data := range []string{"\x0a\x01x", "\x00\x00\x00\x00\x01\x00\x0a\x01x"} {
		if got, ref, err := s.Decode(nil, Part{Topic: "t", Key: true}, []byte(data)); string(got) != `{"s":"x"}` || string(must(s.Encode(ref, got))) != "\x0a\x01x" {
			t.Errorf("got %s, %v", got, err)
		}
		if _, _, err := s.Decode(nil, Part{Topic: "t"}, []byte(data)); !errors.Is(err, ErrPlain) {
			t.Errorf("value: %v", err)
		}
	}
}

func TestBadSchemas(t *testing.T) {
	var levels string
	for i := range 60 {
		levels += fmt.Sprintf(`"d%d":{"anyOf":[{"$ref":"#/definitions/d%d"},{"$ref":"#/definitions/d%[2]d"}]},`, i, i+1)
	}
	schemas := []sr.Schema{
		{Schema: strings.Repeat(" ", schemaBytesMax)},
		{Schema: `"Missing"`, References: refers("self", 2)},
		{Type: sr.TypeJSON, Schema: `{"$ref":"file://` + writeFile(t, "a.json", "{}") + `"}`},
		{Type: sr.TypeJSON, Schema: `{"not":{"$ref":"#/definitions/d0"},"definitions":{` + levels + `"d60":{"type":"string"}}}`},
	}
	for range referencesMax + 1 {
		schemas = append(schemas, sr.Schema{Schema: `"int"`, References: refers("next", len(schemas)+2)})
	}
	synctest.Test(t, func(t *testing.T) {
		s, _ := open(t, schemas...)
		for i, want := range []string{"limit of 1 MiB", "invalid schema", "not among the schema's references", "validation exceeds", "100 references"} {
			_, err := s.Encode(Ref{ID: i + 1}, []byte("1"))
			wantError(t, err, want)
		}
	})
}

func TestNumbersDoNotBlockSchemas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, m := open(t, sr.Schema{Schema: `"string"`}, sr.Schema{Schema: `"string"`})
		for i := range uint64(longtest.Or(10_000, 1_000_000)) {
			if _, _, err := s.Decode(nil, Part{}, binary.BigEndian.AppendUint64(nil, (i+3)<<24)); !errors.Is(err, ErrNotFound) {
				t.Fatal(err)
			}
		}
		_ = decode(s, 2, "\x04ab") // a real record of 8 bytes is recognized when its id repeats
		if err := errors.Join(decode(s, 1, "\x08Oslo"), decode(s, 2, "\x04ab")); err != nil || m.requests.Load() != 6 {
			t.Errorf("%d requests, %v", m.requests.Load(), err)
		}
	})
}

func TestOutageAndRecovery(t *testing.T) {
	for status, reason := range map[int64]string{hangs: "within 3s", 401: "login", 503: "503"} {
		synctest.Test(t, func(t *testing.T) {
			s, m := open(t, sr.Schema{Schema: `"int"`})
			m.status.Store(status)
			began := time.Now()
			for id := range byte(50) {
				decodeErr := decode(s, id+1, "\x02")
				_, _, lookupErr := s.Lookup(Part{Topic: "1"})
				for _, err := range []error{decodeErr, lookupErr} {
					if wantError(t, err, reason); !errors.Is(err, ErrUnavailable) || strings.Contains(err.Error(), "hunter2") {
						t.Fatal(err)
					}
				}
			}
			if time.Since(began) > waitMax || m.requests.Load() != 1 {
				t.Errorf("%d requests in %v", m.requests.Load(), time.Since(began))
			}
			m.status.Store(0)
			<-time.After(RetryInterval)
			if err := decode(s, 1, "\x02"); err != nil {
				t.Errorf("after the outage: %v", err)
			}
			m.status.Store(503)
			<-time.After(cachedAgeMax)
			if err := decode(s.schemas.Session(t.Context()), 1, "\x02"); err != nil {
				t.Errorf("cached schema in the next outage: %v", err)
			}
		})
	}
}

func TestWrongURLIsNoMissingSubject(t *testing.T) {
	s, m := open(t, sr.Schema{Schema: `"int"`})
	m.status.Store(http.StatusNotFound)
	_, _, err := s.Lookup(Part{Topic: "1"})
	wantError(t, err, "check the URL")
}

func TestLookupNoticesReusedID(t *testing.T) {
	s, m := open(t, sr.Schema{Schema: `"int"`})
	must(s.Encode(Ref{ID: 1}, []byte("1")))
	m.schemas[0].Schema = `"string"`
	ref, _, _ := s.Lookup(Part{Topic: "1"})
	_, err := s.Encode(ref, []byte("1"))
	wantError(t, err, "want string")
}

func TestPrivateCAAndLogin(t *testing.T) {
	server := httptest.NewTLSServer(&mock{schemas: []sr.Schema{{Schema: `"int"`}}})
	defer server.Close()
	o := Options{Registry: server.URL, RegistryLogin: "alice:hunter2"}
	_, err := must(newRegistry(o, schemaBytesMax, requestTimeout)).fetch(t.Context(), Ref{ID: 1})
	wantError(t, err, "certificate")
	wantError(t, err, "--schema-registry-ca")
	o.RegistryCA = writeFile(t, "empty.pem", "")
	_, err = newRegistry(o, schemaBytesMax, requestTimeout)
	wantError(t, err, "empty.pem")
	o.RegistryCA = writeFile(t, "ca.cer", string(server.Certificate().Raw))
	must(must(newRegistry(o, schemaBytesMax, requestTimeout)).fetch(t.Context(), Ref{ID: 1}))
	o.RegistryCA = writeFile(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	if _, err := must(newRegistry(o, schemaBytesMax, requestTimeout)).fetch(t.Context(), Ref{ID: 1}); err != nil {
		t.Error(err)
	}
}

func TestDecodeDoesNotAllocate(t *testing.T) {
	s, _ := open(t, sr.Schema{Schema: orderSchema})
	var out []byte
	for _, data := range [][]byte{[]byte("plain"), make([]byte, 8), must(s.Encode(Ref{ID: 1}, []byte(order)))} {
		if n := testing.AllocsPerRun(100, func() { out, _, _ = s.Decode(out[:0], Part{Topic: "t"}, data) }); n > 0 {
			t.Errorf("%q: %v allocations", data, n)
		}
	}
	if string(out) != order {
		t.Errorf("got %s", out)
	}
}

func BenchmarkDecodeAvro(b *testing.B) {
	s, _ := open(b, sr.Schema{Schema: orderSchema})
	data, out := must(s.Encode(Ref{ID: 1}, []byte(order))), []byte(nil)
	for b.Loop() {
		out, _, _ = s.Decode(out[:0], Part{Topic: "t"}, data)
	}
}

// Scripts rely on the form of value_avro in downloads.
func TestRawAvro(t *testing.T) {
	s, _ := open(t, sr.Schema{Schema: `{"type":"record","name":"r","fields":[
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"n","type":["int","long"]},
		{"name":"d","type":[{"type":"int","logicalType":"date"},{"type":"long","logicalType":"timestamp-millis"}]}]}`})
	data := []byte{0, 0, 0, 0, 1, 10, 2, 14, 0, 6}
	if decoded, _, err := s.Decode(nil, Part{}, data); err != nil || !strings.Contains(string(decoded), "1970-01-01") {
		t.Fatalf("decoded %s, %v", decoded, err)
	}
	if got, want := string(s.RawAvro(Part{}, data)), `{"at":5,"n":7,"d":3}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestBytesSchemaHasNoLength(t *testing.T) {
	for _, c := range [][3]string{{`"bytes"`, "\x02bc", `"\u0002bc"`}, {`"bytes"`, "", `""`}, {money, "\x01\xe2\x40", "1234.56"}} {
		s, _ := open(t, sr.Schema{Schema: c[0]})
		data := []byte("\x00\x00\x00\x00\x01" + c[1])
		if got, _, err := s.Decode(nil, Part{}, data); string(got) != c[2] {
			t.Errorf("decoded %s, %v, want %s", got, err, c[2])
		}
		if got, err := s.Encode(Ref{ID: 1}, []byte(c[2])); string(got) != string(data) {
			t.Errorf("encoded %q, %v, want %q", got, err, data)
		}
		if got := s.RawAvro(Part{}, data); got != nil {
			t.Errorf("%q was misread as %s", data, got)
		}
	}
}

func TestPatternWithUnicodeEscapes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := open(t, sr.Schema{Type: sr.TypeJSON, Schema: `{"pattern":"^[\\u0020-\\u00FF]\\\\u0041$"}`})
		must(s.Encode(Ref{ID: 1}, []byte(`"é\\u0041"`)))
		_, err := s.Encode(Ref{ID: 1}, []byte(`"€\\u0041"`))
		wantError(t, err, "does not match pattern")
	})
}

func TestLoginWithTrailingSpace(t *testing.T) {
	r := must(newRegistry(Options{Registry: "http://registry.invalid", RegistryLogin: "alice:hunter2 "}, schemaBytesMax, requestTimeout))
	r.transport = &mock{}
	_, err := r.fetch(t.Context(), Ref{ID: 1})
	if wantError(t, err, "check the spaces"); !errors.Is(err, ErrUnavailable) {
		t.Errorf("got %v, want ErrUnavailable", err)
	}
}
