package ledger

import (
	"slices"
	"time"
)

// Reader is a consumer group with auto.offset.reset=latest and isolation.level=read_committed. It remembers the
// records that it has processed, and not their offsets, which a restore or a switch may assign again. It is not safe
// for concurrent use.
type Reader struct {
	Group string
	// MeetsLosses is set if the database of a cluster may lose commits.
	MeetsLosses bool
	Places      []Place // in the order in which it has joined them

	states    map[Place]*readerState
	processed map[*Record]bool
	passed    map[*Record]bool // it need not get them: they were absent when it passed them, or an excuse covers them
}

type readerState struct {
	joined    time.Time // it needs only the records that were sent later
	committed int64     // its last acknowledged commit
}

// NewReader returns a group that has not run yet.
func NewReader(group string) *Reader {
	return &Reader{
		Group:     group,
		states:    map[Place]*readerState{},
		processed: map[*Record]bool{},
		passed:    map[*Record]bool{},
	}
}

// Resumption is what a consumer gets that starts now.
type Resumption struct {
	Place    Place
	Position int64 // of its first fetch
	IsReset  bool  // the group has no offset within the log
	stored   int64 // the group's offset, or -1
	log      *Consumed
}

// Backlog returns the number of records that the consumer can fetch.
func (x *Resumption) Backlog() int { return len(x.backlog()) }

func (x *Resumption) backlog() []ConsumedRecord {
	return slices.DeleteFunc(slices.Clone(x.log.Records), func(r ConsumedRecord) bool { return r.Offset < x.Position })
}

// Resume starts the consumer on a partition that exists. It fails if the consumer skips a record that it has never
// processed. There must be no fault, because a former leader may respond with an old end of the log.
func (rd *Reader) Resume(k *Client, p Place) (*Resumption, error) {
	x, err := k.resume(rd.Group, p)
	if err != nil {
		return nil, err
	}
	return x, rd.judge(k.L, x)
}

// resume reads a group's offset and the log. It starts again if retention has moved the log's start between the two.
func (k *Client) resume(group string, p Place) (*Resumption, error) {
	for {
		start, err := k.logStart(p)
		if err != nil {
			return nil, err
		}
		stored, err := k.FetchOffset(group, p, true)
		if err != nil {
			return nil, err
		}
		log, err := k.Consume(p)
		if err != nil {
			return nil, err
		}
		if log.Start <= start {
			return newResumption(p, stored, log), nil
		}
	}
}

// judgeCopyOf fails unless the consumer starts at the offset of a copy's source, or as near to it as the log allows.
func (x *Resumption) judgeCopyOf(group string, source int64) error {
	want := min(max(source, x.log.Start), x.log.End)
	if x.stored < 0 || x.Position != want {
		return RuleResume.Broken("group %s has the offset %d in %v, want %d; the source has %d",
			group, x.stored, x.Place, want, source)
	}
	return nil
}

func newResumption(p Place, stored int64, log *Consumed) *Resumption {
	x := &Resumption{Place: p, Position: stored, stored: stored, log: log}
	x.IsReset = stored < log.Start || stored > log.End
	if x.IsReset {
		x.Position = max(log.Stable, log.Start)
	}
	return x
}

func (rd *Reader) judge(l *Ledger, x *Resumption) error {
	state := rd.states[x.Place]
	if state == nil {
		return nil
	}
	offset := l.OffsetOf(rd.Group, x.Place)
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if x.stored < 0 && offset.Judge("", l.Now()) != nil {
		return RuleResume.Broken("group %s starts at the end, because its offset %d is gone", rd.Group, state.committed)
	}
	var skipped []*Record
	for _, got := range x.log.Records {
		r := l.Records[got.Number]
		if got.Offset < x.Position && r.Created.After(state.joined) && !rd.processed[r] && !rd.passed[r] {
			skipped = append(skipped, r)
		}
	}
	if len(skipped) == 0 {
		return nil
	}
	excuse := rd.excuseFor(x, offset)
	if excuse == nil {
		return RuleResume.Broken("group %s skips %v and %d more. It last committed %d, and has the offset %d; the log has the offsets from %d to %d",
			rd.Group, skipped[0], len(skipped)-1, state.committed, x.stored, x.log.Start, x.log.End)
	}
	excuse.Use()
	for _, r := range skipped {
		rd.passed[r] = true
	}
	return nil
}

var (
	skipsWithoutOffset = NewExcuse("a consumer skips after its offset was removed",
		"As in Kafka, a group starts at the end once its offset has expired, or the operator has deleted it or its topic (docs/reference/configuration.md).")
	skipsAsNewGroup = NewExcuse("a consumer skips after its first commit was lost",
		"A copy has no offset for a group that first committed after the time that Ottla reports (docs/operate/back-up.md, docs/operate/standby.md).")
	skipsAfterRemoval = NewExcuse("a consumer skips after a removal has passed it",
		"As in Kafka, a group continues at the end if retention or the operator removes the records at its offset. It has committed since the last restore or switch.")
	skipsAfterLoss = NewExcuse("a consumer skips after a loss of the database",
		"The partition and the group's offset end at different moments (docs/reference/postgres.md#after-a-loss).")
)

// excuseFor returns nil if nothing allows the consumer to skip records.
func (rd *Reader) excuseFor(x *Resumption, offset *Value) *Excuse {
	sent := slices.DeleteFunc(slices.Clone(offset.Writes), Write.isObserved)
	commitIsLost := len(sent) > 0 && sent[len(sent)-1].Excused
	recordIsLost := slices.ContainsFunc(x.Place.Topic.Records, func(r *Record) bool {
		return r.Place == x.Place && r.Excused && rd.processed[r]
	})
	isOvertaken := max(x.stored, rd.states[x.Place].committed) < x.log.Start
	switch {
	case x.stored < 0 && commitIsLost:
		return skipsAsNewGroup
	case x.stored < 0:
		return skipsWithoutOffset
	case isOvertaken && !offset.mustFollowStart():
		return skipsAfterRemoval
	case rd.MeetsLosses && (commitIsLost || recordIsLost):
		return skipsAfterLoss
	}
	return nil
}

// Process handles up to count records of the backlog, and returns the offset to commit.
func (rd *Reader) Process(l *Ledger, x *Resumption, count int) int64 {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	backlog := x.backlog()
	next := max(x.Position, x.log.Stable)
	if count < len(backlog) {
		next = backlog[count].Offset
		backlog = backlog[:count]
	}
	for _, got := range backlog {
		rd.processed[l.Records[got.Number]] = true
	}
	// A copy may bring back a record that compaction had removed before the consumer reached it.
	for _, r := range x.Place.Topic.Records {
		if r.Place == x.Place && r.Offset < next {
			rd.passed[r] = true
		}
	}
	return next
}

// Committed enters an acknowledged commit. With its first one in a partition, the group has joined it.
func (rd *Reader) Committed(l *Ledger, p Place, offset int64) {
	if rd.states[p] == nil {
		rd.states[p] = &readerState{joined: l.Now()}
		rd.Places = append(rd.Places, p)
	}
	rd.states[p].committed = offset
}
