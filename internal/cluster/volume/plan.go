package volume

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A checkpoint uploads the bytes that have changed. It also rewrites some old pieces, to keep the lists of pieces short
// and to free objects that are mostly garbage. Writers may be waiting for the checkpoint, so rewriting has a budget,
// and the remaining work is left to later checkpoints.
const (
	// A piece smaller than pieceBytes is merged with the rest of its file, unless it is at least pieceGrowth times as
	// long as that rest. A slowly growing file thus has few pieces, and each byte is uploaded only a few times.
	pieceGrowth, pieceBytes = 2, 2 << 20
	// A merge is postponed until it covers mergePieces pieces or mergeBytes bytes. Merges of up to tinyMergeBytes are
	// done immediately.
	mergePieces, mergeBytes, tinyMergeBytes = 8, 4 << 20, 16 << 10
	// Under load, a checkpoint may copy Options.CheckpointBytes/sparseShare bytes out of objects that are mostly
	// garbage.
	sparseShare = 6
	// requestBytes is the minimum charge against the rewrite budget for a piece that must be fetched from the store.
	requestBytes = 256 << 10
)

// planChanges fills s.Pieces. Unchanged ranges reuse the pieces of the last checkpoint, and the rest is marked for
// upload. It returns the number of bytes to upload.
func (s *savedFile) planChanges() (bytes int64) {
	f := s.file
	f.mu.Lock()
	defer f.mu.Unlock()
	s.Pieces = slicePieces(f.pieces, span{0, s.low})
	at := s.low
	plan := func(to int64) {
		if to > at {
			s.Pieces, bytes = append(s.Pieces, piece{Bytes: to - at}), bytes+to-at
		}
	}
	// Changed bytes cannot be evicted before a checkpoint, so any range that is missing locally is unchanged.
	for _, gap := range f.local.gaps(span{s.low, min(s.Size, f.size)}) {
		plan(gap.from)
		s.Pieces, at = append(s.Pieces, slicePieces(f.pieces, gap)...), gap.to
	}
	plan(s.Size)
	return bytes
}

// cost returns the charge against the rewrite budget for uploading p again. at is the piece's offset in the file.
func (s *savedFile) cost(p piece, at int64) int64 {
	if p.planned() {
		return 0
	}
	s.file.mu.Lock()
	defer s.file.mu.Unlock()
	if len(s.file.local.gaps(span{at, at + p.Bytes})) > 0 {
		return max(p.Bytes, requestBytes)
	}
	return p.Bytes
}

// planRewrites marks old pieces to be uploaded again. It skips objects that are known to be corrupt or unreadable.
func (v *Volume) planRewrites(b *base, changedBytes int64) {
	v.mu.Lock()
	sparse, damaged := v.mu.sparse, map[string]bool{}
	maps.Copy(damaged, v.mu.damaged)
	maps.Copy(damaged, v.mu.unreadable)
	v.mu.Unlock()
	budget := v.o.CheckpointBytes
	if budget < 0 {
		budget = CheckpointBytesDefault
	}
	// Packs have no checksums, so merge only the pieces that this owner wrote. It verified their bytes when it uploaded
	// them.
	own := fmt.Sprintf("%s%d/", dataPrefix, v.epoch)
	planMerges(b, budget, func(p piece) bool { return strings.HasPrefix(p.Object, own) && !damaged[p.Object] })
	sparse = slices.DeleteFunc(slices.Clone(sparse), func(object string) bool { return damaged[object] })
	planMoves(b, max(budget/sparseShare, budget-changedBytes), sparse)
}

// merge is a run of small pieces at the end of a file.
type merge struct {
	file   *savedFile
	pieces int
	cost   int64
}

// planMerges merges the small pieces at the end of each file with its newly appended bytes. Merges that cover the most
// pieces get the budget first.
func planMerges(b *base, budget int64, mergeable func(piece) bool) {
	var merges []merge
	for i := range b.Files {
		s := &b.Files[i]
		if len(s.Pieces) == 0 || !s.Pieces[len(s.Pieces)-1].planned() {
			continue
		}
		m, bytes := merge{file: s}, int64(0)
		for _, p := range slices.Backward(s.Pieces) {
			if !p.planned() && (!mergeable(p) || p.Bytes >= min(pieceGrowth*bytes, pieceBytes)) {
				break
			}
			bytes += p.Bytes
			m.pieces, m.cost = m.pieces+1, m.cost+s.cost(p, s.Size-bytes)
		}
		if m.pieces > 1 && (m.pieces >= mergePieces || bytes >= mergeBytes || bytes <= tinyMergeBytes) {
			merges = append(merges, m)
		}
	}
	slices.SortStableFunc(merges, func(x, y merge) int { return cmp.Compare(y.pieces, x.pieces) })
	for _, m := range merges {
		if budget <= 0 {
			return
		}
		budget -= m.cost
		for i := range m.pieces {
			m.file.Pieces[len(m.file.Pieces)-1-i].Object = ""
		}
	}
}

// planMoves moves all pieces out of the given sparse objects, in order, until the budget is spent. A later sweep
// deletes the emptied objects.
func planMoves(b *base, budget int64, sparse []string) {
	type content struct {
		pieces []*piece
		cost   int64
	}
	contents := make(map[string]*content, len(sparse))
	for _, object := range sparse {
		contents[object] = &content{}
	}
	for i := range b.Files {
		s, at := &b.Files[i], int64(0)
		for j, p := range s.Pieces {
			if c := contents[p.Object]; c != nil {
				c.pieces, c.cost = append(c.pieces, &s.Pieces[j]), c.cost+s.cost(p, at)
			}
			at += p.Bytes
		}
	}
	for _, object := range sparse {
		if budget <= 0 {
			return
		}
		budget -= contents[object].cost
		for _, p := range contents[object].pieces {
			p.Object = ""
		}
	}
}
