package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
)

// tracedMax is the number of operations that a Mem's trace keeps.
const tracedMax = 80

// lastTrace is the trace of the most recently modified Mem.
var lastTrace atomic.Pointer[trace]

// trace records the most recent modifications and syncs of a Mem, along with injected faults and the test's notes.
type trace struct {
	mu struct {
		sync.Mutex
		ring  [tracedMax]tracedOp
		total int // total number of operations ever added
	}
	// These fields are set in a clone of a Mem. They hold the operations of the original, and a description of the
	// simulated crash.
	before []tracedOp
	why    string
}

// tracedOp is an operation or a note in a trace. It is formatted only when the trace is printed.
type tracedOp struct {
	op, name string
	off, n   int64 // range of a write or truncation; n is -1 for other operations
	err      error
	note     []any // Sprintf arguments of a note, whose format is in op; nil for an operation
}

var opNames = map[OpKind]string{
	OpWrite:    "write",
	OpCreate:   "create",
	OpRename:   "rename",
	OpRemove:   "remove",
	OpTruncate: "truncate",
	OpSync:     "fsync",
	OpSyncDir:  "fsync directory",
	OpSyncFS:   "syncfs",
	OpRead:     "read",
	OpOpen:     "open",
}

func (o tracedOp) String() string {
	if o.note != nil {
		return "-- " + fmt.Sprintf(o.op, o.note...)
	}
	s := o.op + " " + o.name
	if o.n >= 0 {
		s += fmt.Sprintf(": %d bytes at %d", o.n, o.off)
	}
	if o.err == nil {
		return s
	}
	var named *fs.PathError
	if errors.As(o.err, &named) {
		return fmt.Sprintf("%s: FAILED, %s: %v", s, named.Op, named.Err)
	}
	return fmt.Sprintf("%s: FAILED, %v", s, o.err)
}

func (t *trace) add(o tracedOp) {
	lastTrace.Store(t)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.ring[t.mu.total%tracedMax] = o
	t.mu.total++
}

// done records an operation that has no byte range.
func (t *trace) done(op, name string, err error) {
	t.add(tracedOp{op: op, name: name, n: -1, err: err})
}

// list returns the recorded operations, oldest first.
func (t *trace) list() []tracedOp {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]tracedOp, 0, min(t.mu.total, tracedMax))
	for i := max(0, t.mu.total-tracedMax); i < t.mu.total; i++ {
		out = append(out, t.mu.ring[i%tracedMax])
	}
	return out
}

func (t *trace) String() string {
	var out strings.Builder
	if t.why != "" {
		fmt.Fprintf(&out, "The last operations of the disk before %s:\n", t.why)
		for _, o := range t.before {
			fmt.Fprintf(&out, "\t%v\n", o)
		}
		out.WriteString("and after it:\n")
	} else {
		out.WriteString("The last operations of the disk:\n")
	}
	for _, o := range t.list() {
		fmt.Fprintf(&out, "\t%v\n", o)
	}
	return out.String()
}

// Note adds a line to the trace, for example a response to a client. It is formatted when Trace is called.
func (m *Mem) Note(format string, args ...any) { m.trace.add(tracedOp{op: format, note: args}) }

// Trace returns the most recent operations as text. For a clone, it includes those before the simulated crash.
func (m *Mem) Trace() string { return m.trace.String() }

// LastTrace returns the Trace of the most recently modified Mem in this process. It is for failed tests that print no
// trace themselves.
func LastTrace() string {
	if t := lastTrace.Load(); t != nil {
		return t.String()
	}
	return ""
}
