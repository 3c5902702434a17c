package broker

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
)

// Fetch, versions 4 to 18.
//
// Topics come by id from version 13 (KIP-516), by name before. Sessions from version
// 7 (KIP-227, 01_fetch_session.go). The broker fills the answer in the order of
// the partitions, up to max_bytes and its own fetch.max.bytes, whole batches only;
// the first batch of the first partition that has any is sent whatever its size, so
// that a consumer always gets on (KIP-74). An answer waits until min_bytes are
// there, a partition is read from an older segment, an error turns up or max_wait_ms has passed (01_fetch_wait.go).
// Partitions that cannot be found do not end the wait, as in Kafka (KafkaApis
// keeps them apart as "erroneous"): a consumer of a deleted topic would spin otherwise.
//
// Consumers see below the committed end; those with READ_COMMITTED below the last stable offset, with a list of the aborted
// transactions in what they get, whose records they leave out. Kafka's list may have more, by how far its indexes look.
//
// A leader epoch other than the one in force is fenced (KIP-320), and a last fetched
// epoch that diverges from the log is answered as in KIP-595. Version 16 and
// later name the current leader (KIP-951).
//
// Skipped: other brokers. A fetch of a replica is answered with NOT_LEADER_OR_FOLLOWER
// for each partition, as Kafka does to a broker that is none of a partition's replicas
// (Partition.getReplica); the preferred read replica is always -1 (KIP-392).
//
// Rights: READ on each topic, of a replica CLUSTER_ACTION on the cluster. They are asked for with each request of a session.

const (
	fetchSessionMin = 7
	fetchZstdMin    = 10 // KIP-110
	fetchFlexibleV  = 12
	fetchTopicIDMin = 13
	fetchStateMin   = 15 // KIP-903
	fetchLeaderMin  = 16 // KIP-951
	// fetchStorageErrorMin is the first version whose clients know KAFKA_STORAGE_ERROR
	// (KafkaApis.maybeDownConvertStorageError).
	fetchStorageErrorMin = 6
	isolationCommitted   = 1
)

// fetchWant is what a request asks of one partition.
type fetchWant struct {
	offset      int64
	bytesMax    int32
	leaderEpoch int32
	lastEpoch   int32
}

func wantOf(p *kmsg.FetchRequestTopicPartition) fetchWant {
	return fetchWant{offset: p.FetchOffset, bytesMax: p.PartitionMaxBytes, leaderEpoch: p.CurrentLeaderEpoch, lastEpoch: p.LastFetchedEpoch}
}

// fetchPart is one partition of one fetch.
type fetchPart struct {
	key  fetchKey
	want fetchWant

	p            *partition.Partition // nil: not found, and code says why
	home         *openHome            // of p
	resolvedName string

	code                int16
	leader              *leaderHint // for an error that names the leader; may be nil
	highWater, logStart int64
	stable              int64 // the last stable offset
	data                []byte
	span                *seglog.Span       // in place of data, if the records are sent from their file
	aborted             []pidstore.Aborted // with data in the answer
	diverges            bool
	divergingEpoch      int32
	divergingEnd        int64
	omit                bool // from the answer

	next     int64 // offset behind what was counted
	readable int64 // bytes counted for min_bytes
}

// size returns the bytes of records in the response.
func (p *fetchPart) size() int64 {
	if p.span != nil {
		return p.span.Len()
	}
	return int64(len(p.data))
}

// fetch is one fetch request, its reply and its answer.
type fetch struct {
	b             *Broker
	version       int16
	session       *wire.Session
	visit         *visit
	holdsHomes    bool // Release also releases the visit, because the response is sent from files
	readCommitted bool // isolation level
	bytesMin      int64
	bytesMax      int64
	deadline      time.Time
	use           sessionUse
	sessionID     int32
	parts         []fetchPart
	failed        bool        // a partition that exists cannot be read
	backlog       bool        // see hasBacklog
	acquired      int64       // of the budget of answers
	throttle      int32       // milliseconds
	quota         *fetchQuota // nil if the client has none
	withheld      bool        // the client is over its quota, and gets no records
	cold          coldReads
}

