package schema

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// This file compares the keywords that apply to one type of JSON value.

func narrowed(keyword string) []problem {
	return broken("LIMIT_NARROWED", "%q in {reader} rejects values that {writer} allows", keyword)
}

// acceptsCounts compares the minimum and the maximum of a count, whose keywords end in noun.
func acceptsCounts(r subschema, all written, noun string, limits func(subschema) (low, high *int)) (found []problem) {
	low, high := limits(r)
	for _, s := range all {
		from, to := limits(s)
		if low != nil && from != nil && *from >= *low {
			low = nil
		}
		if high != nil && to != nil && *to <= *high {
			high = nil
		}
	}
	if low != nil && *low > 0 {
		found = narrowed("min" + noun)
	}
	if high != nil {
		found = more(found, narrowed("max"+noun)...)
	}
	return found
}

func acceptsStrings(r subschema, w jsonCase) []problem {
	all := w.all
	text := ""
	if w.value != "" {
		_ = json.Unmarshal([]byte(w.value), &text) // the value is a string
		length := utf8.RuneCountInString(text)
		all = append(slices.Clone(all), &jsonschema.Schema{MinLength: &length, MaxLength: &length})
	}
	found := acceptsCounts(r, all, "Length", func(s subschema) (low, high *int) { return s.MinLength, s.MaxLength })
	samePattern := func(s subschema) bool { return s.Pattern != nil && s.Pattern.String() == r.Pattern.String() }
	if r.Pattern != nil && !slices.ContainsFunc(all, samePattern) && (w.value == "" || !r.Pattern.MatchString(text)) {
		changed := broken("PATTERN_CHANGED", "{reader} has the pattern %.100q, which {writer} lacks", r.Pattern)
		found = more(found, changed...)
	}
	sameFormat := func(s subschema) bool { return s.Format != nil && s.Format.Name == r.Format.Name }
	if r.Format != nil && !slices.ContainsFunc(all, sameFormat) {
		changed := broken("FORMAT_CHANGED", "{reader} has the format %q, which {writer} lacks", r.Format.Name)
		found = more(found, changed...)
	}
	return found
}

func acceptsNumbers(r subschema, w jsonCase) (found []problem) {
	all := slices.Clone(w.all)
	if value, single := new(big.Rat).SetString(w.value); single {
		all = append(all, &jsonschema.Schema{Minimum: value, Maximum: value, MultipleOf: value})
	} else if w.kind == "integer" {
		all = append(all, &jsonschema.Schema{MultipleOf: big.NewRat(1, 1)})
	}
	// inside reports whether the writer's bound lies inside the reader's, which is in the direction sign.
	inside := func(bound, limit *big.Rat, sign int, orEqual bool) bool {
		return bound != nil && (limit.Cmp(bound) == sign || (orEqual && limit.Cmp(bound) == 0))
	}
	check := func(keyword string, limit *big.Rat, implies func(subschema) bool) {
		if limit != nil && !slices.ContainsFunc(all, implies) {
			found = more(found, narrowed(keyword)...)
		}
	}
	checkLower := func(keyword string, limit *big.Rat, inclusive bool) {
		check(keyword, limit, func(s subschema) bool {
			return inside(s.Minimum, limit, -1, inclusive) || inside(s.ExclusiveMinimum, limit, -1, true)
		})
	}
	checkUpper := func(keyword string, limit *big.Rat, inclusive bool) {
		check(keyword, limit, func(s subschema) bool {
			return inside(s.Maximum, limit, 1, inclusive) || inside(s.ExclusiveMaximum, limit, 1, true)
		})
	}
	checkLower("minimum", r.Minimum, true)
	checkLower("exclusiveMinimum", r.ExclusiveMinimum, false)
	checkUpper("maximum", r.Maximum, true)
	checkUpper("exclusiveMaximum", r.ExclusiveMaximum, false)
	check("multipleOf", r.MultipleOf, func(s subschema) bool {
		return s.MultipleOf != nil && r.MultipleOf.Sign() != 0 && new(big.Rat).Quo(s.MultipleOf, r.MultipleOf).IsInt()
	})
	return found
}

// asSubschema converts a keyword that is absent, a boolean or a schema. It returns nil if it is absent.
func asSubschema(keyword any) subschema {
	if allowed, is := keyword.(bool); is {
		if allowed {
			return anything
		}
		return nothing
	}
	s, _ := keyword.(subschema)
	return s
}

