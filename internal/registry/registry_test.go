package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/schemacall"
	"ottla/internal/security/acl"
)

// memoryLog is a Log whose faults a test sets between requests.
type memoryLog struct {
	mu       sync.Mutex
	records  []batch.Record
	end      int64
	pending  []batch.Record // appended, but durable only after the next wait
	hangs    bool           // appends stay pending, and scans wait after one record
	readOnly string
	copying  bool
	rewind   Rewind
	reads    int // of single values
}

func (l *memoryLog) add(records ...batch.Record) {
	for _, r := range records {
		r.Offset, l.end = l.end, l.end+1
		l.records = append(l.records, r)
	}
}

func (l *memoryLog) State(_ context.Context, settle bool) (LogState, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if settle {
		l.add(l.pending...)
		l.pending = nil
	}
	return LogState{End: l.end, ReadOnly: l.readOnly, Copying: l.copying, Rewind: l.rewind}, nil
}

func (l *memoryLog) from(offset int64) []batch.Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	at, _ := slices.BinarySearchFunc(l.records, offset, func(r batch.Record, offset int64) int { return int(r.Offset - offset) })
	return l.records[at:]
}

func (l *memoryLog) Scan(ctx context.Context, from, _ int64, use func(batch.Record) error) error {
	for _, r := range l.from(from) {
		if err := use(r); err != nil {
			return err
		} else if l.hangs {
			<-ctx.Done()
			return ctx.Err()
		}
	}
	return nil
}

func (l *memoryLog) Value(_ context.Context, offset int64) ([]byte, error) {
	l.mu.Lock()
	l.reads++
	l.mu.Unlock()
	if rest := l.from(offset); len(rest) > 0 && rest[0].Offset == offset {
		return rest[0].Value, nil
	}
	return nil, ErrGone
}

func (l *memoryLog) Append(_ context.Context, records []batch.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.hangs {
		l.pending = append(l.pending, records...)
		return errors.New("not durable yet")
	}
	l.add(records...)
	return nil
}

type fixture struct {
	*testing.T
	log     *memoryLog
	r       *Registry
	granted []string // such as "WRITE orders"; nil allows everything
}

// newFixture starts a registry on records, which are given as keys and values. An empty value is a tombstone.
func newFixture(t *testing.T, records ...string) *fixture {
	f := &fixture{T: t, log: &memoryLog{}}
	f.produce(records...)
	f.restart()
	return f
}

func (f *fixture) produce(records ...string) {
	for pair := range slices.Chunk(records, 2) {
		f.log.add(batch.Record{Key: []byte(pair[0]), Value: []byte(pair[1])})
	}
}

func (f *fixture) restart() { f.r = New(f.log, "id", slog.New(slog.DiscardHandler)) }

// compact keeps the last record of each key, unless it is a tombstone, and restarts the registry.
func (f *fixture) compact() {
	last := map[string]int64{}
	for _, r := range f.log.records {
		last[string(r.Key)] = r.Offset
	}
	f.log.records = slices.DeleteFunc(f.log.records, func(r batch.Record) bool { return len(r.Value) == 0 || last[string(r.Key)] != r.Offset })
	f.restart()
}

func (f *fixture) may(op kmsg.ACLOperation, _ kmsg.ACLResourceType, name string, _ bool) bool {
	return f.granted == nil || slices.Contains(f.granted, acl.OperationName(op)+" "+name)
}

// do sends a request of the form "METHOD PATH BODY".
func (f *fixture) do(request string) Result {
	parts := strings.SplitN(request+" ", " ", 3)
	path, query, _ := strings.Cut(parts[1], "?")
	return f.r.Serve(f.Context(), &schemacall.Request{Method: parts[0], Path: path, Query: query, Body: []byte(parts[2])}, f.may)
}

// want takes pairs of a request and a part of its response. The response must be an error only if that part is a code.
func (f *fixture) want(pairs ...string) {
	f.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		got, want := f.do(pair[0]), pair[1]
		code, text, _ := strings.Cut(want, " ")
		isCode := len(code) >= 3 && strings.Trim(code, "0123456789") == ""
		if body := string(got.Body); isCode && (!strings.Contains(body, `"error_code":`+code+",") || !strings.Contains(body, text)) ||
			!isCode && (got.Status != http.StatusOK || !strings.Contains(body, want)) {
			f.Fatalf("%.300s: got %d %.500s, want %s", pair[0], got.Status, got.Body, want)
		}
	}
}

