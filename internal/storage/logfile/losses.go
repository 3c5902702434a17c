package logfile

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/disk"
)

// LossesName is the name of the list of losses in a data directory. The list has the losses whose evidence the broker
// destroys, for example by truncating a segment, so that a later check still finds them. Only the operator removes it.
const LossesName = "losses.txt"

const (
	// LossesBytesMax limits the list of losses. The oldest lines make space for new ones.
	LossesBytesMax = 256 << 10
	// noticeMark precedes the text of a Loss that is not Certain.
	noticeMark = "notice: "
)

// Loss is a line of the list of losses.
type Loss struct {
	Time string // when the broker found it, in RFC 3339
	Text string
	// Certain is set if acknowledged records are known to be lost. Otherwise they may be, or only state that was
	// derived from them is.
	Certain bool
}

// LossKeeper is a file system that keeps the list of losses outside the data directory. A cluster's volume does so,
// because a broker that has lost the volume can no longer change its files.
type LossKeeper interface {
	ReadLosses(bytesMax int64) ([]byte, error)
	WriteLosses(list []byte) error
}

// ReadLosses returns the list of losses of a data directory, oldest first. An unknown line counts as a certain loss.
func ReadLosses(fsys disk.FS, dir string) (losses []Loss, err error) {
	var b []byte
	if keeper, ok := fsys.(LossKeeper); ok {
		b, err = keeper.ReadLosses(LossesBytesMax)
	} else {
		b, err = disk.ReadFile(fsys, filepath.Join(dir, LossesName), LossesBytesMax)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range strings.Lines(string(b)) {
		line = strings.TrimSpace(line)
		if line != "" {
			at, text, _ := strings.Cut(line, " ")
			text, notice := strings.CutPrefix(text, noticeMark)
			losses = append(losses, Loss{Time: at, Text: text, Certain: !notice})
		}
	}
	return losses, err
}

// AddLoss durably adds a line to the list of losses, unless the list has its text. Calls must not be concurrent.
func AddLoss(fsys disk.FS, dir string, now time.Time, certain bool, text string) error {
	losses, err := ReadLosses(fsys, dir)
	if err != nil || slices.ContainsFunc(losses, func(l Loss) bool { return l.Text == text }) {
		return err
	}
	var lines strings.Builder
	for _, l := range append(losses, Loss{Time: now.UTC().Format(time.RFC3339), Text: text, Certain: certain}) {
		lines.WriteString(l.Time + " ")
		if !l.Certain {
			lines.WriteString(noticeMark)
		}
		lines.WriteString(l.Text + "\n")
	}
	list := lines.String()
	for len(list) > LossesBytesMax { // Drop the oldest lines, because ReadLosses reads no larger file.
		_, list, _ = strings.Cut(list, "\n")
	}
	if keeper, ok := fsys.(LossKeeper); ok {
		return keeper.WriteLosses([]byte(list))
	}
	return disk.WriteFileAtomic(fsys, filepath.Join(dir, LossesName), []byte(list))
}
