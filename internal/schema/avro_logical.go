package schema

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/avro"
)

type logicalType uint8

const (
	logicalNone logicalType = iota
	logicalDecimal
	logicalUUID
	logicalDuration
	logicalDate
	logicalTime
	logicalTimestamp
	logicalLocalTimestamp
)

const (
	daySeconds = 24 * 60 * 60
	// firstSecond and lastSecond are the Unix times that enclose the years 1 to 9999.
	firstSecond = -62135596800
	lastSecond  = 253402300799
)

var (
	timeTypes = map[string]avroType{
		"date":                   {kind: avroInt, logical: logicalDate},
		"time-millis":            {kind: avroInt, logical: logicalTime, scale: 3},
		"time-micros":            {kind: avroLong, logical: logicalTime, scale: 6},
		"timestamp-millis":       {kind: avroLong, logical: logicalTimestamp, scale: 3},
		"timestamp-micros":       {kind: avroLong, logical: logicalTimestamp, scale: 6},
		"timestamp-nanos":        {kind: avroLong, logical: logicalTimestamp, scale: 9},
		"local-timestamp-millis": {kind: avroLong, logical: logicalLocalTimestamp, scale: 3},
		"local-timestamp-micros": {kind: avroLong, logical: logicalLocalTimestamp, scale: 6},
		"local-timestamp-nanos":  {kind: avroLong, logical: logicalLocalTimestamp, scale: 9},
	}
	timeLayouts = [...]string{
		logicalDate:           time.DateOnly,
		logicalTime:           time.TimeOnly,
		logicalTimestamp:      time.RFC3339,
		logicalLocalTimestamp: "2006-01-02T15:04:05",
	}
	unitsPerSecond = [...]int64{0: 1, 3: 1e3, 6: 1e6, 9: 1e9} // by scale
	durationFields = [...]string{"months", "days", "milliseconds"}

	errDecimalLimit = fmt.Errorf("the decimal exceeds the limit of %d digits", digitsMax)
)

// setLogical ignores logical types that are unknown or do not fit the underlying type, as the specification requires.
func (t *avroType) setLogical(n *avro.SchemaNode) {
	switch known, isTime := timeTypes[n.LogicalType]; {
	case isTime && known.kind == t.kind:
		t.logical = known.logical
		t.scale = known.scale
	case n.LogicalType == "decimal" && t.isBinary() && n.Precision > 0 && n.Scale >= 0:
		t.logical = logicalDecimal
		t.precision = n.Precision
		t.scale = n.Scale
	case n.LogicalType == "uuid" && (t.kind == avroString || (t.kind == avroFixed && t.size == 16)):
		t.logical = logicalUUID
	case n.LogicalType == "duration" && t.kind == avroFixed && t.size == 12:
		t.logical = logicalDuration
	}
}

func (t *avroType) isTime() bool { return t.logical >= logicalDate }

func (t *avroType) isFloat() bool { return t.kind == avroFloat || t.kind == avroDouble }

func (t *avroType) isBinary() bool { return t.kind == avroBytes || t.kind == avroFixed }

// appendTime appends n in ISO 8601, or as a number if it is out of that range. It is several times as fast as
// time.Time.AppendFormat.
func (t *avroType) appendTime(dst []byte, n int64) []byte {
	units := unitsPerSecond[t.scale]
	seconds := n / units
	fraction := n % units
	if fraction < 0 {
		seconds--
		fraction += units
	}
	if t.logical == logicalDate {
		seconds *= daySeconds
	}
	outsideCalendar := seconds < firstSecond || seconds > lastSecond
	outsideDay := t.logical == logicalTime && (seconds < 0 || seconds >= daySeconds)
	if outsideCalendar || outsideDay {
		return strconv.AppendInt(dst, n, 10)
	}
	two := func(dst []byte, before byte, n int) []byte {
		return append(dst, before, '0'+byte(n)/10, '0'+byte(n)%10)
	}
	at := time.Unix(seconds, 0).UTC()
	before := byte('"')
	if t.logical != logicalTime {
		year, month, day := at.Date()
		dst = append(two(dst, before, year/100), '0'+byte(year%100)/10, '0'+byte(year%10))
		dst = two(two(dst, '-', int(month)), '-', day)
		before = 'T'
	}
	if t.logical != logicalDate {
		hour, minute, second := at.Clock()
		dst = two(two(two(dst, before, hour), ':', minute), ':', second)
		dst = strconv.AppendInt(dst, units+fraction, 10) // the leading 1 pads the fraction, and becomes the point
		dst[len(dst)-t.scale-1] = '.'
	}
	if t.logical == logicalTimestamp {
		dst = append(dst, 'Z')
	}
	return append(dst, '"')
}

