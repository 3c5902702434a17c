package main

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// fault is an error in the contents of the store, as opposed to a failure to read them.
type fault string

func (f fault) Error() string { return string(f) }

func faultf(format string, args ...any) error { return fault(fmt.Sprintf(format, args...)) }

// name is a parsed object name. Fields that do not apply to its kind are zero.
type name struct {
	volume uint64
	kind   string // the text before the first slash, after the prefix of the volume
	epoch  uint64
	n      uint64 // a log position, a broker id, a modulus or a level
	i      uint64
	suffix string // the text after "check/", "gone/" or "void/"
}

func volumePrefix(number uint64) string {
	if number == 0 {
		return ""
	}
	return fmt.Sprintf("v/%d/", number)
}

func (n name) String() string {
	switch n.kind {
	case "log":
		return volumePrefix(n.volume) + fmt.Sprintf("log/%016x", ^n.n)
	case "part":
		return volumePrefix(n.volume) + fmt.Sprintf("part/%d/%d/%d", n.epoch, n.n, n.i)
	case "data", "base":
		return volumePrefix(n.volume) + fmt.Sprintf("%s/%d/%d", n.kind, n.epoch, n.i)
	case "b", "drain", "grow", "level":
		return fmt.Sprintf("%s/%d", n.kind, n.n)
	case "losses.txt":
		return volumePrefix(n.volume) + n.kind
	case "void":
		return volumePrefix(n.volume) + n.kind + "/" + n.suffix
	case "secret":
		return n.kind
	case "id":
		return fmt.Sprintf("id/%08x", ^uint32(n.n))
	case "check", "gone":
		return n.kind + "/" + n.suffix
	}
	return ""
}

// voidName matches the rest of a name in void/: a position and a log id.
var voidName = regexp.MustCompile(`^[0-9a-f]{48}$`)

// parseName parses an object name. It accepts only the canonical spelling.
func parseName(text string) (n name, err error) {
	kind, rest, _ := strings.Cut(text, "/")
	if kind == "v" {
		number, below, _ := strings.Cut(rest, "/")
		n.volume, _ = strconv.ParseUint(number, 10, 8) // An invalid number fails the comparison below.
		kind, rest, _ = strings.Cut(below, "/")
	}
	n.kind = kind
	switch kind {
	case "log":
		_, err = fmt.Sscanf(rest, "%x", &n.n)
		n.n = ^n.n
	case "part":
		_, err = fmt.Sscanf(rest, "%d/%d/%d", &n.epoch, &n.n, &n.i)
	case "data", "base":
		_, err = fmt.Sscanf(rest, "%d/%d", &n.epoch, &n.i)
	case "b", "drain", "grow", "level":
		_, err = fmt.Sscanf(rest, "%d", &n.n)
	case "id":
		var complement uint32
		_, err = fmt.Sscanf(rest, "%x", &complement)
		n.n = uint64(^complement)
	case "check", "gone":
		n.suffix = rest
	case "void":
		if voidName.MatchString(rest) {
			n.suffix = rest
		} else {
			err = errors.New("no position and log id")
		}
	}
	unknownLevel := kind == "level" && n.n != 2 && n.n != 3
	invalidLogID := kind == "gone" && !logID.MatchString(rest)
	if err != nil || n.String() != text || unknownLevel || invalidLogID {
		return n, faultf("%s: invalid object name", text)
	}
	return n, nil
}

// head is the header of a log object.
type head struct {
	Format  int
	Epoch   uint64
	Owner   uint64
	Fence   bool
	Base    string
	Covered uint64
	Parts   []string
	Modulus uint64
	// At level 2, a head that has these fields is stored in format 3.
	Database string
	Row      mark
	Missing  mark
	// These need format 4, which is level 3.
	Server tailServer
	Void   []sequence

	// decodeHead sets level, and lowers Format to 2, the format of all other objects at levels 2 and 3.
	level int
}

