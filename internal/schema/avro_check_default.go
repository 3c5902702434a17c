package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// defaultStepsMax limits the values that are checked for all defaults of a new schema. A default of a record implies
// those of its fields, so their number can grow exponentially.
const defaultStepsMax = 2_000_000

// javaDouble matches the strings that Java converts to a double, such as "NaN" and "1.5".
var javaDouble = regexp.MustCompile(`^[\x00- ]*[+-]?(NaN|Infinity|((\d+\.?\d*|\.\d+)([eE][+-]?\d+)?|` +
	`0[xX]([[:xdigit:]]+\.?[[:xdigit:]]*|\.[[:xdigit:]]+)[pP][+-]?\d+)[fFdD]?)[\x00- ]*$`)

// defaultChecker checks defaults as Java does: only by the type of their JSON, so that any string suits an enum or a
// fixed type. Java checks each default twice. The first time, it takes each late name for a record without fields.
type defaultChecker struct {
	field    *avroField // the field whose default is being checked
	resolved bool       // late names stand for their definitions
	steps    int
	err      error // once it is set, results mean nothing
}

func (c *avroChecker) checkDefaults() error {
	var d defaultChecker
	for _, f := range c.defaults {
		d.field = f
		if err := d.check(); err != nil {
			return fmt.Errorf("the default of the field %.100s.%.100s %w", f.record, f.name, err)
		}
	}
	return nil
}

func (d *defaultChecker) check() error {
	d.resolved = false
	suitsAtFirst := d.suitsOwnDefault(d.field, 0)
	d.resolved = true
	suits := d.suitsOwnDefault(d.field, 0)
	switch {
	case d.err != nil:
		return d.err
	case !suits:
		return errors.New("does not match its type")
	case !suitsAtFirst:
		return errors.New("needs a type that is defined later: define the type at its first use")
	}
	return nil
}

func (d *defaultChecker) suitsOwnDefault(f *avroField, depth int) bool {
	if text, isText := f.fallback.(string); isText && (f.of.kind == avroFloat || f.of.kind == avroDouble) {
		d.steps += len(text)
		return d.step(depth) && javaDouble.MatchString(text)
	}
	return f.hasFallback && d.suits(f.of, f.fallback, depth)
}

// step reports whether the check may continue.
func (d *defaultChecker) step(depth int) bool {
	d.steps++
	if d.err == nil && (d.steps > defaultStepsMax || depth > 2*depthMax) {
		d.err = fmt.Errorf("contains itself, or exceeds the limit of %d values for all defaults", defaultStepsMax)
	}
	return d.err == nil
}

func (d *defaultChecker) suits(n *avroNode, value any, depth int) bool {
	if !d.step(depth) {
		return false
	}
	if n.late && !d.resolved {
		_, isObject := value.(map[string]any)
		return isObject
	}
	if n.late {
		n = n.target
	}
	if n.kind == avroUnion {
		return d.suitsUnion(n, value, depth)
	}
	switch v := value.(type) {
	case bool:
		return n.kind == avroBoolean
	case string:
		return n.kind == avroString || n.kind == avroBytes || n.kind == avroEnum || n.kind == avroFixed
	case json.Number:
		return suitsNumber(n.kind, v)
	case []any:
		return n.kind == avroArray && d.suitsArray(n, v, depth)
	case map[string]any:
		return (n.kind == avroMap && d.suitsMap(n, v, depth)) || (n.kind == avroRecord && d.suitsRecord(n, v, depth))
	}
	return n.kind == avroNull
}

func suitsNumber(kind avroKind, number json.Number) (suits bool) {
	switch kind {
	case avroInt:
		_, suits = integerOf(number, 32)
	case avroLong:
		_, suits = integerOf(number, 64)
	case avroFloat, avroDouble:
		suits = true
	}
	return suits
}

// integerOf returns a JSON number that has neither a point nor an exponent, and fits into the bits.
func integerOf(value any, bits int) (n int64, ok bool) {
	number, _ := value.(json.Number)
	n, err := strconv.ParseInt(string(number), 10, bits)
	return n, err == nil
}

func (d *defaultChecker) suitsUnion(n *avroNode, value any, depth int) bool {
	for _, branch := range n.inner {
		if d.suits(branch, value, depth+1) {
			return true
		}
	}
	return false
}

func (d *defaultChecker) suitsArray(n *avroNode, items []any, depth int) bool {
	for _, item := range items {
		if !d.suits(n.inner[0], item, depth+1) {
			return false
		}
	}
	return true
}

func (d *defaultChecker) suitsMap(n *avroNode, entries map[string]any, depth int) bool {
	for _, value := range entries {
		if !d.suits(n.inner[0], value, depth+1) {
			return false
		}
	}
	return true
}

func (d *defaultChecker) suitsRecord(n *avroNode, object map[string]any, depth int) bool {
	if n.first <= d.field.number && d.field.number <= n.last {
		d.err = fmt.Errorf("has a value of the enclosing record %.100s, which Avro's Java library rejects", n.name)
		return false
	}
	for _, f := range n.fields {
		d.steps += len(f.name) / 1024 // A lookup hashes the name.
		value, given := object[f.name]
		if given && !d.suits(f.of, value, depth+1) {
			return false
		}
		if !given && !d.suitsOwnDefault(f, depth+1) {
			return false
		}
	}
	return true
}