func (t *avroType) parseTime(text string) (int64, error) {
	iso := strings.Replace(text, " ", "T", 1) // SQL and Python print a space
	at, err := time.Parse(timeLayouts[t.logical], iso)
	if err != nil && t.logical == logicalTimestamp {
		at, err = time.Parse("2006-01-02T15:04:05Z0700", iso)
	}
	if err != nil {
		return 0, t.want(text)
	}
	switch t.logical {
	case logicalDate:
		return at.Unix() / daySeconds, nil
	case logicalTime:
		at = at.AddDate(1970, 0, 0)
	}
	units := unitsPerSecond[t.scale]
	nanos := int64(at.Nanosecond())
	if nanos%(1e9/units) != 0 {
		return 0, fmt.Errorf("want at most %d digits after the point", t.scale)
	}
	if units == 1e9 && !time.Unix(0, at.UnixNano()).Equal(at) {
		return 0, errors.New("the time is out of range")
	}
	return at.Unix()*units + nanos/(1e9/units), nil
}

// appendDecimal appends the exact number whose unscaled value is b, in big-endian two's complement. It also returns
// the digits of the unscaled value. If they exceed digitsMax, the result is unusable.
func (t *avroType) appendDecimal(dst, b []byte) (out []byte, digits int) {
	if t.scale > digitsMax || len(b) > digitsMax {
		return dst, digitsMax + 1
	}
	for len(b) > 8 && b[0] == byte(int8(b[1])>>7) { // sign extension
		b = b[1:]
	}
	first := len(dst)
	negative := len(b) > 0 && b[0] >= 0x80
	var n int64
	if negative {
		n = -1
		first++
	}
	if len(b) <= 8 {
		for _, c := range b {
			n = n<<8 | int64(c)
		}
		dst = strconv.AppendInt(dst, n, 10)
	} else {
		wide := new(big.Int).Lsh(big.NewInt(n), uint(8*len(b)))
		dst = wide.Add(wide, new(big.Int).SetBytes(b)).Append(dst, 10)
	}
	digits = len(dst) - first
	for len(dst)-first <= t.scale {
		dst = slices.Insert(dst, first, '0')
	}
	if t.scale > 0 {
		dst = slices.Insert(dst, len(dst)-t.scale, '.')
	}
	return dst, digits
}

// parseDecimal is the inverse of appendDecimal. It never rounds.
func (t *avroType) parseDecimal(text string) ([]byte, error) {
	if t.scale > digitsMax || t.size > digitsMax || checkNumber(text) != nil {
		return nil, errDecimalLimit
	}
	if strings.Trim(text, "0123456789+-.eE") != "" { // big.Rat also accepts fractions and other bases
		return nil, t.want(text)
	}
	r, ok := new(big.Rat).SetString(text)
	if !ok {
		return nil, t.want(text)
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(t.scale)), nil)
	r.Mul(r, new(big.Rat).SetInt(factor))
	if !r.IsInt() {
		return nil, fmt.Errorf("want at most %d digits after the point, got %.50s", t.scale, text)
	}
	n := r.Num()
	magnitude := r.Num()
	if n.Sign() < 0 {
		magnitude = new(big.Int).Not(n)
	}
	size := magnitude.BitLen()/8 + 1
	if len(strings.TrimPrefix(n.String(), "-")) > t.precision || (t.kind == avroFixed && size > t.size) {
		return nil, fmt.Errorf("want at most %d digits before the point, got %.50s", t.precision-t.scale, text)
	}
	size = max(size, t.size)
	// For a negative number, the remainder is its two's complement.
	modulus := new(big.Int).Lsh(big.NewInt(1), uint(8*size))
	return n.Mod(n, modulus).FillBytes(make([]byte, size)), nil
}

// parseUUID returns the 16 bytes of a UUID, or nil if it is invalid.
func parseUUID(text string) []byte {
	if b, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && len(b) == 16 {
		return b
	}
	return nil
}
