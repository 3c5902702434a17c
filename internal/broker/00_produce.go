package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/wire"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/seglog"
	"ottla/internal/storage/sourcestore"
)

// Produce, versions 0 to 13.
//
// Versions 0 to 2 carry messages of the formats before record batches. They are
// advertised because old librdkafka looks for them (KIP-896), and answered with
// UNSUPPORTED_VERSION; Kafka 4 closes the connection. Topics come by id from version
// 13 (KIP-516), by name before.
//
// acks: 0 sends no answer, and an error ends the connection
// (KafkaApis.sendResponseCallback); 1 answers when the batch is written, which
// survives the end of the process; -1 answers when it is durable. All else is
// INVALID_REQUIRED_ACKS. min.insync.replicas above 1 changes nothing, because Kafka
// never asks for more than a partition has replicas (Partition.effectiveMinIsr).
//
// In a cluster, a written batch is safe only after a commit to the store. While a commit is overdue (Home.Overdue), the
// response to acks=1 is therefore delayed. Rejecting the batch instead would let the producer's next one overtake it.
//
// Each partition gets exactly one record batch of format 2
// (ProduceRequest.validateRecords). Anything behind it is INVALID_RECORD; Kafka
// drops an incomplete second batch silently (UnifiedLog.trimInvalidBytes). A
// partition named twice in one request is appended to twice, in order; Kafka keeps
// the last and drops the others silently.
//
// The first batch of a transaction on a partition asks the coordinator of transactions (transactions.go); the others cost nothing
// more than plain ones. A transactional batch without the id is TRANSACTIONAL_ID_AUTHORIZATION_FAILED, as in
// Kafka, here for its partition alone; plain batches may come with an id. KIP-951's current leader is named only with
// NOT_LEADER_OR_FOLLOWER, and in a prompt (refresh.go).
//
// If a front cannot determine whether a partition exists, it closes the connection. After an error code, the producer's
// next batch might be accepted without this one.
//
// Rights: WRITE on each topic, and on the transactional id if there is a transactional batch: without that nothing is written.

const (
	acksAll    = -1
	acksNone   = 0
	acksLeader = 1
)

const (
	produceRecordBatchMin = wire.ProduceVersionMin // the first version of record batches
	produceZstdMin        = 7                      // KIP-110
	produceLeaderMin      = 10                     // KIP-951
	produceTopicIDMin     = 13                     // KIP-516
)

// internalTopicsClientID is the client that Kafka lets write to internal topics
// (AdminUtils.ADMIN_CLIENT_ID).
const internalTopicsClientID = "__admin_client"

func (b *Broker) handleProduce(ctx context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ProduceRequest)
	reply := newProduceReply(b, r, req)
	load := loadBound{parent: ctx}
	defer load.end()
	now := time.Now()
	how := partition.AppendOptions{AcksAll: req.Acks == acksAll, Hurry: !isMultiPartition(req), Now: now} // several partitions share one pass: reply.hurry
	if b.o.Cluster != nil {
		frontSessionOf(r.Session).pipeline.noteRequest(now)
	}
	next, mayTxn := 0, b.mayProduceInTxn(r, req)
	for i := range req.Topics {
		rt := &req.Topics[i]
		ref := topicRef{code: codeTransactionalIDAuth}
		if mayTxn {
			ref = b.topicFor(r, opWrite, r.Version >= produceTopicIDMin, rt.Topic, rt.TopicID)
		}
		reply.topics = append(reply.topics, producedTopic{name: rt.Topic, id: rt.TopicID, parts: len(rt.Partitions)})
		for j := range rt.Partitions {
			out := &reply.parts[next]
			next++
			*out = produced{index: rt.Partitions[j].Partition, baseOffset: -1, logAppendTime: -1, logStart: -1}
			if seen := b.produceOne(&load, r, req, &ref, rt.Partitions[j].Records, how, out); out.home != nil {
				reply.hold = max(reply.hold, b.countBatch(r, out.home, ref.t.Name, seen, now))
			}
			if reply.visit.isUncertain() {
				reply.hurry()
				return disconnect(r)
			}
		}
	}
	reply.hurry()
	if req.Acks == acksNone {
		if reply.hold > 0 && r.Session.Muter != nil { // there is no answer to hold back
			r.Session.Muter.Mute(reply.hold)
		}
		return b.produceNoAnswer(r, reply)
	}
	reply.promptRefresh(req, now)
	return reply
}

