package logline

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// object is a JSON log record, as written by a logging driver, journald or a JSON layout.
type object map[string]any

// parseObject parses a JSON object, and reports whether it is a log record: one with a message or an exception.
func parseObject(b []byte) (object, bool) {
	b = bytes.Trim(b, ", \t\n") // an array element may be followed by a comma
	if len(b) < 2 || b[0] != '{' || b[len(b)-1] != '}' {
		return nil, false
	}
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	var o object
	if d.Decode(&o) != nil {
		return nil, false
	}
	_, hasMessage := o.message()
	return o, hasMessage || o.thrown(0) != ""
}

// The keys under which log layouts and collectors store each field, in order of preference.
var (
	messageKeys = []string{
		"full_message", "message", "msg", "MESSAGE", "log", "short_message", "textPayload", "_raw", "line",
	}
	// keys under which collectors nest the original record
	innerKeys  = []string{"jsonPayload", "_source", "result", "fields"}
	timeKeys   = []string{"@timestamp", "instant", "timeMillis", "timestamp", "time", "ts", "__REALTIME_TIMESTAMP"}
	thrownKeys = []string{"thrown", "exception", "error", "throwable", "cause"}
	stackKeys  = []string{"stack_trace", "error.stack_trace", "stacktrace", "stackTrace", "exception.stacktrace"}
	nameKeys   = []string{"error.type", "name", "exception_class", "type", "class"}
	reasonKeys = []string{"error.message", "message", "exception_message", "localizedMessage"}
)

// first returns the value of the first key that holds a string.
func (o object) first(keys []string) (s string, ok bool) {
	for _, k := range keys {
		s, ok = text(o[k])
		if ok {
			return s, true
		}
	}
	return "", false
}

// text converts a JSON value to a string. journald encodes strings with colours or tabs as arrays of bytes.
func text(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case []any:
		b := make([]byte, 0, len(v))
		for _, c := range v {
			n, ok := c.(json.Number)
			i, err := n.Int64()
			if !ok || err != nil || i < 0 || i > 255 {
				return "", false
			}
			b = append(b, byte(i))
		}
		return string(b), true
	}
	return "", false
}

func (o object) inner() object {
	for _, k := range innerKeys {
		if in, ok := o[k].(map[string]any); ok {
			return in
		}
	}
	return nil
}

func (o object) message() (string, bool) {
	if s, ok := o.first(messageKeys); ok || o == nil {
		return s, ok
	}
	return o.inner().message()
}

// lines returns the record as a plain-text layout would print it: the message, followed by the exception.
func (o object) lines() []byte {
	message, _ := o.message()
	thrown := o.thrown(0)
	if thrown == "" || strings.Contains(message, thrown) {
		return []byte(message)
	}
	return []byte(message + "\n" + thrown)
}

// thrown returns the record's exception with its causes, or "" if it has none.
func (o object) thrown(depth int) string {
	if o == nil || depth > layersMax {
		return ""
	}
	if stack, _ := o.first(stackKeys); stack != "" {
		return stack
	}
	if _, ok := o["error.type"]; ok {
		return o.exception()
	}
	for _, k := range thrownKeys {
		switch v := o[k].(type) {
		case string:
			if k != "cause" {
				return v
			}
		case map[string]any:
			in := object(v)
			if stack, _ := in.first(stackKeys); stack != "" {
				return stack
			}
			s := in.exception() + in.frames()
			if cause := in.thrown(depth + 1); cause != "" {
				s += "\nCaused by: " + cause
			}
			return s
		}
	}
	return o.inner().thrown(depth + 1)
}

// exception returns the class and message of an exception, as Java prints them.
func (o object) exception() string {
	name, _ := o.first(nameKeys)
	if reason, _ := o.first(reasonKeys); reason != "" {
		return name + ": " + reason
	}
	return name
}

// frames returns the stack trace of an exception in Log4j's JsonLayout, as Java prints it.
func (o object) frames() string {
	if s, ok := o["extendedStackTrace"].(string); ok {
		return "\n" + s[max(strings.Index(s, "\tat "), 0):]
	}
	var b strings.Builder
	list, _ := o["extendedStackTrace"].([]any)
	for _, v := range list {
		if frame, ok := v.(map[string]any); ok {
			fmt.Fprintf(&b, "\n\tat %v.%v()", frame["class"], frame["method"])
		}
	}
	return b.String()
}

// time returns the record's timestamp, or the zero time if it has none.
func (o object) time() time.Time {
	if o == nil {
		return time.Time{}
	}
	for _, k := range timeKeys {
		switch v := o[k].(type) {
		case string:
			if at, _, _, ok := Time([]byte(v)); ok {
				return at
			}
		case json.Number:
			if at := sinceEpoch(v); !at.IsZero() {
				return at
			}
		case map[string]any:
			seconds, ok := v["epochSecond"].(json.Number)
			nano, _ := v["nanoOfSecond"].(json.Number)
			s, err := seconds.Int64()
			if ok && err == nil {
				n, _ := nano.Int64() // 0 if the field is missing
				return time.Unix(s, n).UTC()
			}
		}
	}
	return o.inner().time()
}

// sinceEpoch parses a Unix time. It infers the unit, from seconds to nanoseconds, from the magnitude.
func sinceEpoch(n json.Number) time.Time {
	v, err := n.Float64()
	if err != nil || v < 1e9 || v > 4e18 {
		return time.Time{}
	}
	for v >= 1e11 {
		v /= 1e3
	}
	return time.UnixMilli(int64(v * 1e3)).UTC()
}
