package logfile

import (
	"fmt"
	"strings"
	"time"
)

const erasedPrefix = "erased-"

// ErasedMark states that no segment of a log holds a record below Offset, which was the log start after Time. It is
// stored as the name of an empty file, so that a listing finds it without a read. The name ends in TempSuffix, because
// versions without erasure ignore such a file in a check, and remove it when they open the log.
type ErasedMark struct {
	Offset int64
	Time   time.Time
}

// Name returns the name of the mark's file.
func (m ErasedMark) Name() string {
	return fmt.Sprintf("%s%d-%d%s", erasedPrefix, m.Offset, m.Time.UnixMilli(), TempSuffix)
}

// ParseErasedMark is the inverse of ErasedMark.Name.
func ParseErasedMark(name string) (m ErasedMark, ok bool) {
	rest, ok := strings.CutPrefix(name, erasedPrefix)
	if !ok {
		return m, false
	}
	var millis int64
	_, err := fmt.Sscanf(rest, "%d-%d", &m.Offset, &millis)
	m.Time = time.UnixMilli(millis)
	return m, err == nil && m.Name() == name
}
