package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"

	"ottla/internal/cluster/objects"
)

// formatVersion is that of all objects of this package.
const formatVersion = 1

// State is what a broker does.
type State string

// The states.
const (
	StandsBy  State = "stands by"
	TakesOver State = "takes over"
	Serves    State = "serves"
	Stops     State = "stops"
	Left      State = "left" // the data is anybody's
)

// Entry is what a broker tells the others.
type Entry struct {
	Format  int    `json:"format"`
	ID      int32  `json:"id"`
	Process uint64 `json:"process"` // by chance: no two processes have the same
	Beat    uint64 `json:"beat"`    // grows, so that others see that the process lives
	State   State  `json:"state"`
	Epoch   int32  `json:"epoch,omitempty"` // of the volume, if the broker owns it, or owned it last
	Version string `json:"version,omitempty"`
	// Address is the port for other brokers, which is open for as long as the process runs.
	Address   string            `json:"address,omitempty"`
	Listeners map[string]string `json:"listeners,omitempty"` // where clients connect, by the names of the listeners
	Rack      string            `json:"rack,omitempty"`
	// Settings are the keys that the broker was started with. Secrets have empty values. Nil in earlier versions.
	Settings map[string]string `json:"settings,omitempty"`
	// Requests are those to the store, by kind, in the Seconds since the process began.
	Requests map[string]int64 `json:"requests,omitempty"`
	Seconds  int64            `json:"seconds,omitempty"`
}

// isNews says that a broker has told something since.
func (e *Entry) isNews(last *Entry) bool {
	return e.ID != last.ID || e.Process != last.Process || e.Beat != last.Beat || e.Epoch != last.Epoch || e.State != last.State
}

const entryPrefix = "b/"

func entryName(id int32) string { return fmt.Sprintf("%s%d", entryPrefix, id) }

func isEntryName(name string) bool {
	id, err := strconv.ParseInt(strings.TrimPrefix(name, entryPrefix), 10, 32)
	return err == nil && entryName(int32(id)) == name
}

const (
	// entriesMax is how many brokers there may be.
	entriesMax = 1000
	// entryBytesMax is how much of an entry is read. Another program's object of that name may have any size.
	entryBytesMax = 64 << 10
	// readsMax is how many entries are read at a time.
	readsMax = 16
)

// read returns an entry. It is empty if there is none, or none that this version understands: later ones only ever add fields.
func read(ctx context.Context, s objects.Store, name string) (e Entry, err error) {
	data, err := objects.Retrying(s).Get(ctx, name, 0, entryBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return e, nil
	}
	if err != nil {
		return e, fmt.Errorf("%s: %w", name, err)
	}
	if json.Unmarshal(data, &e) != nil || entryName(e.ID) != name {
		return Entry{}, nil
	}
	return e, nil
}

// Entries returns what all brokers tell.
func Entries(ctx context.Context, s objects.Store) ([]Entry, error) {
	names, err := objects.Find(ctx, s, entryPrefix, "", entriesMax, isEntryName)
	if err != nil {
		return nil, err
	}
	all, errs := make([]Entry, len(names)), make([]error, len(names))
	slots := make(chan struct{}, readsMax)
	var reads sync.WaitGroup
	for i, name := range names {
		slots <- struct{}{}
		reads.Go(func() {
			all[i], errs[i] = read(ctx, s, name)
			<-slots
		})
	}
	reads.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(e Entry) bool { return e.Format == 0 }), nil
}
