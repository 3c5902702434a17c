package ledger

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/sim/world"
)

// judgedLedger is a ledger without a cluster. A test tells it what was sent, and what a consumer has then read.
type judgedLedger struct {
	*Ledger
	p   Place
	end int64
}

// sent enters a record with the key "k" that is not acknowledged.
func (j *judgedLedger) sent(txn *Change) *Record {
	r := j.Add(j.p, 1, txn)
	r.Key = "k"
	return r
}

func (j *judgedLedger) stored(txn *Change) *Record {
	r := j.sent(txn)
	j.Acknowledge(r, j.end)
	j.end++
	return r
}

// storedIn enters a transaction with two records.
func (j *judgedLedger) storedIn(fate TxnFate) (first, second *Record) {
	txn := j.openTransaction("id", time.Minute)
	first, second = j.stored(txn), j.stored(txn)
	j.Decide(txn, fate)
	return first, second
}

func (j *judgedLedger) reads(records ...*Record) *Consumed {
	x := &Consumed{began: j.Now(), Stable: j.end, End: j.end}
	for _, r := range records {
		x.Records = append(x.Records, ConsumedRecord{r.Offset, r.Number, r.Timestamp, r.Key, string(r.value())})
	}
	return x
}

// rests is an audit at rest that finds these records.
func (j *judgedLedger) rests(records ...*Record) error {
	err := j.Compare(j.p, j.reads(records...), true)
	j.Settle([]*Topic{j.p.Topic})
	return err
}

// judgement first tells the ledger something that it must accept, and then something similar that breaks the rule.
type judgement struct {
	name  string
	rule  Rule
	text  string
	judge func(j *judgedLedger) (accepted, rejected error)
}

var recordJudgements = []judgement{
	{"lost", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		a, b := j.stored(nil), j.stored(nil)
		j.sent(nil)
		return j.rests(a, b), j.rests(a)
	}},
	{"doubled", RuleVanishes, "is doubled", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		return j.rests(a), j.rests(a, a)
	}},
	{"moved", RuleVanishes, "has moved", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		x := j.reads(a)
		x.Records[0].Offset++
		return j.rests(a), j.Compare(j.p, x, true)
	}},
	{"changed", RuleVanishes, "has changed", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		x := j.reads(a)
		x.Records[0].value = ""
		return j.rests(a), j.Compare(j.p, x, true)
	}},
	{"with another timestamp", RuleVanishes, "has the timestamp", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		x := j.reads(a)
		x.Records[0].Timestamp = a.Timestamp.Add(time.Millisecond)
		return j.rests(a), j.Compare(j.p, x, true)
	}},
	{"with another timestamp in a copy", RuleVanishes, "has the timestamp", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		x := j.reads(a)
		x.Records[0].Timestamp = a.Timestamp.Add(time.Millisecond)
		return j.compareCopy(j.p, j.reads(a), j.Now()), j.compareCopy(j.p, x, j.Now())
	}},
	{"reordered", RuleVanishes, "out of order", func(j *judgedLedger) (error, error) {
		a, b := j.stored(nil), j.stored(nil)
		return j.rests(a, b), j.rests(b, a)
	}},
	{"invented", RuleReturns, "no client has sent", func(j *judgedLedger) (error, error) {
		return j.rests(), j.rests(&Record{})
	}},
	{"refused", RuleRefusal, "is visible", func(j *judgedLedger) (error, error) {
		a := j.sent(nil)
		a.Refused = true
		return j.rests(), j.rests(a)
	}},
	{"open", RuleReturns, "is visible", func(j *judgedLedger) (error, error) {
		a, _ := j.storedIn(FateOpen)
		return j.rests(), j.rests(a)
	}},
	{"aborted, within a reported loss", RuleReturns, "is visible", func(j *judgedLedger) (error, error) {
		a, _ := j.storedIn(FateAborted)
		j.Excuse(ReportedLoss{Covers: everywhere, From: a.Created, To: j.Now()})
		return j.rests(), j.rests(a)
	}},
	{"unknown, then committed", RuleReturns, "is visible", func(j *judgedLedger) (error, error) {
		a, b := j.storedIn(FateUnknown)
		return j.rests(), j.rests(a, b)
	}},
	{"unknown, and torn", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		a, b := j.storedIn(FateUnknown)
		accepted := j.rests(a, b)
		c, _ := j.storedIn(FateUnknown)
		return accepted, j.rests(a, b, c)
	}},
	{"back after a deletion", RuleReturns, "is back", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		j.Conclude(j.DeleteRecords(j.p, 1), nil)
		return j.rests(), j.rests(a)
	}},
	{"lost after the deleted records", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		_, b := j.stored(nil), j.stored(nil)
		j.Conclude(j.DeleteRecords(j.p, 1), nil)
		return j.rests(b), j.rests()
	}},
	{"lost after a deletion without effect", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		j.DeleteTopic(j.p.Topic)
		return j.rests(a), j.rests()
	}},
	{"lost before its retention", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Retention = time.Hour
		j.stored(nil)
		world.Elapse(time.Hour)
		b := j.stored(nil)
		one, none := j.reads(b), j.reads()
		one.Start, none.Start = 1, 2
		return j.Compare(j.p, one, true), j.Compare(j.p, none, true)
	}},
	{"compacted without a successor", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		_, b := j.stored(nil), j.stored(nil)
		j.storedIn(FateAborted)
		return j.rests(b), j.rests()
	}},
	{"compacted by a record that never arrived", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		j.sent(nil)
		accepted := j.rests()
		j.stored(nil)
		return accepted, j.rests()
	}},
	{"outlives its tombstone", RuleReturns, "has erased it", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		a, b := j.stored(nil), j.stored(nil)
		b.Tombstone = true
		world.Elapse(tombstoneRetention)
		return j.rests(a, b), j.rests(a)
	}},
	{"lost before a reported loss", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		a, b := j.stored(nil), j.stored(nil)
		j.Excuse(ReportedLoss{Covers: everywhere, From: b.Created, To: j.Now()})
		return j.rests(a), j.rests()
	}},
	{"lost beside a reported loss", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		j.Excuse(ReportedLoss{Covers: func(world.Route) bool { return false }, From: a.Created, To: j.Now()})
		return j.Compare(j.p, j.reads(a), false), j.rests()
	}},
	{"lost after it survived a reported loss", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		a := j.stored(nil)
		j.Excuse(ReportedLoss{Covers: everywhere, From: a.Created, To: j.Now()})
		return j.rests(a), j.rests()
	}},
	{"lost by a restore", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		a, b := j.stored(nil), j.stored(nil)
		j.Rewind(nil, b.Created)
		return j.rests(a), j.rests()
	}},
	{"missing from a copy", RuleClaim, "is missing", func(j *judgedLedger) (error, error) {
		a, b := j.stored(nil), j.stored(nil)
		return j.compareCopy(j.p, j.reads(a), b.Created), j.compareCopy(j.p, j.reads(a), j.Now())
	}},
	{"withheld by a copy", RuleClaim, "is missing", func(j *judgedLedger) (error, error) {
		a, b := j.storedIn(FateCommitted)
		x := j.reads()
		x.Stable = 0
		accepted := errors.Join(j.compareCopy(j.p, x, j.Now()), j.rests(a, b))
		return accepted, j.compareCopy(j.p, x, j.Now())
	}},
}

