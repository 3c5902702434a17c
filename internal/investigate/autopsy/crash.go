package autopsy

import (
	"bytes"
	"regexp"
	"slices"
)

const outOfMemoryError = "OutOfMemoryError"

var (
	// errorWithReason matches an OutOfMemoryError followed by its reason, unless the name is part of a longer word or
	// an option.
	errorWithReason = regexp.MustCompile(`(?:^|[^\w.$+-])(?:java\.lang\.` + outOfMemoryError + `: *(\S.*)|` + outOfMemoryError + `: *((?:Java heap space|GC overhead|Metaspace|Compressed class|PermGen|Direct buffer|Cannot reserve|[Uu]nable to create|Requested array|Map failed).*))`)
	// errorAlone matches an OutOfMemoryError without a reason, if the context shows that it was thrown.
	errorAlone = regexp.MustCompile(`(?:^\s*|[Cc]aused by:? |Suppressed: |[Dd]ue to:? |thread "[^"]*" |(?:[Ee]xception|[Ee]rror|ERROR|FATAL|threw|thrown|caught)\b[^=]*[ :])java\.lang\.` + outOfMemoryError + `:?\s*(?:\([\w.$]+\))?$`)
	// errorThrown matches two more signs of an OutOfMemoryError: the JVM's fallback message when printing the error
	// fails, and a call of the error's constructor in a thread dump.
	errorThrown = regexp.MustCompile(`java\.lang\.` + outOfMemoryError + `(?: thrown from|\.<init>\()`)
)

// reasonBytesMax is the length to which the reason of an OutOfMemoryError is truncated.
const reasonBytesMax = 64

// outOfMemory reports whether a line shows that the JVM ran out of memory, and returns the reason. The name of the
// error is not enough, because it also occurs in options, settings and lists of classes.
func outOfMemory(b []byte) (reason string, ok bool) {
	if !bytes.Contains(b, []byte(outOfMemoryError)) {
		return "", false
	}
	if m := errorWithReason.FindSubmatch(b); m != nil {
		reason := bytes.TrimSpace(slices.Concat(m[1], m[2]))
		return string(reason[:min(len(reason), reasonBytesMax)]), true
	}
	return "", errorAlone.Match(b) || errorThrown.Match(b)
}
