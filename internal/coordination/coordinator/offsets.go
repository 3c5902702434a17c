package coordinator

import (
	"cmp"
	"context"
	"errors"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/group"
)

// Commit is one OffsetCommit, with the partitions that the broker found to exist.
type Commit struct {
	Request *kmsg.OffsetCommitRequest
	// Response is the whole answer. It has the partitions of Request in its order, those that were refused with their code.
	Response *kmsg.OffsetCommitResponse
	// Partitions are those to commit.
	Partitions []CommitPartition
	// Occasional is set if the client commits so rarely that a delay of commitLinger does not slow it.
	Occasional bool
}

// commitLinger is how long an occasional commit may wait for others to share its fsync.
const commitLinger = 5 * time.Millisecond

// CommitPartition is one partition of a Commit.
type CommitPartition struct {
	Topic   string
	TopicID [16]byte // zero: not known
	// Request is what to commit.
	Request *kmsg.OffsetCommitRequestTopicPartition
	// Code is where in Commit.Response the partition's error code goes. It is written before the future is done, not later.
	Code *int16
}

// offsetCommit is an OffsetCommit, or a TxnOffsetCommit in its form.
type offsetCommit struct {
	Commit
	response kmsg.Response // the whole answer
	by       writer
}

// refuse sets the code of all partitions that were to be committed.
func (m *offsetCommit) refuse(code int16) kmsg.Response {
	for i := range m.Partitions {
		*m.Partitions[i].Code = code
	}
	return m.response
}

// CommitOffsets handles OffsetCommit. The future's answer is commit.Response. As Group it waits for at most one look-up.
func (c *Coordinator) CommitOffsets(commit Commit) *Future {
	return c.commitOffsets(&offsetCommit{commit, commit.Response, noProducer})
}

func (c *Coordinator) commitOffsets(commit *offsetCommit) *Future {
	c.o.Metrics.Requests.Inc()
	id := commit.Request.Group
	s := c.shard(id)
	if s == nil {
		return ready(commit.refuse(c.codeNoTopic()))
	}
	if len(id) > groupIDBytesMax {
		return ready(commit.refuse(codeInvalidGroup))
	}
	if code := c.overloaded(); code != 0 {
		return ready(commit.refuse(code))
	}
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	l, code := s.groupLocked(id, now)
	if code != 0 {
		return ready(commit.refuse(code))
	}
	defer s.settleLocked(l, now)
	if code := s.commitAllowedLocked(l, commit, now); code != 0 {
		return ready(commit.refuse(code))
	}
	s.refuseGone(commit)
	records := c.commitRecords(&commit.Commit, now)
	f := newFuture(commit.refuse)
	if len(records) == 0 {
		l.answer(f, commit.response)
		return f
	}
	p, err := s.appendByLocked(commit.by, l, records, now, c.linger(&commit.Commit, now))
	if err != nil {
		// The group is none the worse: it knows nothing of offsets.
		if isFinal(err) {
			c.SetOffline(err)
		}
		f.fail(codeOf(err))
		return f
	}
	c.o.Metrics.Offsets.Add(float64(len(records)))
	if l.stored != nil && l.g.Idle() {
		c.recent.keep(id, l.stored)
	}
	p.commit = &commitTimes{now.UnixMilli(), commit.expires(now)}
	p.answers = append(p.answers, answer{f: f, r: commit.response, own: true})
	return f
}

// linger returns how long a commit waits for others. It waits only if the previous one suggests that more will come.
func (c *Coordinator) linger(m *Commit, now time.Time) time.Duration {
	previous := c.lastCommit.Swap(now.UnixMicro())
	if m.Occasional && now.UnixMicro()-previous < commitLinger.Microseconds() {
		return commitLinger
	}
	return 0
}

// commitAllowedLocked is OffsetMetadataManager.validateOffsetCommit and validateTransactionalOffsetCommit. A partition that a member of a consumer group may not commit
// refuses the whole request (KIP-1251).
func (s *shard) commitAllowedLocked(l *live, m *offsetCommit, now time.Time) int16 {
	r := m.Request
	if r.Generation >= 0 {
		if err := s.simpleLocked(l); err != nil {
			return codeNotAvailable
		}
	}
	check := group.CommitCheck{Member: r.MemberID, Instance: r.InstanceID, Epoch: r.Generation, Version: r.Version, Txn: m.by != noProducer}
	code := l.g.CommitAllowed(check, now)
	for i := 0; code == 0 && i < len(m.Partitions) && l.g.CommitsByPartition(); i++ {
		check.Topic = m.Partitions[i].Topic
		code = l.g.CommitPartitionAllowed(check, m.Partitions[i].TopicID, m.Partitions[i].Request.Partition)
	}
	if code == 0 {
		l.g.Simple()
	}
	return code
}