// written enters a write of the one value of these tests.
func (j *judgedLedger) written(value string, fate TxnFate) *Change {
	change := j.Send(world.ToController())
	j.Set(j.Value(Value{Name: "the value"}), value, change)
	j.Decide(change, fate)
	return change
}

// finds is an audit at rest of that value.
func (j *judgedLedger) finds(value string) error {
	v := j.Value(Value{Name: "the value"})
	v.Read = func(*Client) (string, error) { return value, nil }
	_, err := j.AuditValue(nil, v, true)
	return err
}

// committed enters the commit of an offset, and returns its metadata.
func (j *judgedLedger) committed(offset int64) (*Value, string) {
	v := j.OffsetOf("g", j.p)
	j.SetKnown(v, strconv.FormatInt(offset, 10))
	return v, *j.Annotate("g", j.p, offset)
}

// client returns one of the primary that cannot send.
func (j *judgedLedger) client() *Client {
	return &Client{Client: &world.Client{C: j.C}, L: j.Ledger, firstUses: map[string]time.Time{}}
}

var valueJudgements = []judgement{
	{"absent value", RuleVanishes, `is ""`, func(j *judgedLedger) (error, error) {
		j.written("a", FateCommitted)
		return j.finds("a"), j.finds("")
	}},
	{"offset without its metadata", RuleVanishes, "with the metadata", func(j *judgedLedger) (error, error) {
		v, metadata := j.committed(7)
		return j.client().checkMetadata(v, 7, metadata), j.client().checkMetadata(v, 7, "")
	}},
	{"offset with the metadata of another", RuleVanishes, "with the metadata", func(j *judgedLedger) (error, error) {
		_, former := j.committed(6)
		v, metadata := j.committed(7)
		return j.client().checkMetadata(v, 7, metadata), j.client().checkMetadata(v, 7, former)
	}},
	{"value that is read before its loss is reported", RuleVanishes, `is ""`, func(j *judgedLedger) (error, error) {
		j.written("a", FateCommitted)
		lost := j.written("b", FateCommitted)
		older, absent := j.finds("a"), j.finds("")
		j.Excuse(ReportedLoss{Covers: everywhere, From: lost.Sent, To: j.Now()})
		j.written("", FateCommitted)
		return j.JudgeAgain(older), j.JudgeError(j.JudgeAgain(absent), lost.Sent, true)
	}},
	{"old value", RuleVanishes, `is "a"`, func(j *judgedLedger) (error, error) {
		j.written("a", FateCommitted)
		j.written("b", FateCommitted)
		return j.finds("b"), j.finds("a")
	}},
	{"deleted value", RuleReturns, `is "a"`, func(j *judgedLedger) (error, error) {
		j.written("a", FateCommitted)
		j.written("", FateCommitted)
		return j.finds(""), j.finds("a")
	}},
	{"aborted value", RuleReturns, `is "b"`, func(j *judgedLedger) (error, error) {
		j.written("a", FateCommitted)
		j.written("b", FateAborted)
		return j.finds("a"), j.finds("b")
	}},
	{"refused value", RuleRefusal, `is "a"`, func(j *judgedLedger) (error, error) {
		j.written("a", FateRefused)
		return j.finds(""), j.finds("a")
	}},
	{"unknown value that takes effect after a rest", RuleVanishes, `is "b"`, func(j *judgedLedger) (error, error) {
		j.written("a", FateCommitted)
		j.written("b", FateUnknown)
		return j.finds("a"), j.finds("b")
	}},
	{"value before a reported loss", RuleVanishes, `is ""`, func(j *judgedLedger) (error, error) {
		j.written("a", FateCommitted)
		j.Excuse(ReportedLoss{Covers: everywhere, From: j.written("b", FateCommitted).Sent, To: j.Now()})
		v := j.Value(Value{Name: "the value"})
		return v.Judge("a", j.Now()), v.Judge("", j.Now())
	}},
	{"commit in doubt at a loss of its value", RuleVanishes, `is "a"`, func(j *judgedLedger) (error, error) {
		loss := func(place world.Route) func() {
			return func() { j.Excuse(ReportedLoss{Covers: func(to world.Route) bool { return to == place }, To: j.Now()}) }
		}
		return j.commitsWithoutValue(loss(world.ToGroup("g"))), j.commitsWithoutValue(loss(world.ToGroup("other")))
	}},
	{"commit in doubt at a switch", RuleVanishes, `is "a"`, func(j *judgedLedger) (error, error) {
		return j.commitsWithoutValue(func() { j.Rewind(nil, j.Now()) }), j.commitsWithoutValue(func() {})
	}},
}

