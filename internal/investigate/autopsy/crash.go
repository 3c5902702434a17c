package autopsy

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/investigate/logline"
)

const outOfMemoryError = "OutOfMemoryError"

var (
	// errorWithReason matches an OutOfMemoryError followed by its reason, unless the name is part of a longer word or
	// an option.
	errorWithReason = regexp.MustCompile(`(?:^|[^\w.$+-])(?:java\.lang\.` + outOfMemoryError + `: *(\S.*)|` +
		outOfMemoryError + `: *((?:Java heap space|GC overhead|Metaspace|Compressed class|PermGen|Direct buffer|Cannot reserve|[Uu]nable to create|Requested array|Map failed).*))`)
	// errorAlone matches an OutOfMemoryError without a reason, if the context shows that it was thrown.
	errorAlone = regexp.MustCompile(`(?:^\s*|[Cc]aused by:? |Suppressed: |[Dd]ue to:? |thread "[^"]*" |(?:[Ee]xception|[Ee]rror|ERROR|FATAL|threw|thrown|caught)\b[^=]*[ :])java\.lang\.` +
		outOfMemoryError + `:?\s*(?:\([\w.$]+\))?$`)
	// errorThrown matches two more signs of an OutOfMemoryError: the JVM's fallback message when printing the error
	// fails, and a call of the error's constructor in a thread dump.
	errorThrown = regexp.MustCompile(`java\.lang\.` + outOfMemoryError + `(?: thrown from|\.<init>\()`)
)

// reasonBytesMax is the length to which the reason of an OutOfMemoryError is truncated.
const reasonBytesMax = 64

// outOfMemory reports whether a line shows that the JVM ran out of memory, and returns the reason. The name of the
// error is not enough, because it also occurs in options, settings and lists of classes.
func outOfMemory(b []byte) (reason string, ok bool) {
	if len(b) > 0 && b[0] == '#' { // the header of an hs_err file
		if _, reason, found := bytes.Cut(b, []byte("fatal error: OutOfMemory encountered: ")); found {
			return string(reason[:min(len(reason), reasonBytesMax)]), true
		}
		if bytes.Contains(b, []byte("insufficient memory for the Java Runtime Environment")) {
			return "native memory", true
		}
	}
	if !bytes.Contains(b, []byte(outOfMemoryError)) {
		return "", false
	}
	if m := errorWithReason.FindSubmatch(b); m != nil {
		reason := bytes.TrimSpace(slices.Concat(m[1], m[2]))
		return string(reason[:min(len(reason), reasonBytesMax)]), true
	}
	return "", errorAlone.Match(b) || errorThrown.Match(b)
}

// onHeap reports whether the reason of an OutOfMemoryError allows that the heap was full.
func onHeap(reason string) bool {
	return reason == "" || strings.HasPrefix(reason, "Java heap space") || strings.HasPrefix(reason, "GC overhead")
}

// framesMax is the number of frames that are kept from the top of a stack trace.
const framesMax = 64

// A trace is one OutOfMemoryError with its stack trace.
type trace struct {
	at     time.Time
	reason string
	frames []string // methods with their classes, the innermost first
	signs  process
	fatal  bool // it is from an hs_err file, in which other lines come before the frames
}

var (
	// javaFrame matches a frame as Java prints it. A module or a class loader may precede the class.
	javaFrame = regexp.MustCompile(`^\s*at (?:[^\s(/]*/)*?([\w.$<>]+(?:/0x[0-9a-f]+\.\w+|/\d+\.\w+)?)\(`)
	// fatalFrame matches a frame of Java code in an hs_err file.
	fatalFrame = regexp.MustCompile(`^[jJ] +(?:\d+%? +\w\w +)?([\w.$<>]+)\(`)
	fatalTime  = regexp.MustCompile(`^[Tt]ime: (.*?)(?: elapsed time.*)?$`)
)

// isFrame reports whether a line starts like one that javaFrame or fatalFrame matches.
func isFrame(b []byte) bool {
	likeFatalFrame := len(b) > 2 && (b[0] == 'j' || b[0] == 'J') && b[1] == ' '
	return likeFatalFrame || bytes.HasPrefix(bytes.TrimLeft(b, " \t"), []byte("at "))
}

// crashLine reads OutOfMemoryErrors with their stack traces. It reports whether the line continues a trace.
func (p *textParser) crashLine(b []byte) bool {
	t := p.trace
	if t != nil && isFrame(b) {
		t.addFrame(b)
		return true
	}
	if t != nil && t.fatal && (len(t.frames) == 0 || len(b) > 0) {
		if m := fatalTime.FindSubmatch(b); m != nil {
			t.at, _, _, _ = logline.Time(m[1])
		}
		// The JVM also prints the header to its standard output, where the log of the next start may follow.
		if !bytes.Contains(b, []byte("Kafka version")) {
			return false
		}
	}
	p.endTrace()
	if reason, ok := outOfMemory(b); ok {
		p.trace = &trace{at: p.now, reason: reason, fatal: b[0] == '#' && !bytes.Contains(b, []byte(outOfMemoryError))}
	}
	return false
}

func (t *trace) addFrame(b []byte) {
	m := javaFrame.FindSubmatch(b)
	if m == nil {
		m = fatalFrame.FindSubmatch(b)
		if m == nil {
			return
		}
	}
	t.signs |= lineSign(m[1])
	if len(t.frames) < framesMax {
		t.frames = append(t.frames, string(m[1][:min(len(m[1]), classNameMax)]))
	}
}

// endTrace counts the pending OutOfMemoryError, unless its frames are those of another process.
func (p *textParser) endTrace() {
	t := p.trace
	l := p.log
	p.trace = nil
	if t == nil {
		return
	}
	if by := (t.signs & neighbours).first(); by != 0 {
		p.plain.add(by)
		l.aside |= by
		l.asideCrashed |= by
		return
	}
	p.plain.add(t.signs.first())
	l.OutOfMem++
	if l.recovered {
		l.recovered = false
		l.died = t.at
		l.failed = nil
	}
	if l.OutFirst.IsZero() {
		l.OutFirst = t.at
	}
	if l.OutKind == "" {
		l.OutKind = t.reason
	}
	if len(t.frames) == 0 && !isForeign(reservedSize(t.reason)) {
		return // Neither frames nor the size identify the allocation.
	}
	switch {
	case l.failed == nil:
		l.failed = allocationOf(t)
	case l.failed.Method == allocationOf(t).Method:
		l.failed.last = t.at
	}
}