func (b *Broker) handleFetch(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.FetchRequest)
	now := time.Now()
	quota, bytesMax := b.fetchQuota(r, int64(min(req.MaxBytes, b.o.Limits.FetchBytesMax)))
	f := &fetch{
		b:             b,
		version:       r.Version,
		session:       r.Session,
		visit:         visitOf(r),
		readCommitted: req.IsolationLevel == isolationCommitted,
		bytesMax:      bytesMax,
		bytesMin:      min(int64(req.MinBytes), bytesMax),
		quota:         quota,
		deadline:      now.Add(time.Duration(req.MaxWaitMillis) * time.Millisecond),
	}
	f.use, f.parts = b.sessions.open(req, growParts(nil, requestedParts(req)), now)
	replica := req.ReplicaID
	if r.Version >= fetchStateMin {
		replica = req.ReplicaState.ID
	}
	f.resolve(r, replica)
	f.promptRefresh(req, now)
	return f
}

func requestedParts(req *kmsg.FetchRequest) int {
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	return n
}

// resolve finds the partitions that a fetch names. Those of one topic mostly come
// one after the other: it is looked up once.
func (f *fetch) resolve(r *wire.Request, replica int32) {
	var ref topicRef
	for i := range f.parts {
		part := &f.parts[i]
		part.highWater, part.stable, part.logStart = -1, -1, -1
		if i == 0 || part.key.id != f.parts[i-1].key.id || part.key.topic != f.parts[i-1].key.topic {
			ref = f.topic(r, replica, &part.key)
		}
		p, home, code := f.b.livePartition(r, &ref, part.key.index)
		if ref.t != nil {
			part.resolvedName = ref.t.Name
		}
		switch part.code = code; {
		case code == codeUnknownTopicID:
			part.code = f.unknownTopic(part)
		case code == codeNotLeaderOrFollower:
			f.failed, part.leader = true, f.b.hintElsewhere(f.session, ref.t, part.key.index)
		case code != codeNone:
		case replica >= 0 || isRelayed(r):
			part.code, part.leader = codeNotLeaderOrFollower, f.b.hintHere(f.session, p.LeaderEpoch())
		default:
			part.p, part.home = p, home
		}
	}
}

// topic looks up a topic, and checks that the client may fetch from it.
func (f *fetch) topic(r *wire.Request, replica int32, key *fetchKey) topicRef {
	switch byID := f.version >= fetchTopicIDMin; {
	case replica < 0:
		return f.b.topicFor(r, opRead, byID, key.topic, key.id)
	case f.b.mayCluster(r, opClusterAction):
		return f.b.findTopic(r, byID, key.topic, key.id)
	}
	return topicRef{code: codeTopicAuthorizationFailed}
}

// unknownTopic returns the code for an unknown topic id. It differs if the fetch session has seen the topic, which was
// then deleted, and possibly created again under the same name.
func (f *fetch) unknownTopic(part *fetchPart) int16 {
	if part.resolvedName == "" {
		return codeUnknownTopicID
	}
	if _, again := f.b.o.Catalog.Topic(part.resolvedName); again {
		return codeInconsistentTopicID
	}
	return codeUnknownTopicOrPartition
}

// Wait implements wire.Reply.
func (f *fetch) Wait(ctx context.Context) (wire.Response, error) {
	if f.use.code != codeNone {
		f.parts = nil
		return f, nil
	}
	load := loadBound{parent: ctx}
	defer load.end()
	f.cold.Context = ctx
	f.charge()
	if f.bytesMin <= 0 || !f.deadline.After(time.Now()) {
		f.catchUp(&load)
	}
	if err := f.readAll(&load); err != nil {
		return nil, err
	}
	if !f.enough() {
		f.releaseRecords()
		f.await(&load)
		if err := context.Cause(ctx); err != nil {
			return nil, err
		}
		if err := f.readAll(&load); err != nil {
			return nil, err
		}
	}
	f.charge()
	f.sessionID, f.use.code = f.b.sessions.close(f.use, f.parts, f.version >= fetchTopicIDMin, time.Now())
	if f.use.code != codeNone {
		f.releaseRecords()
		f.parts = nil
	}
	f.countFetched()
	return f, nil
}