func (h head) modulus() uint64 { return max(h.Modulus, 1) }

const errNewFields = fault("an object of format 1 has fields of format 2")

// validate checks the rules for a head that do not depend on other objects.
func (h head) validate() error {
	switch {
	case h.Format == 1 && h.Modulus != 0:
		return errNewFields
	case h.Modulus > volumesMax:
		return faultf("modulus %d is too high", h.Modulus)
	case h.Owner == 0 && (h.Format == 1 || !h.Fence):
		return faultf("only a fence of format 2 can be vacant")
	}
	return nil
}

// unseal verifies and strips the checksum at the end of an object.
func unseal(object []byte) ([]byte, error) {
	end := max(len(object)-crc32.Size, 0)
	if sum := crc32.Checksum(object[:end], castagnoli); end == 0 || sum != binary.BigEndian.Uint32(object[end:]) {
		return nil, faultf("checksum mismatch")
	}
	return object[:end], nil
}

// checkpoint is a snapshot of the data directory's file list. It is stored as JSON under the prefix base/.
type checkpoint struct {
	Format   int
	Covered  uint64
	Dirs     []string
	Files    []savedFile
	Fences   []uint64
	Modulus  uint64
	Children []uint64
	Erased   uint64
}

type savedFile struct {
	ID     uint64
	Name   string
	Size   int64
	Pieces []piece
}

// broker is the status that a broker publishes in the store, under the prefix b/.
type broker struct {
	Format, Formats, Level  int
	Splits, Copies, Resumes bool
	CatalogFormat           int `json:"catalog_format"`
	Volumes                 []servedVolume
	ID                      uint64
	Process, Beat           uint64
	State                   string
	Epoch                   uint64
	Address, Version, Rack  string
	Listeners, Settings     map[string]string
	Requests                map[string]uint64
	Seconds, Millis         uint64
	Fitness                 *fitness
	Unfit                   map[uint64]string
	Differences             []string
	Erasure                 *erasure
	Bucket                  *bucketCheck
	Database                *brokerDatabase
	Rows                    map[string]map[uint64]struct{ Number, Epoch uint64 }
	Servers                 map[string]databaseServer
}

type fitness struct {
	Problem, Stuck string
	TooLarge       string `json:"too_large"`
	StuckBytes     uint64 `json:"stuck_bytes"`
	StuckTotal     uint64 `json:"stuck_total"`
}

type brokerDatabase struct {
	Address, Version, Problem, Bypassed string
	SynchronousStandby                  bool `json:"synchronous_standby"`
	HiddenTimeline                      bool `json:"hidden_timeline"`
	Lost                                bool
	Server                              databaseServer
}

type databaseServer struct {
	Timeline             string
	Started, First, Last uint64
	Ahead                int64
}

type bucketCheck struct {
	Checked, Unknown string
	Findings         []struct {
		Setting, State, Detail string
		FromObjects            bool `json:"from_objects"`
	}
	KeptMillis uint64 `json:"kept_ms"`
	KeptUntil  string `json:"kept_until"`
	Marks      []struct{ At, Before string }
}

type erasure struct {
	Before, Problem string
	LimitMillis     uint64 `json:"limit_ms"`
}

type servedVolume struct {
	Number, Modulus, Epoch, Run, Position uint64
	Traffic                               json.RawMessage
}

// decodeStrictly rejects unknown fields, because they mean that either the format's documentation or the broker is
// wrong.
func decodeStrictly(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if err == nil {
		if _, end := d.Token(); !errors.Is(end, io.EOF) {
			err = errors.New("unexpected data after the JSON")
		}
	}
	if err != nil {
		return faultf("%v", err)
	}
	return nil
}

// decodeJSON decodes an object whose field format must be one of the supported values.
func decodeJSON(text []byte, into any, format *int, supported ...int) error {
	if err := decodeStrictly(text, into); err != nil {
		return err
	}
	if !slices.Contains(supported, *format) {
		return faultf("unsupported format %d, want one of %v", *format, supported)
	}
	return nil
}

