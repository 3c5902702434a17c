package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/fanout"
)

const (
	// wholeBytesDefault is the size of the largest file that a takeover prefetches. Larger files are fetched on demand.
	wholeBytesDefault = 64 << 10
	// prefetchBytes limits the total size of the prefetched files, which are chosen smallest first. Including the gaps
	// between them, the requests read at most twice as much.
	prefetchBytes = 24 << 20
	// gapMax is the largest gap, in bytes, between two ranges of an object that are still fetched with a single
	// request.
	gapMax = 16 << 10
)

func (v *Volume) path(name string) string { return filepath.Join(v.o.Dir, filepath.FromSlash(name)) }

// withRemedy adds the operator's choices to an error about a damaged object without which a volume cannot open.
func withRemedy(err error) error {
	if !errors.Is(err, ErrCorrupt) {
		return err
	}
	return fmt.Errorf("%w; the volume cannot open without this object. Restore it, or stop all brokers, save the intact "+
		"data with `ottla cluster export DIR --accept-loss`, and import DIR into a new store", err)
}

// load creates the files of the last checkpoint, and replays the log after it.
func (v *Volume) load(ctx context.Context) (err error) {
	if !v.inspected { // a command gives its own advice
		defer func() { err = withRemedy(err) }()
	}
	if name := v.log.head.Base; name != "" {
		b, err := readBase(ctx, v.o.Store, v.o.Number, name)
		if err != nil {
			return err
		}
		v.mu.base, v.log.fences = b, append(v.log.fences, b.Fences...)
		if err := v.restore(b); err != nil {
			return err
		}
		if err := v.prefetch(ctx, b); err != nil {
			return err
		}
	}
	r := replay{v: v, pending: map[*file]*appends{}}
	err = v.log.read(ctx, func(changes []byte) error {
		v.mu.bytes += int64(len(changes))
		v.mu.positions++
		return eachChange(changes, r.apply)
	})
	if err != nil {
		return err
	}
	return r.flush()
}

// restore fills the table from a checkpoint, and creates an empty local file for each file.
func (v *Volume) restore(b *base) error {
	for _, dir := range b.Dirs {
		if err := v.o.Local.MkdirAll(v.path(dir)); err != nil {
			return err
		}
		v.mu.t.mkdir(dir)
	}
	now := time.Now()
	for _, s := range b.Files {
		f := newFile(s.ID, s.Name, now)
		f.size, f.low, f.pieces = s.Size, s.Size, s.Pieces
		v.mu.t.add(f)
	}
	return fanout.UntilError(len(b.Files), runtime.GOMAXPROCS(0), func(i int) error {
		local, err := v.o.Local.Create(v.path(b.Files[i].Name))
		if err != nil {
			return err
		}
		return local.Close()
	})
}

// filePiece is a byte range of an object, together with the file and the file offset that it belongs to.
type filePiece struct {
	piece
	file *file
	at   int64
}

// prefetch reads the small files with few requests. Recovery would otherwise need a request for each.
func (v *Volume) prefetch(ctx context.Context, b *base) error {
	var small []filePiece
	total := int64(0)
	for _, s := range slices.SortedFunc(slices.Values(b.Files), func(x, y savedFile) int { return cmp.Compare(x.Size, y.Size) }) {
		if total += s.Size; s.Size > v.o.wholeBytes || total > prefetchBytes {
			break
		}
		at := int64(0)
		for _, p := range s.Pieces {
			if !p.isList() {
				small = append(small, filePiece{p, v.mu.t.files[s.ID], at})
			}
			at += p.Bytes
		}
	}
	requests := coalesce(small)
	total = 0
	requests = slices.DeleteFunc(requests, func(r []filePiece) bool {
		total += covering(r).bytes()
		return total > 2*prefetchBytes
	})
	return fanout.UntilError(len(requests), readsMax, func(i int) error { return v.prefetchPieces(ctx, requests[i]) })
}

// coalesce sorts byte ranges by object and offset, and groups nearby ones into one request.
func coalesce(all []filePiece) (requests [][]filePiece) {
	slices.SortFunc(all, func(a, b filePiece) int { return cmp.Or(strings.Compare(a.Object, b.Object), cmp.Compare(a.At, b.At)) })
	for i, w := range all {
		if i > 0 && w.Object == all[i-1].Object && w.stored().from-all[i-1].stored().to <= gapMax {
			requests[len(requests)-1] = append(requests[len(requests)-1], w)
		} else {
			requests = append(requests, []filePiece{w})
		}
	}
	return requests
}

// covering returns the range of an object that one request reads.
func covering(request []filePiece) span {
	return span{request[0].stored().from, request[len(request)-1].stored().to}
}

func (v *Volume) prefetchPieces(ctx context.Context, request []filePiece) error {
	all := covering(request)
	data, err := v.getRange(ctx, request[0].Object, all, optionalTries)
	if isBadObject(err) {
		return nil // Do not fail the takeover. Only later reads of the affected files will fail.
	}
	if err != nil {
		return err
	}
	for _, w := range request {
		// Decode a copy, because two pieces of a file may share a block.
		s, size := w.stored(), int64(len(data))
		content, err := w.decode(slices.Clone(data[min(s.from-all.from, size):min(s.to-all.from, size)]))
		if err != nil {
			continue // A read of this file will report the damage.
		}
		local, err := v.o.Local.OpenReadWrite(v.path(w.file.name), false)
		if err != nil {
			return err
		}
		w.file.mu.Lock()
		w.file.fillLocked(local, content, w.at)
		w.file.mu.Unlock()
		if err := local.Close(); err != nil {
			return err
		}
	}
	return nil
}
