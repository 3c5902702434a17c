package volume

import (
	"errors"
	"maps"
	"slices"

	"ottla/internal/base/fanout"
)

// noteRead records that a range of the file was read successfully.
func (f *file) noteRead(s span) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.from <= f.verified {
		f.verified = max(f.verified, s.to)
	}
}

// VerifyUnread reads the bytes that the user of Inspect has not read, so that a check covers all files without
// downloading them twice. It calls damaged once for each file and corrupt object that it finds.
func (d directory) VerifyUnread(damaged func(file string, err error)) error {
	v := d.volume
	chunks := v.missingChunks()
	found := make([]*objectError, len(chunks))
	err := fanout.UntilError(len(chunks), requestsMax, func(i int) error {
		_, err := v.assemble(chunks[i].pieces, chunks[i].span, 0)
		if errors.As(err, &found[i]) {
			return nil
		}
		return err
	})
	type place struct{ file, object string }
	reported := map[place]bool{}
	for i, e := range found {
		if e == nil {
			continue
		}
		at := place{file: chunks[i].name, object: e.object}
		if !reported[at] { // A file may have many chunks in one object.
			reported[at] = true
			damaged(at.file, e)
		}
	}
	return err
}

// chunk is a range of a file that is fetched in one step.
type chunk struct {
	name   string
	pieces []piece // of the whole file
	span
}

// missingChunks returns the ranges of all files that are not in the local copy, and have not been read.
func (v *Volume) missingChunks() (chunks []chunk) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(v.mu.table.names)) {
		f := v.mu.table.names[name]
		f.mu.Lock()
		for _, gap := range f.local.gaps(span{f.verified, f.size}) {
			for at := gap.from; at < gap.to; at += fetchMax {
				part := span{at, min(at+fetchMax, gap.to)}
				chunks = append(chunks, chunk{name: name, pieces: f.pieces, span: part})
			}
		}
		f.mu.Unlock()
	}
	return chunks
}
