package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"
)

// This file decides whether a new Avro schema is valid, by the rules of the parser in Avro's Java library 1.12. The
// parser of stored schemas cannot do that, because it must accept whatever any registry has accepted.

// avroNode is a type as it is written in a schema: a definition, or the use of a name.
type avroNode struct {
	kind   avroKind
	name   string         // the full name of a named type, otherwise the name of the kind
	object map[string]any // nil for a union and for a bare name
	inner  []*avroNode    // the branches of a union, or the type in an array or a map
	fields []*avroField
	// late marks a name that is used before the end of its definition. It has no kind, and gets its target at the end.
	late   bool
	target *avroNode
	// first and last enclose the numbers of all fields in the text of a record, at any depth.
	first, last int
	referenced  bool // defined by a referenced schema
}

type avroField struct {
	name, record string
	number       int // counts the fields of the whole schema
	object       map[string]any
	of           *avroNode
	order        string
	fallback     any
	hasFallback  bool
}

// avroChecker checks one schema. It stops at the first fault.
type avroChecker struct {
	root  *avroNode
	types map[string]*avroNode // the first complete definition of each name
	// inReference is set while it reads a referenced schema. Java's deserializers check neither the names nor the
	// defaults of a stored schema, so only its structure matters.
	inReference bool
	// irregular is set if the text has a form that only Java accepts, and that avroWriter can replace.
	irregular        bool
	repeatsReference bool // the schema defines a type of a referenced schema again
	badNamespaces    []string
	fieldCount       int
	// These are checked at the end, when all names are known.
	lateNames, unions []*avroNode
	defaults          []*avroField
}

// checkAvro checks all but the namespaces of a schema. It leaves those that are invalid in badNamespaces.
func checkAvro(referenced []string, main string) (*avroChecker, error) {
	if err := checkAvroSize(append(slices.Clone(referenced), main)...); err != nil {
		return nil, err
	}
	c := &avroChecker{types: map[string]*avroNode{}, inReference: true}
	for i, text := range referenced {
		if slices.Contains(referenced[:i], text) { // registered under two subjects
			continue
		}
		if err := c.read(text); err != nil {
			return nil, fmt.Errorf("a schema that it references is invalid: %w", err)
		}
	}
	c.inReference = false
	c.irregular = false
	c.repeatsReference = false
	if err := c.read(main); err != nil {
		return nil, err
	}
	for _, n := range c.lateNames {
		n.target = c.types[n.name]
		if n.target == nil {
			return nil, fmt.Errorf("the type %.100q is not defined in the schema or its references", n.name)
		}
	}
	for _, union := range c.unions {
		if err := checkBranches(union.inner); err != nil {
			return nil, err
		}
	}
	return c, c.checkDefaults()
}

// checkNewAvro checks a new schema. It allows an invalid namespace that the previous version has, because connectors
// derive namespaces from the names of hosts and topics, and their subjects must be able to evolve.
func checkNewAvro(referenced []string, main, previous string) error {
	c, err := checkAvro(referenced, main)
	if err != nil || len(c.badNamespaces) == 0 {
		return err
	}
	inherited := namespacesOf(previous)
	for _, namespace := range c.badNamespaces {
		if !inherited[namespace] {
			return fmt.Errorf("the namespace %.100q is invalid: between its dots, %s", namespace, avroNameRule)
		}
	}
	return nil
}

// namespacesOf returns the namespaces in which a stored schema defines types.
func namespacesOf(text string) map[string]bool {
	if checkAvroSize(text) != nil {
		return nil
	}
	document, _ := parseAvro(text) // An invalid text has none.
	d := definitions{types: map[string]map[string]any{}}
	d.collect(document, "")
	namespaces := map[string]bool{}
	for name := range d.types {
		namespace, _ := splitName(name)
		namespaces[namespace] = true
	}
	return namespaces
}

func (c *avroChecker) read(text string) error {
	document, err := parseAvro(text)
	if err != nil {
		return err
	}
	c.root, err = c.node(document, "")
	return err
}

func (c *avroChecker) node(value any, namespace string) (*avroNode, error) {
	switch v := value.(type) {
	case string:
		return c.use(v, namespace), nil
	case map[string]any:
		return c.definition(v, namespace)
	case []any:
		union := &avroNode{kind: avroUnion, name: "union"}
		for _, item := range v {
			branch, err := c.node(item, namespace)
			if err != nil {
				return nil, err
			}
			union.inner = append(union.inner, branch)
		}
		c.unions = append(c.unions, union)
		return union, nil
	}
	return nil, fmt.Errorf("%.50s is not a type: write a name in quotes, an object or a list", sortedJSON(value))
}

func isPrimitive(name string) bool {
	kind, builtIn := avroKinds[name]
	return builtIn && kind <= avroBytes
}

