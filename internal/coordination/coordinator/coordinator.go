// Package coordinator hosts consumer groups: it loads them, gives their state machines one request at a time, appends their records to
// __consumer_offsets, parks each answer until what it says is durable, and owns the timers and the committed offsets.
//
// A shard is one partition of __consumer_offsets and everything that hashes to it. Its log is the truth; the cold store is the
// compacted view of it: for every record key the latest value, together with the offset up to which that holds, in one batch. So a
// start reads only the log's tail behind that offset, and groups without members cost no lasting memory: they are made from the cold store
// when a request names them and forgotten when what they brought about is in the cold store.
//
// Groups do not share the cold store of producers. The two have different owners, budgets and flush rules, no batch
// spans both, and a corrupt one can be discarded alone.
//
// The package must not know sockets, request handlers, how a group decides, or how topics are kept.
//
// Invariants:
//
//  1. All that happens to a shard happens under its mutex. A group's state, and the order of the log, is the order of steps.
//  2. An answer leaves after the records of its step, and those of the group's steps before it, are durable in the log and applied to
//     the cold store. So whoever got an answer finds what it says in the cold store.
//  3. The cold store gets records in the order of the log, and never one that is not durable in the log.
//  4. A group whose append failed is ahead of its log. It is abandoned, and made again from the cold store when what it had appended
//     before is applied. No step affects two groups, so the rest of the shard need not be reloaded.
//  5. A change to the states of a share group is sent only after its record is durable, and until its success is
//     recorded. The group remains in memory until then, and is loaded at startup.
package coordinator

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/coordination/group"
	"ottla/internal/coordination/statelog"
	"ottla/internal/storage/partition"
)

// Topic is the name of the internal topic that holds groups and committed offsets.
const Topic = "__consumer_offsets"

// Defaults of Limits.
const (
	LiveGroupsMaxDefault     = 50_000
	LiveMembersMaxDefault    = 100_000
	MemberBytesMaxDefault    = 128 << 20
	ParkedCallsMaxDefault    = 200_000
	PendingBytesMaxDefault   = 64 << 20
	ChangingGroupsMaxDefault = 5000
	RecentBytesMaxDefault    = 2 << 20
)

// RetentionCheckMillisDefault is OffsetsConfig.RetentionCheckMillis where that is 0.
const RetentionCheckMillisDefault = 600_000

// groupIDBytesMax is the longest name that a record can hold.
const groupIDBytesMax = 1<<15 - 1

// Limits bound what the coordinator keeps in memory; a zero field means its default.
type Limits struct {
	// LiveGroupsMax is how many groups are in memory: those with members, parked calls or records not yet applied. Above it a
	// request for a group that is not is answered COORDINATOR_NOT_AVAILABLE.
	LiveGroupsMax int
	// LiveMembersMax is how many members all groups have together. Above it who wants to become a member is answered
	// GROUP_MAX_SIZE_REACHED.
	LiveMembersMax int
	// MemberBytesMax is how many bytes all members have told together: ids, metadata, assignments (group.Group.Bytes). Above it who
	// wants to become a member, or as one to say more than before, is answered GROUP_MAX_SIZE_REACHED, and a leader that assigns more
	// than before COORDINATOR_NOT_AVAILABLE, upon which it joins again. What is handled at the same moment, one request of each
	// shard, may exceed it; so may what a load finds in the log. A group whose partitions or tasks would exceed it keeps
	// those that it has (group.Budget). They keep no member out, so both together can reach twice the limit.
	MemberBytesMax int64
	// ParkedCallsMax is how many requests wait for an answer. Above it others are answered COORDINATOR_LOAD_IN_PROGRESS.
	ParkedCallsMax int
	// PendingBytesMax is how many bytes of records wait to be durable and applied. Above it what would append more is answered
	// COORDINATOR_LOAD_IN_PROGRESS.
	PendingBytesMax int64
	// ChangingGroupsMax limits the share groups with pending changes, so that an unavailable volume cannot exhaust
	// LiveGroupsMax. Above it, further share groups without members get COORDINATOR_LOAD_IN_PROGRESS.
	ChangingGroupsMax int
	// RecentBytesMax limits the copies of groups without members that commit. Above it, a commit reads the cold store.
	RecentBytesMax int64
}

