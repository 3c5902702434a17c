package console

import (
	"crypto/rand"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

const (
	// pastResetsMax and pastResetBytesMax limit the resets that a console remembers. It always keeps the newest.
	pastResetsMax, pastResetBytesMax = 256, 8 << 20
	// pastResetsShown is the number of resets on the page of a group.
	pastResetsShown = 10
)

// pastReset holds the offsets from before a reset.
type pastReset struct {
	ID   string
	At   time.Time
	File string // for --from-file

	user, group string
}

// FileName returns a name that no other reset has. A browser renames a second file of the same name, so the command
// would apply the offsets of an earlier reset, possibly those of another group.
func (p pastReset) FileName() string { return "former-offsets-" + strings.ToLower(p.ID[:8]) + ".csv" }

// Partitions returns the number of partitions that the reset covered.
func (p pastReset) Partitions() int { return strings.Count(p.File, "\n") }

// IsShort reports whether the file is short enough for the page.
func (p pastReset) IsShort() bool { return p.Partitions() <= rowsMax }

// pastResets is the list of recent resets. It is only in memory. The zero value is ready to use.
type pastResets struct {
	mu    sync.Mutex
	list  []pastReset // oldest first
	bytes int
}

func (t *pastResets) add(user, group, file string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.list = append(t.list, pastReset{rand.Text(), time.Now(), file, user, group})
	t.bytes += len(file) + len(group)
	for len(t.list) > 1 && (len(t.list) > pastResetsMax || t.bytes > pastResetBytesMax) {
		t.bytes -= len(t.list[0].File) + len(t.list[0].group)
		t.list = slices.Delete(t.list, 0, 1)
	}
}

// of returns a user's resets of a group, newest first. Other users may lack the permission to see these topics.
func (t *pastResets) of(user, group string) (out []pastReset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range slices.Backward(t.list) {
		if p.user == user && p.group == group {
			out = append(out, p)
		}
	}
	return out
}

// commitReset applies moves, and remembers the former offsets unless it is certain that nothing has changed.
func (r *request) commitReset(g query.Group, moves []query.Move) error {
	err := r.cluster.Commit(r.ctx, g, moves)
	if file := query.FormerOffsets(nil, moves); file != "" && !query.IsRejected(err) {
		r.console.resets.add(r.user.owner(), g.Name, file)
	}
	return err
}

// undo is a reset on a group's page, with the command that undoes it.
type undo struct {
	pastReset
	Command string
}

// undos returns the user's latest resets of a group, newest first.
func (r *request) undos(group string) (out []undo) {
	resets := r.console.resets.of(r.user.owner(), group)
	for _, p := range resets[:min(len(resets), pastResetsShown)] {
		command := r.command("group reset-offsets --from-file %s --execute", p.FileName())
		out = append(out, undo{p, command + " " + phrase.LastArgument(group)})
	}
	return out
}

// downloadFormer sends the offsets from before the reset that the URL specifies.
func (r *request) downloadFormer() error {
	for _, p := range r.console.resets.of(r.user.owner(), r.groupName()) {
		if p.ID == r.get("former") {
			r.attachment(p.FileName(), "text/csv; charset=utf-8")
			_, _ = io.WriteString(r, p.File) // An error only means that the browser has disconnected.
			return nil
		}
	}
	return &problem{http.StatusNotFound, `The console no longer has these offsets. On Ottla, search the brokers' logs for "offsets before a reset".`}
}
