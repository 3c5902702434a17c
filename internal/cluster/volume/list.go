package volume

import (
	"context"
	"encoding/json"
	"slices"

	"ottla/internal/base/fanout"
	"ottla/internal/base/versions"
)

// At level 2, a checkpoint moves the pieces of a file that has stopped changing into a list in a data object. A single
// piece then stands for them. That piece can be sliced like any other without reading the list, so a write, a
// truncation or a checkpoint never depends on a list being readable.
//
// Lists keep checkpoints small; see TestCheckpointSize. The sweep needs all of them, however, so they still take
// memory, and one unreadable list stops the deletion of data objects.
const (
	// listPiecesDefault is the minimum number of pieces in a file's first list. Each further list needs that many more,
	// so that a file that grows in bursts does not collect many short lists.
	listPiecesDefault = 8
	// listPiecesMax is the maximum number of pieces in a new list. It keeps the list below listBytesMax.
	listPiecesMax = 16 << 10
	// listBytesMax is the size of the largest list that the format allows.
	listBytesMax = 4 << 20
	// inlineTailFactor times Options.wholeBytes, which is 1 MiB, is the end of a file that is never moved to a list.
	// Recovery reads it, and checkpoints merge its pieces if the file grows again.
	inlineTailFactor = 16
	// listReadsMax is the number of lists that a garbage collection reads concurrently.
	listReadsMax = 8
)

func (p piece) isList() bool { return p.List > 0 }

// text returns the piece that holds the encoded list of p. It is also the list's key in Volume.lists.
func (p piece) text() piece {
	return piece{Object: p.Object, At: p.At, Bytes: int64(p.List), Block: p.Block}
}

// decodeList parses a list, and reports whether it is valid.
func decodeList(text []byte) (pieces []piece, ok bool) {
	err := json.Unmarshal(text, &pieces)
	if err != nil || slices.ContainsFunc(pieces, piece.isList) {
		return nil, false
	}
	_, ok = measure(pieces)
	return pieces, ok
}

// cachedList returns the pieces that p stands for. It returns false unless p is a list, and all of them are in memory.
func (v *Volume) cachedList(p piece) ([]piece, bool) {
	if p.isList() {
		if all, found := v.lists.Load(p.text()); found {
			return p.selectFrom(all.([]piece))
		}
	}
	return nil, false
}

// selectFrom returns the part of its list that p stands for, and whether the list is long enough.
func (p piece) selectFrom(all []piece) ([]piece, bool) {
	pieces := slicePieces(all, span{p.From, p.From + p.Bytes})
	bytes, _ := measure(pieces)
	return pieces, bytes == p.Bytes
}

// readList returns the pieces that the list p stands for. It reads the store if necessary; see getRange for tries.
func (v *Volume) readList(p piece, tries int) ([]piece, error) {
	return v.readListUntil(v.ctx, p, tries)
}

// readListUntil is like readList, but ends with ctx.
func (v *Volume) readListUntil(ctx context.Context, p piece, tries int) ([]piece, error) {
	if pieces, ok := v.cachedList(p); ok {
		return pieces, nil
	}
	text, err := v.getPiece(ctx, p.text(), tries)
	if err != nil {
		return nil, err
	}
	if all, ok := decodeList(text); ok {
		if pieces, ok := p.selectFrom(all); ok {
			v.lists.Store(p.text(), all)
			return pieces, nil
		}
	}
	return nil, &objectError{p.Object, "has an invalid list of pieces"}
}

// expandCached returns a copy of pieces in which the lists that are in memory are replaced by their pieces.
func (v *Volume) expandCached(pieces []piece) (all []piece) {
	for _, p := range pieces {
		if listed, ok := v.cachedList(p); ok {
			all = append(all, listed...)
		} else {
			all = append(all, p)
		}
	}
	return all
}

// lists returns the pieces of a checkpoint that are lists. b may be nil.
func (b *base) lists() (lists []piece) {
	if b == nil {
		return nil
	}
	for i := range b.Files {
		for _, p := range b.Files[i].Pieces {
			if p.isList() {
				lists = append(lists, p)
			}
		}
	}
	return lists
}

// forgetLists drops the lists from memory that neither the latest checkpoint nor the given one refers to.
func (v *Volume) forgetLists(horizon *base) {
	v.mu.Lock()
	latest := v.mu.base
	v.mu.Unlock()
	used := map[piece]bool{}
	for _, p := range append(latest.lists(), horizon.lists()...) {
		used[p.text()] = true
	}
	for key := range v.lists.Range {
		if !used[key.(piece)] {
			v.lists.Delete(key)
		}
	}
}

// listWriter collects the new lists of a checkpoint. They get objects of their own, because a list that outlived the
// file data next to it would keep a large object from being deleted.
type listWriter struct {
	volume *Volume
	names  []string
	data   [][]byte
}

// writeLists moves the pieces of the checkpoint's unchanged files to lists, and uploads those.
func (v *Volume) writeLists(b *base) error {
	if v.options.Level < versions.PieceLists.Level() {
		return nil
	}
	w := listWriter{volume: v}
	for i := range b.Files {
		if s := &b.Files[i]; s.low == s.Size && int64(len(s.Pieces)) > v.options.listPieces {
			s.Pieces = w.fold(s.Pieces)
		}
	}
	return fanout.UntilError(len(w.names), packsMax, func(i int) error {
		return v.createForCheckpoint(w.names[i], w.data[i])
	})
}

// fold replaces long sequences of a file's pieces with lists. It keeps the first piece and the end of the file, so that
// opening a partition needs no additional request.
func (w *listWriter) fold(pieces []piece) []piece {
	end := len(pieces) - 1
	inlineBytes := inlineTailFactor * w.volume.options.wholeBytes
	for tail := pieces[end].Bytes; end > 1 && tail < inlineBytes; tail += pieces[end].Bytes {
		end--
	}
	folded := []piece{pieces[0]}
	lists := int64(0)
	for at := 1; at < end; {
		run := pieces[at:min(end, at+listPiecesMax)]
		// Lists do not nest, so a run is either one existing list, or ends before the next.
		if i := slices.IndexFunc(run, piece.isList); i >= 0 {
			run = run[:max(i, 1)]
		}
		at += len(run)
		if !run[0].isList() && int64(len(run)) >= (lists+1)*w.volume.options.listPieces {
			run = []piece{w.add(run)}
		}
		folded = append(folded, run...)
		if run[0].isList() {
			lists++
		}
	}
	return append(folded, pieces[end:]...)
}

// add encodes a list, and returns the piece that stands for it.
func (w *listWriter) add(pieces []piece) piece {
	text, err := json.Marshal(pieces)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	if len(w.data) == 0 || len(w.data[len(w.data)-1])+len(text) > packBytes {
		w.names = append(w.names, w.volume.nextName(dataPrefix))
		w.data = append(w.data, nil)
	}
	data := &w.data[len(w.data)-1]
	p := piece{Object: w.names[len(w.names)-1], At: int64(len(*data)), Block: storedBlockBytes, List: int32(len(text))}
	p.Bytes, _ = measure(pieces)
	// encode works in place, and needs the room for the checksums before the text.
	*data = append(append(*data, make([]byte, p.text().stored().bytes()-int64(len(text)))...), text...)
	p.text().encode((*data)[p.At:])
	w.volume.lists.Store(p.text(), slices.Clone(pieces))
	return p
}
