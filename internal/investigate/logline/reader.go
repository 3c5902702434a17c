// Package logline reads logs line by line, either in their original form or wrapped by a container runtime, journald,
// syslog, grep or a JSON layout.
//
// It removes the wrapping and determines when each line was written. It does not interpret the messages.
package logline

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"time"

	"ottla/internal/base/userfile"
)

// Line is one line of a log as its program wrote it.
type Line struct {
	Text []byte // without the newline; valid until the next call of Next
	// From is the container, service or file that another program named before the line, or empty. It is valid for as
	// long as Text.
	From []byte
	// At is the line's own timestamp, or else the one that a program such as Docker or journald added. It is zero if
	// there is neither. A time without a zone is taken as UTC.
	At time.Time
	// Uptime is the time since the JVM started, if the line is from a GC log that includes it.
	Uptime time.Duration
	Date   bool // the line contains only a date
	Long   bool // the line exceeded the limit and was truncated
	// Unclear is set if the line's only date is ambiguous, such as 01/02/2026. At is then zero.
	Unclear bool
}

// Reader reads the lines of one log.
type Reader struct {
	// Order holds the arrangements of day, month and year that fit all dates read so far. To resolve ambiguous dates
	// early in a log, a caller can read the log again with Order set to its final value.
	Order Order

	in    *bufio.Reader
	max   int
	mod   time.Time
	err   error
	ready []Line    // the lines extracted from the last input line; a JSON record may contain several
	next  int       // index into ready
	json  *document // the unfinished JSON document, or nil
	rest  bool      // the next read continues a line that exceeded the limit
	other string    // the unrecognized prefix last seen before a Kafka timestamp
	// shift is the time zone offset between the log's own timestamps, which have no zone, and those added by a log
	// collector such as Docker or journald.
	shift time.Duration
}

// NewReader returns a Reader for lines of up to bytesMax bytes. mod is the file's modification time; a date without a
// year is assumed to lie in the year leading up to it. The alive callback runs before each read, and reading stops if
// it returns an error.
func NewReader(in io.Reader, bytesMax int, mod time.Time, alive func() error) *Reader {
	return &Reader{
		Order: AnyOrder,
		in:    bufio.NewReaderSize(userfile.LogReader(guarded{in, alive}), bytesMax),
		max:   bytesMax,
		mod:   mod,
	}
}

// guarded is a reader that fails once its callback returns an error, so that reading can be interrupted even within an
// endless line.
type guarded struct {
	io.Reader
	alive func() error
}

func (g guarded) Read(b []byte) (int, error) {
	if err := g.alive(); err != nil {
		return 0, err
	}
	return g.Reader.Read(b)
}

// Next returns the next line, or io.EOF after the last one.
func (r *Reader) Next() (Line, error) {
	for r.next == len(r.ready) {
		r.ready = r.ready[:0]
		r.next = 0
		if r.err != nil {
			return Line{}, r.err
		}
		line, err := r.in.ReadSlice('\n')
		long := errors.Is(err, bufio.ErrBufferFull)
		// A full buffer is no error: the next read continues the line.
		if !long {
			r.err = err
		}
		switch {
		case r.rest:
			r.restOfLine(line)
		case len(line) > 0:
			r.unwrap(bytes.TrimRight(line, "\r\n"), envelope{long: long}, 0)
		}
		r.rest = long
		// The input has ended. The error is returned only after all queued lines.
		if r.err != nil {
			r.flushDocument()
		}
	}
	r.next++
	return r.ready[r.next-1], nil
}

