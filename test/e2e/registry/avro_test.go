//go:build e2e

package registry

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

const avroPairs = 3000

type object = map[string]any

// generator creates random Avro schemas. Each choice is a function of the schema's seed and of its place, so a second
// schema with the same seed differs only where changes says so.
type generator struct {
	seed    uint64
	changes *rand.Rand // nil for the first schema
	defined []string
}

// choose returns the choice at a place. A changed schema sometimes makes another.
func choose[T any](g *generator, place string, options ...T) T {
	seed := uint64(0)
	for _, c := range []byte(place) {
		seed = seed*1099511628211 + uint64(c)
	}
	if g.changes != nil && g.changes.IntN(14) == 0 {
		return options[g.changes.IntN(len(options))]
	}
	return options[rand.New(rand.NewPCG(g.seed, seed)).IntN(len(options))]
}

// schema returns a type, and a default for it.
func (g *generator) schema(place string, depth int) (schema, fallback any) {
	kinds := []string{"primitive", "primitive", "primitive", "decimal", "enum", "fixed", "reference"}
	if depth < 3 {
		kinds = append(kinds, "record", "record", "array", "map", "union", "union", "union")
	}
	switch kind := choose(g, place+"kind", kinds...); {
	case depth == 0 && choose(g, "top", true, true, true, false), kind == "record":
		return g.record(place, depth), nil
	case kind == "decimal":
		return object{
			"type":        "bytes",
			"logicalType": "decimal",
			"precision":   choose(g, place+"p", 8, 10),
			"scale":       choose(g, place+"s", 0, 2),
		}, ""
	case kind == "enum":
		e := g.named(place, "enum")
		e["symbols"] = choose(g, place+"symbols", []string{"A"}, []string{"A", "B"}, []string{"C", "B", "A"})
		if choose(g, place+"d", true, false, false) {
			e["default"] = "A"
		}
		return e, "A"
	case kind == "fixed":
		f := g.named(place, "fixed")
		f["size"] = choose(g, place+"size", 2, 4)
		return f, nil
	case kind == "reference" && len(g.defined) > 0:
		return []any{"null", choose(g, place+"to", g.defined...)}, json.RawMessage("null")
	case kind == "array":
		items, _ := g.schema(place+"i", depth+1)
		return object{"type": "array", "items": items}, []any{}
	case kind == "map":
		values, _ := g.schema(place+"v", depth+1)
		return object{"type": "map", "values": values}, object{}
	case kind == "union":
		return g.union(place, depth)
	}
	name := choose(g, place+"primitive", "int", "long", "float", "double", "string", "bytes", "boolean", "int", "long")
	defaults := map[string]any{
		"int": 1, "long": 1, "float": 1, "double": 1.5, "string": "", "bytes": "", "boolean": true,
	}
	return name, defaults[name]
}

func (g *generator) union(place string, depth int) (schema, fallback any) {
	var branches []any
	if choose(g, place+"null", true, true, false) {
		branches = []any{"null"}
		fallback = json.RawMessage("null")
	}
	for i := range choose(g, place+"branches", 1, 1, 2, 3) {
		before := len(g.defined)
		branch, _ := g.schema(fmt.Sprint(place, "b", i), depth+1)
		same := func(other any) bool { return branchName(other) == branchName(branch) }
		if _, nested := branch.([]any); nested || slices.ContainsFunc(branches, same) {
			g.defined = g.defined[:before]
		} else {
			branches = append(branches, branch)
		}
	}
	if len(branches) == 0 {
		return "null", nil
	}
	return branches, fallback
}

func branchName(branch any) string {
	if o, is := branch.(object); is && o["name"] != nil {
		return fmt.Sprint(o["namespace"], ".", o["name"])
	} else if is {
		return fmt.Sprint(o["type"])
	}
	return fmt.Sprint(branch)
}

