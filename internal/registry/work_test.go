package registry

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/longtest"
)

// numbered joins count copies of item, in which # becomes a number that Protobuf allows for a field.
func numbered(count int, item, separator string) string {
	items := make([]string, count)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "#", strconv.Itoa(20_000+i))
	}
	return strings.Join(items, separator)
}

func nested(depth int, before, inner, after string) string {
	return strings.Repeat(before, depth) + inner + strings.Repeat(after, depth)
}

func inBase64(raw string) string { return base64.StdEncoding.EncodeToString([]byte(raw)) }

// largeSchema is a schema near a limit. Each of its references may use the one before.
type largeSchema struct {
	kind, text string
	references []string
	refusal    string // a part of the error, if it is invalid or beyond the limit
}

func protoFile(text string) largeSchema {
	return largeSchema{kind: "PROTOBUF", text: `syntax="proto3";` + text}
}

func avroFile(text string) largeSchema { return largeSchema{kind: "AVRO", text: text} }
func jsonFile(text string) largeSchema { return largeSchema{kind: "JSON", text: text} }

func (s largeSchema) refused(reason string) largeSchema {
	s.refusal = reason
	return s
}

func (s largeSchema) after(count int, format string) largeSchema {
	for i := range count {
		s.references = append(s.references, fmt.Sprintf(format, i+1, i))
	}
	return s
}

const draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`

var largeSchemas = map[string]func() largeSchema{
	"proto braces": func() largeSchema {
		return protoFile("option(o)=" + nested(300_000, "{a", "{}", "}") + ";").refused("nesting")
	},
	"proto long literal": func() largeSchema {
		return protoFile("option(o)={" + strings.Repeat("a:1 ", 200_000) + "};").refused("one option")
	},
	"proto literals":   func() largeSchema { return protoFile(numbered(9, "option(o#)={"+strings.Repeat("a{}", 3300)+"};", "")) },
	"proto options":    func() largeSchema { return protoFile("message M{int32 a=1[" + numbered(24_000, "a=1", ",") + "];}") },
	"proto fields":     func() largeSchema { return protoFile("message M{" + numbered(27_500, "M f#=#;", "") + "}") },
	"proto messages":   func() largeSchema { return protoFile(numbered(8900, "message M#{}", "")) },
	"proto maps":       func() largeSchema { return protoFile("message M{" + numbered(5700, "map<int32,M>f#=#;", "") + "}") },
	"proto enum":       func() largeSchema { return protoFile("enum E{Z=0;" + numbered(32_000, "V#=#;", "") + "}") },
	"proto semicolons": func() largeSchema { return protoFile("message M{}" + strings.Repeat(";", 196_000)) },
	"proto long names": func() largeSchema {
		return protoFile("package " + strings.Repeat("p", 490) + ";message M{" + numbered(5800, "M f#=#;", "") + "}")
	},
	"proto imports": func() largeSchema {
		return protoFile(`import "r1000";`).after(1000, `import public "r%[2]d";message M%[1]d{}`).refused("200000 tokens")
	},
	"proto comments": func() largeSchema {
		text := `syntax="proto3";import "r%[2]d";message M%[1]d{` + numbered(1300, "bool f#=#;", "") + "}//" + strings.Repeat("x", 950_000)
		return protoFile(`import "r8";`).after(8, text)
	},
	"descriptor of empty types": func() largeSchema {
		return largeSchema{kind: "PROTOBUF", text: inBase64(strings.Repeat("\x22\x00", 370_000))}.refused("200000 tokens")
	},
	"descriptor of types": func() largeSchema {
		return largeSchema{kind: "PROTOBUF", text: inBase64(numbered(8900, "\x22\x08\n\x06M#", ""))}
	},
	"avro fields": func() largeSchema { return avroFile(avro(numbered(14_300, `{"name":"f#","type":"int"}`, ","))) },
	"avro nullable fields": func() largeSchema {
		return avroFile(avro(numbered(5750, `{"name":"f#","type":["null","int"],"default":null}`, ",")))
	},
	"avro wide unions": func() largeSchema {
		return avroFile(avro(numbered(2750, `{"name":"f#","type":["null","int","long","float","double","string","bytes","boolean"]}`, ",")))
	},
	"avro nested": func() largeSchema {
		inner := avro(numbered(14_100, `{"name":"f#","type":"int"}`, ","))
		return avroFile(numbered(60, `{"type":"record","name":"R#","fields":[{"name":"f","type":`, "") + inner + strings.Repeat("}]}", 60))
	},
	"avro union": func() largeSchema {
		return avroFile("[" + numbered(12_200, `{"type":"fixed","name":"F#","size":1}`, ",") + "]")
	},
	"avro symbols": func() largeSchema {
		return avroFile(`{"type":"enum","name":"E","symbols":[` + numbered(84_000, `"S#"`, ",") + "]}")
	},
	"avro objects": func() largeSchema {
		return avroFile(`{"type":"int","x":[` + numbered(90_000, `{"":0}`, ",") + "]}").refused("180000 tokens")
	},
	"avro namespace": func() largeSchema {
		return avroFile(`{"type":"record","name":"R","namespace":"` + strings.Repeat("n", 400_000) + `","fields":[` +
			numbered(5000, `{"name":"f#","type":"R"}`, ",") + "]}").refused("namespace of 400000 bytes")
	},
	"avro rewritten": func() largeSchema { // The use of E before its definition needs the portable form.
		return avroFile(avro(`{"name":"a","type":"E"}`, numbered(5740, `{"name":"f#","type":["null","int"],"default":null}`, ","),
			`{"name":"b","type":{"type":"enum","name":"E","symbols":["A"]}}`))
	},
	"avro defined twice": func() largeSchema {
		const enum = `{"type":"enum","name":"E","symbols":["A"]}`
		fields := numbered(5740, `{"name":"f#","type":["null","int"],"default":null}`, ",")
		return avroFile(avro(`{"name":"a","type":`+enum+`}`, fields, `{"name":"b","type":`+enum+`}`))
	},
	"avro alias of many words": func() largeSchema {
		return avroFile(`{"type":"fixed","name":"F","size":1,"namespace":"` + strings.Repeat("n", 199) +
			`","aliases":["` + strings.Repeat("a ", 490_000) + `a.b"]}`)
	},
	"avro references": func() largeSchema {
		return avroFile("["+numbered(300, `"R#"`, ",")+"]").after(300, `{"type":"record","name":"R20%03[2]d","fields":[`+numbered(45, `{"name":"f#","type":"int"}`, ",")+"]}")
	},
	"json properties": func() largeSchema {
		return jsonFile(`{"properties":{` + numbered(15_900, `"p#":{"type":"string"}`, ",") + "}}")
	},
	"json references": func() largeSchema {
		text := `{"description":"%d %d` + strings.Repeat("x", 990_000) + `","anyOf":[` + numbered(480, "{}", ",") + "]}"
		return jsonFile(`{"allOf":[{"$ref":"r1"},{"$ref":"r2"},{"$ref":"r3"},{"$ref":"r4"},{"$ref":"r5"},{"$ref":"r6"},{"$ref":"r7"},{"$ref":"r8"}]}`).after(8, text)
	},
	"json enum": func() largeSchema { return jsonFile(`{"enum":[` + numbered(150_000, "#", ",") + "]}") },
	"json long key": func() largeSchema {
		return jsonFile(`{"properties":{"` + strings.Repeat("k", 500_000) + `":{"anyOf":[` + numbered(10_000, "{}", ",") + "]}}}").refused("MiB of memory")
	},
	"json many errors": func() largeSchema {
		return jsonFile(`{` + draft2020 + `"allOf":[` + numbered(4900, "1", ",") + "]}").refused("not valid")
	},
	"json deep errors": func() largeSchema {
		return jsonFile(nested(190, `{"not":`, `{"required":[`+numbered(7300, "#", ",")+"]}", "}")).refused("not valid")
	},
	"json patterns": func() largeSchema {
		return jsonFile(`{"anyOf":[` + numbered(85, `{"pattern":"^#\\pL{1000}$"}`, ",") + "]}")
	},
}

const largeSchemaVariable = "OTTLA_TEST_LARGE_SCHEMA"

// TestMemoryOfLargestSchemas loads each schema from the topic, and then compares it with itself in a request. Each runs
// in a new process, whose memory from the operating system never shrinks, and so is its peak.
func TestMemoryOfLargestSchemas(t *testing.T) {
	if name := os.Getenv(largeSchemaVariable); name != "" {
		synctest.Test(t, func(t *testing.T) { measure(t, largeSchemas[name]()) }) // No timeout passes in the bubble.
		return
	}
	if longtest.Race {
		t.Skip("the race detector changes the use of memory")
	}
	worst := []string{"proto braces", "proto long names", "avro nullable fields", "json enum"}
	for _, name := range longtest.Or(worst, slices.Sorted(maps.Keys(largeSchemas))) {
		t.Run(name, func(t *testing.T) {
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestMemoryOfLargestSchemas$")
			child.Env = append(os.Environ(), largeSchemaVariable+"="+name, "GOGC=100", "GOMAXPROCS=1")
			out, err := child.CombinedOutput()
			t.Logf("%s: %.700s", name, strings.TrimSuffix(string(out), "\nPASS\n"))
			if err != nil {
				t.Error(err)
			}
		})
	}
}

func measure(t *testing.T, s largeSchema) {
	f, fields := newFixture(t), []string{`"schemaType":"` + s.kind + `"`}
	var all []string
	for i, text := range s.references {
		f.produce(schemaRecord(fmt.Sprint("r", i+1), 1, i+2, text, fields...)...)
		all = append(all, fmt.Sprintf(`{"name":"r%d","subject":"r%[1]d","version":1}`, i+1))
	}
	fields = append(fields, `"references":[`+strings.Join(all, ",")+"]")
	f.produce(schemaRecord("s", 1, 1, s.text, fields...)...)
	want := `"is_compatible":true`
	if s.refusal != "" {
		want = "42201 " + s.refusal
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	defer func() {
		runtime.ReadMemStats(&after)
		peak := (after.Sys - (before.Sys - before.HeapIdle)) / 1e6
		fmt.Printf("the peak is %d MB\n", peak)
		if peak >= 100 {
			t.Error("that exceeds the limit of 100 MB")
		}
	}()
	f.want("GET /schemas/ids/1", s.kind, "POST /compatibility/subjects/s/versions "+body(s.text, fields...), want)
}

func TestStoredSchemaBeyondTheLimitsIsFound(t *testing.T) {
	for kind, text := range map[string]string{
		"AVRO":     `{"type":"int","x":[` + numbered(60_000, "{}", ",") + "]}",
		"JSON":     `{"examples":[` + numbered(60_000, "{}", ",") + "]}",
		"PROTOBUF": "message M {}" + strings.Repeat(";", 210_000),
	} {
		field := `"schemaType":"` + kind + `"`
		synctest.Test(t, func(t *testing.T) { // No timeout passes in the bubble.
			newFixture(t, schemaRecord("s", 1, 7, text, field)...).want("GET /schemas/ids/7/schema", text,
				"POST /subjects/s?normalize=true "+body(text, field), `"id":7`, post("s", text, field), `{"id":7}`,
				post("other", text, field), "42201 exceeds the limit")
		})
	}
}

// occupy takes all slots of a semaphore, as other requests would.
func occupy(slots chan struct{}) (release func()) {
	for range cap(slots) {
		slots <- struct{}{}
	}
	return func() {
		for range cap(slots) {
			<-slots
		}
	}
}

func TestMemoryOfConcurrentRequestsIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		large := `{"type":"fixed","name":"F","size":1,"doc":"` + strings.Repeat("x", usualBytesMax) + `"}`
		refers := body(`["F"]`, `"references":[{"name":"F","subject":"large","version":1}]`)
		f.want(post("large", large), `{"id":1}`, post("small", `"int"`), `{"id":2}`)
		release := occupy(f.r.large)
		f.want(post("large", large), "50301 large schemas", "POST /subjects/small "+refers, "50301 large schemas",
			post("small", `"long"`), `{"id":3}`)
		release()
		release = occupy(f.r.checking)
		f.want("POST /compatibility/subjects/small/versions "+body(`"double"`), "50301 other checks",
			post("small", `"double"`), "50301 other checks", post("small", `"int"`), `{"id":2}`)
		release()
		if held := len(f.r.large) + len(f.r.checking) + len(f.r.workers); held != 0 {
			t.Errorf("%d slots were not released", held)
		}
		f.want(post("small", `"int"`, `"metadata":{"a":[`+numbered(60_000, "{}", ",")+"]}"), "42209 too many values")
	})
}

// The first request after a load may take the lock to write pins. That must not admit its own schema.
func TestReleasedLockAdmitsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, slices.Concat(schemaRecord("a", 1, 1, `"int"`), schemaRecord("b", 1, 1, ` "int"`))...)
		defer occupy(f.r.large)()
		f.want("POST /subjects/a "+body(`"int"`+strings.Repeat(" ", usualBytesMax)), "50301 large schemas")
	})
}

// The text of an offer with an id keeps its comments.
func TestCommentHidesNoLongNamespace(t *testing.T) {
	f := newFixture(t, schemaRecord("s", 1, 1, `"int"`)...)
	request := "POST /subjects/s " + body(`{"type":"record","name":"R","namespace"/**/:"`+strings.Repeat("n", 50_000)+
		`","fields":[`+numbered(1000, `{"name":"f#","type":"R"}`, ",")+"]}", `"id":1`)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f.want(request, "40403 not found")
	runtime.ReadMemStats(&after)
	if allocated := (after.TotalAlloc - before.TotalAlloc) / 1e6; allocated >= 50 {
		t.Errorf("the request allocated %d MB", allocated)
	}
}

func TestAliasWithASpaceIsOneName(t *testing.T) {
	newFixture(t).want(post("s", avro(`{"name":"first","type":"int"}`)), `{"id":1}`,
		post("s", avro(`{"name":"other","type":"int","aliases":["first name"]}`)), "409 incompatible",
		post("s", avro(`{"name":"other","type":"int","aliases":["first"]}`)), `{"id":2}`)
}

func TestSlowCheckCanBeRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.want(post("s", `"int"`), `{"id":1}`)
		c := &call{Registry: f.r, ctx: t.Context(), index: f.r.current.Load()}
		release, start := occupy(f.r.workers), time.Now()
		defer release()
		_, err := c.incompatibilities(nil, "BACKWARD", c.index.versions("s", onlyLive))
		if got := Failure(err); got.Status != http.StatusServiceUnavailable || time.Since(start) != checkTimeMax {
			t.Errorf("got %d %s after %v", got.Status, got.Body, time.Since(start))
		}
	})
}
