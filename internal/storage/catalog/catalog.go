// Package catalog owns what a broker knows about itself and its topics: cluster id, run number, topics with their ids
// and partitions, topic, broker and group configuration, and which producer ids are used up.
//
// All of it is durable in one change log (see changeLog) and changes in atomic steps with revisions. The package also
// holds the live partitions of every topic and puts changed settings in force. It must not know requests, error
// codes, connections, or how a partition stores its records.
//
// In a cluster, each broker also has a copy in memory, which follows the controller's catalog (see NewCopy).
package catalog

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/base/versions"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// Limits of a catalog.
const (
	// PartitionsPerRequestMax is Kafka's bound on what one request may create.
	PartitionsPerRequestMax = 10_000
	// PartitionsMax bounds the partitions of all topics. Each may also have a partition in a state topic.
	PartitionsMax = 200_000
	// partitionsHardMax is what a change log may say without being called corrupt.
	partitionsHardMax = 1 << 24
	// loadsMax is how many partitions are recovered at the same time: the rebuild of a lost store reads the disk
	// sequentially.
	loadsMax = 2
	// sharedLoadsMax is the same limit for a cluster's volume, where a recovery mostly waits for requests to the store.
	sharedLoadsMax = 256
)

// Options say where a catalog is and what it inherits from the process.
type Options struct {
	FS     disk.FS
	Dir    string
	NodeID int32
	// ClusterID is the id for a new directory that was not formatted with one. Zeros select a random id.
	ClusterID [16]byte
	// Static are the broker's configuration keys as the process was started with them.
	Static  []StaticConfig
	Metrics *metrics.Partitions
	Logger  *slog.Logger
	// OnBrokerConfig hears of every dynamic broker key, other than the defaults of topic keys, whose value in force
	// changed. It must not call the catalog. Nil: nobody listens.
	OnBrokerConfig func(name, value string)
	// Registered says whether a broker is one of those that share the data. Nil: there is one broker.
	Registered func(id int32) bool
	// OnTable receives the entries that Apply is about to change on a copy, each key at most once. Calls are serialized.
	// If it returns an error, it must have changed nothing, and Apply fails. It must not call the catalog. It may be nil.
	OnTable func(Table, []Entry) error
	// Share is the volume that the directory holds. The zero value means layout.Whole. See share.go.
	Share layout.Share
	// OnTopicDeleted is called when Apply has deleted a topic. It may be nil.
	OnTopicDeleted func(name string, id [16]byte)
	// OnRemoved is called when the result of Removed may have advanced. It must not block, or call the catalog. It may
	// be nil.
	OnRemoved func()
	// CheckFormat returns the reason why the catalog may not rise to a feature's format yet, or nil. It is called before
	// the first dead-letter topic, streams group or protected topic. It may wait, and may be nil.
	CheckFormat func(versions.Feature) error
	// CheckHold returns the reason why a broker could ignore HoldKey, or nil. It may wait, and may be nil.
	CheckHold func() error
	// RefreshPeers calls SetPeers before a topic is protected, or returns why it cannot. It may wait, and may be nil.
	RefreshPeers func() error
	// TrackEnd maintains the file EndName, and holds removal if the change log is short of it. A volume does not need it.
	// It also makes the settings of a single broker follow its directory; see ownsettings.go.
	TrackEnd bool
}

