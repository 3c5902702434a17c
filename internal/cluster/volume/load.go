package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/cluster/logdb"
)

const (
	// wholeBytesDefault is the size of the largest file that a takeover prefetches. Larger files are fetched on demand.
	wholeBytesDefault = 64 << 10
	// prefetchBytes limits the total size of the prefetched files, which are chosen smallest first. Including the gaps
	// between them, the requests read at most nearbyBytesMax.
	prefetchBytes = 24 << 20
	// gapMax is the largest gap, in bytes, between two ranges of an object that are still fetched with a single
	// request.
	gapMax = 16 << 10
)

func (v *Volume) path(name string) string {
	return filepath.Join(v.options.Dir, filepath.FromSlash(name))
}

// withRemedy adds the operator's choices to an error about a damaged object without which a volume cannot open.
func withRemedy(err error) error {
	if !errors.Is(err, ErrCorrupt) {
		return err
	}
	return fmt.Errorf("%w; the volume cannot open without this object. Restore it, or stop all brokers, save the intact data with `ottla cluster export DIR --accept-loss`, and import DIR into a new store", err)
}

// load fills the table from the last checkpoint, and replays the log after it, and then the rows that follow the log.
func (v *Volume) load(ctx context.Context, rows []logdb.Row) (err error) {
	if !v.inspected { // a command gives its own advice
		defer func() { err = withRemedy(err) }()
	}
	if name := v.log.head.Base; name != "" {
		b, err := readBase(ctx, v.options.Store, v.options.Number, name)
		if err != nil {
			return err
		}
		v.mu.base = b
		v.log.fences = append(v.log.fences, b.Fences...)
		v.restore(b)
		if err := v.prefetch(ctx, b); err != nil {
			return err
		}
		defer v.nearby.keep() // The replay may take long, and recovery starts only after it.
	}
	r := replay{volume: v, pending: map[*file]*appends{}}
	err = v.log.read(ctx, v.options.Budget.each(readAheadBytes, 2*partBytes), func(changes []byte) error {
		v.mu.logBytes += int64(len(changes))
		v.mu.positions++
		return eachChange(changes, r.apply)
	})
	if err != nil {
		return err
	}
	return r.finish(rows)
}

// restore fills the table from a checkpoint. It creates nothing on the local disk; see local.go.
func (v *Volume) restore(b *base) {
	t := v.mu.table
	now := time.Now().UnixNano() // A checkpoint stores no modification times.
	t.files = make(map[uint64]*file, len(b.Files))
	t.names = make(map[string]*file, len(b.Files))
	for _, dir := range b.Dirs {
		t.mkdir(dir)
	}
	for i := range b.Files {
		s := &b.Files[i]
		t.add(&file{
			id:         s.ID,
			name:       s.Name,
			size:       s.Size,
			modified:   now,
			pieces:     s.Pieces,
			low:        s.Size,
			saving:     math.MaxInt64,
			localState: noLocalFile,
		})
	}
}

// shareObjectNames makes the pieces of a decoded checkpoint use one string for each object.
func (b *base) shareObjectNames() {
	names := map[string]string{}
	for i := range b.Files {
		for j := range b.Files[i].Pieces {
			p := &b.Files[i].Pieces[j]
			if name, found := names[p.Object]; found {
				p.Object = name
			} else {
				names[p.Object] = p.Object
			}
		}
	}
}

// prefetch reads the small files into memory with few requests. Recovery would otherwise need a request for each.
func (v *Volume) prefetch(ctx context.Context, b *base) error {
	var small []piece
	total := int64(0)
	for _, s := range v.prefetchable(b) {
		total += s.Size
		if total > v.nearbyLimit()/2 { // The other half is for the gaps between the files.
			break
		}
		for _, p := range s.Pieces {
			if !p.isList() {
				small = append(small, p)
			}
		}
	}
	requests := firstRanges(coalesce(small), v.nearbyLimit())
	return fanout.UntilError(len(requests), readsMax, func(i int) error {
		r := requests[i]
		data, err := v.getRange(ctx, r.object, r.span, optionalTries)
		if isBadObject(err) {
			return nil // Do not fail the takeover. Only later reads of the affected files will fail.
		}
		v.nearby.add(r.object, r.from, data, v.nearbyLimit())
		return err
	})
}

// prefetchable returns the small files of a checkpoint that recovery may read, smallest first.
func (v *Volume) prefetchable(b *base) (files []*savedFile) {
	dormant := func(string) bool { return false }
	if v.options.Dormant != nil {
		dormant = v.options.Dormant(maps.Keys(v.mu.table.names))
	}
	for i := range b.Files {
		if s := &b.Files[i]; s.Size > 0 && s.Size <= v.options.wholeBytes && !dormant(s.Name) {
			files = append(files, s)
		}
	}
	slices.SortFunc(files, func(x, y *savedFile) int { return cmp.Compare(x.Size, y.Size) })
	return files
}

// objectRange is the range of an object that one request reads.
type objectRange struct {
	object string
	span
}

// firstRanges returns the longest prefix of ranges that has at most bytesMax.
func firstRanges(ranges []objectRange, bytesMax int64) []objectRange {
	for i, r := range ranges {
		bytesMax -= r.bytes()
		if bytesMax < 0 {
			return ranges[:i]
		}
	}
	return ranges
}

// coalesce sorts pieces by object and offset, and groups nearby ones into one request.
func coalesce(all []piece) (requests []objectRange) {
	slices.SortFunc(all, func(a, b piece) int {
		return cmp.Or(strings.Compare(a.Object, b.Object), cmp.Compare(a.At, b.At))
	})
	for _, p := range all {
		s := p.stored()
		last := len(requests) - 1
		if last >= 0 && p.Object == requests[last].object && s.from-requests[last].to <= gapMax {
			requests[last].to = max(requests[last].to, s.to)
		} else {
			requests = append(requests, objectRange{p.Object, s})
		}
	}
	return requests
}