// produceNoAnswer ends a request with acks 0: an error can only be told by ending
// the connection, so that the client asks for metadata again.
func (b *Broker) produceNoAnswer(r *wire.Request, reply *produceReply) wire.Reply {
	next := 0
	for _, t := range reply.topics {
		for _, part := range reply.parts[next : next+t.parts] {
			if part.code != codeNone {
				b.log.Warn("connection closed: failed to append records that were sent with acks=0", "partition", b.partitionText(t, part.index),
					"error", kerr.ErrorForCode(part.code), "client", r.ClientID, "address", r.Session.RemoteAddr.String())
				return wire.Close()
			}
		}
		next += t.parts
	}
	return wire.Ready(nil)
}

// partitionText names a partition as the client did, by the topic's name where only the id was given.
func (b *Broker) partitionText(t producedTopic, index int32) string {
	name := t.name
	if known, found := b.o.Catalog.TopicByID(t.id); found && name == "" {
		name = known.Name
	}
	return fmt.Sprintf("%s-%d", name, index)
}

// produceOne checks and appends what the request holds for one partition.
func (b *Broker) produceOne(load *loadBound, r *wire.Request, req *kmsg.ProduceRequest, ref *topicRef, records []byte, how partition.AppendOptions, out *produced) (seen pidstore.Seen) {
	p, home, code := b.livePartition(r, ref, out.index)
	if out.home = home; p != nil {
		if err := b.checkNotRegistry(ref.t.Name); err != nil {
			out.fail(codeInvalidTopic, err.Error())
			return seen
		}
		code = b.checkWritable(r, home, ref.t)
	}
	if b.o.Cluster != nil && frontSessionOf(r.Session).overtakes(ref.t, out.index, code, records) {
		out.fail(uncertain(r), "")
		return seen
	}
	if code, why := produceRefusal(r, req, ref.t, code); code != codeNone {
		switch out.fail(code, why); {
		case code != codeNotLeaderOrFollower:
		case p == nil:
			out.leader = b.hintElsewhere(r.Session, ref.t, out.index)
		default:
			out.leader = b.hintHere(r.Session, p.LeaderEpoch())
		}
		return seen
	}
	bt, code, why := produceBatch(r.Version, records)
	if code != codeNone {
		out.fail(code, why)
		return seen
	}
	if b.o.Cluster != nil && home.Hurry != nil && frontSessionOf(r.Session).pipeline.sendsAndWaits(how.Now) {
		home.Hurry()
	}
	var a partition.Appended
	var err error
	h := bt.Header()
	if h.Transactional() && h.HasProducer() {
		if req.TransactionID == nil || home.Transactions == nil {
			out.fail(codeTransactionalIDAuth, "a transactional batch needs a transactional id")
			return seen
		}
		a, err = b.produceInTxn(load, r, req, home, p, bt, how)
	} else {
		// A volume's commits are already shared, and other producers do not wait for a disk.
		if b.o.Cluster == nil && how.AcksAll && how.Hurry && isFirstBatch(&h) {
			how.Linger = b.firstBatches.admit(h.ProducerID, how.Now)
			how.Hurry = how.Linger == 0
		}
		a, err = p.Append(load.of(p), bt, how)
		out.lingers = how.Linger > 0 && err == nil && !a.Duplicate
	}
	if errors.Is(err, pidstore.ErrNoIssuer) {
		out.fail(uncertain(r), "")
		return seen
	}
	if err != nil {
		b.produceFailed(load, r.Session, p, out, err)
		b.logRejectedBatch(r, out.code, err)
		if out.code == codeDuplicateSequence {
			out.ticket, out.stored, out.waits = a.Ticket, true, how.AcksAll // clients take it for stored
		}
		return seen
	}
	out.baseOffset, out.logAppendTime, out.logStart = a.BaseOffset, a.LogAppendTime, a.LogStart
	out.ticket, out.stored, out.waits = a.Ticket, true, how.AcksAll
	if b.o.Cluster != nil {
		frontSessionOf(r.Session).pipeline.last = a.Ticket
		out.leaderEpoch = p.LeaderEpoch()
	}
	// A transactional producer may write to a partition for the first time at any epoch.
	early := a.Seen.Born || sourcestore.IsEarly(h.ProducerEpoch, h.BaseSequence)
	if early && h.HasProducer() && !a.Duplicate && home.Sources != nil {
		b.recordBatch(r, ref.t.Name, &h)
	}
	return a.Seen
}

