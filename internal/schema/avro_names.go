package schema

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// definitions holds the named types of several parsed schemas by full name. In each, nested named types are replaced
// by a typeName.
type definitions struct {
	types    map[string]map[string]any
	written  map[string]bool
	conflict bool
}

// typeName is a full name, or the name of a primitive type.
type typeName string

// mergeAvro returns the last of the schemas as one in which each named type is defined once, at its first use. Newer
// Java libraries accept a type that is used before its definition, or is defined again in the same way. The latter is
// usual if a schema both references a type and contains it. It reports false if definitions differ.
func mergeAvro(texts []string) (merged string, ok bool) {
	d := definitions{types: map[string]map[string]any{}, written: map[string]bool{}}
	var root any
	for _, text := range texts {
		document, err := parseAvro(text)
		if err != nil {
			return "", false
		}
		relax(document)
		root = d.collect(document, "")
	}
	text, err := json.Marshal(d.expand(root, 0))
	return string(text), err == nil && !d.conflict
}

// nestingKeys are the keys under which a type or a field holds other types or fields.
var nestingKeys = []string{"type", "fields", "items", "values"}

// mapTypes returns a copy of a type or field in which the types directly inside are replaced by the results of convert.
func mapTypes(node any, convert func(any) any) any {
	switch n := node.(type) {
	case []any:
		out := make([]any, len(n))
		for i, item := range n {
			out[i] = convert(item)
		}
		return out
	case map[string]any:
		out := map[string]any{}
		for key, value := range n {
			out[key] = value
			if slices.Contains(nestingKeys, key) {
				out[key] = convert(value)
			}
		}
		return out
	}
	return node
}

func fullName(name, namespace string) string {
	if _, builtIn := avroKinds[name]; builtIn || namespace == "" || strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}

// definedName returns the full name of the type that an object defines inside a namespace, if it is a named type.
func definedName(object map[string]any, namespace string) (name string, isNamed bool) {
	if kind := object["type"]; kind != "record" && kind != "error" && kind != "enum" && kind != "fixed" {
		return "", false
	}
	if own, found := object["namespace"].(string); found {
		namespace = own
	}
	name, _ = object["name"].(string)
	return fullName(name, namespace), true
}

// collect moves the named types of node into d.
func (d *definitions) collect(node any, namespace string) any {
	if name, ok := node.(string); ok {
		return typeName(fullName(name, namespace))
	}
	object, _ := node.(map[string]any)
	name, isNamed := definedName(object, namespace)
	if !isNamed {
		return mapTypes(node, func(inner any) any { return d.collect(inner, namespace) })
	}
	namespace, _ = splitName(name)
	object["name"] = name
	object["namespace"] = namespace
	flat, _ := mapTypes(object, func(inner any) any { return d.collect(inner, namespace) }).(map[string]any)
	// A repeated definition is compared in its flat form, so it may use by name a type that the first one contains.
	if known := d.types[name]; known != nil && !reflect.DeepEqual(known, flat) {
		d.conflict = true
	}
	d.types[name] = flat
	return typeName(name)
}

// expand is the inverse of collect. It stops at a depth that parseJSON rejects.
func (d *definitions) expand(node any, depth int) any {
	name, _ := node.(typeName)
	if _, builtIn := avroKinds[string(name)]; !builtIn && d.types[string(name)] != nil && !d.written[string(name)] {
		node = d.types[string(name)]
		d.written[string(name)] = true
	}
	if depth > depthMax {
		return node
	}
	return mapTypes(node, func(inner any) any { return d.expand(inner, depth+1) })
}