// commitsWithoutValue audits a transaction that was in doubt during an event, and has committed without its write.
func (j *judgedLedger) commitsWithoutValue(event func()) error {
	v := j.Value(Value{Name: "the value", Home: world.ToGroup("g")})
	j.written("a", FateCommitted)
	txn := j.Send(world.ToTransaction("id"))
	j.Set(v, "b", txn)
	event()
	j.Decide(txn, FateCommitted)
	return j.finds("a")
}

// TestLedgerJudgements shows that each judgement of records and values can fail, and where its excuses end.
func TestLedgerJudgements(t *testing.T) {
	all := slices.Concat(recordJudgements, readerJudgements, valueJudgements, shapeJudgements, queueJudgements)
	for _, c := range all {
		t.Run(c.name, func(t *testing.T) { synctest.Test(t, c.check) })
	}
}

func (c judgement) check(t *testing.T) {
	topic := &Topic{Name: "t", Partitions: 1}
	accepted, rejected := c.judge(&judgedLedger{Ledger: &Ledger{C: new(world.Cluster)}, p: Place{topic, 0}})
	if accepted != nil {
		t.Errorf("the correct result is rejected: %v", accepted)
	}
	var v Violation
	if !errors.As(rejected, &v) || v.Rule != c.rule || !strings.Contains(v.Text, c.text) {
		t.Errorf("got %v, want rule %d with %q", rejected, c.rule, c.text)
	}
}

// TestLossCoversOpenWrite checks that only a loss during a transaction lets it commit without its offset.
func TestLossCoversOpenWrite(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	for from, excused := range map[int64]bool{2: true, 4: false} {
		txn := &Change{Fate: FateOpen, Sent: at(3)}
		v := Value{Writes: []Write{
			{Value: "1", Change: &Change{Fate: FateCommitted, ended: at(1)}},
			{Value: "2", Change: txn, entered: txn.Sent},
		}}
		v.excuseOpenWrite(ReportedLoss{From: at(from), To: at(5)}, at(5))
		txn.Fate, txn.ended = FateCommitted, at(6)
		if err := v.Judge("1", at(7)); (err == nil) != excused {
			t.Errorf("a loss from second %d on: the former value gives %v", from, err)
		}
		if v.Judge("2", at(7)) != nil || v.Judge("", at(7)) == nil {
			t.Errorf("a loss from second %d on: the value may be %q", from, v.possible(at(7)))
		}
	}
}
