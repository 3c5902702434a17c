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
	"time"

	"ottla/internal/base/fanout"
	"ottla/internal/cluster/objects"
	"ottla/internal/storage/layout"
)

// formatVersion is the format version of the brokers' status entries and of the identity file.
const formatVersion = 1

// State is the current role of a broker in the cluster.
type State string

// The states of a broker. The values are stored in the object store and must not change.
const (
	StandsBy  State = "stands by"
	TakesOver State = "takes over"
	Serves    State = "serves"
	Stops     State = "stops"
	Left      State = "left" // the broker has released the volume or has stopped, so any broker may take over
)

// Entry is the status that a broker publishes in the object store with every heartbeat.
type Entry struct {
	Format  int    `json:"format"`
	ID      int32  `json:"id"`
	Process uint64 `json:"process"` // a random number that identifies the process
	Beat    uint64 `json:"beat"`    // incremented with every heartbeat
	State   State  `json:"state"`
	Epoch   int32  `json:"epoch,omitempty"` // the last epoch in which the broker owned the volume
	Version string `json:"version,omitempty"`
	// Formats is the highest level of the store that the broker supports, and Level the one that it runs at. Earlier
	// versions omit both, which means 1.
	Formats int `json:"formats,omitempty"`
	Level   int `json:"level,omitempty"`
	// Splits is set if the broker supports several volumes. Volumes are those that it serves.
	Splits  bool          `json:"splits,omitempty"`
	Volumes []VolumeEntry `json:"volumes,omitempty"`
	// Copies is set if the broker supports topics that are copied from another cluster.
	Copies bool `json:"copies,omitempty"`
	// Resumes is set if the broker can raise the leader epochs of such a topic.
	Resumes bool `json:"resumes,omitempty"`
	// CatalogFormat is the highest format version of the catalog that the broker reads. Versions before 4 omit it.
	CatalogFormat uint32 `json:"catalog_format,omitempty"`
	// Address is the host and port for connections from other brokers. It is open for the lifetime of the process.
	Address   string            `json:"address,omitempty"`
	Listeners map[string]string `json:"listeners,omitempty"` // advertised addresses, keyed by listener name
	Rack      string            `json:"rack,omitempty"`
	// Settings is the configuration that the broker was started with. Secrets have empty values. Earlier versions leave
	// it nil.
	Settings map[string]string `json:"settings,omitempty"`
	// Requests counts the process's requests to the store, by kind. Seconds is its uptime.
	Requests map[string]int64 `json:"requests,omitempty"`
	Seconds  int64            `json:"seconds,omitempty"`
	// Millis is the uptime in milliseconds, for rates between two heartbeats. Earlier versions omit it.
	Millis int64 `json:"millis,omitempty"`
	// Fitness is nil in versions that neither judge the fitness of brokers nor respect the retention of other brokers.
	Fitness *Fitness `json:"fitness,omitempty"`
	// Erasure is nil in versions that do not erase deleted records within a deadline.
	Erasure *Erasure `json:"erasure,omitempty"`
	// Database is nil unless the broker has the setting store.log.
	Database *Database `json:"database,omitempty"`
	// Rows has the last row that the broker has committed to each volume. A row remains after the broker has lost the
	// volume or has restarted, because the next owner may have yet to compare it with the database.
	Rows Rows `json:"rows,omitempty"`
	// Servers lasts as long as Rows. Versions before 0.8 omit it.
	Servers Servers `json:"servers,omitempty"`
	// Bucket is nil for a directory, and for versions before 0.8.
	Bucket *Bucket `json:"bucket,omitempty"`
	// Only the controller sets the following fields. Unfit has the reason for each broker that should have no volumes.
	// Differences is like layout.Layout.Differences.
	Unfit       map[int32]string `json:"unfit,omitempty"`
	Differences []string         `json:"differences,omitempty"`
}

// Fitness is a broker's own assessment of whether it can serve a volume.
type Fitness struct {
	Problem string `json:"problem,omitempty"` // why it cannot, or empty
	// Stuck is the directory of the store in which the broker fails to create objects, or StuckInDatabase, if that is
	// the problem.
	Stuck string `json:"stuck,omitempty"`
	// TooLarge replaces Stuck until the broker has failed to create an empty object there too. Earlier versions would
	// otherwise fence it after an empty probe.
	TooLarge string `json:"too_large,omitempty"`
	// StuckBytes is the size of the largest object that it fails to create, and StuckTotal that of all. Earlier
	// versions omit both.
	StuckBytes int64 `json:"stuck_bytes,omitempty"`
	StuckTotal int64 `json:"stuck_total,omitempty"`
}

