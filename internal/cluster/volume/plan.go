package volume

import (
	"cmp"
	"maps"
	"slices"
)

// A checkpoint uploads the bytes that have changed. It also rewrites some old data, to limit the fragmentation of files
// (merges), and to empty objects that are mostly garbage or hold erased records (moves). Writers may be waiting for the
// checkpoint, so merges and moves each have a budget, and the remaining work is left to later checkpoints.
const (
	// A file is stored as a list of byte ranges of objects, called pieces. A piece can be merged with the rest of the
	// file after it if the piece is smaller than pieceBytes, and also smaller than pieceGrowth times the size of that
	// rest. A slowly growing file thus has few pieces, and each byte is uploaded only a few times.
	pieceGrowth = 2
	pieceBytes  = 2 << 20
	// A checkpoint merges the small pieces at the end of a file only once there are mergePieces of them, or their total
	// size reaches mergeBytes. As an exception, a merge of at most tinyMergeBytes is cheap enough to do at once.
	mergePieces    = 8
	mergeBytes     = 4 << 20
	tinyMergeBytes = 16 << 10
	// sparseShare sets a checkpoint's minimum budget for copying live data out of objects that are mostly garbage.
	// However much new data the checkpoint has to upload, it may copy Options.CheckpointBytes/sparseShare bytes.
	sparseShare = 6
	// requestBytes accounts for the cost of a request. If a checkpoint must fetch a range of old data from the store in
	// order to rewrite it, at least this many bytes are deducted from its rewrite budget.
	requestBytes = 256 << 10
)

// planChanges fills s.Pieces. Unchanged ranges of the file refer to the objects of the last checkpoint, and the rest is
// marked for upload. It returns the number of bytes to upload.
func (s *savedFile) planChanges() (bytes int64) {
	f := s.file
	f.mu.Lock()
	defer f.mu.Unlock()
	s.Pieces = slicePieces(f.pieces, span{0, s.low})
	at := s.low
	plan := func(to int64) {
		if to > at {
			s.Pieces = append(s.Pieces, piece{Bytes: to - at})
			bytes += to - at
		}
	}
	// Changed bytes cannot be evicted before a checkpoint, so any range that is missing locally is unchanged.
	for _, gap := range f.local.gaps(span{s.low, min(s.Size, f.size)}) {
		plan(gap.from)
		s.Pieces = append(s.Pieces, slicePieces(f.pieces, gap)...)
		at = gap.to
	}
	plan(s.Size)
	return bytes
}

// cost returns how many bytes of a checkpoint's rewrite budget it takes to upload p again. The parameter at is the
// offset of p in the file.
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

// planRewrites selects data of earlier checkpoints to upload again in compacted form. It skips objects that are known
// to be corrupt or unreadable.
func (v *Volume) planRewrites(b *base, changedBytes int64) {
	v.mu.Lock()
	sparse := v.mu.sparse
	v.mu.Unlock()
	damaged := v.badObjects()
	budget := v.checkpointBytes()
	if budget < 0 { // The log's size triggers no checkpoints, but the others need a budget too.
		budget = CheckpointBytesDefault
	}
	// Merge only data that this broker has uploaded since its takeover, because it verified that data during the
	// upload. The data objects of earlier owners have no checksums if they were written at level 1.
	v.planMerges(b, budget, func(p piece) bool {
		return !p.settled && !p.isList() && !damaged[p.Object] && v.wrote(p.Object)
	})
	if b.step != nil && len(b.step.objects) > 0 {
		// This checkpoint is a step of a round of erasure (erase.go). Its objects have a deadline, so they go first.
		sparse = slices.Clone(b.step.objects)
		budget = max(budget/eraseShare, 1)
	} else if len(sparse) > 0 {
		// Garbage has no deadline. It gets what the changed bytes leave of the budget, and at least a fixed share.
		waiting := v.awaitingMerges(b)
		sparse = slices.DeleteFunc(slices.Clone(sparse), func(object string) bool { return waiting[object] })
		budget = max(budget/sparseShare, budget-changedBytes)
	}
	v.planMoves(b, budget, slices.DeleteFunc(sparse, func(object string) bool { return damaged[object] }))
}

