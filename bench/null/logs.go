package null

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
)

const (
	// crcAt is the position of the checksum in the header of a record batch. It covers all bytes after itself.
	crcAt = 17
	// filesMax is the largest number of files that a round syncs individually. For more, one syncfs is faster.
	filesMax = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// logs is a Storage that does the least that a log must do. It verifies the checksum of each batch, and appends the
// batch to a growing file for its partition. All batches that arrive during a sync share the next one.
type logs struct {
	fs   disk.FS
	dir  string
	wake chan struct{} // has a value if a request waits for the next round
	// syncing is held during a round, so that remove closes no file that is being synced. It is locked before mu.
	syncing sync.Mutex
	mu      struct {
		sync.Mutex
		files map[string]map[int32]*logFile // by topic and partition
		dirty map[*logFile]bool             // the files that the next round must sync
		done  chan struct{}                 // closed when the next round has ended
	}
}

type logFile struct {
	disk.File
	name string
	size int64
}

// NewLogs returns a Storage that appends to a file in dir for each partition.
func NewLogs(dir string) Storage {
	l := &logs{fs: disk.OS(), dir: dir, wake: make(chan struct{}, 1)}
	l.mu.files = map[string]map[int32]*logFile{}
	l.mu.dirty = map[*logFile]bool{}
	l.mu.done = make(chan struct{})
	return l
}

func (l *logs) add(_ []byte, req *kmsg.ProduceRequest) (<-chan struct{}, error) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			b := p.Records
			if len(b) < crcAt+4 || binary.BigEndian.Uint32(b[crcAt:]) != crc32.Checksum(b[crcAt+4:], castagnoli) {
				return nil, fmt.Errorf("a batch for partition %d of %s has a wrong checksum", p.Partition, t.Topic)
			}
			if err := l.append(t.Topic, p.Partition, p.Records); err != nil {
				return nil, err
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return l.mu.done, nil
}

// append writes without the lock, so that a round can start in the meantime.
func (l *logs) append(topic string, partition int32, batch []byte) error {
	f, at, err := l.reserve(topic, partition, len(batch))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(batch, at)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.files[topic][partition] == f { // Otherwise the topic has been deleted.
		l.mu.dirty[f] = true
	}
	return err
}

// reserve returns the file of a partition, and the position for its next n bytes.
func (l *logs) reserve(topic string, partition int32, n int) (f *logFile, at int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f = l.mu.files[topic][partition]
	if f == nil {
		f = &logFile{name: filepath.Join(l.dir, fmt.Sprintf("%s-%d", filepath.Base(topic), partition))}
		if f.File, err = l.fs.Create(f.name); err != nil {
			return nil, 0, err
		}
		if l.mu.files[topic] == nil {
			l.mu.files[topic] = map[int32]*logFile{}
		}
		l.mu.files[topic][partition] = f
	}
	f.size += int64(n)
	return f, f.size - int64(n), nil
}

func (l *logs) remove(topic string) (err error) {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.mu.files[topic] {
		delete(l.mu.dirty, f)
		err = errors.Join(err, f.Close(), l.fs.Remove(f.name))
	}
	delete(l.mu.files, topic)
	return err
}

func (l *logs) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.wake:
		}
		if err := l.syncRound(); err != nil {
			return err
		}
	}
}

func (l *logs) syncRound() (err error) {
	l.syncing.Lock()
	defer l.syncing.Unlock()
	l.mu.Lock()
	dirty := l.mu.dirty
	done := l.mu.done
	l.mu.dirty = map[*logFile]bool{}
	l.mu.done = make(chan struct{})
	l.mu.Unlock()
	if len(dirty) > filesMax {
		err = l.fs.SyncFS(l.dir)
	} else {
		results := make(chan error, len(dirty))
		for f := range dirty {
			go func() { results <- f.Sync() }()
		}
		for range dirty {
			err = errors.Join(err, <-results)
		}
	}
	if err == nil {
		close(done)
	}
	return err
}
