package schema

import (
	"context"
	"fmt"
	"strings"

	"ottla/internal/schema/protobuf"
)

const (
	// compareStepsMax limits the pairs of types that one comparison visits, and compareDepthMax their nesting. Named
	// types and references can nest far deeper than the text does.
	compareStepsMax = 500_000
	compareDepthMax = 5000
	// compareBytesMax limits the memory of a comparison. Each result, problem and item of a list that is held during a
	// nested comparison counts as compareItemBytes, in addition to its text.
	compareBytesMax  = 16 << 20
	compareItemBytes = 96
	// problemsMax limits the problems that a comparison reports, and pathBytesMax the place of each.
	problemsMax  = 10
	pathBytesMax = 300
)

var errCompareLimit = fmt.Errorf("the comparison exceeds the limit of %d steps, %d levels or %d MiB",
	compareStepsMax, compareDepthMax, compareBytesMax>>20)

// Side is one of two schemas that are compared. Its name, such as "version 3", appears in the problems.
type Side struct {
	Name string
	*Definition
}

// Compare returns the reasons why reader cannot read all data of writer. Each names a place and a rule. After an error,
// the result is unknown.
func Compare(ctx context.Context, reader, writer Side) (reasons []string, err error) {
	names := strings.NewReplacer("{reader}", reader.Name, "{writer}", writer.Name)
	var found []problem
	switch {
	case reader.kind != writer.kind:
		found = broken("SCHEMA_TYPE_CHANGED", "{reader} is %v, but {writer} is %v", reader.kind, writer.kind)
	case reader.avro != nil:
		c := avroComparison{newComparison[[2]*avroType](ctx)}
		found = c.reads(reader.avro, writer.avro)
		err = c.err
	case reader.json != nil:
		found, err = compareJSONSchemas(ctx, reader.json, writer.json)
	default:
		err = protobuf.Compare(ctx, reader.proto, writer.proto, func(path, rule, text string) {
			found = more(found, problem{path, rule, text})
		})
	}
	for _, p := range found {
		place := "at the top level"
		if p.path != "" {
			place = fmt.Sprintf("field %.*s", pathBytesMax, strings.TrimPrefix(p.path, "."))
		}
		reasons = append(reasons, fmt.Sprintf("%s: %.500s (%s)", place, names.Replace(p.text), p.rule))
	}
	return reasons, err
}

// problem is a broken rule of compatibility. Its text calls the schemas {reader} and {writer}.
type problem struct{ path, rule, text string }

func broken(rule, format string, args ...any) []problem {
	return []problem{{rule: rule, text: fmt.Sprintf(format, args...)}}
}

// more appends problems, up to problemsMax in all.
func more(to []problem, add ...problem) []problem {
	return append(to, add[:min(len(add), problemsMax-len(to))]...)
}

// below returns a copy of problems whose paths start with step.
func below(step string, problems []problem) (out []problem) {
	for _, p := range problems {
		p.path = fmt.Sprintf("%.*s", pathBytesMax, step+p.path)
		out = append(out, p)
	}
	return out
}

// comparison remembers the results for pairs of types, so that shared and recursive types are compared once.
//
// A pair that is met again during its own comparison is assumed to be compatible. If that proves wrong, the pairs that
// were found compatible in the meantime are forgotten. Problems never depend on such an assumption.
type comparison[K comparable] struct {
	ctx          context.Context
	results      map[K]*outcome
	passed       []K // the compatible pairs, in the order of their results
	steps, depth int
	bytes        int
	err          error // once it is set, results mean nothing
}

type outcome struct {
	problems []problem
	reused   bool
}

func newComparison[K comparable](ctx context.Context) *comparison[K] {
	return &comparison[K]{ctx: ctx, results: map[K]*outcome{}}
}

// step reports whether the comparison may continue.
func (c *comparison[K]) step() bool {
	c.steps++
	if c.err != nil {
		return false
	}
	if c.steps > compareStepsMax || c.depth > compareDepthMax || c.bytes > compareBytesMax {
		c.err = errCompareLimit
	} else {
		c.err = c.ctx.Err()
	}
	return c.err == nil
}

// hold counts the memory of a list until release is called.
func (c *comparison[K]) hold(items int) (release func()) {
	c.bytes += items * compareItemBytes
	return func() { c.bytes -= items * compareItemBytes }
}

func (c *comparison[K]) once(pair K, compare func() []problem) []problem {
	if !c.step() {
		return nil
	}
	if known := c.results[pair]; known != nil {
		known.reused = true
		return known.problems
	}
	result := &outcome{}
	before := len(c.passed)
	// Until compare returns, the entry has no problems. That is the assumption which ends a recursion.
	c.results[pair] = result
	c.depth++
	result.problems = compare()
	c.depth--
	c.bytes += compareItemBytes
	for _, p := range result.problems {
		c.bytes += compareItemBytes + len(p.path) + len(p.text)
	}
	if len(result.problems) == 0 {
		c.passed = append(c.passed, pair)
	} else if result.reused {
		for _, doubtful := range c.passed[before:] {
			delete(c.results, doubtful)
		}
		c.passed = c.passed[:before]
	}
	return result.problems
}
