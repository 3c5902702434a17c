package schema

import (
	"fmt"
	"math"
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
		dropLogicalTypesOfFields(n)
		for _, key := range nestingKeys {
			relax(n[key])
		}
	}
}

// dropLogicalTypesOfFields removes each logical type that is on a field instead of its type. For Java and Python it is
// a mere property, but the library would apply it, and so write other bytes for the same JSON.
func dropLogicalTypesOfFields(record map[string]any) {
	fields, _ := record["fields"].([]any)
	for _, item := range fields {
		if field, _ := item.(map[string]any); field["type"] != "fixed" { // Such a field is its own type's definition.
			delete(field, "logicalType")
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