// tuple returns the subschemas of the first items of an array, and that of the others.
func tuple(s subschema) (first []subschema, rest subschema) {
	if first, is := s.Items.([]subschema); is {
		return first, asSubschema(s.AdditionalItems)
	}
	if s.Items != nil {
		return nil, asSubschema(s.Items)
	}
	return s.PrefixItems, s.Items2020
}

// member selects an item or a property.
type member struct {
	of          func(subschema) []subschema // the subschemas that apply to it
	unevaluated func(subschema) subschema   // the one that applies if no other does
}

// acceptsMember compares the subschemas of an item or a property.
func (c *jsonComparison) acceptsMember(r subschema, all written, m member) (found []problem) {
	evaluates := func(s subschema) bool { return len(m.of(s)) > 0 }
	applying := func(s subschema) []subschema {
		if m.unevaluated(s) != nil && !slices.ContainsFunc(c.expand(true, s), evaluates) {
			return []subschema{m.unevaluated(s)}
		}
		return m.of(s)
	}
	var from written
	for _, s := range all {
		from = append(from, applying(s)...)
	}
	for _, s := range applying(r) {
		found = more(found, c.reads(s, from...)...)
	}
	return found
}

func (c *jsonComparison) acceptsArrays(r subschema, all written) []problem {
	found := acceptsCounts(r, all, "Items", func(s subschema) (low, high *int) { return s.MinItems, s.MaxItems })
	if r.UniqueItems && !slices.ContainsFunc(all, func(s subschema) bool { return s.UniqueItems }) {
		found = more(found, narrowed("uniqueItems")...)
	}
	if r.Contains != nil && !c.anyImpliesContains(r, all) {
		found = more(found, narrowed("contains")...)
	}
	length := 0
	for _, s := range append(c.expand(false, r), all...) {
		first, _ := tuple(s)
		length = max(length, len(first))
	}
	// Each position of the longest tuple is compared singly. The last turn stands for all items after those.
	for i := 0; i <= length && c.step(); i++ {
		step := fmt.Sprintf("[%d]", i)
		if i == length {
			step = "[]"
		}
		item := func(s subschema) []subschema {
			if first, rest := tuple(s); i < len(first) {
				return first[i : i+1]
			} else if rest != nil {
				return []subschema{rest}
			}
			return nil
		}
		unevaluated := func(s subschema) subschema { return s.UnevaluatedItems }
		problems := c.acceptsMember(r, all, member{item, unevaluated})
		found = more(found, below(step, problems)...)
	}
	return found
}

// anyImpliesContains reports whether one of all implies the keyword contains of r. Each attempt counts steps.
func (c *jsonComparison) anyImpliesContains(r subschema, all written) bool {
	for _, s := range all {
		if c.impliesContains(r, s) {
			return true
		}
	}
	return false
}

func (c *jsonComparison) impliesContains(r, w subschema) bool {
	limits := func(s subschema) (low, high *int) {
		if s.MinContains == nil {
			return new(1), s.MaxContains
		}
		return s.MinContains, s.MaxContains
	}
	if w.Contains == nil || len(c.reads(r.Contains, w.Contains)) > 0 {
		return false
	}
	if len(acceptsCounts(r, written{w}, "", limits)) > 0 {
		return false
	}
	return r.MaxContains == nil || c.covers(w.Contains, r.Contains)
}

func (c *jsonComparison) acceptsObjects(r subschema, w jsonCase) []problem {
	found := acceptsCounts(r, w.all, "Properties", func(s subschema) (low, high *int) {
		return s.MinProperties, s.MaxProperties
	})
	required := map[string]bool{}
	var names written
	for _, s := range w.all {
		names = append(names, s.PropertyNames)
		for _, name := range s.Required {
			required[name] = true
		}
	}
	defer c.hold(len(required))()
	for _, name := range r.Required {
		// A property with a default may become required; see jsonschema_compare.go.
		if own := r.Properties[name]; !required[name] && (own == nil || own.Default == nil) {
			added := broken("REQUIRED_PROPERTY_ADDED",
				"{reader} requires this property without a default, but {writer} does not")
			found = more(found, below("."+name, added)...)
		}
	}
	if len(c.reads(r.PropertyNames, append(names, &stringSchema)...)) > 0 {
		found = more(found, narrowed("propertyNames")...)
	}
	found = more(found, c.acceptsDependencies(r, w.all, required)...)
	return more(found, c.acceptsProperties(r, w.all)...)
}

