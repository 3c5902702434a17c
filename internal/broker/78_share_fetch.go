package broker

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
	"ottla/internal/coordination/sharestate"
	"ottla/internal/protocol/wire"
)

// ShareFetch, versions 1 and 2 (KIP-932). Version 2 has acquire modes (KIP-1206) and renewals (KIP-1222).
//
// A request first acknowledges records, like ShareAcknowledge. Then it acquires records from the partitions of its
// session in turn, up to max_records and max_bytes. The first batch is sent whatever its size.
//
// An acquisition uses up a delivery. So the quota, the memory and the session are all checked before it, and none of
// them drops records from the response.

const (
	acquireModeBatch       = 0
	acquireModeRecordLimit = 1
	// shareReserveBytes is the part of the memory for responses that a share fetch waits for. It takes more only if its
	// records need it and it is free. Clients allow 50 MiB, so reserving their limit would admit only five at a time.
	shareReserveBytes = 1 << 20
)

func (b *Broker) handleShareFetch(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ShareFetchRequest)
	f := b.newShareRequest(r, req.GroupID, req.MemberID, req.ShareSessionEpoch, req.IsRenewAck)
	f.fetch = req
	if f.code != codeNone {
		return f
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			addSharePart(f, shareKey{t.TopicID, p.Partition}, p.AcknowledgementBatches)
		}
	}
	wantsRecords := req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0
	switch {
	case f.renews && wantsRecords: // A request that renews locks does not fetch.
		f.code = codeInvalidRequest
	case f.epoch == shareEpochOpen && f.hasAcks: // A request that opens a session may not acknowledge.
		f.code = codeInvalidRequest
	case f.epoch == shareEpochOpen:
		r.Session.OnClose = b.closeShareSessions
	}
	return f
}

// shareFetch is the part of a ShareFetch request that follows its acknowledgements.
type shareFetch struct {
	*shareRequest
	deadline           time.Time
	bytesMin, bytesMax int64
	quota              *fetchQuota // nil if the client has none
	bytes              int64       // of the acquired batches
	failed             bool        // a partition has failed after it was opened, which ends the wait
	starts             bool        // the request has resolved a start offset
}

// fetchRecords acquires records, and determines which partitions the response lists.
func (f *shareRequest) fetchRecords(ctx context.Context, deadline time.Time) {
	served := false
	for _, p := range f.wanted {
		p.code = p.lookupCode
		if p.code == codeUnknownTopicID && p.existed {
			p.code = codeUnknownTopicOrPartition
		}
		served = served || p.partition != nil
	}
	if mode := f.fetch.ShareAcquireMode; served && mode != acquireModeBatch && mode != acquireModeRecordLimit {
		f.code = codeUnknownServerError // as in Kafka
		return
	}
	reads := served && f.fetch.MaxRecords > 0 && f.fetch.MaxBytes > 0
	if reads {
		s := shareFetch{shareRequest: f, deadline: deadline}
		bytesMax := min(f.fetch.MaxBytes, f.broker.o.Limits.FetchBytesMax)
		s.quota, s.bytesMax = f.broker.fetchQuota(f.request, int64(bytesMax))
		s.bytesMin = min(int64(f.fetch.MinBytes), s.bytesMax)
		s.run(ctx)
	}
	for _, p := range f.wanted {
		hasNews := p.code != codeNone || len(p.acquired) > 0
		needsFirstReport := reads && !p.reported // It is new in the session, or its last response was an error.
		if hasNews || needsFirstReport {
			p.listed = true
			p.reported = p.code == codeNone
		}
	}
	f.broker.shareSessions.end(f)
}

// run opens the share partitions, waits for records until the deadline, and acquires them.
func (f *shareFetch) run(ctx context.Context) {
	defer func() {
		for _, p := range f.wanted {
			f.close(p)
		}
	}()
	f.open(ctx)
	f.awaitStarted(ctx)
	// As in Kafka, the errors so far do not end the wait. They tend to last, and the Java client retries immediately.
	f.failed = false
	last := !f.mayWait()
	complete := f.attempt(ctx, last)
	if !complete {
		f.poll(ctx)
	}
	f.awaitStarted(ctx) // The group's offsets may have been reset in the meantime.
}

func (f *shareFetch) mayWait() bool { return f.bytesMin > 0 && time.Now().Before(f.deadline) }

