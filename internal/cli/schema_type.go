package cli

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"ottla/internal/base/userfile"
	"ottla/internal/schema"
)

// This file determines the type of a schema. A wrong guess of Avro or Protobuf fails in the registry's parser. But
// JSON Schema ignores unknown keywords, so almost any object is a valid one that allows all records. That guess
// therefore needs evidence.

// The types of schemas, as the API names them.
const (
	typeAvro     = "AVRO"
	typeProtobuf = "PROTOBUF"
	typeJSON     = "JSON"
)

func isSchemaType(name string) bool {
	return name == typeAvro || name == typeProtobuf || name == typeJSON
}

var (
	errSpecifyType   = errors.New("specify the format with --type avro, --type protobuf or --type json")
	errLooksLikeAvro = errors.New("the file was read as a JSON Schema, but looks like Avro; specify --type avro")
	errAllowsAll     = errors.New(`the file has no keyword such as "type" or "properties", so as a JSON Schema it ` +
		`may allow every record; if that is intended, specify --type json`)
)

var (
	// jsonOnlyKeywords mean nothing in Avro. Keywords that are usual names of fields in data, such as "items" and
	// "format", are no evidence of a schema.
	jsonOnlyKeywords = strings.Fields(`$ref $defs definitions properties patternProperties additionalProperties
		required enum const allOf anyOf oneOf not if`)
	definingKeywords = append([]string{"type"}, jsonOnlyKeywords...)
	// avroOnlyTypes are invalid in a JSON Schema.
	avroOnlyTypes = strings.Fields("record error enum fixed map int long float double bytes")

	protoStart = regexp.MustCompile(`^((syntax|edition) ?=|(package|import|option|message|enum) )`)
)

// guessSchemaType returns the type of a schema for which the user has specified none.
func guessSchemaType(text, extension string) (string, error) {
	switch strings.ToLower(extension) {
	case ".avsc":
		return typeAvro, nil
	case ".proto":
		return typeProtobuf, nil
	case ".json":
		return typeJSON, checkJSONSchemaGuess(text)
	}
	if evident := evidentSchemaType(text); evident != "" {
		return evident, nil
	}
	return "", errSpecifyType
}

// checkJSONSchemaGuess returns an error unless text appears to be a JSON Schema.
func checkJSONSchemaGuess(text string) error {
	var document any
	if err := userfile.JSON([]byte(schema.WithoutAvroComments(text)), &document); err != nil {
		return err
	}
	object, _ := document.(map[string]any)
	switch evident := evidentSchemaType(text); {
	case evident == typeAvro:
		return errLooksLikeAvro
	case evident != typeJSON && !hasKeyword(object, "type"):
		return errAllowsAll
	}
	return nil
}

// evidentSchemaType returns the only type that a text can have, or "". {"type":"string"} can have two.
func evidentSchemaType(text string) string {
	plain := schema.WithoutAvroComments(text) // Protobuf has the same comments.
	switch document := decodeDocument([]byte(plain)).(type) {
	case nil:
		if protoStart.MatchString(strings.Join(strings.Fields(plain), " ")) {
			return typeProtobuf
		}
	case string, []any:
		return typeAvro
	case map[string]any:
		kind, _ := document["type"].(string)
		draft, _ := document["$schema"].(string)
		_, listsFields := document["fields"].([]any)
		switch {
		case slices.Contains(avroOnlyTypes, kind):
			return typeAvro
		case listsFields && !hasKeyword(document, jsonOnlyKeywords...): // A record with a mistaken type.
			return typeAvro
		case slices.Contains([]string{"object", "integer", "number"}, kind), strings.Contains(draft, "json-schema.org"):
			return typeJSON
		case hasKeyword(document, "fields", "symbols"):
			return typeAvro
		case hasKeyword(document, jsonOnlyKeywords...):
			return typeJSON
		}
	}
	return ""
}

func hasKeyword(object map[string]any, keywords ...string) bool {
	return slices.ContainsFunc(keywords, func(keyword string) bool {
		_, found := object[keyword]
		return found
	})
}

// decodeDocument returns nil if text is not JSON.
func decodeDocument(text []byte) (document any) {
	if json.Unmarshal(text, &document) != nil {
		return nil
	}
	return document
}