// produceRefusal makes the checks that need no look at the records.
func produceRefusal(r *wire.Request, req *kmsg.ProduceRequest, t *catalog.Topic, lookup int16) (code int16, why string) {
	switch {
	case r.Version < produceRecordBatchMin:
		return codeUnsupportedVersion, ""
	case lookup == codePolicyViolation:
		return lookup, catalog.ReadOnlyError(t.Name).Error()
	case lookup != codeNone:
		return lookup, ""
	case isRelayed(r):
		return codeNotLeaderOrFollower, ""
	case req.Acks != acksAll && req.Acks != acksNone && req.Acks != acksLeader:
		return codeInvalidRequiredAcks, ""
	case t.Internal && r.ClientID != internalTopicsClientID:
		return codeInvalidTopic, fmt.Sprintf("cannot append to internal topic %s", t.Name)
	}
	return codeNone, ""
}

// produceBatch finds the one batch (ProduceRequest.validateRecords).
func produceBatch(version int16, records []byte) (bt batch.Batch, code int16, why string) {
	if len(records) == 0 {
		return bt, codeInvalidRecord, fmt.Sprintf("Produce requests with version %d must have at least one record batch per partition", version)
	}
	bt, err := batch.Parse(records)
	if err != nil {
		return bt, codeOf(err), err.Error()
	}
	h := bt.Header()
	switch {
	case bt.Size() != len(records):
		return bt, codeInvalidRecord, fmt.Sprintf("Produce requests with version %d are only allowed to contain exactly one record batch per partition", version)
	case h.Codec() == batch.CodecZstd && version < produceZstdMin:
		return bt, codeUnsupportedCompression, fmt.Sprintf("Produce requests with version %d are not allowed to use ZStandard compression", version)
	}
	return bt, codeNone, ""
}

// produceFailed notes why an append failed. Kafka tells the log start beside the
// errors that speak of the records or of their producer, and only then
// (ReplicaManager.appendRecordsToLeader): a producer compares it with the last
// offset it knows.
func (b *Broker) produceFailed(load *loadBound, session *wire.Session, p *partition.Partition, out *produced, err error) {
	out.code = b.code("append to "+p.Dir(), err)
	out.message = clientMessage(out.code, err)
	if out.code == codeNotLeaderOrFollower {
		out.leader = b.hintHere(session, p.LeaderEpoch())
	}
	var rejected *batch.RejectedError
	if errors.As(err, &rejected) {
		for _, r := range rejected.Records {
			out.recordErrors = append(out.recordErrors, recordError{index: r.Index, message: r.Message})
		}
	}
	switch out.code {
	case codeUnknownTopicOrPartition, codeNotLeaderOrFollower, codeMessageTooLarge, codeRecordListTooLarge, codeCorruptMessage,
		codeKafkaStorageError, codeRequestTimedOut:
		return
	}
	if s, err := p.State(load.of(p)); err == nil {
		out.logStart = s.LogStart
	}
}

// produced is the outcome for one partition.
type produced struct {
	index                               int32
	leaderEpoch                         int32 // set by a front after an append
	code                                int16
	stored                              bool        // the response acknowledges the batch
	waits                               bool        // for the ticket
	lingers                             bool        // the batch waits for others to share its fsync
	home                                *openHome   // nil if the partition is not served here
	leader                              *leaderHint // may be nil
	baseOffset, logAppendTime, logStart int64
	message                             *string
	recordErrors                        []recordError
	ticket                              seglog.Ticket
}

// recordError says what is wrong with one record of a batch (KIP-467).
type recordError struct {
	index   int32
	message string
}

// pending reports whether the response must wait for the ticket. If resumed is not nil, it ends that wait too.
func (p *produced) pending() (resumed <-chan struct{}, waits bool) {
	if p.stored && !p.waits && p.home.Overdue != nil {
		resumed = p.home.Overdue()
	}
	return resumed, p.waits || resumed != nil
}

func (p *produced) fail(code int16, why string) {
	p.code = code
	p.baseOffset, p.logAppendTime = -1, -1
	if why != "" {
		p.message = &why
	}
}

type producedTopic struct {
	name  string
	id    [16]byte
	parts int
}

// produceReply waits until what was appended is durable, and is the answer. A
// request for one partition, by far the most frequent, is one allocation.
type produceReply struct {
	b        *Broker
	version  int16
	timeout  time.Duration
	session  *wire.Session
	visit    *visit
	topics   []producedTopic
	parts    []produced // of all topics, in their order
	oneTopic [1]producedTopic
	onePart  [1]produced
	throttle int32 // milliseconds
	received time.Time
	hold     time.Duration // from then on, by the quota on new producers
	silent   []silentOwner // see promptRefresh
}

