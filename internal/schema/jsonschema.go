package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// validationStepsMax limits how often subschemas are applied to one record, and so does waitMax. A small schema can
// require exponential work, and each failed step keeps an error in memory.
const validationStepsMax = 200_000

var errValidationLimit = fmt.Errorf("the validation exceeds the limit of %d steps or %v", validationStepsMax, waitMax)

// jsonSchema is compiled on first use, because decoding does not need it.
type jsonSchema struct{ compile func() *task[*validator] }

func newJSONSchema(text string, named references) *jsonSchema {
	return &jsonSchema{sync.OnceValue(func() *task[*validator] {
		return start(func() (*validator, error) { return newValidator(text, named) })
	})}
}

func (j *jsonSchema) validator(ctx context.Context) (*validator, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, waitMax, errors.New("the schema is still being compiled; try again"))
	defer cancel()
	return j.compile().wait(ctx)
}

// references maps the names of a schema's references to their text. No other document is ever loaded.
type references map[string]string

// find returns the text for a URL. The library has resolved the $ref against a base URL, so a relative name is matched
// against the end of address. The longest name wins.
func (r references) find(address string) (string, error) {
	best := ""
	for name := range r {
		relative := strings.TrimLeft(strings.TrimSuffix(name, "#"), "./")
		if len(name) > len(best) && strings.HasSuffix("/"+address, "/"+relative) {
			best = name
		}
	}
	if best == "" {
		return "", errors.New("the URL is not among the schema's references in the registry")
	}
	return r[best], nil
}

type validator struct {
	schema *jsonschema.Schema

	mu       sync.Mutex // held during a validation
	steps    int        // remaining
	deadline time.Time
}

func newValidator(text string, named references) (*validator, error) {
	ctx, cancel := context.WithTimeout(context.Background(), loadTimeout)
	defer cancel()
	v := &validator{}
	limits := newJSONLimits(named)
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft7) // as in Confluent's registry
	c.UseLoader(limits)
	c.UseRegexpEngine(func(pattern string) (jsonschema.Regexp, error) {
		if v.schema != nil { // The format "regex" checks the values of records, which must not add up.
			return newJSONLimits(nil).goPattern(pattern)
		}
		return limits.goPattern(pattern)
	})
	document, err := limits.parse(mainJSONSchema, text)
	if err == nil {
		v.schema, err = compileJSONSchema(ctx, c, document)
	}
	err = cmp.Or(limits.exceeded, err)
	if err != nil {
		return nil, fmt.Errorf("invalid schema: %.500s", err.Error())
	}
	v.meter(reflect.ValueOf(v.schema), map[*jsonschema.Schema]bool{})
	return v, nil
}

// patternEscape matches an escaped backslash, or \uXXXX unless it is half of a surrogate pair.
var patternEscape = regexp.MustCompile(`\\\\|\\u(?i:[0-9a-cef][0-9a-f]|d[0-7])[[:xdigit:]]{2}`)

type compiledPattern struct {
	*regexp.Regexp
	text string
}

func (p *compiledPattern) String() string { return p.text }

func compilePattern(pattern string) (*compiledPattern, error) {
	// The empty group keeps Go from building a one-pass matcher, which copies a character class for each repetition.
	text := inGoSyntax(pattern)
	re, err := regexp.Compile("()" + text)
	return &compiledPattern{re, text}, err
}

// inGoSyntax replaces ECMAScript's \uXXXX in a regular expression with Go's \x{XXXX}.
func inGoSyntax(pattern string) string {
	return patternEscape.ReplaceAllStringFunc(pattern, func(escape string) string {
		if digits, ok := strings.CutPrefix(escape, `\u`); ok {
			return `\x{` + digits + `}`
		}
		return escape
	})
}

// meter makes each subschema below value count its steps. The library cannot cancel a validation, but it checks a
// subschema's format before it descends, and returns if that fails.
func (v *validator) meter(value reflect.Value, seen map[*jsonschema.Schema]bool) {
	if !value.IsValid() || !value.CanInterface() || value.IsZero() {
		return
	}
	switch value.Kind() {
	case reflect.Pointer:
		if s, ok := value.Interface().(*jsonschema.Schema); ok {
			if seen[s] {
				return
			}
			seen[s] = true
			s.Format = v.counting(s.Format)
		}
		v.meter(value.Elem(), seen)
	case reflect.Interface:
		v.meter(value.Elem(), seen)
	case reflect.Struct:
		for i := range value.NumField() {
			v.meter(value.Field(i), seen)
		}
	case reflect.Slice, reflect.Map:
		for _, item := range value.Seq2() {
			v.meter(item, seen)
		}
	}
}

func (v *validator) counting(format *jsonschema.Format) *jsonschema.Format {
	if format == nil {
		format = &jsonschema.Format{Validate: func(any) error { return nil }}
	}
	return &jsonschema.Format{
		Name: format.Name,
		Validate: func(value any) error {
			v.steps--
			if v.steps < 0 || time.Now().After(v.deadline) {
				v.steps = -1
				return errValidationLimit
			}
			return format.Validate(value)
		},
	}
}

// appendValid appends text to dst if it conforms to the schema.
func (v *validator) appendValid(dst, text []byte) ([]byte, error) {
	value, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.steps = validationStepsMax
	v.deadline = time.Now().Add(waitMax)
	err = v.schema.Validate(value)
	if v.steps < 0 { // The result means nothing, because "not" can turn the failure of a step into a success.
		return nil, errValidationLimit
	}
	if failure, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		failure = deepest(failure)
		err = fmt.Errorf("%.300s", failure.ErrorKind.LocalizedString(message.NewPrinter(language.English)))
		for _, step := range slices.Backward(failure.InstanceLocation) {
			if i, notIndex := strconv.Atoi(step); notIndex == nil {
				err = inItem(i, err)
			} else {
				err = inField(step, err)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return appendCompact(dst, text)
}

// deepest returns the cause with the longest path. Among alternatives, that is the one that came closest to matching.
func deepest(failure *jsonschema.ValidationError) *jsonschema.ValidationError {
	best := failure
	for i, cause := range failure.Causes {
		if leaf := deepest(cause); i == 0 || len(leaf.InstanceLocation) > len(best.InstanceLocation) {
			best = leaf
		}
	}
	return best
}