// refuseGone takes the partitions out of a commit whose topic was deleted after the broker had found it, as if the broker had not. It
// is called under the lock: TopicDeleted follows the deletion, and the sweep it starts takes the lock of every shard before it looks.
// So either the sweep waits for the records of this commit, or the topic is seen to be gone here.
func (s *shard) refuseGone(m *offsetCommit) {
	topics := s.c.o.Topics()
	var last *CommitPartition
	there, kept := false, 0
	for i := range m.Partitions {
		p := &m.Partitions[i]
		if last == nil || p.Topic != last.Topic || p.TopicID != last.TopicID {
			info, found := topics.Topic(p.Topic)
			there = found && (p.TopicID == [16]byte{} || p.TopicID == info.ID)
		}
		if last = p; there {
			if kept < i {
				m.Partitions[kept] = *p
			}
			kept++
			continue
		}
		*p.Code = kerr.UnknownTopicOrPartition.Code
		if m.hasTopicIDs() {
			*p.Code = kerr.UnknownTopicID.Code
		}
	}
	m.Partitions = m.Partitions[:kept]
}

// The versions of OffsetCommit and TxnOffsetCommit from which topics are specified by id.
const commitTopicIDMin, txnCommitTopicIDMin = 10, 6

func (m *offsetCommit) hasTopicIDs() bool {
	if m.by != noProducer {
		return m.Request.Version >= txnCommitTopicIDMin
	}
	return m.Request.Version >= commitTopicIDMin
}

// simpleLocked makes the group exist if it has offsets.
func (s *shard) simpleLocked(l *live) error {
	if l.g.Exists() {
		return nil
	}
	some, err := s.hasOffsetsLocked(l)
	if some {
		l.g.Simple()
	}
	return err
}