// open opens the share partitions, and resolves their start offsets.
func (f *shareFetch) open(ctx context.Context) {
	load := loadBound{parent: ctx}
	defer load.end()
	for _, p := range f.wanted {
		if p.partition == nil {
			continue
		}
		var err error
		p.queue, err = p.home.Queues.Open(load.limited(), f.group, p.topic, p.index)
		if err == nil {
			p.position, err = p.queue.Position(load.limited())
			f.starts = f.starts || p.position.New
		}
		if errors.Is(err, sharestate.ErrBusy) {
			continue // The partition has no records for this request.
		}
		if err != nil {
			f.fail(p, err)
		} else if !p.position.Available() && !f.mayWait() {
			_, _ = load.caughtUp(p.partition) // see fetch.catchUp
		}
	}
}

// close may be called repeatedly.
func (f *shareFetch) close(p *sharePart) {
	if p.queue != nil {
		p.queue.Unwatch(f.waiter)
		p.queue.Close()
		p.queue = nil
	}
}

func (f *shareFetch) fail(p *sharePart, err error) {
	f.close(p)
	p.code = f.broker.shareCode(p, err)
	p.data = nil
	p.acquired = nil
	f.failed = true
	if errors.Is(err, sharestate.ErrUninitialized) { // Kafka's code for it explains nothing.
		p.message = new("The share group has no state for this partition. If this persists, reset the group's offsets.")
	}
}

// awaitStarted waits until the start offsets are durable.
func (f *shareFetch) awaitStarted(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, shareCommitWaitMax)
	defer cancel()
	for _, p := range f.wanted {
		if p.queue == nil {
			continue
		}
		if err := p.position.Started.Wait(ctx); err != nil {
			f.fail(p, err)
		}
	}
}

// attempt acquires records if there are enough, and reports whether the response is complete. The last attempt takes
// any records. An incomplete response holds no memory.
func (f *shareFetch) attempt(ctx context.Context, last bool) (complete bool) {
	if !f.checkClient(ctx) {
		return true
	}
	available := f.measure(ctx)
	mustRespond := last || f.failed
	if available == 0 {
		return mustRespond
	}
	if available < f.bytesMin && !mustRespond {
		return false
	}
	// Wait for memory before taking the lock, which the release of a closed session needs too.
	if err := f.memory.await(ctx, min(f.bytesMax, shareReserveBytes)); err != nil {
		return true
	}
	defer func() { f.memory.resize(f.bytes) }()
	f.session.acquiring.Lock()
	defer f.session.acquiring.Unlock()
	// Check again under the lock. If the session has closed since, nothing would release the records.
	if !f.checkClient(ctx) {
		return true
	}
	f.acquire(ctx)
	if f.quota != nil {
		f.quota.count(f.bytes)
	}
	return f.bytes > 0 || last || f.failed
}

// checkClient reports whether the client can still receive and acknowledge records, and is within its quota. It sets
// the response's error code and throttle time accordingly.
func (f *shareFetch) checkClient(ctx context.Context) (current bool) {
	select {
	case <-ctx.Done():
		return false
	case <-f.request.Session.Draining:
		return false
	default:
	}
	current, f.code = f.broker.shareSessions.isCurrent(f.shareRequest)
	return current && (f.quota == nil || f.quota.admit(0))
}

// acquire takes records from the partitions in which measure has found some.
func (f *shareFetch) acquire(ctx context.Context) {
	want := sharestate.Fetch{
		Request: share.Request{
			Member:     f.session.member,
			RecordsMax: int(f.fetch.MaxRecords),
			BatchSize:  int(f.fetch.BatchSize),
			Exact:      f.fetch.ShareAcquireMode == acquireModeRecordLimit,
		},
		Reserve: func(bytes int) int {
			f.memory.resize(max(f.memory.bytes, f.bytes+int64(bytes)))
			return int(f.memory.bytes - f.bytes)
		},
	}
	for _, p := range f.wanted {
		want.BytesMax = int(f.bytesMax - f.bytes)
		want.AtLeastOne = f.bytes == 0
		if want.RecordsMax <= 0 || want.BytesMax <= 0 {
			return
		}
		if p.queue == nil || !p.position.Available() {
			continue
		}
		got, err := p.queue.Acquire(ctx, &want, shareBuffers.get(int64(want.BytesMax)))
		p.position.Started = got.Started
		if err != nil {
			f.fail(p, err)
		}
		if len(got.Acquired) == 0 {
			shareBuffers.put(got.Data)
			continue
		}
		p.data = shareBuffers.fit(got.Data)
		p.acquired = got.Acquired
		f.bytes += int64(len(p.data))
		offsets := int64(0)
		for _, a := range p.acquired {
			offsets += a.Last - a.First + 1
		}
		want.RecordsMax -= int(offsets)
		p.partition.CountFetched(int64(len(p.data)), offsets)
		// Kafka responds to a group's first fetch as soon as one partition is initialized. Tests of clients rely on it.
		if f.starts && f.bytes >= f.bytesMin {
			return
		}
	}
}
