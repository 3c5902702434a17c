package logfile

import "errors"

// These errors have the prefix "seglog", whichever package returns them, because operators and scripts search for it.
var (
	// ErrIO reports a failed read or write.
	ErrIO = errors.New("seglog: input/output error")
	// ErrCorrupt reports that a file's content is invalid.
	ErrCorrupt = errors.New("seglog: corrupt")
	// ErrVersion reports that a file has a newer format than this version supports.
	ErrVersion = errors.New("seglog: unknown format version")
	// ErrTopicID reports that a directory belongs to another topic of the same name.
	ErrTopicID = errors.New("seglog: directory belongs to another topic")
)
