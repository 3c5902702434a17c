package migrate

import "bytes"

// CorrectAdvice returns an encoded Response whose rescue command omits the records of aborted transactions.
// SourceRestored cannot have that command itself: version 0.7 recognizes a stopped copy by that exact text, both in a
// stored record and in the report of a volume.
func CorrectAdvice(response []byte) []byte {
	return bytes.ReplaceAll(response, []byte("`ottla consume TOPIC -o json"),
		[]byte("`ottla consume TOPIC --isolation-level read_committed -o json"))
}