// countFetched counts the records of the final response. A fetch may read more than once, and drop the result.
func (f *fetch) countFetched() {
	for i := range f.parts {
		part := &f.parts[i]
		if part.size() > 0 {
			part.p.CountFetched(part.size(), max(part.next-part.want.offset, 0))
		}
	}
}

// readAll reads what every partition has, up to the limits of the request.
func (f *fetch) readAll(load *loadBound) error {
	defer f.cold.end()
	left, first := f.bytesMax, true
	for i := range f.parts {
		part := &f.parts[i]
		if part.p == nil {
			continue
		}
		f.cold.rest, f.cold.left = f.parts[i:], left
		if err := f.read(load, part, left, first); err != nil {
			f.releaseRecords()
			return err
		}
		if n := part.size(); n > 0 {
			first = false
			left = max(left-n, 0)
		}
	}
	return nil
}

// read makes the checks of Kafka's Partition.readRecords, in its order, and reads.
// The error ends the request; what is wrong with the partition goes into part.code.
func (f *fetch) read(load *loadBound, part *fetchPart, left int64, first bool) error {
	part.data, part.aborted, part.readable, part.code, part.diverges = nil, nil, 0, codeNone, false
	part.next = part.want.offset
	if part.home.removed.Load() {
		f.fail(part, codeNotLeaderOrFollower)
		part.p, part.home, part.leader = nil, nil, nil
		return nil
	}
	if code := checkLeaderEpoch(part.p, part.want.leaderEpoch); code != codeNone {
		f.fail(part, code)
		return nil
	}
	ctx := load.of(part.p)
	s, err := part.p.State(ctx)
	if err != nil {
		f.fail(part, f.b.code("fetch from "+part.p.Dir(), err))
		return nil
	}
	if part.want.lastEpoch >= 0 {
		if done := f.checkDivergence(ctx, part, s); done {
			return nil
		}
	}
	switch {
	case part.want.offset < s.LogStart || part.want.offset > s.End && !part.p.Settings().ReadOnly: // see readonly.go
		f.fail(part, codeOffsetOutOfRange)
		return nil
	case f.version < fetchZstdMin && part.p.Settings().Rules.CompressionType == "zstd":
		f.fail(part, codeUnsupportedCompression)
		return nil
	}
	part.highWater, part.stable, part.logStart = s.HighWatermark, s.Stable, s.LogStart
	if f.withheld || part.want.offset >= f.end(s) {
		return nil
	}
	f.backlog = f.backlog || f.hasBacklog(part, s)
	return f.readRecords(load.of(part.p), part, f.end(s), left, first) // it is loaded now: the wait for memory has no bound
}

// readRecords reads what is known to be there, up to end, within the budget of answers.
func (f *fetch) readRecords(ctx context.Context, part *fetchPart, end, left int64, first bool) error {
	bytesMax := min(int64(max(part.want.bytesMax, 0)), left)
	got, err := f.acquire(ctx, bytesMax, first)
	if err != nil {
		return err
	}
	if got < bytesMax {
		bytesMax = 0 // no memory for it now: the next request gets it
	}
	if bytesMax == 0 && !first {
		part.readable = max(int64(part.want.bytesMax), 1)
		return nil
	}
	if f.locate(ctx, part, bytesMax, end) {
		return nil
	}
	if part.p.Loaded() { // Otherwise ctx bounds the load.
		ctx = &f.cold
	}
	r, aborted, err := f.readPartition(ctx, part, fetchBuffers.get(bytesMax), part.want.offset, int(bytesMax), first)
	r.Data = fetchBuffers.fit(r.Data)
	f.giveBack(bytesMax - int64(len(r.Data)))
	switch {
	case errors.Is(err, seglog.ErrOffsetOutOfRange):
		f.fail(part, codeOffsetOutOfRange) // the start moved meanwhile
	case errors.Is(err, context.Canceled): // the client has gone, which is not a failure of the storage
		return err
	case err != nil:
		f.fail(part, f.b.code("fetch from "+part.p.Dir(), err))
	default:
		part.data, part.aborted = r.Data, aborted
		part.highWater, part.stable, part.logStart = r.HighWatermark, r.Stable, r.LogStart
		f.count(part, part.size(), offsetBehind(r.Data, part.next), end)
	}
	return nil
}

