package group

// Follows reports whether the offset of a copy's source replaces a stored offset. Either is negative if there is none.
// copied reports whether the copy wrote the stored offset. Such an offset follows in both directions, and is removed
// with the source's. One that a client wrote never moves backwards.
func Follows(stored int64, copied bool, source int64) bool {
	return copied || source >= max(stored, 0)
}
