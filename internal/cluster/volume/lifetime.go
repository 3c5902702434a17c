package volume

import "time"

// Lifetime is a class of files whose bytes become garbage at similar times. Files of different classes share no new
// data object, so that erasing the bytes of one class does not copy those of another. Apart from the two constants, the
// caller of SetContent chooses the values. Each class that has changed adds objects to a checkpoint.
type Lifetime int

const (
	// Transient is the class of files that are often rewritten, and of those about which nothing is known.
	Transient Lifetime = iota
	// Permanent is the class of files that only grow, and are not expected to be deleted.
	Permanent
)

// Merging the pieces of a growing file leaves garbage in their objects, and a round of erasure then copies all other
// pieces of those objects. Each class therefore has separate objects for settled pieces, which are never merged.
const (
	// A permanent file is merged only when it has permanentMergePieces small pieces or mergeBytes, or if the result
	// fits in permanentTinyBytes. A result of at least settledBytes is settled. Unless the file grows very slowly, each
	// of its bytes is thus uploaded at most three times: in a commit, in a checkpoint, and in one merge.
	permanentMergePieces = 32
	permanentTinyBytes   = 2 << 10
	settledBytes         = 32 << 10
	// growingFor is how long after its last change a file is expected to grow further.
	growingFor = 12 * time.Hour
)

// packClass identifies the pieces that may share a new data object.
type packClass struct {
	lifetime Lifetime
	settled  bool
	secret   string // the name of a file that holds secrets
}

// lifetimeOf returns the class of a file, and whether the volume separates lifetimes.
func (v *Volume) lifetimeOf(s *savedFile) (Lifetime, bool) {
	if c := v.content.Load(); c != nil && c.Lifetime != nil {
		return c.Lifetime(s.Name), true
	}
	return Transient, false
}

func (v *Volume) isPermanent(s *savedFile) bool {
	lifetime, _ := v.lifetimeOf(s)
	return lifetime == Permanent
}

// classOf returns the class of the planned pieces s.Pieces[from:to], which are uploaded as one range of that size.
func (v *Volume) classOf(s *savedFile, from, to int, bytes int64) packClass {
	if v.isSecret(s.Name) {
		return packClass{secret: s.Name}
	}
	lifetime, separate := v.lifetimeOf(s)
	if !separate {
		return packClass{}
	}
	isMerge := to-from > 1
	settled := bytes >= pieceBytes || (lifetime == Permanent && isMerge && bytes >= settledBytes)
	for _, p := range s.Pieces[from:min(to+1, len(s.Pieces))] { // No merge reaches the bytes before a settled piece.
		settled = settled || p.settled
	}
	return packClass{lifetime: lifetime, settled: settled}
}

// awaitsMerge reports whether a later checkpoint is likely to merge a piece of the file with newer bytes.
func (v *Volume) awaitsMerge(s *savedFile, p piece) bool {
	return !p.settled && !p.isList() && v.wrote(p.Object) && time.Since(s.file.info().ModTime) < growingFor
}

// awaitingMerges returns the objects that merges of permanent files are likely to empty. Moving their pieces before
// that would upload them once more.
func (v *Volume) awaitingMerges(b *base) map[string]bool {
	objects := map[string]bool{}
	for i := range b.Files {
		s := &b.Files[i]
		for j := len(s.Pieces) - 1; j >= 0; j-- {
			p := s.Pieces[j]
			if p.planned() {
				continue
			}
			if !v.awaitsMerge(s, p) || !v.isPermanent(s) {
				break
			}
			objects[p.Object] = true
		}
	}
	return objects
}
