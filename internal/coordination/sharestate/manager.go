// Package sharestate hosts the share partitions of a data directory: it loads their states, reads records for them,
// expires locks, and stores each change.
//
// A topic that share groups read has a state topic. Its partition n is in the same volume as partition n of the topic,
// and has the latest state of each group under the group's id. So an acknowledgement needs no other broker. Package
// statelog keeps a view of these logs in the cold store, and only share partitions in use are in memory.
//
// A Queue is a share partition in memory, and a shard is a partition of a state topic with its queues. Package share
// defines the window, and the records that wait for dead letters.
//
// Kafka has a single state topic, __share_group_state. With its fixed number of partitions, a state could not remain
// in the volume of its records each time that volumes are split, so acknowledgements would cross brokers.
//
// Invariants:
//
//  1. A state changes only under its shard's lock, and is appended under the same lock.
//  2. A change takes effect in memory immediately. A response that confirms it must wait for its Receipt.
//  3. A state leaves memory only when the cold store has it. After a failed append it stays, and the append is retried.
//     If the change were undone instead, then on a full disk each processed record would be delivered again and again,
//     until it reached the limit of deliveries.
//  4. A state with records that wait for their dead letters is not replaced; see letters.go. If it leaves memory, a
//     sweep returns to it; see letters_unload.go.
//
// The package must not know about requests, sessions or the membership of groups.
package sharestate

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"ottla/internal/base/metrics"
	"ottla/internal/coordination/share"
	"ottla/internal/coordination/statelog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/partition"
)

// Errors of a Manager. The errors of packages share and partition are passed on.
var (
	ErrUninitialized = errors.New("the group's coordinator has not initialized the share partition")
	ErrGone          = errors.New("the partition was deleted or is in another volume")
	// ErrUnavailable is temporary. An acknowledgement that fails with it may still have taken effect.
	ErrUnavailable = errors.New("the state of the share partition cannot be read or stored now")
	// ErrBusy means that Options.MemoryBytes has no space for another share partition.
	ErrBusy = errors.New("the memory for share partitions is exhausted")
)

// Options configure a Manager. All fields except DeadLetters are required.
type Options struct {
	Store *coldstate.Store
	// Partitions returns the partitions of a topic and of its state topic. A slice is empty if its topic does not
	// exist, and an element is nil if another volume has it. It must be cheap.
	Partitions func(topic [16]byte) (data, state []*partition.Partition)
	// Config returns the current settings of a group. It must be cheap.
	Config func(group string) share.Config
	// DeadLetters may be nil if no group has ever had a dead-letter topic.
	DeadLetters DeadLetters
	// MemoryBytes is the budget for states in memory; see memory.go.
	MemoryBytes int64
	// OnOffline receives the error after which no state can be stored. It must not block.
	OnOffline func(error)
	Metrics   *metrics.Share
	Logger    *slog.Logger
}

// Manager hosts share partitions. It is safe for concurrent use.
type Manager struct {
	opts    Options
	ctx     context.Context // cancelled when the manager is closed or offline
	cancel  context.CancelFunc
	writes  *statelog.Queue[*write] // applies the appended states to the cold store
	bytes   atomic.Int64            // the size of all share partitions in memory
	running sync.WaitGroup          // the background goroutines that load, sweep and free share partitions
	poster  poster                  // writes dead letters

	mu     sync.Mutex // never held together with a shard's lock
	topics map[[16]byte]*statelog.Host[*shard]
}

// New returns a running Manager. The caller must close it.
func New(o Options) *Manager {
	m := &Manager{opts: o, topics: map[[16]byte]*statelog.Host[*shard]{}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.poster.large = make(chan struct{}, largeLettersMax)
	m.writes = statelog.NewQueue(statelog.QueueOptions[*write]{
		Store: o.Store,
		Done:  (*write).applied,
		Put: func(b *coldstate.Batch, w *write) error {
			put(b, w.P.Num(), []byte(w.queue.group), w.value)
			return nil
		},
		Fail: func(err error) {
			m.cancel()
			o.OnOffline(err)
		},
	})
	go m.writes.Run()
	return m
}

// SetOffline makes all further calls fail with ErrUnavailable. It does not block. The cause is ignored;
// the parameter lets the method serve as a callback like the SetOffline of the other components.
func (m *Manager) SetOffline(error) { m.cancel() }

// Close waits for the pending writes. It must be called once, before the logs and the cold store are closed.
func (m *Manager) Close() {
	// Dead letters that are being written get time to finish. The poster calls m.cancel only if they take too long.
	m.poster.close(m.cancel)
	m.cancel()
	m.mu.Lock()
	topics := m.topics
	m.topics = nil
	m.mu.Unlock()
	for _, h := range topics {
		m.closeHost(h)
	}
	m.running.Wait()
	m.writes.Close()
}

// TopicDeleted frees the share partitions of a topic. It does not block.
func (m *Manager) TopicDeleted(id [16]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.topics[id]
	if h == nil {
		return
	}
	delete(m.topics, id)
	m.running.Go(func() {
		for _, s := range h.Seen() {
			s.Lock()
			_, _ = h.CheckLocked(s) // It removes the view of a deleted partition.
			s.Unlock()
		}
		m.closeHost(h)
	})
}

func (m *Manager) closeHost(h *statelog.Host[*shard]) {
	h.Close()
	for _, s := range h.Seen() {
		s.Lock()
		m.closeShardLocked(s)
		s.Unlock()
	}
}