// named starts a named type. Few names are used, so that short names and aliases often meet.
func (g *generator) named(place, kind string) object {
	space := choose(g, place+"space", "a", "a", "b", "c.d")
	name := choose(g, place+"name", "X", "X", "Y")
	for slices.Contains(g.defined, space+"."+name) {
		name += "x"
	}
	g.defined = append(g.defined, space+"."+name)
	return object{
		"type":      kind,
		"namespace": space,
		"name":      name,
		"aliases":   choose(g, place+"aliases", []string{}, []string{"X"}, []string{"a.X", "b.Y"}, []string{"Y"}),
	}
}

func (g *generator) record(place string, depth int) object {
	r := g.named(place, "record")
	fields := []any{}
	for i := range 4 {
		at := fmt.Sprint(place, "f", i)
		if !choose(g, at+"present", true, true, false) {
			continue
		}
		schema, fallback := g.schema(at, depth+1)
		field := object{"name": fmt.Sprint(choose(g, at+"name", "f", "f", "g"), i), "type": schema}
		if fallback != nil && choose(g, at+"default", true, true, false) {
			field["default"] = fallback
		}
		alias := choose(g, at+"alias", "", "", "", "", fmt.Sprint("f", i), fmt.Sprint("g", i), "f0")
		if alias != "" && alias != field["name"] {
			field["aliases"] = []string{alias}
		}
		fields = append(fields, field)
	}
	r["fields"] = fields
	return r
}

func (l *lab) avro() {
	var pairs []string
	for seed := range uint64(avroPairs) {
		writer, _ := (&generator{seed: seed}).schema("", 0)
		var pair [2]string
		for changes := rand.New(rand.NewPCG(seed, 0)); pair[0] == pair[1]; {
			reader, _ := (&generator{seed: seed, changes: changes}).schema("", 0)
			pair = [2]string{string(must(json.Marshal(reader))), string(must(json.Marshal(writer)))}
		}
		pairs = append(pairs, pair[0]+"\t"+pair[1])
	}
	in := filepath.Join(l.Dir, "pairs")
	out := filepath.Join(l.Dir, "verdicts")
	l.Must(os.WriteFile(in, []byte(strings.Join(pairs, "\n")), 0o600))
	l.prepare("java")
	l.run("", "java", "-XX:TieredStopAtLevel=1", "-cp", cache+"java/libs/*", here+"Pairs.java", in, out)
	s := l.start("broker", "")
	agreed := map[string]int{}
	differing := 0
	for i, want := range strings.Fields(string(must(os.ReadFile(out)))) {
		reader, writer, _ := strings.Cut(pairs[i], "\t")
		var result sr.CheckCompatibilityResult
		_, err := s.RegisterSchema(l.Ctx, fmt.Sprint(i), sr.Schema{Schema: writer}, -1, -1)
		if err == nil {
			result, err = s.CheckCompatibility(sr.WithParams(l.Ctx, sr.Verbose), fmt.Sprint(i), 1,
				sr.Schema{Schema: reader})
		}
		sameVerdict := err == nil && fmt.Sprint(result.Is) == want
		bothInvalid := hasStatus(err, http.StatusUnprocessableEntity) && want == "invalid"
		if sameVerdict || bothInvalid {
			agreed[want]++
			continue
		}
		differing++
		if differing <= 5 {
			l.Logf("Java has %s, and Ottla %v, %v\nreader: %s\nwriter: %s", want, result, err, reader, writer)
		}
	}
	l.Logf("%d pairs: both have %d as compatible, %d as incompatible and %d as invalid; %d differ",
		len(pairs), agreed["true"], agreed["false"], agreed["invalid"], differing)
	enough := min(agreed["true"], agreed["false"]) >= 500 && agreed["true"]+agreed["false"] >= 2000
	l.Require(differing == 0 && enough, "want no difference, and 2,000 valid pairs of both kinds")
	l.avroValidity(s)
}