// use returns the type that a name stands for. A type without a namespace is visible everywhere once it is defined.
func (c *avroChecker) use(name, namespace string) *avroNode {
	if isPrimitive(name) {
		return &avroNode{kind: avroKinds[name], name: name}
	}
	full := name
	if !strings.Contains(name, ".") {
		full = joinName(namespace, name)
	}
	if known := cmp.Or(c.types[full], c.types[name]); known != nil {
		return known
	}
	n := &avroNode{name: full, late: true}
	c.lateNames = append(c.lateNames, n)
	return n
}

func (c *avroChecker) definition(object map[string]any, namespace string) (*avroNode, error) {
	name, isText := object["type"].(string)
	kind, builtIn := avroKinds[name]
	switch {
	case object["type"] == nil:
		return nil, errors.New(`an object that stands for a type lacks "type"`)
	case !isText || !builtIn || kind == avroUnion:
		return nil, fmt.Errorf(`in an object that stands for a type, "type" must be a primitive type, record, enum, `+
			`array, map or fixed: write %.100s without the object around it`, sortedJSON(object["type"]))
	}
	n := &avroNode{kind: kind, name: name, object: object}
	hasInnerTypes := kind == avroArray || kind == avroMap || kind == avroRecord
	if hasInnerTypes && hasHugeInteger(n.properties()) {
		return nil, fmt.Errorf("a property of the %s has an integer of more than 64 bits, which Java cannot copy", name)
	}
	if kind == avroArray || kind == avroMap {
		value, found := object[n.innerKey()]
		if !found {
			return nil, fmt.Errorf("the %s lacks %q", name, n.innerKey())
		}
		inner, err := c.node(value, namespace)
		n.inner = []*avroNode{inner}
		return n, err
	}
	if n.isNamed() {
		return n, c.define(n, namespace)
	}
	return n, nil
}

func hasHugeInteger(value any) bool {
	switch v := value.(type) {
	case json.Number:
		_, fits := integerOf(v, 64)
		return !fits && !strings.ContainsAny(string(v), ".eE")
	case []any:
		return slices.ContainsFunc(v, hasHugeInteger)
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Values(v)), hasHugeInteger)
	}
	return false
}

func (n *avroNode) isNamed() bool {
	return n.kind == avroRecord || n.kind == avroEnum || n.kind == avroFixed
}

// innerKey returns the attribute that holds the type in an array or a map.
func (n *avroNode) innerKey() string {
	if n.kind == avroArray {
		return "items"
	}
	return "values"
}

// define checks the definition of a named type, and adds it to c.types.
func (c *avroChecker) define(n *avroNode, namespace string) error {
	name, isText := n.object["name"].(string)
	if !isText {
		return fmt.Errorf(`the %s lacks a "name"`, n.name)
	}
	if own, isText := n.object["namespace"].(string); isText {
		namespace = own
	} else if _, found := n.object["namespace"]; found {
		c.irregular = true
	}
	if strings.Contains(name, ".") {
		c.irregular = c.irregular || name[0] == '.'
		namespace, name = splitName(name)
	}
	n.name = joinName(namespace, name)
	n.referenced = c.inReference
	if isPrimitive(n.name) {
		return fmt.Errorf("a type cannot have the name of the primitive type %s", n.name)
	}
	validNamespace := namespace == "" || !slices.ContainsFunc(strings.Split(namespace, "."), isBadAvroName)
	if !validNamespace && !c.inReference {
		c.badNamespaces = append(c.badNamespaces, namespace)
	}
	if err := cmp.Or(c.checkName(name), checkAliases(n.object)); err != nil {
		return err
	}
	for _, alias := range textsOf(n.object["aliases"]) {
		_, short := splitName(alias)
		if err := c.checkName(short); err != nil {
			return fmt.Errorf("in the aliases of %.100s, %w", n.name, err)
		}
	}
	if err := c.checkBody(n, namespace); err != nil {
		return err
	}
	// The name is added only after the body, so a recursive use of it is a late name.
	known := c.types[n.name]
	switch {
	case known == nil:
		c.types[n.name] = n
	case !known.sameDefinition(n):
		return fmt.Errorf("the type %.100s is defined twice: after its first definition, use only its name", n.name)
	case known.referenced:
		c.repeatsReference = true
	default:
		c.irregular = true
	}
	return nil
}

// fixedBytesMax is the size of Java's largest array.
const fixedBytesMax = math.MaxInt32 - 8

func (c *avroChecker) checkBody(n *avroNode, namespace string) error {
	switch n.kind {
	case avroRecord:
		return c.checkFields(n, namespace)
	case avroEnum:
		return c.checkSymbols(n)
	}
	if size, isInteger := integerOf(n.object["size"], 32); !isInteger || size < 0 || size > fixedBytesMax {
		return fmt.Errorf(`the fixed type %.100s needs a "size" that is a whole number from 0 to %d`,
			n.name, fixedBytesMax)
	}
	return nil
}

