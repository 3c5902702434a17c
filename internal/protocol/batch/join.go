package batch

import "slices"

// Join returns the concatenated bytes of one or more batches. If they follow each other in one buffer, as in a fetch
// response, the result is that part of the buffer and not a copy.
func Join(batches []Batch) []byte {
	joined := batches[0].b
	for i, b := range batches[1:] {
		if rest := joined[len(joined):cap(joined)]; len(rest) < b.Size() || &rest[0] != &b.b[0] {
			return appendAll(slices.Clip(joined), batches[1+i:])
		}
		joined = joined[:len(joined)+b.Size()]
	}
	return slices.Clip(joined)
}

func appendAll(dst []byte, batches []Batch) []byte {
	for _, b := range batches {
		dst = append(dst, b.b...)
	}
	return dst
}
