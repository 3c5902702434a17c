package schema

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// A JSON Schema can read another if it accepts every document that the other accepts. The comparison tries to prove
// that, and reports a problem where it cannot. It splits the writer into cases: one for each branch of anyOf and oneOf,
// and then one for each type or enumerated value. In each case, every keyword of the reader must follow from a keyword
// of the writer.
//
// Two rules are more lenient, because schemas in use depend on them: the reader's oneOf is treated as anyOf, and a
// property with a default may become required.

type subschema = *jsonschema.Schema

// written is a list of subschemas that all hold for the written data. The empty list allows everything.
type written []subschema

// jsonCase is a part of the written data that has one type, and perhaps only one value.
type jsonCase struct {
	all   written
	kind  string // "number" stands for the numbers that are not integers
	value string // as JSON; empty if there are many
}

type jsonPair struct {
	reader  subschema
	written string
}

type jsonComparison struct {
	*comparison[jsonPair]
	classes  map[subschema]int           // see identicalSubschemas
	branches map[*subschema]map[int]bool // the classes in a list of branches, by the address of its first item
	enums    map[subschema]map[string]string
}

var (
	jsonKinds = []string{"null", "boolean", "integer", "number", "string", "array", "object"}
	// anything and nothing are the schemas true and false.
	anything = &jsonschema.Schema{Bool: new(true)}
	nothing  = &jsonschema.Schema{Bool: new(false)}
)

func compareJSONSchemas(ctx context.Context, reader, writer *jsonDefinition) ([]problem, error) {
	classes, err := identicalSubschemas(ctx, reader.root, writer.root)
	if err != nil {
		return nil, err
	}
	c := &jsonComparison{
		comparison: newComparison[jsonPair](ctx),
		classes:    classes,
		branches:   map[*subschema]map[int]bool{},
		enums:      map[subschema]map[string]string{},
	}
	found := c.reads(reader.root, writer.root)
	return found, c.err
}

// includes reports whether one of all is identical to r, which then accepts the written data.
func (c *jsonComparison) includes(all written, r subschema) bool {
	class := c.classes[r]
	return class != 0 && slices.ContainsFunc(all, func(s subschema) bool { return c.classes[s] == class })
}

// includesBranch is like includes for any of the branches. It saves trying each branch for each case.
func (c *jsonComparison) includesBranch(all written, branches []subschema) bool {
	classes := c.branches[&branches[0]]
	if classes == nil {
		classes = map[int]bool{}
		for _, branch := range branches {
			classes[c.classes[branch]] = true
		}
		c.branches[&branches[0]] = classes
	}
	return slices.ContainsFunc(all, func(s subschema) bool { return classes[c.classes[s]] })
}

func isNothing(s subschema) bool { return s.Bool != nil && !*s.Bool }

// targets returns the subschemas that hold whenever s does.
func targets(s subschema) []subschema {
	out := append([]subschema{s.Ref, s.RecursiveRef}, s.AllOf...)
	if s.DynamicRef != nil {
		out = append(out, s.DynamicRef.Ref)
	}
	return slices.DeleteFunc(out, func(target subschema) bool { return target == nil })
}

// expand returns the subschemas with all their targets, and optionally their branches, each once.
func (c *jsonComparison) expand(branches bool, from ...subschema) (out written) {
	seen := map[subschema]bool{}
	for queue := slices.Clone(from); len(queue) > 0 && c.step(); queue = queue[1:] {
		if s := queue[0]; s != nil && !seen[s] {
			seen[s] = true
			out = append(out, s)
			queue = append(queue, targets(s)...)
			if branches {
				queue = append(queue, s.AnyOf...)
				queue = append(queue, s.OneOf...)
				queue = append(queue, s.Then, s.Else)
			}
		}
	}
	return out
}

// reads returns the reasons why r may reject a value that satisfies all of from.
func (c *jsonComparison) reads(r subschema, from ...subschema) []problem {
	all := c.expand(false, from...)
	if r == nil || (r.Bool != nil && *r.Bool) || slices.ContainsFunc(all, isNothing) {
		return nil
	}
	if c.includes(all, r) {
		return nil
	}
	var key []byte
	for _, s := range all {
		key = fmt.Appendf(key, "%p", s)
	}
	return c.once(jsonPair{r, string(key)}, func() []problem { return c.readsBranches(r, all, 0) })
}