// Catalog is the one catalog of a data directory, or a copy of one. All methods are safe for concurrent use.
type Catalog struct {
	o         Options
	fresh     bool // the directory was empty: there is no run to be cleaned up after
	lost      bool // see MayLackTopics
	clusterID atomic.Pointer[[16]byte]
	history   history
	run       atomic.Int32
	static    map[string]StaticConfig
	committer committer
	marks     atomic.Pointer[[]pidstore.IssueMark]
	pidEnd    atomic.Int64
	brokers   atomic.Pointer[brokerConfigs]
	issued    atomic.Pointer[func() int64]
	loads     chan struct{}
	purging   sync.WaitGroup
	closing   atomic.Bool
	numFloor  uint64 // nothing below is given out by this process
	pidFloor  int64
	numbers   numbers
	former    formerTopics

	shareGroups atomic.Bool // see ShareGroupsEnabled
	hasImported atomic.Bool // see state.hasImported

	live struct {
		sync.RWMutex
		byName    map[string]*Topic
		byID      map[[16]byte]*Topic
		imports   map[[16]byte]*Topic // see Imports
		sources   map[string]string   // TableSources
		sorted    []*Topic            // by name, as they were before changed
		changed   map[string]struct{} // names of topics that are others than in sorted, or not in one of both
		deletions deletions
		shared    map[string]*partition.Settings // by overrides; emptied when broker configuration changes
		peers     []Peer                         // the other brokers; see SetPeers
		removals  []removal                      // their defaults at that call, where they differ from this broker's
		logs      *seglog.Store                  // nil before Attach
		producers *pidstore.Store
		unclean   bool
		attached  bool // the stored topics have their live partitions, so any further partition is new
	}

	groups struct {
		sync.RWMutex
		configs map[string]map[string]string // group -> key -> value, what was set on the group itself; nothing is changed in place
	}
}

// Topic is one topic at one moment. It is immutable: a change makes a new one.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions []*partition.Partition // nil before Attach; an element is nil if another volume has it
	Internal   bool
	Import     Import // zero unless the topic was copied from another cluster

	ranges    partitionRanges
	overrides map[string]string
	settings  *partition.Settings
	state     *Topic // nil if the topic has no state topic
}

// Number returns the internal number of a partition. The index must be in [0, PartitionCount()).
func (t *Topic) Number(index int32) uint64 {
	if index < 0 || index >= t.ranges.count() {
		panic(fmt.Sprintf("BUG: topic %s has no partition %d", t.Name, index))
	}
	r := t.ranges[sort.Search(len(t.ranges), func(i int) bool { return t.ranges[i].from > index })-1]
	return r.first + uint64(index-r.from)
}

// newCatalog returns a catalog without a state. The caller must call load.
func newCatalog(o Options) (*Catalog, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Share = cmp.Or(o.Share, layout.Whole)
	c := &Catalog{o: o, static: map[string]StaticConfig{}, loads: make(chan struct{}, loadsMax)}
	if disk.IsOrdered(o.FS) {
		c.loads = make(chan struct{}, sharedLoadsMax)
	}
	for _, s := range o.Static {
		c.static[s.Name] = s
	}
	return c, c.checkStatic()
}

// load sets the initial state and publishes it.
func (c *Catalog) load(s *state) {
	c.committer.write.staged = s
	c.storeClusterID(s.clusterID)
	c.run.Store(s.run)
	c.shareGroups.Store(s.shareGroups)
	c.hasImported.Store(s.hasImported)
	c.storeIDs(s)
	c.brokers.Store(c.brokerConfigsOf(s.brokers))
	c.groups.configs = maps.Clone(s.groups)
	c.buildLive(s)
}

// Open reads the catalog of a data directory, or creates one in an empty directory.
func Open(o Options) (*Catalog, error) {
	c, err := newCatalog(o)
	if err != nil {
		return nil, err
	}
	j, s, err := openChangeLog(o.FS, o.Dir)
	if errors.Is(err, fs.ErrNotExist) && c.o.Share == layout.Whole {
		j, s, err = c.create()
	}
	if err != nil {
		return nil, fmt.Errorf("open catalog: %w", err)
	}
	if err := c.adoptShare(j, s); err != nil {
		return nil, errors.Join(fmt.Errorf("open catalog: %w", err), j.close())
	}
	c.committer.write.log, c.committer.follows = j, c.isStoredCopy()
	c.committer.publish = func(t *tx) { c.publish(t.changes, c.revisionOf(j, t.state), t.encoded) }
	c.committer.compactFailed = func(err error) { c.o.Logger.Warn("failed to compact catalog.log; will retry", "err", err) }
	c.history.advance(c.revisionOf(j, s), nil)
	c.setFloors(s)
	c.load(s)
	if o.TrackEnd { // before any other step, which could hide that one is missing
		err = c.trackDirectory(j, s)
	}
	if err == nil {
		err = c.writeMetaProperties(s)
	}
	if err == nil {
		err = c.recoverStateTopics()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open catalog: %w", err), c.committer.close())
	}
	return c, nil
}

