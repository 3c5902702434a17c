package volume

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"ottla/internal/base/fanout"
	"ottla/internal/base/versions"
)

const (
	// packBytes is the maximum content of a pack, an object in data/ that holds ranges of files.
	packBytes = 16 << 20
	// packsMax is the number of data objects that a checkpoint uploads concurrently. Over a single connection to a
	// bucket, checkpoints could not upload data as fast as it is written to the volume.
	packsMax = 12
	// packReadsMax is the number of files that are read concurrently to fill one data object of a checkpoint, since
	// some reads wait for the store.
	packReadsMax = 8
)

// pack is an object that a checkpoint has to upload.
type pack struct {
	name   string
	bytes  int64 // the size of the content
	stored int64 // the size of the object, including checksums
	ranges []packRange
}

// packRange is a new piece, and the place in a file that its content comes from.
type packRange struct {
	piece
	file *file
	from int64
}

// nextName returns the name of a new object in data/ or base/.
func (v *Volume) nextName(prefix string) string {
	v.objects++
	return fmt.Sprintf("%s%d/%d", prefixOf(v.options.Number)+prefix, v.epoch, v.objects)
}

func (v *Volume) isSecret(name string) bool {
	return v.options.Number == 0 && v.options.SecretPrefix != "" && strings.HasPrefix(name, v.options.SecretPrefix)
}

// layOut distributes the file ranges that a checkpoint must upload over new data objects (packs), in file order. Ranges
// of different classes share no pack.
func (v *Volume) layOut(b *base) (packs []*pack) {
	open := map[packClass]*pack{}
	for i := range b.Files {
		s := &b.Files[i]
		pieces := make([]piece, 0, len(s.Pieces))
		// a contiguous range of the file that must be uploaded, and its first piece
		run := span{}
		first := 0
		for j, p := range s.Pieces {
			run.to += p.Bytes
			if !p.planned() {
				pieces = append(pieces, p)
				run.from = run.to
				first = j + 1
			}
			runContinues := j+1 < len(s.Pieces) && s.Pieces[j+1].planned()
			if run.bytes() == 0 || runContinues {
				continue
			}
			for class := v.classOf(s, first, j+1, run.bytes()); run.bytes() > 0; {
				// Start a new object rather than split a file range of up to packBytes/2. A split would leave a small
				// remainder, which the next checkpoint would upload again to merge it with newer data.
				last := open[class]
				if last == nil || packBytes-last.bytes < min(run.bytes(), packBytes/2) {
					last = &pack{name: v.nextName(dataPrefix)}
					packs = append(packs, last)
					open[class] = last
				}
				n := min(run.bytes(), packBytes-last.bytes)
				added := piece{Object: last.name, At: last.stored, Bytes: n, settled: class.settled}
				if v.options.Level >= versions.PackChecksums.Level() {
					added.Block = storedBlockBytes
				}
				last.ranges = append(last.ranges, packRange{piece: added, file: s.file, from: run.from})
				last.stored = added.stored().to
				pieces = append(pieces, added)
				last.bytes += n
				run.from += n
			}
		}
		s.Pieces = pieces
	}
	return packs
}

// upload fills the data objects (packs) of a checkpoint from the files, and writes them to the store.
func (v *Volume) upload(packs []*pack, concurrency int) error {
	return fanout.UntilError(len(packs), concurrency, func(i int) error {
		p := packs[i]
		release, err := v.options.Budget.reserveUpload(v.ctx, p.stored)
		if err != nil {
			return err
		}
		defer release()
		data, releaseData := objectBuffer(int(p.stored))
		defer releaseData()
		clear(data) // readNow skips a file that was removed, and the pack must not keep the bytes of another object.
		err = fanout.UntilError(len(p.ranges), packReadsMax, func(j int) error {
			r := p.ranges[j]
			end := r.stored().to
			if err := v.readNow(r.file, data[end-r.Bytes:end], r.from); err != nil {
				return err
			}
			r.encode(data[r.At:end])
			return nil
		})
		if err != nil {
			return err
		}
		return v.createForCheckpoint(p.name, data)
	})
}

// readNow reads and verifies the current content of a file. If the file was truncated or removed since the checkpoint
// started, the missing bytes read as zeros. That is safe, because replaying the log repeats the truncation or removal.
func (v *Volume) readNow(f *file, p []byte, off int64) error {
	if done, err := v.readUnopened(f, p, off); done {
		return err
	}
	local, err := v.openLocal(f, false)
	if local == nil {
		return v.failIfDamaged(f, err)
	}
	defer local.Close()
	n, err := v.read(context.Background(), f, local, p, off, false)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}
