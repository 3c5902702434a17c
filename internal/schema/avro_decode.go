package schema

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// Avro values can occupy no bytes, so a tiny record can stand for gigabytes of JSON. The JSON is limited to
// expansionMax times the record, plus the size of the schema and outputBytesMin, and to outputBytesMax in any case.
const (
	expansionMax   = 256
	outputBytesMin = 16 << 10
	outputBytesMax = 16 << 20
)

var (
	errShort  = errors.New("the data ends too early")
	errRange  = errors.New("a number is out of range")
	errBool   = errors.New("a boolean is neither 0 nor 1")
	errOutput = errors.New("the converted record exceeds the size limit")
)

// avroDecoder converts binary data to JSON without allocating. After an error, reads return zero values.
type avroDecoder struct {
	data  []byte
	limit int // for the length of the output
	err   error
	odd   []string // unless nil, collects invalid UUIDs and decimals
}

func (t *avroType) appendJSON(dst, data []byte, schemaBytes int) ([]byte, error) {
	outputMax := min(expansionMax*len(data)+schemaBytes+outputBytesMin, outputBytesMax)
	d := avroDecoder{data: data, limit: len(dst) + outputMax}
	dst = d.value(dst, t, 0)
	if len(d.data) > 0 {
		d.fail(fmt.Errorf("%d bytes follow the value", len(d.data)))
	}
	return dst, d.err
}

func (d *avroDecoder) fail(err error) {
	if d.err == nil {
		d.err = err
		d.data = nil
	}
}

func (d *avroDecoder) long() int64 {
	u, size := binary.Uvarint(d.data)
	if size <= 0 {
		d.fail(errShort)
		return 0
	}
	d.data = d.data[size:]
	return int64(u>>1) ^ -int64(u&1)
}

func (d *avroDecoder) take(size int64) (b []byte) {
	if uint64(size) > uint64(len(d.data)) {
		d.fail(errShort)
		return nil
	}
	b = d.data[:size]
	d.data = d.data[size:]
	return b
}