// OffsetsConfig is what an operator may set about committed offsets.
type OffsetsConfig struct {
	RetentionMillis      int64 // offsets.retention.minutes
	RetentionCheckMillis int64 // offsets.retention.check.interval.ms
	MetadataBytesMax     int32 // offset.metadata.max.bytes, of one offset; Kafka counts UTF-16 units
	// KeepMillis, if set, returns the retention that the other brokers of a cluster require. The longer one applies.
	// math.MaxInt64 also keeps the offsets that have their own expiry time.
	KeepMillis func() int64
	// Rewound is when the data last went back to an earlier state, or zero. The commits since that state are lost, so
	// the age of an offset does not show that its group is idle, and counts from this time at the earliest.
	Rewound time.Time
	// Restored is like Rewound, but omits the failovers of a database, after which groups are at most moments behind.
	// Older offsets are inherited; see inherited.go.
	Restored time.Time
}

// Options configure a Coordinator. OnOffline, CopyOf, Shares, Streams, Limits and Logger are optional.
type Options struct {
	// OnOffline, if set, receives the error that takes the coordinator offline, instead of the log. It must not block.
	OnOffline func(error)
	// NewExpiryObserver, if set, is called at the start of each sweep for expired offsets.
	NewExpiryObserver func() ExpiryObserver

	statelog.Topic
	// Topics is the cluster's topics as they are now; the value is used for one step.
	Topics func() group.Topics
	// CopyOf returns the current state of a topic's copy from another cluster.
	CopyOf func(topic string) TopicCopy
	// NewLogStarts returns the LogStarts for one request or sweep. mayLoad lets it wait for partitions to load. It is
	// required with CopyOf or Offsets.Restored.
	NewLogStarts func(mayLoad bool) LogStarts
	// Config is what is in force for a group now. It is asked with every request, and so has to be cheap.
	Config  func(groupID string) *group.Config
	Shares  ShareStates   // nil if share groups are not offered
	Streams StreamsFormat // nil if streams groups are not offered
	Limits  Limits
	Offsets OffsetsConfig
	Metrics *metrics.Groups
	Logger  *slog.Logger // nil: nothing is logged
}

// Coordinator hosts all groups. It is safe for concurrent use.
//
// Lock order: shard.mu, then the locks of host, queue, alarm, recent and changes, under which nothing else is taken.
type Coordinator struct {
	o      Options
	log    *slog.Logger
	usage  usage
	recent recentGroups

	calls      atomic.Uint64 // the last call number given
	applied    atomic.Uint64 // see Changes
	loaded     chan struct{} // see Loaded
	lastCommit atomic.Int64  // in microseconds since 1970; see linger
	host       *statelog.Host[*shard]
	queue      *queue
	alarm      *alarm
	deleted    *deletedTopics
	changes    *changeSender

	offline  atomic.Bool
	ctx      context.Context // ends when the coordinator closes
	cancel   context.CancelFunc
	stopOnce sync.Once
	running  sync.WaitGroup // but the queue, which ends last

	startWaits startWaits
}

// New returns a coordinator that answers nothing but COORDINATOR_NOT_AVAILABLE until Start.
func New(o Options) *Coordinator {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.CopyOf == nil {
		o.CopyOf = func(string) TopicCopy { return TopicCopy{} }
	}
	o.Limits.setDefaults()
	if o.Offsets.RetentionCheckMillis <= 0 {
		o.Offsets.RetentionCheckMillis = RetentionCheckMillisDefault
	}
	c := &Coordinator{o: o, log: o.Logger, loaded: make(chan struct{})}
	c.usage.metrics, c.usage.log = o.Metrics, o.Logger
	c.recent.bytesMax = o.Limits.RecentBytesMax
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.queue = newQueue(c)
	c.alarm = newAlarm(c)
	c.host = statelog.NewHost(statelog.HostOptions[*shard]{
		Topic: o.Topic, What: "consumer groups", New: func() *shard { return newShard(c) },
		Load: c.load, Lost: (*shard).lostLocked, LoadErrors: o.Metrics.LoadErrors, Logger: o.Logger,
	})
	c.changes = newChangeSender(c)
	c.deleted = newDeletedTopics()
	c.offline.Store(true)
	return c
}

