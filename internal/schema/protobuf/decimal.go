package protobuf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

const (
	// decimalName is the type that Confluent's converter for Kafka Connect uses for decimals.
	decimalName = "confluent.type.Decimal"
	// decimalDigitsMax limits the digits that are converted, which takes quadratic time.
	decimalDigitsMax = 1000
	// decimalZerosMax limits the zeros that are shown before the first digit. A smaller number gets an exponent.
	decimalZerosMax = 40
)

var decimalSyntax = regexp.MustCompile(`^(-?\d+)(?:\.(\d+))?(?:[eE]([-+]?\d+))?$`)

// decimal is a message of the type decimalName. Its JSON is Protobuf's standard mapping.
type decimal struct {
	Value     []byte `json:"value"` // unscaled, in big-endian two's complement
	Precision uint32 `json:"precision"`
	Scale     int32  `json:"scale"`
}

// readableDecimal converts the compact standard mapping to a number. Confluent's clients set the precision to the count
// of digits; any other precision is shown next to the number. A decimal that standardDecimal would not restore exactly
// is returned unchanged.
func readableDecimal(standard []byte) ([]byte, error) {
	var d decimal
	if err := json.Unmarshal(standard, &d); err != nil || len(d.Value) == 0 || len(d.Value) > decimalDigitsMax {
		return standard, nil
	}
	var text []byte
	n := new(big.Int).SetBytes(d.Value)
	if d.Value[0] >= 0x80 {
		text = append(text, '-')
		n.Sub(modulus(len(d.Value)), n)
	}
	digits := n.String()
	scale := int(d.Scale)
	switch {
	case scale == 0:
		text = append(text, digits...)
	case scale < 0 || scale > len(digits)+decimalZerosMax:
		text = fmt.Appendf(text, "%se%d", digits, -scale)
	default:
		padded := strings.Repeat("0", max(scale+1-len(digits), 0)) + digits
		text = fmt.Appendf(text, "%s.%s", padded[:len(padded)-scale], padded[len(padded)-scale:])
	}
	if int(d.Precision) != len(digits) {
		text = fmt.Appendf(nil, `{"value":%s,"precision":%d}`, text, d.Precision)
	}
	if restored, err := standardDecimal(text); err == nil && bytes.Equal(restored, standard) {
		return text, nil
	}
	return standard, nil
}

// standardDecimal is the inverse of readableDecimal. It also accepts a number in quotes.
func standardDecimal(text []byte) ([]byte, error) {
	number := bytes.Trim(text, `"`)
	var precision []byte
	switch text[0] {
	case 'n':
		return text, nil // null
	case '{':
		var object map[string]json.RawMessage
		if err := json.Unmarshal(text, &object); err != nil || !decimalSyntax.Match(object["value"]) {
			return text, err // In the standard mapping, the value is a string.
		}
		number = object["value"]
		precision = object["precision"]
		if precision == nil || len(object) != 2 {
			return nil, fmt.Errorf(`want %.50s alone, or only with "precision"`, number)
		}
	}
	d, err := parseDecimal(string(number))
	if err != nil {
		return nil, err
	}
	digits := d.Precision
	if precision != nil {
		// Java rounds a value to its precision, unless that is 0.
		if json.Unmarshal(precision, &d.Precision) != nil || (d.Precision != 0 && d.Precision < digits) {
			return nil, fmt.Errorf("want a precision of 0 or at least %d, got %.50s", digits, precision)
		}
	}
	return json.Marshal(d)
}

// parseDecimal takes the scale and the precision from the spelling of a number, as Java's BigDecimal does.
func parseDecimal(number string) (decimal, error) {
	parts := decimalSyntax.FindStringSubmatch(number)
	if parts == nil {
		return decimal{}, fmt.Errorf("want a decimal number, got %.50q", number)
	}
	whole := parts[1]
	fraction := parts[2]
	exponent, err := strconv.ParseInt(cmp.Or(parts[3], "0"), 10, 32)
	scale := int64(len(fraction)) - exponent
	if err != nil || scale != int64(int32(scale)) {
		return decimal{}, fmt.Errorf("the exponent of %.50s is out of range", number)
	}
	digits := cmp.Or(strings.TrimLeft(whole+fraction, "-0"), "0")
	if len(digits) > decimalDigitsMax {
		return decimal{}, fmt.Errorf("the decimal exceeds the limit of %d digits", decimalDigitsMax)
	}
	n, _ := new(big.Int).SetString(digits, 10)
	size := n.BitLen()/8 + 1
	if whole[0] == '-' {
		n.Neg(n)
		size = new(big.Int).Not(n).BitLen()/8 + 1
	}
	// For a negative number, the remainder is its two's complement.
	value := n.Mod(n, modulus(size)).FillBytes(make([]byte, size))
	return decimal{Value: value, Precision: uint32(len(digits)), Scale: int32(scale)}, nil
}

// modulus returns the number of values that size bytes can hold.
func modulus(size int) *big.Int { return new(big.Int).Lsh(big.NewInt(1), uint(8*size)) }
