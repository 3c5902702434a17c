package autopsy

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
)

// This file decides whether one large allocation killed the broker. A stack trace alone does not show that, because on
// a full heap any allocation can fail. The heap must also have had room at the time.

const (
	// roomyShare is the share of the heap below which it has room for any ordinary allocation.
	roomyShare = 0.75
	// crashSlack is how far from an OutOfMemoryError a measurement of the heap still shows its state then.
	crashSlack = 2 * time.Minute
	// collectedSlack is the longest time from a full collection of a roomy heap to the error that follows it.
	collectedSlack = 15 * time.Second
	// zoneStep and zoneMax describe the offsets of time zones. A GC log has a zone, but server.log has none.
	zoneStep = 30 * time.Minute
	zoneMax  = 14 * time.Hour

	cleanerBufferKey     = "log.cleaner.dedupe.buffer.size"
	cleanerBufferDefault = 128 << 20
)

// Allocation is the buffer for which a broker had no memory.
type Allocation struct {
	What    string `json:"what"`
	Method  string `json:"method"`            // the innermost frame outside of the JDK
	Setting string `json:"setting,omitempty"` // the key that limits its size
	// Cause is set if the heap had room, so that the size of this allocation explains the crash. Why has the evidence.
	Cause bool   `json:"cause"`
	Why   string `json:"why,omitempty"`

	site        *cause // nil if the trace does not allocate a buffer
	reason      string
	first, last time.Time // the period in which the heap was as at the error
}

// bufferFrame matches the JDK's methods that allocate an array of a given size.
var bufferFrame = regexp.MustCompile(`^java\.(nio\.(\w*ByteBuffer\.(<init>|allocate)|Bits\.reserveMemory)|util\.Arrays\.copyOf|io\.ByteArrayOutputStream\.)`)

// allocationOf describes the allocation at the top of a stack trace, which may have no frames.
func allocationOf(t *trace) *Allocation {
	inJDK := func(frame string) bool {
		return strings.HasPrefix(frame, "java.") || strings.HasPrefix(frame, "sun.") || strings.HasPrefix(frame, "jdk.")
	}
	a := &Allocation{reason: t.reason, first: t.at, last: t.at}
	if len(t.frames) > 0 {
		a.Method = t.frames[max(slices.IndexFunc(t.frames, func(frame string) bool { return !inJDK(frame) }), 0)]
	}
	frames := strings.Join(t.frames, " ")
	// The size of a snapshot or of a map of producers follows from a leak, so it is not a cause by itself.
	if strings.Contains(frames, "ProducerState") {
		return a
	}
	a.site = causeOf(t.reason, frames)
	a.What = cmp.Or(a.site.what, "a buffer in "+a.Method)
	a.Setting = a.site.setting
	isBuffer := a.site.what != "" || bufferFrame.MatchString(frames) || strings.HasPrefix(t.reason, "Requested array")
	if !isBuffer {
		a.site = nil
	}
	return a
}

// near reports whether a measurement of the heap at the given time shows its state at the error.
func (a *Allocation) near(at time.Time) bool {
	return !at.IsZero() && !a.first.IsZero() && a.first.Sub(at) <= crashSlack && at.Sub(a.last) <= crashSlack
}

// followsCollection reports whether the error directly followed a collection at the given time, in any time zone.
func (a *Allocation) followsCollection(at time.Time) bool {
	d := a.last.Sub(at)
	return d.Abs() <= zoneMax && (d-d.Round(zoneStep)).Abs() <= collectedSlack
}

// logOfFailure returns the log with the failed allocation that applies, or nil. After a crash, that is the earliest one
// since the last start, because later errors may follow from it.
func (r *remains) logOfFailure() (log *TextLog) {
	for i := range r.e.Logs {
		l := &r.e.Logs[i]
		if l.failed == nil {
			continue
		}
		// Without a crash, the last log that has a failed allocation applies.
		if !r.heap.Died {
			log = l
			continue
		}
		first := l.failed.first
		beforeStart := !first.IsZero() && first.Before(r.started)
		if l.recovered || beforeStart {
			continue
		}
		hasDated := log != nil && !log.failed.first.IsZero()
		if !hasDated || (!first.IsZero() && first.Before(log.failed.first)) {
			log = l
		}
	}
	return log
}

// allocation returns the buffer that the broker failed to allocate, or nil if the logs show none or the heap was full.
func (r *remains) allocation() *Allocation {
	log := r.logOfFailure()
	if log == nil || log.failed.site == nil {
		return nil
	}
	// usedAt and the cases below change the allocation, so they get a copy.
	a := *log.failed
	used, source := r.usedAt(&a, log)
	size := r.allocationSize(&a)
	limit := r.heap.Max
	switch {
	case strings.HasPrefix(a.reason, "Requested array"):
		a.Why = "The array was larger than Java allows."
	case !onHeap(a.reason):
		a.Why = a.directWords()
	case limit > 0 && size >= limit && r.tooSmall == "":
		a.Why = fmt.Sprintf("The buffer takes %s (%s), and the whole heap has %s.",
			phrase.Bytes(float64(size)), a.Setting, phrase.Bytes(float64(limit)))
	case limit > 0 && float64(r.fullest()) >= roomyShare*float64(limit):
		// The heap was full, so any allocation could have failed.
		return nil
	case used > 0 && float64(used) < max(roomyShare*float64(limit), float64(size)):
		a.Why = fmt.Sprintf("Only %s of the heap was in use at the time (%s).", phrase.Bytes(float64(used)), source)
	}
	a.Cause = a.Why != ""
	return &a
}