// create makes the change log of a new data directory.
func (c *Catalog) create() (*changeLog, *state, error) {
	if err := disk.MakeDir(c.o.FS, c.o.Dir); err != nil {
		return nil, nil, err
	}
	if err := CheckDirectory(c.o.FS, c.o.Dir); err != nil {
		return nil, nil, err
	}
	s := newState()
	s.clusterID, s.directoryID = c.storedClusterID(), newID()
	j, err := createChangeLog(c.o.FS, c.o.Dir, s)
	if err != nil {
		return nil, nil, err
	}
	c.fresh = true
	return j, s, nil
}

// CheckDirectory reads whether a catalog may be opened or made in a directory, and changes nothing: ErrForeignDirectory says that it holds
// something else, or data whose catalog is gone. One that does not exist is new.
func CheckDirectory(fsys disk.FS, dir string) error {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) || slices.Contains(names, LogName) {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range names {
		if !mayBeInNewDirectory(name) {
			return fmt.Errorf("%w: %s holds %s but no %s", ErrForeignDirectory, dir, name, LogName)
		}
	}
	return nil
}

// mayBeInNewDirectory says whether a name is no sign of somebody else's data, or of a catalog that was lost: what a first start
// leaves that did not get far, a directory that was formatted but never used, the root of a file system, hidden files.
func mayBeInNewDirectory(name string) bool {
	switch name {
	case logTempName, metaPropertiesName, "bootstrap.checkpoint", "lost+found":
		return true
	}
	return strings.HasPrefix(name, ".")
}

func (c *Catalog) buildLive(s *state) {
	c.live.byName = make(map[string]*Topic, len(s.topics))
	c.live.byID = make(map[[16]byte]*Topic, len(s.topics))
	c.live.imports, c.live.sources = map[[16]byte]*Topic{}, maps.Clone(s.tables[TableSources])
	c.live.changed = map[string]struct{}{}
	c.live.deletions.byID, c.live.deletions.byName = map[[16]byte]*deletion{}, map[string]*deletion{}
	c.live.shared = map[string]*partition.Settings{}
	build := func(t *topicState, overrides map[string]string) *Topic {
		live := c.newTopicLocked(t.name, t.id, t.ranges, overrides, t.imported)
		if t.hasState {
			c.extendStateLocked(live)
		}
		return live
	}
	for _, t := range s.topics {
		c.putLocked(build(t, t.configs))
	}
	for _, t := range s.deleting {
		c.live.deletions.add(build(t, nil), 0, c.Revision())
	}
}

func (c *Catalog) newTopicLocked(name string, id [16]byte, ranges partitionRanges, overrides map[string]string, imported Import) *Topic {
	t := &Topic{
		Name: name, ID: id, Internal: IsInternal(name), Import: imported,
		ranges:    slices.Clip(ranges), // the change log's state adds to its own
		overrides: overrides,
	}
	c.applyLocked(t)
	return t
}

func (c *Catalog) putLocked(t *Topic) {
	c.live.byName[t.Name], c.live.byID[t.ID] = t, t
	if t.Import.Record != "" {
		c.live.imports[t.ID] = t
	} else {
		delete(c.live.imports, t.ID)
	}
	c.changedLocked(t)
}

// changedNamesSlack limits by how many the names in live.changed may outnumber the topics. Without it, the names of
// deleted topics would accumulate in a catalog whose topics are never listed.
const changedNamesSlack = 4096

func (c *Catalog) changedLocked(t *Topic) { c.live.changed[t.Name] = struct{}{} }

// ClusterID returns the id of the cluster in Kafka's form of 22 characters, or "" for an empty copy.
func (c *Catalog) ClusterID() string {
	if id := *c.clusterID.Load(); id != [16]byte{} {
		return formatID(id)
	}
	return ""
}

