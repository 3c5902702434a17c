package schema

import "fmt"

// checkOrder returns an error if the schemas use a type before its definition, or define one twice. compileInOrder
// finds that only after the library has built most of its large form. The form of the merged schema would then follow
// before the garbage collector has freed the first.
func checkOrder(texts []string) error {
	seen := seenTypes{full: map[string]bool{}, short: map[string]bool{}}
	added := map[string]bool{} // The library accepts a whole schema again, such as one that two subjects have.
	for _, text := range texts {
		document, err := parseAvro(text)
		if err != nil {
			return err
		}
		relax(document)
		relaxed := sortedJSON(document)
		if !added[relaxed] {
			added[relaxed] = true
			seen.add(document, "")
		}
	}
	return seen.err
}

// seenTypes holds the names of the types that were defined so far. A use is matched by its short name, because it may
// also mean a type without a namespace.
type seenTypes struct {
	full, short map[string]bool
	// err prefers a repeated definition to an early use, because only that can make the merge fail.
	err error
}

// add visits a type or a field, and all that it contains.
func (seen *seenTypes) add(node any, namespace string) {
	switch n := node.(type) {
	case string:
		_, builtIn := avroKinds[n]
		_, short := splitName(n)
		if !builtIn && !seen.short[short] && seen.err == nil {
			seen.err = fmt.Errorf("type %.200q is used before its definition", n)
		}
	case []any:
		for _, item := range n {
			seen.add(item, namespace)
		}
	case map[string]any:
		if name, isNamed := definedName(n, namespace); isNamed {
			if seen.full[name] {
				seen.err = fmt.Errorf("duplicate named type %.200q", name)
			}
			var short string
			namespace, short = splitName(name)
			seen.full[name] = true
			seen.short[short] = true
		}
		for _, key := range nestingKeys {
			seen.add(n[key], namespace)
		}
	}
}
