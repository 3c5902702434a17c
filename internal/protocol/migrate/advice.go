package migrate

import "bytes"

// CorrectAdvice returns an encoded Response whose rescue command omits the records of aborted transactions, and which
// offers Resume. SourceRestored cannot have these commands itself: version 0.7 recognizes a stopped copy by that exact
// text, both in a stored record and in the report of a volume.
func CorrectAdvice(response []byte) []byte {
	response = bytes.ReplaceAll(response, []byte("some records; either switch to it"),
		[]byte("some records; if the source has lost nothing, as after `ottla cluster import`, run `ottla migrate resume --topics PATTERN`, which verifies that; otherwise either switch to this cluster"))
	return bytes.ReplaceAll(response, []byte("`ottla consume TOPIC -o json"),
		[]byte("`ottla consume TOPIC --isolation-level read_committed -o json"))
}