func (d *avroDecoder) value(dst []byte, t *avroType, depth int) []byte {
	if depth >= depthMax {
		d.fail(errDepth)
		return dst
	}
	switch t.kind {
	case avroNull:
		dst = append(dst, "null"...)
	case avroBoolean:
		if b := d.take(1); b != nil && b[0] <= 1 {
			dst = strconv.AppendBool(dst, b[0] == 1)
		} else {
			d.fail(errBool)
		}
	case avroInt, avroLong:
		switch n := d.long(); {
		case t.kind == avroInt && n != int64(int32(n)):
			dst = wrapRaw(strconv.AppendInt(dst, n, 10), len(dst), rawLong)
		case t.isTime():
			dst = t.appendTime(dst, n)
		default:
			dst = strconv.AppendInt(dst, n, 10)
		}
	case avroFloat:
		if b := d.take(4); b != nil {
			dst = appendFloat(dst, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
	case avroDouble:
		if b := d.take(8); b != nil {
			dst = appendFloat(dst, math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
	case avroString:
		dst = d.text(dst, t)
	case avroBytes:
		dst = d.bytes(dst, t, d.long())
	case avroFixed:
		dst = d.bytes(dst, t, int64(t.size))
	case avroArray:
		dst = append(d.blocks(append(dst, '['), t, depth), ']')
	case avroMap:
		dst = append(d.blocks(append(dst, '{'), t, depth), '}')
	case avroRecord:
		dst = append(dst, '{')
		for i := range t.members {
			m := &t.members[i]
			dst = d.value(append(dst, m.label...), m.of, depth+1)
			if d.err != nil {
				d.err = inField(m.name, d.err)
				break
			}
		}
		dst = append(dst, '}')
	default:
		dst = d.choice(dst, t, depth)
	}
	if len(dst) > d.limit {
		d.fail(errOutput)
	}
	return dst
}

func appendFloat(dst []byte, f float64, bits int) []byte {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

func (d *avroDecoder) text(dst []byte, t *avroType) []byte {
	b := d.take(d.long())
	out, valid := appendQuoted(dst, b, true)
	if d.odd != nil && t.logical == logicalUUID && !isUUID(b) {
		d.odd = append(d.odd, string(b))
	}
	if !valid {
		out, _ = appendQuoted(dst, b, false)
		return wrapRaw(out, len(dst), rawString)
	}
	return out
}

func (d *avroDecoder) key(dst []byte) []byte {
	b := d.take(d.long())
	out, valid := appendQuoted(dst, b, true)
	if !valid || bytes.HasPrefix(b, []byte(rawPrefix)) {
		out, _ = appendQuoted(dst, append([]byte(rawKey), b...), false)
	}
	return out
}

func (d *avroDecoder) decimal(dst []byte, t *avroType, b []byte) []byte {
	out, digits := t.appendDecimal(dst, b)
	switch {
	case digits > digitsMax:
		out, _ = appendQuoted(dst, b, false)
		return wrapRaw(out, len(dst), rawBytes)
	case digits > t.precision && d.odd != nil:
		d.odd = append(d.odd, string(out[len(dst):]))
	}
	return out
}

func (d *avroDecoder) bytes(dst []byte, t *avroType, size int64) []byte {
	b := d.take(size)
	if d.err != nil {
		return dst
	}
	switch {
	case t.logical == logicalDecimal:
		dst = d.decimal(dst, t, b)
	case t.logical == logicalUUID:
		dst = append(appendUUID(append(dst, '"'), b), '"')
	case t.logical == logicalDuration:
		dst = appendDuration(dst, b)
	default:
		dst, _ = appendQuoted(dst, b, false)
	}
	return dst
}

// appendDuration appends an object with the three unsigned 32-bit numbers of b.
func appendDuration(dst, b []byte) []byte {
	separator := byte('{')
	for i, name := range durationFields {
		dst = append(dst, separator, '"')
		dst = append(dst, name...)
		dst = append(dst, '"', ':')
		dst = strconv.AppendUint(dst, uint64(binary.LittleEndian.Uint32(b[4*i:])), 10)
		separator = ','
	}
	return append(dst, '}')
}

// blocks appends the items of an array or map. Each item adds output, so the output limit also limits the time.
func (d *avroDecoder) blocks(dst []byte, t *avroType, depth int) []byte {
	for i := 0; ; {
		count := d.long()
		if count < 0 {
			count = -count
			d.long() // the size of the block
		}
		if count < 0 || count > int64(d.limit-len(dst)) {
			d.fail(errOutput)
		}
		if count == 0 || d.err != nil {
			return dst
		}
		for range count {
			if i > 0 {
				dst = append(dst, ',')
			}
			if t.kind == avroMap {
				dst = append(d.key(dst), ':')
			}
			dst = d.value(dst, t.items, depth+1)
			if d.err != nil {
				d.err = inItem(i, d.err)
				return dst
			}
			i++
		}
	}
}

// choice appends the value of an enum or union.
func (d *avroDecoder) choice(dst []byte, t *avroType, depth int) []byte {
	i := d.long()
	if d.err != nil || uint64(i) >= uint64(len(t.members)) {
		d.fail(errRange)
		return dst
	}
	m := &t.members[i]
	first := len(dst)
	switch {
	case t.kind == avroEnum:
		return append(dst, m.label...)
	case m.tag == tagAlways:
		return append(d.value(append(dst, m.label...), m.of, depth+1), '}')
	}
	dst = d.value(dst, m.of, depth)
	if d.err != nil {
		return dst
	}
	// Only the output shows whether this value has the usual shape of its type, so the tag is inserted afterwards.
	if m.tag == tagUnusual && (dst[first] == '"') != (m.of.shape() == shapeString) {
		dst = append(slices.Insert(dst, first, []byte(m.label)...), '}')
	}
	return dst
}