// locate finds records that the connection can send straight from their file, and reports whether there are any. They
// count against the budget of responses like copied ones.
func (f *fetch) locate(ctx context.Context, part *fetchPart, bytesMax, end int64) bool {
	if f.session == nil || !f.session.SendsFiles {
		return false
	}
	r := part.p.Locate(ctx, part.want.offset, int(bytesMax), f.readCommitted)
	if r.Span == nil {
		return false
	}
	f.giveBack(bytesMax - r.Len())
	part.span, part.aborted = r.Span, r.Aborted
	part.highWater, part.stable, part.logStart = r.HighWatermark, r.Stable, r.LogStart
	f.count(part, r.Len(), r.Next, end)
	return true
}

// end is where the records end that the client may see.
func (f *fetch) end(s partition.State) int64 {
	if f.readCommitted {
		return s.Stable
	}
	return s.HighWatermark
}

func (f *fetch) readPartition(ctx context.Context, part *fetchPart, dst []byte, offset int64, bytesMax int, first bool) (partition.ReadResult, []pidstore.Aborted, error) {
	if f.readCommitted {
		return part.p.ReadCommitted(ctx, dst, offset, bytesMax, first)
	}
	r, err := part.p.Read(ctx, dst, offset, bytesMax, first)
	return r, nil, err
}

// fail answers a partition with an error, which ends the wait.
func (f *fetch) fail(part *fetchPart, code int16) {
	if code == codeKafkaStorageError && f.version < fetchStorageErrorMin {
		code = codeNotLeaderOrFollower
	}
	f.failed = true
	part.code, part.data, part.highWater, part.stable, part.logStart = code, nil, -1, -1, -1
	if namesLeader(code) {
		part.leader = f.b.hintHere(f.session, part.p.LeaderEpoch())
	}
}

// checkDivergence compares the epoch of the client's last record with the log
// (KIP-595). It says true if the partition is answered with that.
func (f *fetch) checkDivergence(ctx context.Context, part *fetchPart, s partition.State) bool {
	epoch, end, err := epochEnd(ctx, part.p, part.want.lastEpoch)
	switch {
	case err != nil:
		f.fail(part, f.b.code("read the epochs of "+part.p.Dir(), err))
	case epoch < 0 || end < 0 || part.want.offset < s.LogStart:
		f.fail(part, codeOffsetOutOfRange)
	case epoch < part.want.lastEpoch || end < part.want.offset:
		f.failed = true
		part.diverges, part.divergingEpoch, part.divergingEnd = true, epoch, end
		part.highWater, part.stable, part.logStart = s.HighWatermark, s.Stable, s.LogStart
	default:
		return false
	}
	return true
}

// acquire takes n bytes of the memory for answers. Only the first partition of an
// answer waits for it: who waits must not hold any.
func (f *fetch) acquire(ctx context.Context, n int64, first bool) (int64, error) {
	if f.session == nil || f.session.Responses == nil || n <= 0 {
		return n, nil
	}
	if first && f.acquired == 0 {
		if err := f.session.Responses.Acquire(ctx, n); err != nil {
			return 0, err
		}
	} else if !f.session.Responses.TryAcquire(n) {
		return 0, nil
	}
	f.acquired += n
	return n, nil
}

// giveBack returns what was not needed. A first batch larger than what was asked for
// is negative, and taken if it can be had: one batch an answer goes uncounted else.
func (f *fetch) giveBack(n int64) {
	if f.session == nil || f.session.Responses == nil {
		return
	}
	switch {
	case n > 0:
		f.session.Responses.Release(n)
		f.acquired -= n
	case n < 0 && f.session.Responses.TryAcquire(-n):
		f.acquired -= n
	}
}

// Release implements wire.Releaser.
func (f *fetch) Release() {
	f.releaseRecords()
	putParts(f.parts)
	f.parts = nil
}

// releaseRecords drops the records that the fetch has read. It may read again afterwards.
func (f *fetch) releaseRecords() {
	for i := range f.parts {
		part := &f.parts[i]
		fetchBuffers.put(part.data)
		if part.span != nil {
			part.span.Release()
		}
		part.data, part.span = nil, nil
	}
	f.giveBack(f.acquired)
	if f.holdsHomes {
		f.visit.release()
	}
}