func avro(fields ...string) string {
	return `{"type":"record","name":"R","fields":[` + strings.Join(fields, ",") + `]}`
}

func optional(name any) string { return fmt.Sprintf(`{"name":"f%v","type":"int","default":0}`, name) }

func body(text string, more ...string) string {
	return `{` + strings.Join(append(more, `"schema":`+strconv.Quote(text)), ",") + `}`
}

func post(subject, text string, more ...string) string {
	return "POST /subjects/" + subject + "/versions " + body(text, more...)
}

func schemaRecord(subject string, version, id int, text string, more ...string) []string {
	return []string{string(keyOf(typeSchema, subject, int32(version))), body(text, append(more, fmt.Sprintf(`"subject":%q,"version":%d,"id":%d`, subject, version, id))...)}
}

func TestRecordsHaveTheCommonFormat(t *testing.T) {
	f := newFixture(t)
	f.want(post("a%2F%3Cé", `"int"`), `{"id":1}`, `PUT /config {"compatibility":"full"}`, "FULL", "DELETE /subjects/a%2F%3Cé", "[1]",
		"DELETE /subjects/a%2F%3Cé?permanent=true", "[1]")
	var got []string
	for _, r := range f.log.records {
		got = append(got, string(r.Key)+" "+string(r.Value))
	}
	want := []string{
		`{"keytype":"SCHEMA","subject":"a/<é","version":1,"magic":1} {"subject":"a/<é","version":1,"id":1,"deleted":false,"schema":"\"int\""}`,
		`{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL"}`,
		`{"keytype":"DELETE_SUBJECT","subject":"a/<é","magic":0} {"subject":"a/<é","version":1}`,
		`{"keytype":"NOOP","subject":"ottla.highest.id","magic":0} {"id":1}`,
		`{"keytype":"SCHEMA","subject":"a/<é","version":1,"magic":1} `,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the records\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestLevels(t *testing.T) {
	const required, text = `{"name":"f1","type":"int"}`, `{"name":"f1","type":"string","default":""}`
	// Each history is followed by a schema that exactly the listed levels accept.
	for name, c := range map[string]struct {
		history  []string
		accepted string
	}{
		"a required field is added":   {[]string{avro(), avro(required)}, "NONE FORWARD FORWARD_TRANSITIVE"},
		"a required field is removed": {[]string{avro(required), avro()}, "NONE BACKWARD BACKWARD_TRANSITIVE"},
		"a name returns with a type":  {[]string{avro(optional(1)), avro(), avro(text)}, "NONE BACKWARD FORWARD FULL"},
	} {
		for _, level := range levels {
			t.Run(name+"/"+level, func(t *testing.T) {
				f, last := newFixture(t), len(c.history)-1
				for i, text := range c.history[:last] {
					f.produce(schemaRecord("s", i+1, i+1, text)...)
				}
				want := map[bool]string{true: `"id"`, false: "409 field f1: "}[slices.Contains(strings.Fields(c.accepted), level)]
				f.want(`PUT /config/s {"compatibility":"`+level+`"}`, level,
					"POST /compatibility/subjects/s/versions "+body(c.history[last]), fmt.Sprint(want == `"id"`), post("s", c.history[last]), want)
			})
		}
	}
}

func TestIDsAreNeverReused(t *testing.T) {
	t.Run("after a permanent deletion", func(t *testing.T) {
		f := newFixture(t)
		f.want(post("a", avro()), `{"id":1}`, post("b", " "+avro()), `{"id":1}`, post("b", avro(optional(1))), `{"id":2}`,
			"DELETE /subjects/b/versions/2?permanent=true", "40407", "DELETE /subjects/b/versions/latest", "2", "GET /schemas/ids/2", "f1",
			"DELETE /subjects/b/versions/2?permanent=true", "2", "GET /schemas/ids/2", "40403")
		f.compact()
		f.want(post("b", avro(optional(2))), `{"id":3}`)
	})
	t.Run("after an unknown outcome", func(t *testing.T) {
		f := newFixture(t)
		f.log.hangs = true
		f.want(post("a", `"int"`), "50301")
		f.log.hangs = false
		f.want(post("b", `"long"`), `{"id":2}`, post("a", `"int"`), `{"id":1}`)
	})
	t.Run("by concurrent requests", func(t *testing.T) {
		f := newFixture(t)
		var all sync.WaitGroup
		for i := range 40 {
			all.Go(func() { f.do(post(fmt.Sprint("s", i%4), avro(optional(i%20)))) })
		}
		all.Wait()
		if f.want("GET /schemas/ids/20?fetchMaxId=true", `"maxId":20`); f.r.Versions() != 20 {
			t.Errorf("got %d versions, want 20", f.r.Versions())
		}
	})
}

func TestLoadingIsNotNotFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, slices.Concat(schemaRecord("a", 1, 1, `"int"`), schemaRecord("b", 1, 2, `"long"`), schemaRecord("c", 1, 3, `"null"`))...)
		f.log.hangs = true
		f.want("GET /schemas/ids/3", "50301 still loading", "GET /subjects/c/versions", "50301 still loading")
		if f.produce(schemaRecord("d", 1, 4, `"bytes"`)...); f.do(post("e", `"float"`)).Repeat == nil {
			t.Error("a registration that has only waited for the load is not repeated")
		}
		f.log.hangs = false
		f.want("GET /schemas/ids/3", "null")
	})
}

