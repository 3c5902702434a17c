package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/node/config"
)

const (
	// logWarningsMax is how many times the same warning or error is logged per logWindow. Further lines are only
	// counted.
	logWarningsMax = 100
	// logNoticesMax is like logWarningsMax for the INFO level. It is higher because retention logs one line per
	// partition.
	logNoticesMax = 1000
	// logExhaustedMax is like logWarningsMax for these two warnings. Their lines are not repetitions: each is the only
	// trace of a job that a queue has dropped.
	logExhaustedMax  = 10_000
	exhaustedWarning = "a record has used up its deliveries; its share group will not receive it again"
	droppedWarning   = "a waiting record gets no dead letter, because its share group no longer has a dead-letter topic"
	logWindow        = time.Minute
	logValueBytesMax = phrase.LogValueBytesMax
)

// NewLogger returns a logger that writes to w, configured by logging.level and logging.format.
func NewLogger(w io.Writer, c *config.Config) *slog.Logger {
	var level slog.Level
	if err := level.UnmarshalText([]byte(c.Text("logging.level"))); err != nil {
		panic("BUG: invalid log level passed validation: " + err.Error())
	}
	o := &slog.HandlerOptions{Level: level}
	if c.Text("logging.format") == "json" {
		return slog.New(processHandler{slog.NewJSONHandler(w, o)})
	}
	return slog.New(processHandler{slog.NewTextHandler(w, o)})
}

// logHandler rate-limits repeated messages, so that callers need not consider how often a client or a broken disk can
// trigger them. Debug lines are not limited.
//
// It also logs each error as its message on a single line, because the text format would add the stack trace that some
// libraries attach.
type logHandler struct {
	slog.Handler
	limit *logLimit
}

func newLogHandler(to slog.Handler) logHandler {
	return logHandler{Handler: to, limit: &logLimit{to: to, messages: map[string]*logCount{}}}
}

// Handle implements slog.Handler.
func (h logHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.limit.silent.Load() {
		return nil
	}
	if r.Level >= slog.LevelInfo {
		if admitted := h.limit.admit(r.Level, r.Message); !admitted {
			return nil
		}
	}
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		out.AddAttrs(slog.Attr{Key: a.Key, Value: readable(a.Value)})
		return true
	})
	return h.Handler.Handle(ctx, out)
}

// WithAttrs implements slog.Handler.
func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logHandler{Handler: h.Handler.WithAttrs(attrs), limit: h.limit}
}

// WithGroup implements slog.Handler.
func (h logHandler) WithGroup(name string) slog.Handler {
	return logHandler{Handler: h.Handler.WithGroup(name), limit: h.limit}
}

// readable turns an error into one line of text, and truncates a long text. Other values are unchanged.
func readable(v slog.Value) slog.Value {
	text := ""
	switch err, isError := v.Any().(error); {
	case isError:
		text = strings.ReplaceAll(err.Error(), "\n", "; ") // errors.Join separates errors with newlines
	case v.Kind() == slog.KindString:
		text = v.String()
	default:
		return v
	}
	if len(text) > logValueBytesMax {
		text = fmt.Sprintf("%s... (%d bytes)", text[:logValueBytesMax], len(text))
	}
	return slog.StringValue(text)
}

// logLimit counts the logged lines per message. Messages are constants, so the number of counters is bounded.
type logLimit struct {
	to     slog.Handler
	silent atomic.Bool // if set, all output is discarded
	sync.Mutex
	messages map[string]*logCount // counters of the messages logged within the last logWindow
}

// logCount counts the lines of one message during a logWindow that starts with the first line.
type logCount struct {
	lines, suppressed int
	level             slog.Level
	end               *time.Timer
}

// admit counts a line, and reports whether it may be logged.
func (l *logLimit) admit(level slog.Level, message string) bool {
	l.Lock()
	defer l.Unlock()
	c := l.messages[message]
	if c == nil {
		c = &logCount{level: level}
		c.end = time.AfterFunc(logWindow, func() { l.flush(message, c) })
		l.messages[message] = c
	}
	if c.lines < logLinesMax(level, message) {
		c.lines++
		return true
	}
	c.suppressed++
	return false
}

func logLinesMax(level slog.Level, message string) int {
	switch {
	case message == exhaustedWarning, message == droppedWarning:
		return logExhaustedMax
	case level >= slog.LevelWarn:
		return logWarningsMax
	}
	return logNoticesMax
}

// flush ends the rate-limiting period that c tracks for a message, and logs the number of suppressed lines, if any. It
// does nothing if that period has already ended.
func (l *logLimit) flush(message string, c *logCount) {
	l.Lock()
	defer l.Unlock()
	if l.messages[message] != c {
		return
	}
	c.end.Stop()
	delete(l.messages, message)
	if c.suppressed > 0 && !l.silent.Load() {
		r := slog.NewRecord(time.Now(), c.level, "suppressed repeated log lines", 0)
		r.AddAttrs(slog.String("message", message), slog.Int("lines", c.suppressed), slog.Duration("within", logWindow))
		_ = l.to.Handle(context.Background(), r) // slog.Logger ignores handler errors too
	}
}

// flushAll calls flush for every message. It is used at shutdown.
func (l *logLimit) flushAll() {
	l.Lock()
	left := maps.Clone(l.messages)
	l.Unlock()
	for message, c := range left {
		l.flush(message, c)
	}
}
