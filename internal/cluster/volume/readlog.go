package volume

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"ottla/internal/base/fanout"
)

const (
	// readsMax is the number of concurrent requests during a takeover. Most of them are small.
	readsMax = 64
	// readAheadBytes limits the memory that a takeover uses for log objects. The objects in part/, which hold the
	// changes of large commits, have a separate limit of the same size.
	readAheadBytes = 64 << 20
	// readPositions is the number of log objects that a takeover lists per request. It equals the page size of S3.
	readPositions = 1000
)

// entry is a log object that a takeover is reading.
type entry struct {
	position uint64
	size     int64 // the size of the object, in bytes
	head     head
	changes  [][]byte // the encoded changes; one element per part if the commit was split
}

// read calls apply with the changes of each commit after the last checkpoint, in order. It reads ahead with parallel
// requests, but keeps only about aheadBytes each of log objects and of parts in memory.
func (l *objectLog) read(ctx context.Context, aheadBytes int64, apply func(changes []byte) error) error {
	for first := l.head.Covered + 1; first < l.next; first += readPositions {
		entries := make([]entry, min(readPositions, l.next-first))
		// The listing only supplies the sizes for the batches. An object that it lacks is still requested.
		page, err := list(ctx, l.store, prefixOf(l.number)+logPrefix, l.name(first+uint64(len(entries))), len(entries))
		if err != nil {
			return err
		}
		sizes := map[string]int64{}
		for _, o := range page {
			sizes[o.Name] = o.Size
		}
		for i := range entries {
			entries[i] = entry{position: first + uint64(i), size: sizes[l.name(first+uint64(i))]}
		}
		for batch := range batches(entries, aheadBytes, func(e *entry) int64 { return e.size }) {
			if err := l.readBatch(ctx, batch, aheadBytes, apply); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *objectLog) readBatch(
	ctx context.Context, entries []entry, aheadBytes int64, apply func(changes []byte) error,
) error {
	err := fanout.UntilError(len(entries), readsMax, func(i int) (err error) {
		e := &entries[i]
		e.changes = make([][]byte, 1)
		e.head, e.changes[0], err = getHead(ctx, l.store, l.name(e.position))
		return err
	})
	if err != nil {
		return err
	}
	bytesOfParts := func(e *entry) int64 { return int64(len(e.head.Parts)) * partBytes }
	for batch := range batches(entries, aheadBytes, bytesOfParts) {
		if err := l.readParts(ctx, batch); err != nil {
			return err
		}
		for i := range batch {
			e := &batch[i]
			if e.head.Fence && e.position != l.next-1 { // fence has recorded the owner's own.
				l.fences = append(l.fences, e.position)
			}
			changes := e.changes[0]
			if len(e.changes) > 1 {
				changes = slices.Concat(e.changes...)
			}
			e.changes = nil
			if err := apply(changes); err != nil {
				return fmt.Errorf("%s: %w", l.name(e.position), err)
			}
		}
	}
	return nil
}

func (l *objectLog) readParts(ctx context.Context, entries []entry) error {
	var names []string
	var into []*[]byte
	for i := range entries {
		if e := &entries[i]; len(e.head.Parts) > 0 {
			e.changes = make([][]byte, len(e.head.Parts))
			for j, name := range e.head.Parts {
				names = append(names, name)
				into = append(into, &e.changes[j])
			}
		}
	}
	return fanout.UntilError(len(names), requestsMax, func(i int) (err error) {
		*into[i], err = getSealed(ctx, l.store, names[i])
		return err
	})
}

// batches splits entries into groups of at most bytesMax. A larger entry forms a group by itself.
func batches(entries []entry, bytesMax int64, size func(*entry) int64) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		for len(entries) > 0 {
			n := 1
			bytes := size(&entries[0])
			for ; n < len(entries) && bytes+size(&entries[n]) <= bytesMax; n++ {
				bytes += size(&entries[n])
			}
			if !yield(entries[:n]) {
				return
			}
			entries = entries[n:]
		}
	}
}