func (c *avroChecker) checkSymbols(n *avroNode) error {
	items, isList := n.object["symbols"].([]any)
	symbols := textsOf(items)
	if !isList || len(symbols) != len(items) {
		return fmt.Errorf(`the enum %.100s needs "symbols", a list of strings`, n.name)
	}
	seen := map[string]bool{}
	for _, symbol := range symbols {
		if err := c.checkName(symbol); err != nil {
			return fmt.Errorf("in the enum %.100s, %w", n.name, err)
		}
		if seen[symbol] {
			return fmt.Errorf("the enum %.100s has the symbol %.100s twice", n.name, symbol)
		}
		seen[symbol] = true
	}
	value, found := n.object["default"]
	symbol, isText := value.(string)
	if isText && !seen[symbol] {
		return fmt.Errorf("the default %.100q of the enum %.100s is not one of its symbols", symbol, n.name)
	}
	if found && !isText { // Java ignores it.
		c.irregular = true
	}
	return nil
}

func (c *avroChecker) checkFields(n *avroNode, namespace string) error {
	items, isList := n.object["fields"].([]any)
	if !isList {
		return fmt.Errorf(`the record %.100s needs "fields", a list of objects`, n.name)
	}
	n.first = c.fieldCount + 1
	seen := map[string]bool{}
	for i, item := range items {
		object, _ := item.(map[string]any)
		name, isText := object["name"].(string)
		switch {
		case !isText:
			return fmt.Errorf(`field %d of the record %.100s is not an object with a "name"`, i+1, n.name)
		case seen[name]:
			return fmt.Errorf("the record %.100s has the field %.100s twice", n.name, name)
		}
		seen[name] = true
		c.fieldCount++
		f := &avroField{name: name, record: n.name, number: c.fieldCount, object: object}
		if err := c.checkField(f, namespace); err != nil {
			return inField(name, err)
		}
		n.fields = append(n.fields, f)
	}
	n.last = c.fieldCount
	return nil
}

func (c *avroChecker) checkField(f *avroField, namespace string) (err error) {
	if err := cmp.Or(c.checkName(f.name), checkAliases(f.object)); err != nil {
		return err
	}
	value, found := f.object["type"]
	if !found {
		return errors.New(`the field lacks "type"`)
	}
	if f.of, err = c.node(value, namespace); err != nil {
		return err
	}
	if f.of.late {
		if err := checkNotFlat(f.object); err != nil {
			return err
		}
	}
	f.order = "ASCENDING"
	if value, found := f.object["order"]; found {
		text, _ := value.(string)
		f.order = strings.ToUpper(text)
	}
	if !slices.Contains([]string{"ASCENDING", "DESCENDING", "IGNORE"}, f.order) {
		return errors.New(`"order" must be "ascending", "descending" or "ignore"`)
	}
	f.fallback, f.hasFallback = f.object["default"]
	if f.hasFallback && !c.inReference {
		c.defaults = append(c.defaults, f)
	}
	return nil
}

// checkNotFlat explains the usual mistake of writing the attributes of a type directly in a field.
func checkNotFlat(field map[string]any) error {
	kind, _ := field["type"].(string)
	attribute := map[string]string{
		"array": "items", "map": "values", "enum": "symbols", "fixed": "size", "record": "fields",
	}[kind]
	if _, found := field[attribute]; !found || attribute == "" {
		return nil
	}
	return fmt.Errorf(`the %s needs an object of its own: write "type": {"type": %q, %q: ...}`, kind, kind, attribute)
}

func checkBranches(branches []*avroNode) error {
	seen := map[string]bool{}
	for _, branch := range branches {
		switch {
		case branch.kind == avroUnion:
			return errors.New("a union has another union as a branch")
		case seen[branch.name]:
			return fmt.Errorf("a union has two branches of the type %.100s", branch.name)
		}
		seen[branch.name] = true
	}
	return nil
}

func checkAliases(object map[string]any) error {
	value, found := object["aliases"]
	items, isList := value.([]any)
	if found && (!isList || len(textsOf(items)) != len(items)) {
		return errors.New(`"aliases" must be a list of strings`)
	}
	return nil
}

const avroNameRule = "use letters, digits and underscores, and no digit at the start"

func (c *avroChecker) checkName(name string) error {
	if !c.inReference && isBadAvroName(name) {
		return fmt.Errorf("the name %.100q is invalid: %s", name, avroNameRule)
	}
	return nil
}

func isBadAvroName(name string) bool {
	for i, r := range name {
		allowed := r == '_' || unicode.IsLetter(r) || (i > 0 && unicode.IsDigit(r))
		if !allowed || r > math.MaxUint16 { // Java checks UTF-16 code units.
			return true
		}
	}
	return name == ""
}

func splitName(full string) (namespace, name string) {
	dot := strings.LastIndex(full, ".")
	return full[:max(dot, 0)], full[dot+1:]
}

func joinName(namespace, name string) string {
	if namespace == "" {
		return name
	}
	return namespace + "." + name
}