func (l *Limits) setDefaults() {
	if l.LiveGroupsMax <= 0 {
		l.LiveGroupsMax = LiveGroupsMaxDefault
	}
	if l.LiveMembersMax <= 0 {
		l.LiveMembersMax = LiveMembersMaxDefault
	}
	if l.MemberBytesMax <= 0 {
		l.MemberBytesMax = MemberBytesMaxDefault
	}
	if l.ParkedCallsMax <= 0 {
		l.ParkedCallsMax = ParkedCallsMaxDefault
	}
	if l.ChangingGroupsMax <= 0 {
		l.ChangingGroupsMax = ChangingGroupsMaxDefault
	}
	if l.RecentBytesMax <= 0 {
		l.RecentBytesMax = RecentBytesMaxDefault
	}
	if l.PendingBytesMax <= 0 {
		l.PendingBytesMax = PendingBytesMaxDefault
	}
}

// Start begins to answer. What is in the log is loaded in the background.
func (c *Coordinator) Start() {
	c.offline.Store(false)
	go c.queue.Run()
	for _, task := range []func(){c.alarm.run, c.loadAll, c.expireLoop, c.deleteLoop, c.flushLoop, c.sweepRecentLoop} {
		c.running.Go(task)
	}
	c.running.Go(c.raiseLoop)
}

func (c *Coordinator) loadAll() {
	c.host.EnterAll(c.ctx)
	close(c.loaded)
}

// Close answers everything that waits with COORDINATOR_NOT_AVAILABLE, but for what is durable soon, and ends the background work.
// The log must still be open, so that what was appended becomes durable; the cold store is closed by its owner afterwards. It is
// called once, after Start.
func (c *Coordinator) Close() {
	c.stopOnce.Do(func() {
		c.offline.Store(true)
		c.cancel()
		c.host.Close()
		c.running.Wait()
		c.changes.close()
		c.abandonAll(codeNotAvailable)
		c.queue.Close()
	})
}

// SetOffline has everything answered with COORDINATOR_NOT_AVAILABLE from now on: the data directory takes no more. It waits for
// nothing.
func (c *Coordinator) SetOffline(err error) {
	if !c.offline.Swap(true) {
		if c.o.OnOffline != nil {
			c.o.OnOffline(err)
		} else {
			c.log.Error("consumer groups are offline until a restart", "error", err)
		}
		c.alarm.ring() // which abandons all
	}
}

// newTopicWait bounds how long EnsureTopic waits until a new topic serves.
const newTopicWait = 5 * time.Second

// EnsureTopic makes __consumer_offsets if it does not exist, and waits a little until groups can use it: clients that do not expect
// to be told to try again are many. It waits for the disk.
func (c *Coordinator) EnsureTopic() error {
	if c.o.Partitions() > 0 {
		return nil
	}
	if err := c.o.EnsureTopic(); err != nil {
		return err
	}
	c.TopicCreated()
	return nil
}

// TopicCreated loads this volume's shards of a new __consumer_offsets, for at most newTopicWait. Otherwise the first
// request to each shard would have to be retried.
func (c *Coordinator) TopicCreated() {
	ctx, cancel := context.WithTimeout(c.ctx, newTopicWait)
	defer cancel()
	c.host.EnterAll(ctx)
}

// PartitionFor is the partition of __consumer_offsets that holds a group; -1 while the topic does not exist.
func (c *Coordinator) PartitionFor(groupID string) int32 {
	if n := c.o.Partitions(); n > 0 {
		return partition.ForName(groupID, n)
	}
	return -1
}

// topicChanged has every shard look whether its partition is still there: nobody else tells those that wait in it. It takes no lock.
func (c *Coordinator) topicChanged() {
	c.alarm.check.Store(true)
	c.alarm.ring()
}

// shard returns the shard of a group, or nil if the topic does not exist or the shard is in another volume.
func (c *Coordinator) shard(id string) *shard {
	s, found := c.host.For(id)
	if !found {
		c.topicChanged()
	}
	return s
}

// warn logs what went wrong. How often is limited where the whole log is.
func (c *Coordinator) warn(message string, args ...any) { c.log.Warn(message, args...) }

// abandonAll gives up all groups of all shards.
func (c *Coordinator) abandonAll(code int16) {
	for _, s := range c.host.Seen() {
		s.mu.Lock()
		s.abandonLocked(code)
		s.mu.Unlock()
	}
}
