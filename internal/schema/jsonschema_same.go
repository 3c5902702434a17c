package schema

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// This file finds the subschemas that are identical apart from annotations, so that a comparison can skip them. Equal
// text is not enough, because the target of a $ref may differ, and references may form cycles.

// schemaNode is a subschema in the graph of one or more schemas.
type schemaNode struct {
	schema            subschema
	children, parents []*schemaNode
	class             int
	queued            bool
}

type schemaGraph struct {
	nodes map[subschema]*schemaNode
	order []*schemaNode
	sizes []int // the number of nodes in each class; the class 0 is unused
}

// identicalSubschemas returns a class, which is positive, for each subschema below the roots. The members of a class
// accept the same documents. It starts with one class for each set of keywords, and splits classes until the members of
// each also agree in the classes of their children.
func identicalSubschemas(ctx context.Context, roots ...subschema) (map[subschema]int, error) {
	g := &schemaGraph{nodes: map[subschema]*schemaNode{}, sizes: []int{0}}
	for _, root := range roots {
		g.node(root)
	}
	byKeywords := map[[sha256.Size]byte]int{}
	for i := 0; i < len(g.order) && ctx.Err() == nil; i++ { // describe appends to the list
		n := g.order[i]
		keywords := sha256.Sum256(g.describe(nil, n, reflect.ValueOf(n.schema).Elem()))
		if byKeywords[keywords] == 0 {
			byKeywords[keywords] = len(g.sizes)
			g.sizes = append(g.sizes, 0)
		}
		n.class = byKeywords[keywords]
		g.sizes[n.class]++
	}
	for queue := g.order; len(queue) > 0 && ctx.Err() == nil; {
		queue = g.split(queue)
	}
	classes := make(map[subschema]int, len(g.order))
	for _, n := range g.order {
		classes[n.schema] = n.class
	}
	return classes, ctx.Err()
}

func (g *schemaGraph) node(s subschema) *schemaNode {
	if g.nodes[s] == nil {
		g.nodes[s] = &schemaNode{schema: s}
		g.order = append(g.order, g.nodes[s])
	}
	return g.nodes[s]
}

// split regroups nodes by the classes of their children, and returns the parents of those that changed their class.
// Each of these parents has a child in a new class, so it differs from the members of its class that are not returned.
func (g *schemaGraph) split(queue []*schemaNode) (next []*schemaNode) {
	groups := map[string][]*schemaNode{}
	for _, n := range queue {
		n.queued = false
		key := binary.AppendUvarint(nil, uint64(n.class))
		for _, child := range n.children {
			key = binary.AppendUvarint(key, uint64(child.class))
		}
		groups[string(key)] = append(groups[string(key)], n)
	}
	for _, group := range groups {
		old := group[0].class
		if len(group) == g.sizes[old] { // All members of the class still agree.
			continue
		}
		g.sizes[old] -= len(group)
		g.sizes = append(g.sizes, len(group))
		for _, n := range group {
			n.class = len(g.sizes) - 1
			for _, parent := range n.parents {
				if !parent.queued {
					parent.queued = true
					next = append(next, parent)
				}
			}
		}
	}
	return next
}

// annotationFields lists the fields of a subschema that do not restrict the data. All others are compared, so a
// keyword that a later version of the library adds cannot be overlooked.
var annotationFields = strings.Fields("Location ID Anchor Title Description Default Comment ReadOnly WriteOnly Examples Deprecated")

// describe appends an unambiguous form of a part of n to dst. The subschemas in that part become children of n.
func (g *schemaGraph) describe(dst []byte, n *schemaNode, value reflect.Value) []byte {
	if value.Kind() == reflect.Pointer && !value.IsNil() {
		switch v := value.Interface().(type) {
		case subschema:
			child := g.node(v)
			n.children = append(n.children, child)
			child.parents = append(child.parents, n)
			return append(dst, '$')
		case *jsonschema.Format:
			return fmt.Appendf(dst, "%q", v.Name)
		case *jsonschema.Enum:
			return fmt.Appendf(dst, "%q", sortedJSON(v.Values))
		case *any:
			return fmt.Appendf(dst, "%q", sortedJSON(*v))
		case *big.Rat, jsonschema.Regexp:
			return fmt.Appendf(dst, "%q", v)
		}
	}
	dst = append(dst, '(')
	switch value.Kind() {
	case reflect.Invalid: // A nil pointer or interface has only the parentheses.
	case reflect.Pointer, reflect.Interface:
		dst = g.describe(dst, n, value.Elem())
	case reflect.Struct:
		for i := range value.NumField() {
			field := value.Field(i)
			if !field.CanInterface() || field.IsZero() {
				continue
			}
			if !slices.Contains(annotationFields, value.Type().Field(i).Name) {
				dst = g.describe(fmt.Append(dst, i), n, field)
			}
		}
	case reflect.Slice:
		dst = append(dst, '[')
		for i := range value.Len() {
			dst = g.describe(dst, n, value.Index(i))
		}
	case reflect.Map:
		// The entries are sorted, so that equal maps have the same form, and their children the same order.
		type entry struct {
			key   string
			value reflect.Value
		}
		var entries []entry
		for key, item := range value.Seq2() {
			entries = append(entries, entry{fmt.Sprintf("%q", key.Interface()), item})
		}
		slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
		for _, e := range entries {
			dst = g.describe(append(dst, e.key...), n, e.value)
		}
	default:
		dst = fmt.Appendf(dst, "%#v", value.Interface())
	}
	return append(dst, ')')
}