// directWords returns the evidence that a peer's message used up direct memory, or "" if the error has none.
func (a *Allocation) directWords() string {
	size := reservedSize(a.reason)
	if size == 0 || a.site.what == "" {
		return ""
	}
	s := fmt.Sprintf("The buffer takes %s of direct memory, and each network thread can keep one.", phrase.Bytes(float64(size)))
	if foreign, _ := foreignBytes(size); foreign != "" {
		s += fmt.Sprintf(" Kafka read its size, %d, from the first four bytes of %s.", size, foreign)
	}
	return s
}

// usedAt returns the bytes in use on the heap when the allocation failed, and their source. It returns 0 if they are
// unknown. If the process went on logging, it extends a.last, because a heap that is full does not empty by itself.
func (r *remains) usedAt(a *Allocation, log *TextLog) (used int64, source string) {
	// This precedes the extension of a.last, because followsCollection needs the time of the error itself.
	for i := range r.e.Logs {
		if l := &r.e.Logs[i]; l.LiveBytes > 0 && l.rival == "" && a.followsCollection(l.liveAt) {
			used = l.LiveBytes
			source = l.Path
		}
	}
	if alive := log.Last.Sub(a.last); r.heap.Died && !a.last.IsZero() && alive > 0 {
		a.last = a.last.Add(min(alive, staleAfter))
	}
	// A histogram takes precedence, then the collection directly before the error, and then any that is near it.
	if h := r.hist; h != nil && !h.Cut && a.near(h.At) && !r.restartedBetween(a.first, h.At) {
		return h.Total.Bytes, h.Source
	}
	if used > 0 {
		return used, source
	}
	for i := range r.e.Logs {
		l := &r.e.Logs[i]
		showsHeap := l.LiveBytes > 0 && l.rival == ""
		if showsHeap && a.near(l.liveAt) && !r.restartedBetween(a.first, l.liveAt) {
			return l.LiveBytes, l.Path
		}
	}
	return 0, ""
}

// fullest returns the most bytes in use that the histogram or a GC log of the broker's last run shows.
func (r *remains) fullest() int64 {
	used := r.heap.Used
	for i := range r.e.Logs {
		if l := &r.e.Logs[i]; l.rival == "" && l.liveAt.After(r.started) {
			used = max(used, l.LiveBytes)
		}
	}
	return used
}

// allocationSize returns the size of the allocation in bytes, or 0 if no setting fixes it.
func (r *remains) allocationSize(a *Allocation) int64 {
	if a.Setting != cleanerBufferKey {
		return 0
	}
	if n, err := strconv.ParseInt(r.scan.Brokers[0].Configs[cleanerBufferKey].Value, 10, 64); err == nil {
		return n
	}
	return cleanerBufferDefault
}

// leakBlamedShare is the share of the heap from which producer entries remain the cause of a crash, even if a large
// allocation was its occasion.
const leakBlamedShare = 0.25

// blameCause makes the remedy for a crash the first step, if the cause was not a full heap. A large allocation also
// becomes the headline. The level is unchanged, because it describes leaks.
func (r *Report) blameCause() {
	a := r.files.failed
	short := r.files.shortage
	byLeak := r.heap.Share > leakBlamedShare && short == ""
	r.blamed = a != nil && a.Cause && r.heap.Died && !byLeak
	step := diagnose.Remedy{ID: advice.IDCrashLoop, Kind: "free memory", Priority: advice.Now}
	c := firstCause(short, "")
	switch {
	case r.blamed:
		c = a.site
		r.Sentence = fmt.Sprintf("%s: The broker ran out of memory because of one large allocation: %s.",
			strings.ToUpper(string(r.Level)), a.What)
		if r.Level != diagnose.Inconclusive {
			r.Sentence += " The files also show signs of a leak."
		}
	case c.reason == "":
		return
	default:
		step.Priority = advice.Next
		step.Why = "A larger heap would not help (" + r.heap.DiedHow + ")."
		// If the error names no size, a buffer of the network may or may not have been too large.
		if c.reason == directMemory && a != nil && a.site.what != "" && !onHeap(a.reason) {
			c = a.site
			step.Effect = "If that is not the cause, raise -XX:MaxDirectMemorySize."
		}
	}
	step.Title = c.remedy
	step.Command = c.command
	step.Undo = c.undo
	i := slices.IndexFunc(r.Remedies, func(m diagnose.Remedy) bool { return m.ID == step.ID })
	if i >= 0 && r.RestartUnsafe() { // The next start needs the larger heap all the same.
		step.ID = "R1-crash-cause"
	} else if i >= 0 {
		r.Remedies = slices.Delete(r.Remedies, i, i+1)
	}
	r.Remedies = slices.Insert(r.Remedies, 0, step)
}

// allocationWords returns sentences on the allocation that failed. It returns "" if a leak explains the crash.
func (r *Report) allocationWords() string {
	a := r.files.failed
	switch {
	case r.blamed:
		return a.Why
	case a == nil, !a.Cause && r.Level == diagnose.Storm:
		return ""
	}
	s := "The allocation that failed was " + a.What
	if a.Setting != "" {
		s += " (" + a.Setting + ")"
	}
	switch {
	case a.Cause:
		return s + ". " + a.Why
	case !onHeap(a.reason):
		return s + "."
	}
	if a.Setting == requestSizeKey {
		s += ", which TLS or HTTP on a plaintext port makes very large"
	}
	return s + ". It is the cause only if the heap had room, which --heap with the GC log or the heap dump would show."
}
