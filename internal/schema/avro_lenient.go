package schema

import (
	"fmt"
	"math"
	"slices"
	"strconv"
)

// ownKeys maps the attributes that define a type to that type. On other types they are mere properties.
var ownKeys = map[string]string{"symbols": "enum", "items": "array", "values": "map", "size": "fixed"}

// relax removes from a parsed schema what the library would reject, although it does not affect the data and the
// libraries of Java or Python accept it.
func relax(node any) {
	switch n := node.(type) {
	case []any:
		for _, item := range n {
			relax(item)
		}
	case map[string]any:
		for _, key := range []string{"aliases", "doc", "order"} {
			delete(n, key)
		}
		for key, kind := range ownKeys {
			if n["type"] != kind {
				delete(n, key)
			}
		}
		if n["type"] != "record" && n["type"] != "error" {
			delete(n, "fields")
		}
		for _, key := range []string{"namespace", "logicalType"} {
			if _, isText := n[key].(string); !isText {
				delete(n, key)
			}
		}
		relaxDecimal(n)
		for _, key := range []string{"type", "fields", "items", "values"} {
			relax(n[key])
		}
	}
}

// relaxDecimal removes an invalid decimal type, which the specification says to ignore. It also removes one whose scale
// exceeds digitsMax.
func relaxDecimal(n map[string]any) {
	integer := func(value any) int {
		i, err := strconv.Atoi(fmt.Sprint(value))
		if err != nil {
			return -1
		}
		return i
	}
	precision := integer(n["precision"])
	scale := 0
	size := n["size"]
	if n["scale"] != nil {
		scale = integer(n["scale"])
	}
	// The library applies the logical type of a field to its type, or to a branch of its union.
	branches, _ := n["type"].([]any)
	for _, branch := range slices.Concat(branches, []any{n["type"]}) {
		if inner, _ := branch.(map[string]any); inner["type"] == "fixed" {
			size = inner["size"]
		}
	}
	fits := size == nil || float64(precision) <= float64(8*integer(size)-1)*math.Log10(2)
	if n["logicalType"] == "decimal" {
		if precision > 0 && scale >= 0 && scale <= min(precision, digitsMax) && fits {
			n["precision"] = min(precision, digitsMax)
			n["scale"] = scale
			return
		}
		delete(n, "logicalType")
	}
	delete(n, "precision")
	delete(n, "scale")
}