func (c *Catalog) storeClusterID(id [16]byte) { c.clusterID.Store(&id) }

// Run returns the run number, from which leader epochs are derived; see Import.LeaderEpoch.
func (c *Catalog) Run() int32 { return c.run.Load() }

// IsNew says that the catalog was made by this process: nobody has run on the directory before.
func (c *Catalog) IsNew() bool { return c.fresh }

// BeginRun raises the run number, durably, if the last run did not stop cleanly. The first run is number 0.
//
// On a cluster's volume it also raises the number after a clean stop. The leader may be another broker then, and a
// client can tell which of two Metadata responses is newer only by the leader epoch. After a restore, the number
// jumps; see MarkRestored.
func (c *Catalog) BeginRun(clean bool) error {
	if restored, err := c.beginRestoredRun(); restored || err != nil {
		return err
	}
	if c.fresh || clean && !disk.IsOrdered(c.o.FS) {
		return nil
	}
	return c.committer.proposeLocal(func(t *tx) error {
		t.add(change{kind: kindRun, count: t.run + 1})
		return nil
	})
}

// Topic finds a topic by name.
func (c *Catalog) Topic(name string) (*Topic, bool) {
	c.live.RLock()
	defer c.live.RUnlock()
	t, found := c.live.byName[name]
	return t, found
}

// TopicByID finds a topic by its id.
func (c *Catalog) TopicByID(id [16]byte) (*Topic, bool) {
	c.live.RLock()
	defer c.live.RUnlock()
	t, found := c.live.byID[id]
	return t, found
}

// Topics returns all topics by name, without state topics. The slice is shared and must not be changed.
func (c *Catalog) Topics() []*Topic {
	c.live.RLock()
	sorted, stale := c.live.sorted, len(c.live.changed) > 0
	c.live.RUnlock()
	if !stale {
		return sorted
	}
	c.live.Lock()
	defer c.live.Unlock()
	c.sortLocked()
	return c.live.sorted
}

// sortLocked makes the list of topics anew. It only sorts what has changed: others ask for the list after every change.
func (c *Catalog) sortLocked() {
	all, old := make([]*Topic, 0, len(c.live.byName)), c.live.sorted
	for _, name := range slices.Sorted(maps.Keys(c.live.changed)) {
		at, found := slices.BinarySearchFunc(old, name, func(t *Topic, name string) int { return strings.Compare(t.Name, name) })
		all = append(all, old[:at]...)
		if old = old[at:]; found {
			old = old[1:]
		}
		if t := c.live.byName[name]; t != nil {
			all = append(all, t)
		}
	}
	c.live.sorted = append(all, old...)
	clear(c.live.changed)
}

// Partition finds a partition.
func (c *Catalog) Partition(name string, index int32) (*partition.Partition, error) {
	t, found := c.Topic(name)
	if !found || index < 0 || int(index) >= len(t.Partitions) {
		return nil, ErrUnknownTopic
	}
	if t.Partitions[index] == nil {
		return nil, ErrOtherVolume
	}
	return t.Partitions[index], nil
}

// Compact rewrites the change log as a snapshot. It is done on its own when the change log has grown.
func (c *Catalog) Compact() error { return c.committer.compact() }

// Close waits for deletions under way, or leaves them to the next start, and closes the change log. The log store and
// the producer store must still be open.
func (c *Catalog) Close() error {
	c.live.Lock()
	c.closing.Store(true)
	c.live.Unlock()
	c.purging.Wait()
	return c.committer.close()
}

// newID returns a random UUID, version 4, that Kafka does not reserve and whose text does not begin with a dash.
func newID() (id [16]byte) {
	for {
		rand.Read(id[:])
		id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
		if formatID(id)[0] != '-' {
			return id
		}
	}
}

// formatID is Kafka's text of a UUID.
func formatID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func parseID(s string) (id [16]byte, ok bool) {
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) != len(id) {
		return id, false
	}
	copy(id[:], b)
	return id, id != [16]byte{}
}
