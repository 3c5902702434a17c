package console

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/schema"
)

// downloadMax is the highest record limit accepted for downloading search results. Downloads that are sorted in memory
// are limited to limitMax.
const downloadMax = 1_000_000

func (r *request) attachment(name, contentType string) {
	r.writer.Header().Set("Content-Type", contentType)
	disposition := mime.FormatMediaType("attachment", map[string]string{"filename": name})
	r.writer.Header().Set("Content-Disposition", disposition)
}

// download sends, as a file, the records that the messages page shows for the same URL query. The records are not
// truncated, and a search without a limit yields all its matches. If an error occurs after the response has started,
// download appends the reason and breaks the connection, so that a partial file does not look complete.
func (r *request) download() error {
	q, err := r.hits()
	if err != nil {
		return err
	}
	q.InLogOrder = r.get("as") == "jsonl"
	f, err := r.formatter(wholeBytes)
	if err != nil {
		return err
	}
	file := &fileWriter{request: r}
	out := bufio.NewWriterSize(file, 64<<10)
	write, err := r.encoder(out, f, q)
	if err != nil {
		return err
	}
	file.keepAlive()
	_, err = r.readHits(q, write)
	if err == nil {
		err = out.Flush()
	}
	if err != nil && file.stop() {
		// Ignore write errors, because the connection is broken anyway.
		_, _ = out.WriteString("\nThis download is incomplete. " + r.errorText(err) + "\n")
		_ = out.Flush()
	}
	return file.finish(err)
}

// encoder returns a function that writes a record in the format selected by the "as" parameter.
func (r *request) encoder(out io.Writer, f *formatter, q *selection) (func(*query.Record) error, error) {
	name := q.Topic
	decode := f.format != formatText && f.format != formatHex
	if r.skipsUndecoded() {
		name += "-without-undecoded"
	}
	switch as := r.get("as"); as {
	case "jsonl":
		r.attachment(name+".jsonl", "application/x-ndjson")
		return func(record *query.Record) error {
			return q.line(record, decode).WriteLine(out)
		}, nil
	case "csv":
		r.attachment(name+".csv", "text/csv; charset=utf-8")
		write := func(row ...string) error {
			if !q.Uncommitted { // Omit the last column, the transaction state, which is empty for committed records.
				row = row[:len(row)-1]
			}
			_, err := io.WriteString(out, phrase.CSVLine(row...))
			return err
		}
		writeRecord := func(record *query.Record) error {
			var key, value []byte
			if decode {
				key = q.decodedOrNil(q.part(&record.Record, true), record.Key)
				value = q.decodedOrNil(q.part(&record.Record, false), record.Value)
			}
			return write(
				strconv.Itoa(int(record.Partition)),
				strconv.FormatInt(record.Offset, 10),
				record.Timestamp.UTC().Format(time.RFC3339Nano),
				cell(record.Key, key),
				cell(record.Value, value),
				headersCell(record),
				string(record.Outcome),
			)
		}
		err := write("partition", "offset", "timestamp", "key", "value", "headers", "transaction")
		return writeRecord, err
	default:
		return nil, invalid("Unknown download format %.50q. Use jsonl or csv.", as)
	}
}

// line returns the JSON form of a record, with its decoded key and value if decode is set.
func (s *selection) line(record *query.Record, decode bool) query.RecordJSON {
	line := query.AsJSON(&record.Record)
	line.Transaction = record.Outcome
	if decode {
		key := s.part(&record.Record, true)
		line.KeyDecoded, line.KeyAvro, line.KeyType, line.KeyError = s.decodedFields(key, record.Key)
		value := s.part(&record.Record, false)
		line.ValueDecoded, line.ValueAvro, line.ValueType, line.ValueError = s.decodedFields(value, record.Value)
	}
	return line
}

func (s *selection) decodedFields(p schema.Part, data []byte) (decoded, avro []byte, typeName, reason string) {
	decoded, ref, err := s.schemas.Decode(nil, p, data)
	if err == nil && ref.Format == schema.Avro {
		avro = s.schemas.RawAvro(p, data)
	} else if err != nil && !errors.Is(err, schema.ErrPlain) {
		return nil, nil, "", err.Error()
	}
	return decoded, avro, ref.TypeName(), ""
}

// decodedOrNil returns data as JSON, or nil if it has no schema or cannot be decoded.
func (s *selection) decodedOrNil(p schema.Part, data []byte) []byte {
	decoded, _, err := s.schemas.Decode(nil, p, data)
	if err != nil {
		return nil
	}
	return decoded
}

// cell formats b, or its decoded form if there is one, as text. Binary data is encoded in base64.
func cell(b, decoded []byte) string {
	if decoded != nil {
		b = decoded
	}
	if !utf8.Valid(b) || strings.ContainsRune(string(b), 0) {
		return "base64:" + base64.StdEncoding.EncodeToString(b)
	}
	return string(b)
}

// headersCell formats the record's headers as a JSON array.
func headersCell(record *query.Record) string {
	if len(record.Headers) == 0 {
		return ""
	}
	text, _ := json.Marshal(query.AsJSON(&record.Record).Headers) // marshalling strings and bytes cannot fail
	return string(text)
}