// innermost handles a fully unwrapped line, which may start or continue a multi-line JSON document.
func (r *Reader) innermost(b []byte, o envelope, depth int) {
	first := r.json == nil
	if first && (depth >= layersMax || !documentBegins(b)) {
		r.ready = append(r.ready, r.line(b, o))
		return
	}
	if first {
		r.json = &document{}
	}
	text := b
	before := len(r.json.text)
	if !o.long {
		text = append(b[:len(b):len(b)], '\n')
	}
	state := r.addJSON(text, o, depth)
	if state == unfinished {
		return
	}
	switch {
	case state == finished && r.json.found:
		r.json = nil
	case first:
		r.json = nil
		r.ready = append(r.ready, r.line(b, o))
	case state == finished:
		r.flushDocument()
	default: // the document was truncated, and this line is not part of it
		r.json.text = r.json.text[:min(len(r.json.text), before)]
		r.flushDocument()
		r.innermost(b, o, depth)
	}
}

// restOfLine handles the next chunk of a line that exceeds the limit. It discards the chunk unless the line is JSON.
func (r *Reader) restOfLine(b []byte) {
	if r.json == nil {
		return
	}
	switch r.addJSON(b, envelope{}, 0) {
	case broken:
		r.ready = append(r.ready, r.line(r.json.text, envelope{long: true}))
		r.json = nil
	case finished:
		r.json = nil
	}
}

// addJSON adds text to the open document, and queues the lines of the records that it completes.
func (r *Reader) addJSON(b []byte, o envelope, depth int) state {
	d := r.json
	records, state := d.add(b, r.max)
	r.json = nil // a record's message may itself be JSON, which is parsed separately
	for _, record := range records {
		r.record(record, envelope{at: o.at, uptime: o.uptime, from: o.from}, depth)
		r.flushDocument()
	}
	r.json = d
	return state
}

// flushDocument abandons the open document, and queues its remaining text as plain lines.
func (r *Reader) flushDocument() {
	if r.json != nil && len(bytes.Trim(r.json.text, "[]{}, \t\n")) > 0 {
		for line := range bytes.Lines(r.json.text) {
			r.ready = append(r.ready, r.line(bytes.TrimRight(line, "\n"), envelope{}))
		}
	}
	r.json = nil
}

// record unwraps and queues the lines of a JSON record.
func (r *Reader) record(record object, o envelope, depth int) {
	if at := record.time(); !at.IsZero() {
		o.at = at
	}
	lines := record.lines()
	if len(lines) == 0 {
		lines = []byte("\n")
	}
	for line := range bytes.Lines(lines) {
		r.unwrap(bytes.TrimRight(line, "\r\n"), o, depth+1)
	}
}

// envelope holds the metadata that another program, such as Docker or journald, added to a log line.
type envelope struct {
	at     time.Time
	uptime time.Duration
	from   []byte
	long   bool
}

// layersMax limits the nested wrappings of one line, such as a Compose prefix, a timestamp and JSON.
const layersMax = 8

// unwrap removes the prefixes and JSON that other programs put around a log line, and queues the result for Next.
func (r *Reader) unwrap(b []byte, o envelope, depth int) {
	b = plain(b)
	for ; depth < layersMax; depth++ {
		if record, ok := parseObject(b); ok {
			r.record(record, o, depth)
			return
		}
		text, ok := r.peel(b, &o)
		if !ok {
			break
		}
		b = text
	}
	r.innermost(b, o, depth)
}

// line builds the Line for fully unwrapped text, and determines its time.
func (r *Reader) line(b []byte, o envelope) Line {
	l := Line{Text: b, From: o.from, At: o.at, Uptime: o.uptime, Long: o.long}
	d, unclear, ok := read(b, r.Order)
	if d != nil && d.orders&r.Order != 0 {
		r.Order &= d.orders
	}
	switch {
	case ok:
		l.At = d.time()
		l.Date = onlyDecoration(d.rest)
		if !d.zoned && !o.at.IsZero() {
			r.shift = l.At.Sub(o.at).Round(15 * time.Minute) // zone offsets are multiples of 15 minutes
		}
	case !o.at.IsZero():
		l.At = o.at.Add(r.shift)
		l.Date = len(b) == 0
	case unclear:
		l.Unclear = true
	}
	return l
}