// hasOffsetsLocked says whether the group has committed offsets, those of undecided transactions and those on their way to the cold
// store included.
func (s *shard) hasOffsetsLocked(l *live) (some bool, err error) {
	touched := l.unappliedOffsets()
	for _, removed := range touched {
		if !removed {
			return true, nil
		}
	}
	err = s.eachOffsetLocked(l, 1+len(touched), func(key []byte) error {
		if _, removed := touched[string(key)]; !removed {
			some = true
			return errEnough
		}
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	} else if err != nil {
		s.c.warn("failed to read committed offsets", "group", l.g.ID(), "error", err)
	}
	return some, err
}

// errEnough ends a walk.
var errEnough = errors.New("scan stopped early")

// eachOffsetLocked calls fn for the keys of the group's offsets in the cold store, chunk of them at a time: first for those of undecided
// transactions, then for those that count. In between the queue may make the first ones the second, but not the other way round: so none
// is missed, and some may come twice.
func (s *shard) eachOffsetLocked(l *live, chunk int, fn func(key []byte) error) error {
	for _, space := range []byte{spacePending, spaceOffset} {
		prefix := groupPrefix(space, l.g.ID())
		var from []byte
		for more := true; more; {
			var err error
			from, more, err = s.c.o.Store.ScanBytes(s.mu.P.Num(), prefix, from, chunk, func(key, _ []byte) ([]byte, error) {
				if space == spacePending {
					var err error
					if key, _, err = splitPending(key); err != nil {
						return nil, err
					}
				}
				return nil, fn(key)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// unappliedOffsets are the offsets that the group's appends on the way to the cold store set or remove, by their key there.
func (l *live) unappliedOffsets() map[string]bool {
	var out map[string]bool
	for _, p := range l.unapplied {
		for _, r := range p.records {
			key, kind, _, err := coldKey(r.Key)
			if err != nil || kind != group.KindOffset {
				continue
			}
			if out == nil {
				out = map[string]bool{}
			}
			out[string(key)] = r.Value == nil
		}
	}
	return out
}

// expires is when the offsets of a commit expire by what it says itself, milliseconds since 1970; -1: it says nothing.
func (m *Commit) expires(now time.Time) int64 {
	if r := m.Request.RetentionTimeMillis; r != -1 {
		return now.UnixMilli() + r
	}
	return -1
}

func (p *CommitPartition) metadata() string {
	if p.Request.Metadata == nil {
		return ""
	}
	return *p.Request.Metadata
}

// commitRecords makes the records of a commit and sets the codes of all its partitions. Keys and values share one allocation.
func (c *Coordinator) commitRecords(m *Commit, now time.Time) []group.Record {
	id, count, bytes := m.Request.Group, 0, 0
	for i := range m.Partitions {
		p := &m.Partitions[i]
		metadata := p.metadata()
		if longer(metadata, int(c.o.Offsets.MetadataBytesMax)) {
			*p.Code = kerr.OffsetMetadataTooLarge.Code
			continue
		}
		*p.Code = 0
		count++
		bytes += offsetRecordKeyBytes(id, p.Topic) + valueBytesMax + len(metadata)
	}
	records, buf := make([]group.Record, 0, count), make([]byte, 0, bytes)
	v := offsetValue{committed: now.UnixMilli(), expires: m.expires(now)}
	for i := range m.Partitions {
		p := &m.Partitions[i]
		if *p.Code != 0 {
			continue
		}
		v.offset, v.epoch, v.metadata, v.topicID = p.Request.Offset, max(p.Request.LeaderEpoch, -1), p.metadata(), p.TopicID
		from := len(buf)
		buf = appendOffsetRecordKey(buf, id, p.Topic, p.Request.Partition)
		split := len(buf)
		buf = v.append(buf)
		records = append(records, group.Record{Key: buf[from:split:split], Value: buf[split:len(buf):len(buf)]})
	}
	return records
}

// longer compares as Java does, in UTF-16 units.
func longer(s string, unitsMax int) bool {
	if len(s) <= unitsMax {
		return false
	}
	units := 0
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		s = s[size:]
		if units++; r > 0xffff {
			units++
		}
	}
	return units > unitsMax
}

// FetchOffsets handles OffsetFetch for one group. Topics are found by name; nil asks for all. Where a TopicID is given, offsets
// committed for another topic of that name do not count. The answer has the names and ids of the request, names alone if all were
// asked for. It reads the disk, and with requireStable waits until offsets that are being committed are durable: call it from Wait.
// Partitions for which a transaction has committed an offset that is undecided are then UNSTABLE_OFFSET_COMMIT.
//
// take is asked for the memory of the answer's topics while it is built, in bytes; it must not wait. Once it refuses, the group is
// answered COORDINATOR_LOAD_IN_PROGRESS. Whatever it gave is the caller's to give back, after a refusal or an error too.
// The error is ctx's.
func (c *Coordinator) FetchOffsets(ctx context.Context, req *kmsg.OffsetFetchRequestGroup, requireStable bool,
	take func(bytes int64) bool) (kmsg.OffsetFetchResponseGroup, error) {
	out := kmsg.NewOffsetFetchResponseGroup()
	out.Group = req.Group
	s := c.shard(req.Group)
	if s == nil {
		out.ErrorCode = c.codeNoTopic()
		return out, nil
	}
	num, waits, code := s.fetchAllowed(req, requireStable)
	for _, wait := range waits {
		failed, err := waitCode(ctx, wait)
		if err != nil {
			return out, err
		}
		code = cmp.Or(code, failed) // the cold store does not have what the answer has to show
	}
	f := offsetFetch{c: c, ctx: ctx, num: num, out: &out, room: answerRoom{take: take}, topics: c.o.Topics()}
	f.rule = inheritance{coordinator: c, mayLoad: true}
	var err error
	if requireStable && code == 0 {
		f.pending, err = hasEntry(c.o.Store, num, groupPrefix(spacePending, req.Group))
	}
	switch {
	case code != 0 || err != nil:
	case req.Topics == nil:
		err = f.all()
	default:
		err = f.some(req)
	}
	if err == nil {
		err = f.raiseInherited()
	}
	switch {
	case ctx.Err() != nil:
		out.Topics = nil
		return out, ctx.Err()
	case errors.Is(err, errNoRoom):
		code = codeLoading
	case err != nil:
		c.warn("failed to read committed offsets", "group", req.Group, "error", err)
		code = codeNotAvailable
		if errors.Is(err, errStartUnknown) { // The client need not search for another coordinator.
			code = codeLoading
		}
	}
	if code != 0 {
		out.ErrorCode, out.Topics = code, nil
	}
	return out, nil
}

// fetchAllowed is OffsetMetadataManager.validateOffsetFetch. The futures are done when what the answer has to show is applied: the ends
// of transactions, of which others may know already, and if it is to be stable all that the group has appended.
func (s *shard) fetchAllowed(req *kmsg.OffsetFetchRequestGroup, stable bool) (num uint64, waits []*Future, code int16) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if code := s.enterLocked(); code != 0 {
		return 0, nil, code
	}
	num = s.mu.P.Num()
	if f := s.markersAppliedLocked(); f != nil {
		waits = append(waits, f)
	}
	l := s.mu.groups[req.Group]
	asMember := req.MemberEpoch >= 0 || req.MemberID != nil && *req.MemberID != ""
	if l == nil && asMember {
		if l, code = s.groupLocked(req.Group, now); code != 0 {
			return num, waits, code
		}
		defer s.settleLocked(l, now)
	}
	if l == nil {
		return num, waits, 0
	}
	if asMember && !l.broken {
		code = l.g.FetchAllowed(*memberOr(req.MemberID), req.MemberEpoch)
	}
	if stable && code == 0 {
		if f := l.appliedLocked(); f != nil {
			waits = append(waits, f)
		}
	}
	return num, waits, code
}

func memberOr(id *string) *string {
	if id == nil {
		return new(string)
	}
	return id
}

// appliedLocked returns what is done, or has failed, when all appends of the group are applied; nil if they are.
func (l *live) appliedLocked() *Future {
	if len(l.unapplied) == 0 {
		return nil
	}
	f := newFuture(nil)
	l.answer(f, nil)
	return f
}
