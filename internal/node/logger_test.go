package node

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// withStack imitates the errors of libraries that record a stack trace and print it for %+v.
type withStack struct{ error }

func (w withStack) Format(s fmt.State, _ rune) {
	fmt.Fprint(s, w.Error())
	if s.Flag('+') {
		fmt.Fprint(s, "\n(1) attached stack trace\n  | runtime.goexit")
	}
}

func TestLogValuesAreReadable(t *testing.T) {
	for name, c := range map[string]struct {
		value any
		want  string
	}{
		"an error with a stack": {withStack{errors.New("no space")}, `value="no space"` + "\n"},
		"several errors":        {errors.Join(errors.New("one"), errors.New("two")), `value="one; two"` + "\n"},
		"a forged line":         {"x\nlevel=ERROR msg=gone", `value="x\nlevel=ERROR msg=gone"` + "\n"},
		"a long client id":      {strings.Repeat("c", 32<<10), "ccc... (32768 bytes)\"\n"},
		"a number":              {7, "value=7\n"},
		"nothing":               {nil, "value=<nil>\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			slog.New(newLogHandler(slog.NewTextHandler(&out, nil))).With("by", "test").Warn("said", "value", c.value)
			got := out.String()
			if !strings.HasSuffix(got, c.want) || strings.Count(got, "\n") != 1 || !strings.Contains(got, " by=test ") || len(got) > logValueBytesMax+200 {
				t.Errorf("got %d bytes, %.200s...%s", len(got), got, got[max(0, len(got)-50):])
			}
		})
	}
}

type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// TestLogIsLimited checks that a repeated message is logged a limited number of times, that the suppressed lines are
// counted, and that other messages are unaffected.
func TestLogIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lockedBuffer // locked because a timer goroutine writes to it too
		h := newLogHandler(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelDebug}))
		log := slog.New(h)
		lines := func(part string) (n int) {
			synctest.Wait()
			for line := range strings.Lines(out.String()) {
				if strings.Contains(line, part) {
					n++
				}
			}
			return n
		}
		for i := range 5000 {
			log.Warn("connection closed", "which", i)
			log.Info("topics created", "which", i)
			log.Debug("details", "which", i)
		}
		log.Warn("another")
		for part, want := range map[string]int{`msg="connection closed"`: logWarningsMax, `msg="topics created"`: logNoticesMax, "msg=details": 5000, "msg=another": 1} {
			if n := lines(part); n != want {
				t.Errorf("%s: %d lines, want %d", part, n, want)
			}
		}
		timer := time.NewTimer(logWindow + time.Second)
		<-timer.C
		if want := fmt.Sprintf(`level=WARN msg="suppressed repeated log lines" message="connection closed" lines=%d within=1m0s`, 5000-logWarningsMax); lines(want) != 1 {
			t.Errorf("the log does not contain %s:\n%s", want, out.String()[max(0, len(out.String())-500):])
		}
		for range logWarningsMax + 2 {
			log.Warn("connection closed")
		}
		h.limit.flushAll()
		if a, b := lines(`msg="connection closed"`), lines("lines=2 "); a != 2*logWarningsMax || b != 1 {
			t.Errorf("after the window: %d lines in all, %d counts at the end", a, b)
		}
	})
}

func TestExhaustedRecordsHaveTheirOwnLimit(t *testing.T) {
	var out bytes.Buffer
	h := newLogHandler(slog.NewTextHandler(&out, nil))
	for i := range logExhaustedMax + 3 {
		slog.New(h).Warn(exhaustedWarning, "offset", i)
	}
	h.limit.flushAll()
	if n := strings.Count(out.String(), " offset="); n != logExhaustedMax || !strings.Contains(out.String(), " lines=3 ") {
		t.Errorf("%d lines, want %d and a count of the others", n, logExhaustedMax)
	}
}