// badObjects returns the objects that are known to be corrupt or unreadable.
func (v *Volume) badObjects() map[string]bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	bad := map[string]bool{}
	maps.Copy(bad, v.mu.damaged)
	maps.Copy(bad, v.mu.unreadable)
	return bad
}

// merge is a candidate for defragmenting a file: its last few pieces, which a checkpoint can upload as a single piece.
type merge struct {
	file   *savedFile
	pieces int
	cost   int64
}

// planMerges plans to merge the small object ranges at the end of each file with its newly appended bytes. Merges that
// combine the most ranges get the byte budget first.
func (v *Volume) planMerges(b *base, budget int64, mergeable func(piece) bool) {
	var merges []merge
	for i := range b.Files {
		s := &b.Files[i]
		// Only a file with new bytes at its end is a candidate.
		if len(s.Pieces) == 0 || !s.Pieces[len(s.Pieces)-1].planned() {
			continue
		}
		m := merge{file: s}
		bytes := int64(0)
		for _, p := range slices.Backward(s.Pieces) {
			if !p.planned() && (!mergeable(p) || p.Bytes >= min(pieceGrowth*bytes, pieceBytes)) {
				break
			}
			bytes += p.Bytes
			m.pieces++
			m.cost += s.cost(p, s.Size-bytes)
		}
		if v.isWorthMerging(s, m.pieces, bytes) {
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
			m.file.Pieces[len(m.file.Pieces)-1-i].Object = "" // layOut uploads adjacent planned pieces as one.
		}
	}
}

// isWorthMerging reports whether the last pieces of a file, of the given number and total size, should be merged now.
func (v *Volume) isWorthMerging(s *savedFile, pieces int, bytes int64) bool {
	if pieces <= 1 {
		return false
	}
	if v.isPermanent(s) {
		return pieces >= permanentMergePieces || bytes >= mergeBytes || bytes <= permanentTinyBytes
	}
	return pieces >= mergePieces || bytes >= mergeBytes || bytes <= tinyMergeBytes
}

// planMoves plans to copy the live data out of the given objects, in order until the byte budget is spent. Garbage
// collection later deletes the emptied objects.
func (v *Volume) planMoves(b *base, budget int64, sparse []string) {
	if len(sparse) == 0 {
		return
	}
	costs := v.moveCosts(b, sparse)
	chosen := map[string]bool{}
	for _, object := range sparse {
		if budget > 0 {
			budget -= costs[object]
			chosen[object] = true
		}
	}
	moves := func(p piece) bool { return chosen[p.Object] }
	for i := range b.Files {
		s := &b.Files[i]
		pieces := make([]piece, 0, len(s.Pieces))
		for _, p := range s.Pieces {
			// A piece may stand for a stored list of pieces (list.go). If the list or one of its pieces moves, its
			// pieces replace it here, and writeLists writes a new one. The lists are cached, because the garbage
			// collection or the round of erasure has read them to choose the objects.
			if listed, ok := v.cachedList(p); ok && (moves(p) || slices.ContainsFunc(listed, moves)) {
				pieces = append(pieces, listed...)
			} else {
				pieces = append(pieces, p)
			}
		}
		for j, p := range pieces {
			if moves(p) && !p.isList() {
				pieces[j].Object = "" // This marks the piece for upload.
				// Pieces that no merge will take are packed together, so that their object stays full (lifetime.go).
				pieces[j].settled = !v.awaitsMerge(s, p)
			}
		}
		s.Pieces = pieces
	}
}

// moveCosts returns how much of the rewrite budget it takes to empty each of the given objects.
func (v *Volume) moveCosts(b *base, sparse []string) map[string]int64 {
	costs := make(map[string]int64, len(sparse))
	for _, object := range sparse {
		costs[object] = 0
	}
	for i := range b.Files {
		s := &b.Files[i]
		at := int64(0)
		for _, p := range v.expandCached(s.Pieces) {
			if _, found := costs[p.Object]; found && !p.isList() {
				costs[p.Object] += s.cost(p, at)
			}
			at += p.Bytes
		}
	}
	for _, p := range b.lists() {
		costs[p.Object] += int64(p.List)
	}
	return costs
}