func TestAnIDThatIsNotCopiedYetIsNotNotFound(t *testing.T) {
	f := newFixture(t, schemaRecord("a", 1, 2, `"int"`)...)
	f.log.copying = true
	f.want("GET /schemas/ids/2", "int", "GET /schemas/ids/1", "40403", "GET /schemas/ids/3", "50301 being copied")
	f.log.copying = false
	f.want("GET /schemas/ids/3", "40403")
}

func TestADeletionSurvivesCompactionWhileIdle(t *testing.T) {
	f := newFixture(t)
	f.want(post("a", `"int"`), `{"id":1}`, "DELETE /subjects/a", "[1]", "DELETE /subjects/a?permanent=true", "[1]")
	running := f.r
	f.compact()
	f.r = running
	f.want("GET /subjects?deleted=true", "[]", "GET /schemas/ids/1", "40403")
}

func TestARegistrationParsesOnlyWhatCanMatch(t *testing.T) {
	for kind, format := range map[string]string{
		"AVRO": avro(optional("%d")), "JSON": `{"maximum":%d}`, "PROTOBUF": "message M { optional int32 f%d = 1; }",
	} {
		t.Run(kind, func(t *testing.T) {
			f, typed := newFixture(t), `"schemaType":"`+kind+`"`
			for id := 1; id <= 100; id++ {
				f.produce(schemaRecord("old", id, id, fmt.Sprintf(format, id), typed)...)
			}
			f.want(post("new", fmt.Sprintf(format, 101), typed), `{"id":101}`, post("old", " "+fmt.Sprintf(format, 1), typed), `{"id":1}`,
				post("other", " "+fmt.Sprintf(format, 2), typed), `{"id":2}`)
			unparsed := slices.DeleteFunc(f.r.current.Load().versions("old", everything), func(v *version) bool { return v.prints.Load() != nil })
			if len(unparsed) != 98 || f.log.reads != 2 {
				t.Errorf("%d versions were parsed and %d read, want the 2 that match", 100-len(unparsed), f.log.reads)
			}
		})
	}
}

func TestOnlyImmutableResponsesAreProven(t *testing.T) {
	f := newFixture(t, schemaRecord("a", 1, 1, `"int"`)...)
	for request, want := range map[string]bool{
		"GET /schemas/ids/1": true, post("b", `"long"`): true, post("a", `"int"`): false,
		"GET /schemas/ids/9": false, "GET /subjects": false, "GET /subjects/a/versions/latest": false,
	} {
		if got := f.do(request).Proven; got != want {
			t.Errorf("%s: Proven is %v, want %v", request, got, want)
		}
	}
}

