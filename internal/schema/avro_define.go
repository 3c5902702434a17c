package schema

import (
	"encoding/json"
	"slices"
	"strings"
)

// hiddenAliases is the property in which hideAliases keeps the aliases of a type or a field, as a text with JSON.
const hiddenAliases = "ottla.aliases"

// defineAvro is like compileAvro, but keeps aliases.
func defineAvro(referenced []string, main string) (*avroType, error) {
	texts := append(slices.Clone(referenced), main)
	if err := checkAvroSize(texts...); err != nil {
		return nil, err
	}
	for i, text := range texts {
		document, err := parseAvro(text)
		if err != nil {
			return nil, err
		}
		texts[i] = sortedJSON(hideAliases(document))
	}
	t, err := compileAvro(texts)
	if err != nil {
		return nil, err
	}
	t.library = nil // Only the conversion of records needs it, and it holds the texts.
	return t, nil
}

// hideAliases returns a copy of a parsed schema whose aliases survive relax, and are not checked by the library.
func hideAliases(node any) any {
	out := mapTypes(node, hideAliases)
	if object, is := out.(map[string]any); is {
		delete(object, hiddenAliases)
		if names := textsOf(object["aliases"]); len(names) > 0 {
			object[hiddenAliases] = sortedJSON(names) // An alias may have any character.
		}
	}
	return out
}

// textsOf returns the strings in a JSON array.
func textsOf(array any) (texts []string) {
	items, _ := array.([]any)
	for _, item := range items {
		if text, is := item.(string); is {
			texts = append(texts, text)
		}
	}
	return texts
}

func aliasesOf(properties map[string]any, namespace string) []string {
	text, _ := properties[hiddenAliases].(string)
	var names []string
	if text == "" || json.Unmarshal([]byte(text), &names) != nil {
		return nil
	}
	return fullNames(names, namespace)
}

// fullNames qualifies and sorts names in place.
func fullNames(names []string, namespace string) []string {
	for i, name := range names {
		names[i] = strings.TrimPrefix(fullName(name, namespace), ".")
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// canonicalAvro returns a parsed schema with one spelling for names and primitive types. Unlike the Parsing Canonical
// Form of the specification, it keeps defaults, logical types, documentation and properties.
func canonicalAvro(node any, namespace string) any {
	if name, is := node.(string); is {
		return fullName(name, namespace)
	}
	object, _ := node.(map[string]any)
	kind, isName := object["type"].(string)
	if isName && len(object) == 1 {
		return fullName(kind, namespace)
	}
	aliasSpace := ""
	name, isNamed := definedName(object, namespace)
	_, hasName := object["name"].(string) // Stored fingerprints treat a type that lacks its name as unnamed.
	if isNamed && hasName {
		namespace, _ = splitName(name)
		object["name"] = name
		object["namespace"] = namespace
		aliasSpace = namespace
	}
	if aliases := textsOf(object["aliases"]); len(aliases) > 0 {
		object["aliases"] = fullNames(aliases, aliasSpace)
	} else {
		delete(object, "aliases")
	}
	if object["order"] == "ascending" {
		delete(object, "order")
	}
	return mapTypes(node, func(inner any) any { return canonicalAvro(inner, namespace) })
}

func (t *avroType) isNamed() bool {
	return t.kind == avroRecord || t.kind == avroEnum || t.kind == avroFixed
}

func (t *avroType) shortName() string { return t.name[strings.LastIndex(t.name, ".")+1:] }

func (t *avroType) hasDefaultSymbol() bool {
	return slices.ContainsFunc(t.members, func(m avroMember) bool { return m.label == t.defaultSymbol })
}
