package schema

import "github.com/twmb/franz-go/pkg/sr"

// Portable returns a valid Avro schema in a form that the libraries of other languages accept too, or nil if it needs
// no change. Only Java accepts a type that is used before its definition or is defined twice, and a name that starts
// with a dot. It also ignores a namespace, or the default of an enum, that is not a string. The result has the same
// meaning, and sorted keys.
func (s *Source) Portable() *Source {
	if s.main.Type != sr.TypeAvro {
		return nil
	}
	c, err := checkAvro(s.ordered, s.main.Schema)
	if err != nil {
		return nil
	}
	if c.repeatsReference { // That is usual, and needs a change only if the two differ, such as in their aliases.
		_, err := defineAvro(s.ordered, s.main.Schema)
		c.irregular = c.irregular || err != nil
	}
	w := avroWriter{types: c.types, written: map[string]bool{}}
	document := w.write(c.root, "", 0)
	if w.failed || (!w.moved && !c.irregular) {
		return nil
	}
	portable := *s
	portable.main.Schema = sortedJSON(document)
	return &portable
}

// avroWriter writes a schema in which each named type is defined once, at its first use.
type avroWriter struct {
	types   map[string]*avroNode
	written map[string]bool
	moved   bool // a definition has moved to an earlier place
	failed  bool // the schema has no such form
}

func (w *avroWriter) write(n *avroNode, namespace string, depth int) any {
	switch {
	case depth > depthMax:
		w.failed = true
		return nil
	case n.late || n.isNamed():
		return w.writeNamed(n, namespace, depth)
	case n.kind == avroUnion:
		branches := []any{}
		for _, branch := range n.inner {
			branches = append(branches, w.write(branch, namespace, depth+1))
		}
		return branches
	case n.object == nil:
		return n.name
	case n.inner == nil:
		return n.object
	}
	object := without(n.object)
	object[n.innerKey()] = w.write(n.inner[0], namespace, depth+1)
	return object
}

func (w *avroWriter) writeNamed(use *avroNode, outer string, depth int) any {
	n := w.types[use.name]
	namespace, name := splitName(n.name)
	if n.referenced || w.written[n.name] {
		// A type without a namespace has no name by which to tell it from one in the enclosing namespace.
		if namespace == "" && outer != "" && w.types[joinName(outer, name)] != nil {
			w.failed = true
		}
		return n.name
	}
	w.written[n.name] = true
	w.moved = w.moved || use.late
	object := without(n.object, "namespace")
	object["name"] = name
	if namespace != outer {
		object["namespace"] = namespace
	}
	if _, isText := object["default"].(string); n.kind == avroEnum && !isText {
		delete(object, "default")
	}
	if n.kind == avroRecord {
		fields := []any{}
		for _, f := range n.fields {
			field := without(f.object)
			field["type"] = w.write(f.of, namespace, depth+3) // below the record, its list and the field
			fields = append(fields, field)
		}
		object["fields"] = fields
	}
	return object
}