// StuckIn returns Stuck or TooLarge.
func (f Fitness) StuckIn() string { return cmp.Or(f.Stuck, f.TooLarge) }

// stuck returns the writes that keep failing. It is zero if there are none, or if f is nil.
func (f *Fitness) stuck() objects.Stuck {
	if f == nil {
		return objects.Stuck{}
	}
	return objects.Stuck{Dir: f.StuckIn(), Bytes: f.StuckBytes, Total: f.StuckTotal}
}

// Erasure is a broker's promise for the volumes of Entry.Shares.
type Erasure struct {
	Before      time.Time `json:"before,omitzero"` // all records that were removed before it are gone; zero if unknown
	LimitMillis int64     `json:"limit_ms"`        // the age that Before may reach
	Problem     string    `json:"problem,omitempty"`
}

// Shares returns the shares of the volumes that the broker serves.
func (e *Entry) Shares() (shares []layout.Share) {
	if !e.Splits && e.State == Serves {
		return []layout.Share{layout.Whole}
	}
	for _, v := range e.Volumes {
		shares = append(shares, v.Share)
	}
	return shares
}

// claimsVolume reports whether the broker is taking over, serving or releasing volume 0, according to its entry.
func (e *Entry) claimsVolume() bool { return e.State != StandsBy && e.State != Left }

// changedSince reports whether e and the previously read entry come from different heartbeats.
func (e *Entry) changedSince(last *Entry) bool {
	return e.ID != last.ID || e.Process != last.Process || e.Beat != last.Beat || e.Epoch != last.Epoch ||
		e.State != last.State
}

const entryPrefix = "b/"

func entryName(id int32) string { return fmt.Sprintf("%s%d", entryPrefix, id) }

// entryID returns the id in the name of a status entry.
func entryID(name string) int32 {
	id, _ := strconv.ParseInt(strings.TrimPrefix(name, entryPrefix), 10, 32) // isEntryName detects a failure
	return int32(id)
}

func isEntryName(name string) bool { return entryName(entryID(name)) == name }

const (
	// entriesMax is the maximum number of brokers in a cluster.
	entriesMax = 1000
	// entryBytesMax is the maximum number of bytes read from a broker's status object. Another program's object of the
	// same name may have any size. A broker that serves all volumes needs up to 76 KiB to describe them.
	entryBytesMax = 128 << 10
	// readsMax is the maximum number of status entries that are read concurrently.
	readsMax = 16
)

// read returns the status entry in the named object, or a zero Entry if the object is missing or invalid.
func read(ctx context.Context, s objects.Store, name string) (Entry, error) {
	e, err := readExisting(ctx, s, name)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && e.Format == 0) {
		return Entry{}, nil
	}
	return e, err
}

// readExisting returns the status entry in the named object. If that is invalid, the result has only the id. It can
// read entries written by later versions of Ottla, because those only add fields.
func readExisting(ctx context.Context, s objects.Store, name string) (e Entry, err error) {
	data, err := objects.Retrying(s).Get(ctx, name, 0, entryBytesMax)
	if err != nil {
		return e, fmt.Errorf("%s: %w", name, err)
	}
	if json.Unmarshal(data, &e) != nil || entryName(e.ID) != name || e.Format == 0 {
		return Entry{ID: entryID(name)}, nil
	}
	return e, nil
}

// Entries returns the valid status entries of all brokers.
func Entries(ctx context.Context, s objects.Store) ([]Entry, error) {
	all, err := readEntries(ctx, s)
	return slices.DeleteFunc(all, func(e Entry) bool { return e.Format == 0 }), err
}

// readEntries is like Entries, but includes invalid ones, as readExisting returns them.
func readEntries(ctx context.Context, s objects.Store) ([]Entry, error) {
	names, err := objects.Find(ctx, s, entryPrefix, "", entriesMax, isEntryName)
	if err != nil {
		return nil, err
	}
	all := make([]Entry, len(names))
	errs := fanout.All(len(names), readsMax, func(i int) (err error) {
		all[i], err = readExisting(ctx, s, names[i])
		return err
	})
	var found []Entry
	for i, err := range errs {
		if err == nil {
			found = append(found, all[i])
		} else if !errors.Is(err, fs.ErrNotExist) { // An entry may have been deleted since the listing.
			return nil, err
		}
	}
	return found, nil
}