// readsBranches splits the written data by its next choice. Choice 2i is the anyOf of all[i], and 2i+1 its oneOf.
func (c *jsonComparison) readsBranches(r subschema, all written, choice int) (found []problem) {
	c.depth++
	defer func() { c.depth-- }()
	for ; choice < 2*len(all); choice++ {
		branches := all[choice/2].AnyOf
		if choice%2 == 1 {
			branches = all[choice/2].OneOf
		}
		if len(branches) == 0 {
			continue
		}
		for _, branch := range branches {
			added := slices.DeleteFunc(c.expand(false, branch), func(s subschema) bool {
				return slices.Contains(all, s)
			})
			if c.step() && len(found) == 0 && !slices.ContainsFunc(added, isNothing) {
				found = c.readsBranches(r, append(all, added...), choice+1) // A copy for each level would add up.
			}
		}
		return found
	}
	cases := c.cases(all)
	defer c.hold(len(cases))()
	for _, one := range cases {
		found = c.accepts(r, one)
		if len(found) > 0 {
			break
		}
	}
	return found
}

func allowsKind(s subschema, kind string) bool {
	if s.Types == nil {
		return true
	}
	kinds := s.Types.ToStrings()
	return slices.Contains(kinds, kind) || (kind == "integer" && slices.Contains(kinds, "number"))
}

func (c *jsonComparison) cases(all written) (cases []jsonCase) {
	add := func(kind, value string) {
		rejects := func(s subschema) bool { return !allowsKind(s, kind) || (value != "" && !c.allowsValue(s, value)) }
		if !slices.ContainsFunc(all, rejects) {
			cases = append(cases, jsonCase{all, kind, value})
		}
	}
	for _, s := range all {
		// One enumeration lists all values that can occur, because the others can only narrow it.
		if values := c.enumerated(s); values != nil {
			for _, value := range slices.Sorted(maps.Keys(values)) {
				add(values[value], value)
			}
			return cases
		}
	}
	add("null", "null")
	add("boolean", "false")
	add("boolean", "true")
	for _, kind := range jsonKinds[2:] { // The first two have so few values that each is a case.
		add(kind, "")
	}
	return cases
}

func (c *jsonComparison) allowsValue(s subschema, value string) bool {
	values := c.enumerated(s)
	return values == nil || values[value] != ""
}

// enumerated maps the values that enum and const allow to their types. It returns nil if s has neither keyword.
func (c *jsonComparison) enumerated(s subschema) map[string]string {
	if (s.Enum == nil && s.Const == nil) || c.enums[s] != nil {
		return c.enums[s]
	}
	c.enums[s] = map[string]string{}
	var values []any
	if s.Enum != nil {
		values = s.Enum.Values
	}
	if s.Const != nil { // With both keywords, only a value that satisfies both is allowed.
		isConst := func(v any) bool { return valueText(v) == valueText(*s.Const) }
		if s.Enum == nil || slices.ContainsFunc(values, isConst) {
			c.enums[s][valueText(*s.Const)] = kindOf(*s.Const)
		}
		return c.enums[s]
	}
	for _, value := range values {
		c.enums[s][valueText(value)] = kindOf(value)
	}
	return c.enums[s]
}

func valueText(value any) string {
	if number, is := value.(json.Number); is {
		value = canonicalNumbers(number)
	}
	return sortedJSON(value)
}

func kindOf(value any) string {
	switch v := value.(type) {
	case nil:
		return "null"
	case bool:
		return "boolean"
	case string:
		return "string"
	case []any:
		return "array"
	case json.Number:
		if n, ok := new(big.Rat).SetString(string(v)); ok && n.IsInt() {
			return "integer"
		}
		return "number"
	}
	return "object"
}

