package console

import (
	"bufio"
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"io"
	"math"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"ottla/internal/query"
)

// downloadMax is the highest limit that the download of a search takes. Others are sorted in memory, and have limitMax.
const downloadMax = 1_000_000

func (r *request) attachment(name, contentType string) {
	r.w.Header().Set("Content-Type", contentType)
	r.w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
}

// download sends the records that the page of the same query shows, each whole, or all matches of a search that sets no
// limit. A failure after the first bytes breaks the connection, so that no file that lacks records looks complete.
func (r *request) download() error {
	q, err := r.read(downloadMax)
	q.InLogOrder, q.AllMatches = r.get("as") == "jsonl", len(q.Search) > 0 && r.get("limit") == ""
	if q.AllMatches && q.From != query.FromNewest && r.get("scan") == "" {
		q.ScanMax = math.MaxInt64 // The page stops at its last row, so it cannot warn that the default would cut the file.
	}
	switch {
	case err != nil:
		return err
	case q.From == query.FromLive:
		return invalid("A live view has no end. Download the newest records instead.")
	case q.Sorts() && q.Limit > limitMax:
		return invalid("A download has %d records at most, unless it is a search without a limit. ottla consume -o json has no limit.", limitMax)
	}
	f, err := r.formatter(wholeBytes)
	if err != nil {
		return err
	}
	started := &startedWriter{Writer: r}
	out := bufio.NewWriterSize(started, 64<<10)
	write, err := r.encoder(out, f, &q)
	if err != nil {
		return err
	}
	var skipped error
	_, err = r.cluster.Read(r.ctx, q, query.Sink{Problem: func(err error) { skipped = invalid("The download would lack records: %v", err) }, Record: func(record *query.Record) (err error) {
		if record.Clipped {
			record, err = r.cluster.Record(r.ctx, query.TopicPartition{Topic: record.Topic, Partition: record.Partition}, record.Offset)
		}
		if err != nil {
			return err
		}
		return write(record)
	}})
	if err == nil {
		err = skipped
	}
	if err == nil {
		err = out.Flush()
	}
	if err != nil && started.wrote {
		r.breakConnection()
		return nil
	}
	if err != nil {
		r.w.Header().Del("Content-Disposition")
	}
	return err
}

// breakConnection has the rest of the answer fail, and so the mark of its end.
func (r *request) breakConnection() {
	_ = http.NewResponseController(r.w).SetWriteDeadline(time.Unix(1, 0)) // the servers of net/http have deadlines
}

type startedWriter struct {
	io.Writer
	wrote bool
}

func (w *startedWriter) Write(b []byte) (int, error) {
	w.wrote = true
	return w.Writer.Write(b)
}

// encoder returns what writes a record in the form that the query names.
func (r *request) encoder(out io.Writer, f *formatter, q *query.Read) (func(*query.Record) error, error) {
	switch as := r.get("as"); as {
	case "jsonl":
		r.attachment(q.Topic+".jsonl", "application/x-ndjson")
		return func(record *query.Record) error {
			line := query.AsJSON(&record.Record)
			line.Transaction, line.KeyAvro, line.ValueAvro = record.Outcome, f.avroOrNothing(record.Key), f.avroOrNothing(record.Value)
			return line.WriteLine(out)
		}, nil
	case "csv":
		r.attachment(q.Topic+".csv", "text/csv; charset=utf-8")
		rows := csv.NewWriter(struct{ io.Writer }{out}) // given a bufio.Writer, it would flush that one
		write := func(row ...string) error {
			if !q.Uncommitted { // All records are committed, so the last column would be empty.
				row = row[:len(row)-1]
			}
			return rows.WriteAll([][]string{row})
		}
		return func(record *query.Record) error {
			return write(strconv.Itoa(int(record.Partition)), strconv.FormatInt(record.Offset, 10), record.Timestamp.UTC().Format(time.RFC3339Nano),
				f.cell(record.Key), f.cell(record.Value), headersCell(record), string(record.Outcome))
		}, write("partition", "offset", "timestamp", "key", "value", "headers", "transaction")
	default:
		return nil, invalid("Records are downloaded as jsonl or csv, not as %.50q.", as)
	}
}

// cell is bytes as a cell of a spreadsheet. What would be a formula there gets an apostrophe before it, and what is no text is in base64.
func (f *formatter) cell(b []byte) string {
	if decoded := f.avroOrNothing(b); decoded != nil {
		b = decoded
	}
	if !utf8.Valid(b) || strings.ContainsRune(string(b), 0) {
		return "base64:" + base64.StdEncoding.EncodeToString(b)
	}
	text := string(b)
	if rest := strings.TrimLeft(text, " \n"); rest != "" && strings.ContainsRune("=+-@\t\r", rune(rest[0])) {
		return "'" + text
	}
	return text
}

// headersCell is a JSON list, which no spreadsheet takes for a formula.
func headersCell(record *query.Record) string {
	if len(record.Headers) == 0 {
		return ""
	}
	text, _ := json.Marshal(query.AsJSON(&record.Record).Headers) // strings and bytes cannot fail
	return string(text)
}