var stringSchema = func() (s jsonschema.Schema) {
	s.Types = new(jsonschema.Types)
	s.Types.Add("string")
	return s
}()

// dependency returns the properties and the subschema that s demands of an object that has the named property.
func dependency(s subschema, name string) (names []string, schema subschema) {
	names, _ = s.Dependencies[name].([]string)
	schema = asSubschema(s.Dependencies[name])
	if schema == nil {
		schema = s.DependentSchemas[name]
	}
	return slices.Concat(names, s.DependentRequired[name]), schema
}

func (c *jsonComparison) acceptsDependencies(r subschema, all written, required map[string]bool) (found []problem) {
	// The drafts have three keywords for this: dependencies was later split into the other two.
	keys := slices.Collect(maps.Keys(r.Dependencies))
	keys = slices.AppendSeq(keys, maps.Keys(r.DependentRequired))
	keys = slices.AppendSeq(keys, maps.Keys(r.DependentSchemas))
	slices.Sort(keys)
	defer c.hold(len(keys))()
	for _, name := range slices.Compact(keys) {
		needed, schema := dependency(r, name)
		from := slices.Clone(all)
		for _, s := range all {
			has, demanded := dependency(s, name)
			needed = slices.DeleteFunc(needed, func(other string) bool {
				return required[other] || slices.Contains(has, other)
			})
			from = append(from, demanded)
		}
		if len(needed) > 0 || len(c.reads(schema, from...)) > 0 {
			added := broken("DEPENDENCY_ADDED",
				"{reader} demands more of an object with this property than {writer} does")
			found = more(found, below("."+name, added)...)
		}
	}
	return found
}

// property returns the subschemas of s for the properties that match. If none does, they are additional properties.
func property(s, named subschema, matches func(jsonschema.Regexp) bool) (out []subschema) {
	if named != nil {
		out = append(out, named)
	}
	for pattern, schema := range s.PatternProperties {
		if matches(pattern) {
			out = append(out, schema)
		}
	}
	slices.SortFunc(out, func(a, b subschema) int { return strings.Compare(a.Location, b.Location) })
	if additional := asSubschema(s.AdditionalProperties); len(out) == 0 && additional != nil {
		return []subschema{additional}
	}
	return out
}

// acceptsProperties compares each property that either side names, then each pattern, and then all other properties.
// Different patterns are taken to match different names.
func (c *jsonComparison) acceptsProperties(r subschema, all written) (found []problem) {
	names := map[string]bool{}
	patterns := map[string]bool{}
	for _, s := range append(written{r}, all...) {
		for name := range s.Properties {
			names[name] = true
		}
		for pattern := range s.PatternProperties {
			patterns[pattern.String()] = true
		}
	}
	defer c.hold(len(names) + len(patterns))()
	compare := func(of func(subschema) []subschema) []problem {
		if !c.step() {
			return nil
		}
		return c.acceptsMember(r, all, member{of, func(s subschema) subschema { return s.UnevaluatedProperties }})
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		of := func(s subschema) []subschema {
			return property(s, s.Properties[name], func(pattern jsonschema.Regexp) bool {
				return pattern.MatchString(name)
			})
		}
		problems := compare(of)
		isOpen := !slices.ContainsFunc(all, func(s subschema) bool { return len(of(s)) > 0 && of(s)[0] != anything })
		if len(problems) > 0 && isOpen && r.Properties[name] != nil {
			problems = broken("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
				`{reader} restricts this property, for which {writer} allows any value because it lacks "additionalProperties": false`)
		}
		found = more(found, below("."+name, problems)...)
	}
	for _, text := range slices.Sorted(maps.Keys(patterns)) {
		problems := compare(func(s subschema) []subschema {
			return property(s, nil, func(pattern jsonschema.Regexp) bool { return pattern.String() == text })
		})
		found = more(found, below("./"+text+"/", problems)...)
	}
	problems := compare(func(s subschema) []subschema {
		return property(s, nil, func(jsonschema.Regexp) bool { return false })
	})
	return more(found, below(".*", problems)...)
}
