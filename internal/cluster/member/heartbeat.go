package member

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/objects"
)

const (
	// lastWriteMax is how long an exiting broker tries to write or delete its status entry.
	lastWriteMax = 5 * time.Second
	// duplicateReadMax is how long the check for a duplicate broker id may delay a heartbeat.
	duplicateReadMax = heartbeatInterval / 2
	// overdueAfter is how long the write of a heartbeat may take before this broker suspects the store.
	overdueAfter = time.Second
	// paddedAttempts is how often a heartbeat is tried at the size that writing.match has requested.
	paddedAttempts = 3
	// growthBytes is how much the report of a problem may add to a status entry, in addition to half its size.
	growthBytes = 512
)

// setState changes the state in this broker's status entry. It does not wait for the write, so a slow or failing write
// delays neither a takeover nor a handover.
func (m *member) setState(s State, epoch int32) {
	m.mu.Lock()
	m.mu.state = s
	m.mu.epoch = epoch
	m.mu.Unlock()
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// epoch returns the last epoch in which this broker owned the volume.
func (m *member) epoch() int32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.epoch
}

// startHeartbeats starts the only goroutine that writes this broker's status entry. The returned stop function blocks
// until the last state is written, for at most lastWriteMax. A write in flight is not cancelled earlier, because a
// cancelled write could still arrive after the next one.
func (m *member) startHeartbeats(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopping := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		m.heartbeatLoop(ctx, stopping)
	}()
	return func() {
		defer cancel()
		defer time.AfterFunc(lastWriteMax, cancel).Stop()
		close(stopping)
		<-stopped
	}
}

// heartbeatLoop writes this broker's status entry periodically and after each state change. It never waits long for any
// other request, because a broker whose heartbeats stop is replaced.
func (m *member) heartbeatLoop(ctx context.Context, stopping <-chan struct{}) {
	var overwritten time.Time // when findDuplicate last returned otherExits
	for ctx.Err() == nil {
		pause := heartbeatInterval
		// Write twice as often while another process uses this broker id. That process exits only after it has read two
		// of our heartbeats. If both wrote at the same rate, it could overwrite each of them unread.
		if time.Since(overwritten) < 2*heartbeatInterval {
			pause /= 2
		}
		select {
		case <-m.changed:
		case <-time.After(pause):
		case <-stopping:
			if len(m.changed) == 0 { // Otherwise the last state has yet to be written.
				return
			}
		}
		// Check for another process with this broker id now, because the write below would overwrite its heartbeat.
		if m.beat > 0 {
			switch m.findDuplicate(ctx) {
			case thisExits:
				continue
			case otherExits:
				overwritten = time.Now()
			}
		}
		if err := m.writeEntry(ctx); errors.Is(err, objects.ErrGaveUp) {
			m.fail(err)
		}
	}
}

// writeEntry writes one heartbeat. Each attempt writes the latest state.
func (m *member) writeEntry(ctx context.Context) error {
	size := m.writing.start()
	attempts := 0
	defer func() {
		failed := attempts > 1
		// Success comes with the first attempt at the ordinary size if the store refuses only the padded ones.
		tooLarge := size > 0 && attempts == paddedAttempts+1
		m.writing.finish(failed, tooLarge)
	}()
	return objects.Retry(ctx, func() error {
		text := m.nextEntry()
		attempts++
		if attempts <= paddedAttempts {
			text = append(text, bytes.Repeat([]byte(" "), max(size-len(text), 0))...)
		}
		return m.options.Store.Put(ctx, entryName(m.id), text)
	})
}

// writing tracks whether this broker's own heartbeats work. While they do not, the silence of others proves nothing.
type writing struct {
	mu        sync.Mutex
	started   time.Time // the start of the heartbeat in progress, or zero
	recovered time.Time // the end of the last outage
	size      int       // the size to which the next heartbeat is padded, or 0
}

// match makes the next heartbeat as large as the overdue one of another broker may be. An owner has a larger entry than
// a standby, so a nearly full bucket could otherwise refuse only its heartbeats, and then those of each successor.
func (w *writing) match(overdue *Entry) {
	text, _ := json.Marshal(overdue) // it was decoded from JSON
	w.mu.Lock()
	defer w.mu.Unlock()
	w.size = max(w.size, min(len(text)*3/2+growthBytes, entryBytesMax))
}

// start starts a heartbeat, and returns the size to which it must be padded.
func (w *writing) start() (size int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.started = time.Now()
	size = w.size
	w.size = 0
	return size
}

// finish ends a heartbeat. Neither a brief failure nor a slow store is an outage, or no broker would ever be replaced.
// A store that refuses the size of another broker's heartbeat is one.
func (w *writing) finish(failed, tooLarge bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	took := time.Since(w.started)
	if tooLarge || (failed && took >= overdueAfter) || took >= 2*heartbeatInterval {
		w.recovered = time.Now()
	}
	w.started = time.Time{}
}

// since returns the time since which heartbeats have worked. That is the present while one is overdue.
func (w *writing) since() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.started.IsZero() && time.Since(w.started) >= overdueAfter {
		return time.Now()
	}
	return w.recovered
}

// nextEntry returns the content of the next heartbeat.
func (m *member) nextEntry() []byte {
	// Clear the signal before the state is read, so that a later change causes another heartbeat.
	select {
	case <-m.changed:
	default:
	}
	m.beat++
	e := m.options.Host.Describe()
	e.Formats = versions.LevelMax
	e.Level = m.view.Level()
	e.Fitness = cmp.Or(e.Fitness, &Fitness{})
	m.mu.Lock()
	e.Format = formatVersion
	e.ID = m.id
	e.Process = m.process
	e.Beat = m.beat
	e.State = m.mu.state
	e.Epoch = m.mu.epoch
	m.noteVolumesLocked(e.Volumes)
	m.mu.Unlock()
	m.rows.update(e.Rows)
	m.servers.update(e.Database, e.Rows, m.rows)
	e.Rows = m.rows
	e.Servers = m.servers
	text, err := json.Marshal(e)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return text
}

// fail makes Run return err.
func (m *member) fail(err error) {
	select {
	case m.failed <- err:
	default:
	}
}

// duplicateResult is the outcome of findDuplicate.
type duplicateResult int

const (
	noDuplicate duplicateResult = iota
	otherExits
	thisExits
)

// findDuplicate checks whether another process uses the same broker id. Of the two, the one with the lower
// Entry.Process must exit.
func (m *member) findDuplicate(ctx context.Context) duplicateResult {
	ctx, cancel := context.WithTimeout(ctx, duplicateReadMax)
	defer cancel()
	e, err := read(ctx, m.options.Store, entryName(m.id))
	if err != nil || e.Process == m.process || e.Process == 0 || e.State == Left {
		return noDuplicate
	}
	if e.Process < m.process {
		return otherExits
	}
	before := m.duplicate
	m.duplicate = e
	if before.Process != e.Process || before.Beat == e.Beat {
		// Wait for a second heartbeat, because a single one may be a delayed write of a dead process.
		return noDuplicate
	}
	m.fail(duplicateIDError(m.id, &e))
	return thisExits
}

// The every function calls do immediately and then after each heartbeatInterval, until ctx is done.
func every(ctx context.Context, do func()) {
	for ctx.Err() == nil {
		do()
		timing.Sleep(ctx, heartbeatInterval)
	}
}
