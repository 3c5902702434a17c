package schema

import (
	"cmp"
	"context"
	"errors"
	"regexp"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// jsonDefinition is a compiled JSON Schema. It lacks unknown keywords, which validators ignore.
type jsonDefinition struct{ root *jsonschema.Schema }

// newerKeyword matches the keywords that restrict data, but do not exist in draft 7.
var newerKeyword = regexp.MustCompile(
	`"(prefixItems|unevaluated(Items|Properties)|dependent(Required|Schemas)|m(in|ax)Contains)"\s*:`)

// defineJSONSchema reads a schema without $schema as draft 7, as Confluent's registry does. If it has a newer keyword,
// such as a tuple from Pydantic, it is read as the latest draft if possible, as Python's validator does.
func defineJSONSchema(ctx context.Context, text string, named references) (*jsonDefinition, error) {
	if newerKeyword.MatchString(text) {
		if d, err := defineInDraft(ctx, text, named, jsonschema.Draft2020); err == nil {
			return d, nil
		}
	}
	return defineInDraft(ctx, text, named, jsonschema.Draft7)
}

func defineInDraft(
	ctx context.Context, text string, named references, draft *jsonschema.Draft,
) (*jsonDefinition, error) {
	limits := newJSONLimits(named)
	document, err := limits.parse(mainJSONSchema, text)
	if err != nil {
		return nil, err
	}
	c := jsonschema.NewCompiler()
	c.UseLoader(knownDrafts{limits})
	c.UseRegexpEngine(limits.anyPattern)
	if keepKnownDraft(document) {
		c.DefaultDraft(jsonschema.Draft7)
	} else {
		c.DefaultDraft(draft)
		if draft != jsonschema.Draft7 {
			c.AssertFormat() // as in draft 7, so that versions with and without a newer keyword can be compared
		}
	}
	root, err := compileJSONSchema(ctx, c, document)
	return &jsonDefinition{root}, cmp.Or(limits.exceeded, err)
}

// knownDrafts loads documents without an unknown $schema.
type knownDrafts struct{ from jsonschema.URLLoader }

// Load implements jsonschema.URLLoader.
func (k knownDrafts) Load(address string) (any, error) {
	document, err := k.from.Load(address)
	keepKnownDraft(document)
	return document, err
}

var knownDraft = regexp.MustCompile(`^https?://json-schema\.org/(draft-0[467]|draft/2019-09|draft/2020-12)/schema#?$`)

// keepKnownDraft removes an unknown $schema, which the library would try to load. It reports whether one remains.
func keepKnownDraft(document any) bool {
	object, _ := document.(map[string]any)
	draft, declared := object["$schema"].(string)
	if declared && !knownDraft.MatchString(draft) {
		delete(object, "$schema")
		return false
	}
	return declared
}

// mainJSONSchema is the URL of a schema that is being compiled.
const mainJSONSchema = "registry:///registry-schema.json"

// compileJSONSchema compiles a document, and stops when ctx is done.
func compileJSONSchema(ctx context.Context, c *jsonschema.Compiler, document any) (*jsonschema.Schema, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := c.AddResource(mainJSONSchema, document); err != nil {
		return nil, err
	}
	// The library has no context, but calls a vocabulary for each subschema. A vocabulary also weakens the metaschema,
	// so the document is validated before, by a search for an anchor that no valid schema has.
	_, err := c.Compile(mainJSONSchema + "#!")
	if !errors.As(err, new(*jsonschema.AnchorNotFoundError)) && err != nil {
		return nil, firstViolation(err)
	}
	c.AssertVocabs()
	c.RegisterVocabulary(&jsonschema.Vocabulary{
		URL: "registry:///cancellation",
		Compile: func(*jsonschema.CompilerContext, map[string]any) (jsonschema.SchemaExt, error) {
			return nil, ctx.Err()
		},
	})
	root, err := c.Compile(mainJSONSchema)
	return root, firstViolation(err)
}

// firstViolation reduces the violations of a metaschema to one. The text of all can be far larger than the schema.
func firstViolation(err error) error {
	if invalid, is := errors.AsType[*jsonschema.SchemaValidationError](err); is {
		if all, is := errors.AsType[*jsonschema.ValidationError](invalid.Err); is {
			invalid.Err = deepest(all)
		}
	}
	return err
}