func TestTopicsOfOtherRegistries(t *testing.T) {
	first := schemaRecord("a", 1, 7, avro())[1]
	t.Run("every key gets a tombstone", func(t *testing.T) {
		f := newFixture(t, `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":0,"node":0}`, first,
			`{"subject": "a", "version": 1, "magic": 1, "keytype": "SCHEMA"}`, first, `{"subject":"a","magic":0,"keytype":"CONFIG"}`, `{"compatibilityLevel":"NONE"}`)
		f.want("DELETE /subjects/a/versions/1", "1", "DELETE /subjects/a?permanent=true", "[1]")
		f.compact()
		f.want("GET /subjects?deleted=true", "[]", "GET /config/a", "40408")
	})
	t.Run("a lost race of Redpanda is ignored", func(t *testing.T) {
		newFixture(t, `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1,"seq":5}`, first, `{"keytype":"NOOP","magic":0}`, "").
			want("GET /subjects", "[]", post("a", `"int"`), `{"id":1}`)
	})
	t.Run("unknown fields are kept", func(t *testing.T) {
		f := newFixture(t, schemaRecord("a", 1, 7, avro(), `"guid":"ab","later":[1]`)...)
		f.want("DELETE /subjects/a/versions/1", "1")
		f.compact()
		f.want("GET /subjects/a/versions/1?deleted=true", `"later":[1]`, "GET /schemas/guids/AB", `"later":[1]`)
		f.produce(`{"keytype":"CLEAR_SUBJECT","subject":"a","magic":0}`, `{"subject":"a"}`)
		f.want("GET /schemas/ids/7", "40403")
	})
	t.Run("an invalid schema is served", func(t *testing.T) {
		invalid := avro(`{"name":"a","type":"int","default":"x"}`)
		newFixture(t, slices.Concat(schemaRecord("a", 1, 1, "{"), schemaRecord("b", 1, 2, invalid))...).want("GET /schemas/ids/1/schema", "{",
			post("a", avro()), "409 version 1 cannot be parsed", post("b", invalid), `{"id":2}`, post("c", invalid), "42201 default", post("b", avro()), `{"id":3}`)
	})
	t.Run("metadata is inherited, and rules are not dropped", func(t *testing.T) {
		newFixture(t, slices.Concat(schemaRecord("a", 1, 1, avro(), `"metadata":{"properties":{"owner":"ann"}}`), schemaRecord("b", 1, 2, avro(), `"ruleSet":{"domainRules":[{}]}`))...).
			want(post("a", avro()), `{"id":1}`, post("a", avro(optional(1))), `{"id":3}`, "GET /schemas/ids/3", "ann",
				post("b", avro()), `{"id":2}`, post("b", avro(optional(1))), "42210 rules")
	})
	for name, record := range map[string][]string{
		"context": schemaRecord(":.other:a", 1, 7, `"int"`), "invalid key": {"{", "{}"}, "unknown type": {`{"keytype":"NEW"}`, "{}"},
		"invalid value": {string(keyOf(typeSchema, "b", 1)), `{"subject":"b","version":1,"id":8}`},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, append(schemaRecord("a", 1, 7, avro()), record...)...)
			f.want("GET /schemas/ids/7", "record", post("a", avro()), `{"id":7}`, post("b", avro()), "42205 offset 1 of _schemas")
			f.produce(record[0], "")
			f.want(post("b", avro()), `{"id":7}`)
		})
	}
}

func TestReferences(t *testing.T) {
	const uses = `"references":[{"name":"R","subject":"base","version":%d}]`
	newFixture(t).want(post("base", avro()), `{"id":1}`, post("user", `["R"]`, fmt.Sprintf(uses, 2)), "42201 does not exist",
		post("user", `["R"]`, fmt.Sprintf(uses, -1)), `{"id":2}`, "GET /schemas/ids/2", fmt.Sprintf(uses, 1), "GET /subjects/base/versions/1/referencedby", "[2]",
		"DELETE /subjects/base", "42206 'user'", "DELETE /subjects/user", "[1]", "DELETE /subjects/base", "[1]",
		post("late", `["R"]`, fmt.Sprintf(uses, 1)), "42201 deleted", "DELETE /subjects/base?permanent=true", "42206",
		"DELETE /subjects/user?permanent=true", "[1]", "DELETE /subjects/base?permanent=true", "[1]")
}

