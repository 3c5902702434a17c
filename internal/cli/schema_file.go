package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/userfile"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/usage"
	"ottla/internal/schema"
	"ottla/internal/schema/protobuf"
)

// schemaFileBytesMax limits the file of a schema.
const schemaFileBytesMax = 2 << 20

// schemaFile holds the flags that describe the file of a schema.
type schemaFile struct {
	kind       string
	references []string
}

func (s *schemaFile) add(cmd *cobra.Command) {
	cmd.Args = usage.WantArgs(2, 2, "a subject and a file, or - for stdin")
	cmd.Flags().StringVar(&s.kind, "type", "",
		"avro, protobuf or json; the default follows from the extension .avsc, .proto or .json, or from the content")
	cmd.Flags().StringArrayVar(&s.references, "reference", nil,
		"a schema that this one uses, as `NAME=SUBJECT:VERSION`, where NAME is the type, import or $ref; repeatable")
}

// read returns the schema in a file, with its type and its references. The path "-" stands for stdin.
func (s *schemaFile) read(path string, stdin io.Reader) (*schemaVersion, error) {
	specified := strings.ToUpper(s.kind)
	if specified != "" && !isSchemaType(specified) {
		return nil, exit.Usage(errSpecifyType)
	}
	references, err := parseReferences(s.references)
	if err != nil {
		return nil, err
	}
	raw, err := readSchemaBytes(path, stdin)
	if err != nil {
		return nil, err
	}
	v, err := decodeSchemaFile(raw, specified, filepath.Ext(path))
	if errors.Is(err, errSpecifyType) {
		return nil, exit.Usagef("%s: %w", path, err)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	// --reference replaces a reference of the same name in the file.
	for _, to := range references {
		v.References = slices.DeleteFunc(v.References, func(old sr.SchemaReference) bool { return old.Name == to.Name })
	}
	v.References = append(v.References, references...)
	return v, nil
}

func parseReferences(texts []string) (references []sr.SchemaReference, err error) {
	for _, text := range texts {
		name, target, _ := strings.Cut(text, "=")
		colon := strings.LastIndex(target, ":")
		number, err := strconv.Atoi(target[colon+1:])
		if name == "" || colon <= 0 || err != nil || number < 1 {
			return nil, exit.Usagef("--reference %q: want NAME=SUBJECT:VERSION", text)
		}
		references = append(references, sr.SchemaReference{Name: name, Subject: target[:colon], Version: number})
	}
	return references, nil
}

func readSchemaBytes(path string, stdin io.Reader) ([]byte, error) {
	if path != "-" {
		return userfile.Bytes(path, schemaFileBytesMax)
	}
	raw, err := io.ReadAll(io.LimitReader(stdin, schemaFileBytesMax+1))
	if len(raw) > schemaFileBytesMax {
		return nil, fmt.Errorf("the input has more than %d bytes", schemaFileBytesMax)
	}
	return raw, err
}

// decodeSchemaFile returns the schema in the bytes of a file. specified is the type that the user has given, or "".
func decodeSchemaFile(raw []byte, specified, extension string) (*schemaVersion, error) {
	text, err := userfile.UTF8(raw)
	if err != nil {
		return nil, err
	} else if len(bytes.TrimSpace(text)) == 0 {
		return nil, errors.New("the file is empty")
	}
	v, err := unwrapSchema([]byte(schema.WithoutAvroComments(string(text))))
	if err != nil {
		return v, err
	}
	switch {
	case v == nil:
		v = &schemaVersion{Type: specified, Schema: string(text)}
		if specified == "" {
			v.Type, err = guessSchemaType(v.Schema, extension)
		}
	case v.Type != "" && specified != "" && v.Type != specified:
		err = fmt.Errorf("the file has the schemaType %.50q, which contradicts --type", v.Type)
	default: // The extension describes the envelope, and not the schema in it. The API's default is Avro.
		v.Type = cmp.Or(v.Type, specified, evidentSchemaType(v.Schema), typeAvro)
	}
	if err == nil && v.Type == typeProtobuf {
		v.Schema, err = protobuf.FileText(v.Schema)
	}
	return v, err
}

// unwrapSchema returns the schema in an envelope, or nil if text is none. An envelope is the body of a request or a
// response of the API, a list of one such body, or only its string "schema". `ottla schema` prints them with -o json.
func unwrapSchema(text []byte) (*schemaVersion, error) {
	document := decodeDocument(text)
	list, isList := document.([]any)
	quoted, _ := document.(string)
	v := &schemaVersion{}
	var err error
	switch {
	case strings.ContainsAny(quoted, `{[";`): // Any other string is the name of an Avro type.
		v.Schema = quoted
	case isList && len(list) > 1 && isEnvelope(list[0]):
		err = fmt.Errorf("the file lists %d schemas; save one of them with `ottla schema show`", len(list))
	case isList && len(list) == 1 && isEnvelope(list[0]):
		var one [1]envelope
		err = userfile.JSON(text, &one)
		v = one[0].content()
	case isEnvelope(document):
		var one envelope
		err = userfile.JSON(text, &one)
		v = one.content()
	default:
		return nil, nil
	}
	if err != nil {
		return v, err
	}
	return v, userfile.CheckSurrogates(text)
}

// envelope omits the subject, the version and the ids, which the registry assigns.
type envelope struct {
	Schema, SchemaType string
	Type               string // another name for SchemaType
	References         []sr.SchemaReference
	Metadata, RuleSet  json.RawMessage
}

func (e *envelope) content() *schemaVersion {
	return &schemaVersion{
		Type:       strings.ToUpper(cmp.Or(e.SchemaType, e.Type)),
		References: e.References,
		Metadata:   e.Metadata,
		RuleSet:    e.RuleSet,
		Schema:     e.Schema,
	}
}

// isEnvelope reports whether a document has the field "schema", and is not itself a schema with such an annotation.
func isEnvelope(document any) bool {
	object, _ := document.(map[string]any)
	if _, found := object["schema"]; !found {
		return false
	}
	kind, _ := object["type"].(string)
	return isSchemaType(strings.ToUpper(kind)) || !hasKeyword(object, definingKeywords...)
}

// inFile adds the file to a registry's error about an invalid schema, and the line of a syntax error. The syntax is not
// checked beforehand, because some registries accept more than JSON.
func (v *schemaVersion) inFile(path string, err error) error {
	if !hasCode(err, sr.ErrInvalidSchema.Code) {
		return err
	}
	text := []byte(v.Schema)
	if v.Type == typeAvro {
		text = []byte(schema.WithoutAvroComments(v.Schema))
	}
	if syntax := userfile.JSON(text, new(json.RawMessage)); syntax != nil && v.Type != typeProtobuf {
		return fmt.Errorf("%s: %w (error %d)", path, syntax, sr.ErrInvalidSchema.Code)
	}
	if v.Type == typeJSON && evidentSchemaType(v.Schema) == typeAvro {
		return fmt.Errorf("%s: %w (error %d)", path, errLooksLikeAvro, sr.ErrInvalidSchema.Code)
	}
	return fmt.Errorf("%s: %w", path, err)
}