// headEnd returns the byte range of a log object's header. It needs only the first bytes of the object.
func headEnd(object []byte) (from, to int64, err error) {
	length, size := binary.Uvarint(object)
	if size <= 0 || length > 1<<30 {
		return 0, 0, faultf("invalid header length")
	}
	return int64(size), int64(size) + int64(length), nil
}

// decodeHead returns the header of a log object, and the encoded changes after it.
func decodeHead(object []byte) (h head, changes []byte, err error) {
	from, to, err := headEnd(object)
	if err != nil {
		return h, nil, err
	}
	if to > int64(len(object)) {
		return h, nil, faultf("truncated header")
	}
	if err := decodeJSON(object[from:to], &h, &h.Format, 1, 2, databaseFormat, switchFormat); err != nil {
		return h, nil, err
	}
	if err := cmp.Or(h.validateDatabase(), h.validateTail()); err != nil {
		return h, nil, err
	}
	h.level = min(h.Format, 2)
	if h.Format == switchFormat {
		h.level = 3
	}
	h.Format = min(h.Format, 2)
	return h, object[to:], h.validate()
}

// change is one change of the directory; which fields it has depends on its kind.
type change struct {
	kind     byte
	id       uint64
	at       int64 // the write offset, or the new size for setSize
	name, to string
	data     []byte
}

// The kinds of changes.
const (
	makeFile   = 1
	write      = 2
	setSize    = 3
	remove     = 4
	removeTree = 5
	rename     = 6
	makeDir    = 7
)

func (c change) String() string {
	switch c.kind {
	case makeFile:
		return fmt.Sprintf("create file %s, number %d", c.name, c.id)
	case write:
		return fmt.Sprintf("write %d bytes at %d to file number %d", len(c.data), c.at, c.id)
	case setSize:
		return fmt.Sprintf("set the size of file number %d to %d", c.id, c.at)
	case remove:
		return "remove " + c.name
	case removeTree:
		return fmt.Sprintf("remove %s recursively", c.name)
	case rename:
		return fmt.Sprintf("rename %s to %s", c.name, c.to)
	case makeDir:
		return "create directory " + c.name
	}
	return fmt.Sprintf("a change of kind %d", c.kind)
}

// fields is a decoder for the binary fields of the file changes in a log object. It sets ok to false if a field is
// truncated or invalid.
type fields struct {
	rest []byte
	ok   bool
}

func (f *fields) number() uint64 {
	v, size := binary.Uvarint(f.rest)
	if size <= 0 {
		f.rest = nil
		f.ok = false
		return 0
	}
	f.rest = f.rest[size:]
	return v
}

// offset reads a file offset.
func (f *fields) offset() int64 {
	v := int64(f.number())
	f.ok = f.ok && v >= 0
	return v
}

func (f *fields) data() []byte {
	length := f.number()
	if length > uint64(len(f.rest)) {
		f.rest = nil
		f.ok = false
		return nil
	}
	out := f.rest[:length]
	f.rest = f.rest[length:]
	return out
}

// decodeChange reads the next change.
func (f *fields) decodeChange() (c change, err error) {
	c.kind = f.rest[0]
	f.rest = f.rest[1:]
	switch c.kind {
	case makeFile:
		c.id = f.number()
		c.name = string(f.data())
	case write:
		c.id = f.number()
		c.at = f.offset()
		c.data = f.data()
		f.ok = f.ok && c.at+int64(len(c.data)) >= 0
	case setSize:
		c.id = f.number()
		c.at = f.offset()
	case remove, removeTree, makeDir:
		c.name = string(f.data())
	case rename:
		c.name = string(f.data())
		c.to = string(f.data())
	default:
		return c, faultf("unknown kind of change %d", c.kind)
	}
	if !f.ok {
		return c, faultf("truncated change of kind %d", c.kind)
	}
	return c, nil
}