func TestProtobufForms(t *testing.T) {
	const kind = `"schemaType":"PROTOBUF"`
	f := newFixture(t)
	f.want(post("a", `option java_package = "x"; message M { optional int32 b = 2; optional M a = 1; }`, kind), `{"id":1}`)
	descriptor := string(f.do("GET /schemas/ids/1/schema?format=serialized").Body)
	reordered := `option java_package = "x"; message M { optional M a = 1; optional int32 b = 2; }`
	f.want(post("a", descriptor, kind), `{"id":1}`, post("b", descriptor, kind), `{"id":2}`, "GET /schemas/ids/2", "message M {",
		"POST /subjects/a "+body(reordered, kind), "40403", "POST /subjects/a?normalize=true "+body(reordered, kind), `"version":1`)
}

func TestModes(t *testing.T) {
	f := newFixture(t)
	f.want(post("a", `"int"`), `{"id":1}`, post("b", `"long"`, `"id":5`), "42205 IMPORT", `PUT /mode {"mode":"IMPORT"}`, "42205 force",
		`PUT /mode?force=true {"mode":"IMPORT"}`, "IMPORT", post("a", `"int"`), `{"id":1}`, post("b", `"long"`), "42205 needs an id",
		post("b", `"long"`, `"id":50,"version":3`), `{"id":50}`, post("b", `"long"`, `"id":50,"version":3`), `{"id":50}`, "GET /subjects/b/versions", "[3]",
		post("c", `"null"`, `"id":50`), "42205 another schema", post("b", `"null"`, `"id":51,"version":3`), "42205 already has the id 50",
		`PUT /mode {"mode":"READONLY"}`, "READONLY", post("c", `"null"`), "42205 READONLY", "DELETE /subjects/a", "42205",
		`PUT /mode/c {"mode":"READWRITE"}`, "READWRITE", post("c", `"null"`), `{"id":51}`)
	f.log.readOnly = "it is a copy"
	f.want(`PUT /mode {"mode":"READWRITE"}`, "42205 it is a copy", "GET /schemas/ids/51", "null")
}

func TestRefusalsNameTheFeature(t *testing.T) {
	newFixture(t).want("GET /subjects/:.c:a/versions", "42205 contexts", "GET /contexts/.c/subjects", "42205 contexts",
		"GET /schemas/ids/1?subject=:.c:a", "42205 contexts", "GET /exporters", "42205 exporters", "GET /dek-registry/v1/keks", "42205 encryption",
		post("a", `"int"`, `"ruleSet":{"domainRules":[{"name":"x"}]}`), "42210 rules", `PUT /config/a {"alias":"b"}`, "42205 alias",
		post(":.:a", `"int"`, `"id":-1,"ruleSet":{"domainRules":[]},"metadata":null`), `{"id":1}`, "GET /subjects/", `["a"]`)
}

func TestPermissions(t *testing.T) {
	f := newFixture(t, slices.Concat(schemaRecord("t-key", 1, 1, `"int"`), schemaRecord("other", 1, 1, `"int"`), schemaRecord("other", 2, 2, `"long"`))...)
	f.granted = []string{"DESCRIBE t"}
	f.want("GET /subjects", `["t-key"]`, "GET /schemas/ids/1", "int", "GET /schemas/ids/1/subjects", `["t-key"]`, "GET /schemas/ids/2", "40301",
		"GET /subjects/other/versions", "40301", "GET /subjects/missing/versions", "40301", "GET /config/t-key?defaultToGlobal=true", "BACKWARD")
	if got := string(f.do("GET /schemas").Body) + string(f.do("GET /schemas/ids/2").Body); strings.Contains(got, "other") {
		t.Errorf("a hidden subject is revealed: %s", got)
	}
	for _, c := range [][2]string{
		{post("t-value", `"int"`), "WRITE t"}, {"DELETE /subjects/t-key", "DELETE t"}, {`PUT /config/t-value {"compatibility":"NONE"}`, "ALTER_CONFIGS t"},
		{post("t-value", `"null"`, `"references":[{"name":"x","subject":"other","version":1}]`), "DESCRIBE other"},
		{`PUT /mode/t-key {"mode":"IMPORT"}`, "ALTER kafka-cluster"},
	} {
		f.want(c[0], "40301")
		f.granted = append(f.granted, c[1])
		f.want(c[0], "")
	}
	f.granted = f.granted[:len(f.granted)-1]
	f.want(`PUT /config {"compatibility":"NONE"}`, "40301 ALTER on the cluster", post("t-key", `"int"`, `"id":2000000000`), "40301")
}