func newProduceReply(b *Broker, r *wire.Request, req *kmsg.ProduceRequest) *produceReply {
	p := &produceReply{b: b, version: r.Version, session: r.Session, visit: visitOf(r), received: r.Received, timeout: time.Duration(req.TimeoutMillis) * time.Millisecond}
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	if p.topics = p.oneTopic[:0]; len(req.Topics) > 1 {
		p.topics = make([]producedTopic, 0, len(req.Topics))
	}
	if p.parts = p.onePart[:min(n, 1)]; n > 1 {
		p.parts = make([]produced, n)
	}
	return p
}

// hurry has what was appended made durable now, with one pass for all partitions, also where
// the producer does not wait for it: consumers do. The tickets are nearly always one and the same.
func (p *produceReply) hurry() {
	var last seglog.Ticket
	for i := range p.parts {
		if part := &p.parts[i]; part.ticket != last && !part.lingers {
			last = part.ticket
			last.Hurry()
		}
	}
}

// Done implements wire.Poller.
func (p *produceReply) Done() bool { return p.hold == 0 && p.isReady() }

func (p *produceReply) isReady() bool {
	for i := range p.parts {
		if _, waits := p.parts[i].pending(); waits {
			select {
			case <-p.parts[i].ticket.Done():
			default:
				return false
			}
		}
	}
	return true
}

// Wait implements wire.Reply. A batch that is not durable when the client's timeout
// ends is REQUEST_TIMED_OUT, and may become durable later.
func (p *produceReply) Wait(ctx context.Context) (wire.Response, error) {
	var expired <-chan time.Time
	timedOut := false
	for i := range p.parts {
		part := &p.parts[i]
		resumed, waits := part.pending()
		if !waits {
			continue
		}
		select {
		case <-part.ticket.Done():
		default:
			if expired == nil {
				expired = time.After(p.timeout)
			}
			if !timedOut {
				select {
				case <-part.ticket.Done():
				case <-resumed:
					continue
				case <-expired:
					timedOut = true
				case <-ctx.Done():
					return nil, context.Cause(ctx)
				}
			}
		}
		p.settle(part)
	}
	if p.hold > 0 {
		if err := holdUntil(ctx, p.session, p.visit, p.received.Add(p.hold)); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// settle takes over how a ticket ended, if it did.
func (p *produceReply) settle(part *produced) {
	select {
	case <-part.ticket.Done():
	default:
		part.fail(codeRequestTimedOut, "")
		part.logStart = -1
		return
	}
	if err := part.ticket.Err(); err != nil {
		part.fail(p.b.code("wait for an append to be durable", err), "")
		part.logStart = -1
	}
}

// Key implements wire.Response.
func (p *produceReply) Key() int16 { return 0 }

// IsFlexible implements wire.Response.
func (p *produceReply) IsFlexible() bool { return p.version >= 9 }

// AppendTo implements wire.Response.
func (p *produceReply) AppendTo(dst []byte) []byte {
	e := encoder{b: dst, flexible: p.IsFlexible()}
	e.leaders = p.b.closedEndpoints(p.session, p.silent) // A broker may have returned while the response waited.
	e.arrayLen(len(p.topics))
	parts := p.parts
	for i := range p.topics {
		t := &p.topics[i]
		if p.version >= produceTopicIDMin {
			e.id(t.id)
		} else {
			e.string(t.name)
		}
		e.arrayLen(t.parts)
		for j := range t.parts {
			p.appendPart(&e, &parts[j])
		}
		parts = parts[t.parts:]
		e.noTags()
	}
	if p.version >= 1 {
		e.int32(p.throttle)
	}
	e.endpointTags()
	return e.b
}

func (p *produceReply) appendPart(e *encoder, part *produced) {
	e.int32(part.index)
	e.int16(part.code)
	e.int64(part.baseOffset)
	if p.version >= 2 {
		e.int64(part.logAppendTime)
	}
	if p.version >= 5 {
		e.int64(part.logStart)
	}
	if p.version >= 8 {
		e.arrayLen(len(part.recordErrors))
		for i := range part.recordErrors {
			e.int32(part.recordErrors[i].index)
			e.nullableString(&part.recordErrors[i].message)
			e.noTags()
		}
		e.nullableString(part.message)
	}
	if p.version >= produceLeaderMin && part.code == codeNotLeaderOrFollower && part.leader != nil {
		e.uvarint(1)
		e.leaderTag(0, part.leader)
		return
	}
	if part.code == codeNone && p.silent != nil && len(e.leaders) > 0 {
		// Behind a proxy, this broker's own address would look new, and the client would close a healthy connection.
		e.uvarint(1)
		e.knownLeaderTag(0, p.b.hintHere(p.session, part.leaderEpoch))
		return
	}
	e.noTags()
}
