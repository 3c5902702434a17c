package ottlatest

import (
	"bytes"
	"sync"
)

// tailBytes is the amount of log output that tail keeps when it discards older lines.
const tailBytes = 64 << 10

// tail keeps the last lines of a log.
type tail struct {
	mu  sync.Mutex
	log []byte
}

func (t *tail) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.log) > 2*tailBytes {
		rest := t.log[len(t.log)-tailBytes:]
		t.log = append(t.log[:0], rest[bytes.IndexByte(rest, '\n')+1:]...)
	}
	t.log = append(t.log, line...)
	return len(line), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.log)
}