func TestLimits(t *testing.T) {
	f := newFixture(t)
	for i := range subjectVersionsMax {
		f.produce(schemaRecord("busy", i+1, 1, `"int"`)...)
	}
	f.want(post("busy", `"long"`), "42205 limit of 10000 versions", post("busy", `"int"`), `{"id":1}`,
		post("a", `{"type":"int","doc":"`+strings.Repeat("x", valueBytesMax-50)+`"}`), "42209",
		post("a", strings.Repeat("[", 300)+strings.Repeat("]", 300)), "42201 nesting", post(strings.Repeat("s", subjectBytesMax+1), `"int"`), "42208")
	f.r.current.Load().used.versions = versionsMax
	f.want(post("a", `"long"`), "42205 200000 versions")
	newFixture(t, schemaRecord("a", 1, 1<<31-1, `"int"`)...).want(post("b", `"long"`), "42205 have reached")
}

func TestHandlerGuards(t *testing.T) {
	h := NewHandler(HandlerOptions{
		Hosts:        []string{"registry"},
		Authenticate: func(*http.Request) (schemacall.Caller, error) { return schemacall.Caller{}, nil },
		Serve: func(context.Context, schemacall.Caller, *schemacall.Request) *schemacall.Response {
			return &schemacall.Response{Status: http.StatusOK}
		},
	})
	for _, c := range []struct {
		method, host, header, value string
		bytes, status               int
	}{
		{"POST", "registry:8081", "Accept", "*/*", BodyBytesMax, 200}, {"POST", "localhost", "Accept", "*/*", BodyBytesMax + 1, 422},
		{"GET", "other.example", "Accept", "*/*", 0, 421}, {"GET", "localhost", "Sec-Fetch-Site", "cross-site", 0, 403},
		{"POST", "localhost", "Origin", "http://other.example", 0, 403},
	} {
		r, w := httptest.NewRequest(c.method, "http://"+c.host+"/subjects", strings.NewReader(strings.Repeat(" ", c.bytes))), httptest.NewRecorder()
		r.Header.Set(c.header, c.value)
		if h.ServeHTTP(w, r); w.Code != c.status {
			t.Errorf("%+v: got status %d", c, w.Code)
		}
	}
}

// FuzzRegistry loads an arbitrary record, and sends an arbitrary request. Neither may make the registry unavailable.
func FuzzRegistry(f *testing.F) {
	for _, record := range [][]string{
		schemaRecord("b", 1, 2, `["R"]`, `"references":[{"name":"R","subject":"a","version":1}]`),
		{string(keyOf(typeConfig, "a", 0)), `{"compatibilityLevel":"FULL"}`}, {string(keyOf(typeDeleteSubject, "a", 0)), `{"version":1}`},
	} {
		for _, request := range []string{post("a", avro(optional(1))), "DELETE /subjects/a/versions/1", "GET /schemas?limit=1", `PUT /mode/a {"mode":"IMPORT"}`} {
			f.Add(record[0], record[1], request)
		}
	}
	f.Fuzz(func(t *testing.T, key, value, request string) {
		synctest.Test(t, func(t *testing.T) {
			x := newFixture(t, append(schemaRecord("a", 1, 1, avro()), key, value)...)
			for _, request := range []string{request + " ", "GET /schemas?deleted=true", post("c", `"int"`)} {
				if got := x.do(request); got.Status >= http.StatusInternalServerError {
					t.Errorf("%q: got %d %s", request, got.Status, got.Body)
				}
			}
		})
	})
}