// accepts returns the reasons why r may reject a value of one case.
func (c *jsonComparison) accepts(r subschema, w jsonCase) (found []problem) {
	c.depth++
	if !c.step() { // A cycle of references ends here.
		return nil
	}
	defer func() { c.depth-- }()
	switch {
	case c.includes(w.all, r):
		return nil
	case isNothing(r):
		return broken("VALUE_FORBIDDEN", "{reader} allows no value here, but {writer} does")
	case !allowsKind(r, w.kind):
		return broken("TYPE_NARROWED", "{reader} allows only %s, but {writer} also allows %s",
			strings.Join(r.Types.ToStrings(), " or "), w.kind)
	case w.value != "" && !c.allowsValue(r, w.value):
		return broken("ENUM_NARROWED", "{reader} lacks the value %.100s of {writer}", w.value)
	case w.value == "" && c.enumerated(r) != nil:
		return broken("ENUM_ADDED", "{reader} lists the allowed values, but {writer} does not")
	}
	for _, target := range targets(r) {
		found = more(found, c.accepts(target, w)...)
	}
	found = more(found, c.acceptsWithBranch(r.AnyOf, w)...)
	found = more(found, c.acceptsWithBranch(r.OneOf, w)...)
	found = more(found, c.acceptsConditions(r, w)...)
	switch w.kind {
	case "integer", "number":
		return more(found, acceptsNumbers(r, w)...)
	case "string":
		return more(found, acceptsStrings(r, w)...)
	case "array":
		return more(found, c.acceptsArrays(r, w.all)...)
	case "object":
		return more(found, c.acceptsObjects(r, w)...)
	}
	return found
}

// acceptsWithBranch needs one branch that accepts the whole case. Otherwise it reports the problems of the branch that
// came closest, which is taken to be the one with the deepest problem.
func (c *jsonComparison) acceptsWithBranch(branches []subschema, w jsonCase) (closest []problem) {
	if len(branches) == 0 || c.includesBranch(w.all, branches) {
		return nil
	}
	hasOtherType := func(p problem) bool { return p.rule == "TYPE_NARROWED" && p.path == "" }
	for _, branch := range branches {
		found := c.accepts(branch, w)
		if len(found) == 0 {
			return nil
		}
		if closest == nil || len(found[0].path) > len(closest[0].path) || hasOtherType(closest[0]) {
			closest = found
		}
	}
	if len(closest) > 0 && hasOtherType(closest[0]) {
		return broken("BRANCH_MISSING", "no branch of {reader} allows the type %s of {writer}", w.kind)
	}
	return closest
}

// covers reports whether the writer's subschema accepts all that the reader's does, which is the opposite of reads.
func (c *jsonComparison) covers(w, r subschema) bool {
	return len(c.reads(w, r)) == 0
}

// anyExcludes reports whether the keyword not of one of all excludes every value of the subschema excluded. Each
// attempt counts steps.
func (c *jsonComparison) anyExcludes(all written, excluded subschema) bool {
	for _, s := range all {
		if s.Not != nil && c.covers(s.Not, excluded) {
			return true
		}
	}
	return false
}

func (c *jsonComparison) acceptsConditions(r subschema, w jsonCase) []problem {
	if r.Not != nil && allowsKind(r.Not, w.kind) && !c.anyExcludes(w.all, r.Not) {
		return broken("NOT_EXTENDED", `"not" in {reader} excludes values that {writer} may allow`)
	}
	if r.If == nil || (r.Then == nil && r.Else == nil) {
		return nil
	}
	// If both sides have the same condition, each branch needs to accept only the data of the writer's own branch.
	for _, s := range w.all {
		if s.If != nil && len(c.reads(r.If, s.If)) == 0 && c.covers(s.If, r.If) {
			then := append(slices.Clone(w.all), s.If, s.Then)
			otherwise := append(slices.Clone(w.all), s.Else)
			return more(slices.Clone(c.reads(r.Then, then...)), c.reads(r.Else, otherwise...)...)
		}
	}
	if len(c.reads(r.Then, w.all...)) > 0 || len(c.reads(r.Else, w.all...)) > 0 {
		return broken("CONDITION_CHANGED", `{reader} has an "if" that {writer} lacks`)
	}
	return nil
}
