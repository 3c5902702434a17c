package history

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Fault is a kind of violation of the transactional guarantees.
type Fault string

// The faults. Each is reported once per affected value, transaction or reader.
const (
	// LostWrite is a value that is missing at the end, although it was committed or a read_committed reader saw it.
	LostWrite Fault = "lost write"
	// Duplicate is a value at two offsets.
	Duplicate Fault = "duplicate"
	// AbortedRead is a value that a read_committed reader saw though its transaction was never committed.
	AbortedRead Fault = "aborted read"
	// TornRead is a transaction that is only partly visible, although its other values are in the log.
	TornRead Fault = "torn read"
	// SkippedRead is a committed value that a reader skipped. This happens if a broker lets readers pass an open
	// transaction.
	SkippedRead Fault = "skipped read"
	// BackwardOffset is a reader's offset that did not increase, or a group's committed offset that decreased.
	BackwardOffset Fault = "offset goes back"
	// MovedWrite is a value that is not at the offset that was acknowledged.
	MovedWrite Fault = "moved write"
	// Disorder means that two values are in the log in the opposite order to that in which they were sent. It applies
	// within a transaction, and between transactions that did not overlap in time.
	Disorder Fault = "out of order"
	// Miscopied means that an input record was not copied to the output topic exactly once, although the copy and the
	// consumer's offset were committed in the same transaction.
	Miscopied Fault = "not copied exactly once"
	// FencedCommit is a commit that succeeded after another client had taken over the transactional id.
	FencedCommit Fault = "fenced commit"
	// WrongRefusal is a valid producer that the broker rejected.
	WrongRefusal Fault = "wrong refusal"
	// UnsentValue is a value that no client sent.
	UnsentValue Fault = "unsent value"
	// Stuck is a transaction that remains open forever, so that no read_committed reader reaches the end.
	Stuck Fault = "stuck"
)

// Anomaly is one fault with the values, transactions, offsets and times that show it.
type Anomaly struct {
	Fault Fault
	Text  string
	// Excused is set if a Failover explains the anomaly, which is then no fault of the broker.
	Excused bool
}

func (a Anomaly) String() string { return string(a.Fault) + ": " + a.Text }

// checker indexes a history by value and by offset, and collects its anomalies.
type checker struct {
	operations             []Operation
	sent                   map[string]sentRecord
	committed, uncommitted contents
	reported               map[string]bool
	anomalies              []Anomaly
	failovers              []*Operation
	lostCopies             map[string][]span // the inputs whose copying a failover has disturbed, by key
}

// sentRecord is a record with the transaction that sent it, and its index in that transaction.
type sentRecord struct {
	by     *Operation
	index  int
	record *Record
}

// contents is the result of the final read of all partitions, at one isolation level.
type contents struct {
	records map[string][]Record // by key, in the order in which they were read
	places  map[string]Place    // the first occurrence of each value
	// stuck maps each partition that could not be read to its end to the offset at which the reader stalled. The other
	// checks ignore records from that offset on.
	stuck map[string]int64
}

// open reports whether an open transaction keeps read_committed readers from reaching p.
func (ck *checker) open(p Place) bool {
	from, stuck := ck.committed.stuck[p.Key]
	return stuck && p.Offset >= from
}

// Check returns the anomalies in a history, which must include a LogCommitted and a LogUncommitted operation.
func Check(operations []Operation) ([]Anomaly, error) {
	ck := &checker{operations: operations, sent: map[string]sentRecord{}, reported: map[string]bool{}}
	logs := map[Kind]Outcome{}
	for i := range operations {
		switch o := &operations[i]; o.Kind {
		case Transaction:
			for k := range o.Sent {
				ck.sent[o.Sent[k].Value] = sentRecord{o, k, &o.Sent[k]}
			}
		case Failover:
			ck.failovers = append(ck.failovers, o)
		case LogCommitted:
			ck.committed = contentsOf(o)
			logs[o.Kind] = OK
		case LogUncommitted:
			ck.uncommitted = contentsOf(o)
			logs[o.Kind] = o.Outcome
		}
	}
	if logs[LogCommitted] != OK || logs[LogUncommitted] != OK {
		return nil, errors.New("the history does not have the whole log")
	}
	ck.findLostCopies()
	ck.checkEnds()
	ck.checkLogs()
	for i := range operations {
		if operations[i].Kind == Transaction {
			ck.checkTransaction(&operations[i])
		}
	}
	ck.checkReaders()
	ck.checkOrder()
	ck.checkGroupOffsets()
	ck.checkCopies()
	slices.SortFunc(ck.anomalies, func(a, b Anomaly) int { return strings.Compare(a.String(), b.String()) })
	return ck.anomalies, nil
}

// report adds an anomaly, unless the same fault was already reported for the subject.
func (ck *checker) report(f Fault, subject, format string, args ...any) {
	ck.reportOrExcuse(false, f, subject, format, args...)
}

// reportOrExcuse is like report, for an anomaly that a Failover may explain.
func (ck *checker) reportOrExcuse(excused bool, f Fault, subject, format string, args ...any) {
	id := fmt.Sprint(f, "\x00", subject, "\x00", excused)
	if ck.reported[id] {
		return
	}
	ck.reported[id] = true
	ck.anomalies = append(ck.anomalies, Anomaly{f, fmt.Sprintf(format, args...), excused})
}

func contentsOf(o *Operation) contents {
	c := contents{map[string][]Record{}, map[string]Place{}, o.Offsets}
	for _, r := range o.Read {
		c.records[r.Key] = append(c.records[r.Key], r)
		if _, again := c.places[r.Value]; !again {
			c.places[r.Value] = r.Place
		}
	}
	return c
}

// find returns the index of p among the records of its partition.
func (c contents) find(p Place) (index int, found bool) {
	return slices.BinarySearchFunc(c.records[p.Key], p.Offset, func(r Record, offset int64) int {
		return int(r.Offset - offset)
	})
}

// sender describes the transaction that sent a value.
func (ck *checker) sender(value string) string {
	s, found := ck.sent[value]
	if !found {
		return "sent by no client"
	}
	return s.by.describe()
}

func (o *Operation) describe() string {
	return fmt.Sprintf("transaction %s of %s, %v to %v, %s", o.Name, o.Client, round(o.Begin), round(o.End), o.Outcome)
}

func round(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

// checkEnds reports the transactions that block read_committed readers.
func (ck *checker) checkEnds() {
	for key, from := range ck.committed.stuck {
		next := "no records follow"
		if i, _ := ck.uncommitted.find(Place{key, from}); i < len(ck.uncommitted.records[key]) {
			r := ck.uncommitted.records[key][i]
			next = fmt.Sprintf("%s at %v (%s) stays invisible", r.Value, r.Place, ck.sender(r.Value))
		}
		ck.report(Stuck, key, "a read_committed reader is stuck at offset %d of %s: %s", from, key, next)
	}
}

// checkLogs compares the read_committed and read_uncommitted logs with each other, and with the sent values.
func (ck *checker) checkLogs() {
	for _, c := range []contents{ck.uncommitted, ck.committed} {
		for _, records := range c.records {
			last := int64(-1)
			for _, r := range records {
				if first := c.places[r.Value]; first != r.Place {
					ck.report(Duplicate, r.Value, "%s is at both %v and %v (%s)",
						r.Value, first, r.Place, ck.sender(r.Value))
				}
				if _, found := ck.sent[r.Value]; !found {
					ck.report(UnsentValue, r.Value, "%.100q at %v", r.Value, r.Place)
				}
				if r.Offset <= last {
					ck.report(BackwardOffset, r.Key, "reading %s from the beginning returns offset %d after %d", r.Key, r.Offset, last)
				}
				last = r.Offset
			}
		}
	}
	for _, records := range ck.committed.records {
		for _, r := range records {
			if _, found := ck.uncommitted.find(r.Place); !found {
				ck.report(LostWrite, r.Value, "%s at %v is seen with read_committed and not with read_uncommitted (%s)", r.Value, r.Place, ck.sender(r.Value))
			}
		}
	}
}

// checkTransaction checks that all or none of a transaction's values are visible, and that this matches its outcome, if
// known.
func (ck *checker) checkTransaction(o *Operation) {
	if o.Fenced && o.Outcome == OK {
		ck.report(FencedCommit, o.Name, "%s, after another client had taken over its transactional id", o.describe())
	}
	if o.Refused {
		ck.reportOrExcuse(ck.mayBeRefused(o), WrongRefusal, o.Name, "%s of %s", o.Error, o.describe())
	}
	var visible, hidden, gone []string
	for _, r := range o.Sent {
		place, found := ck.committed.places[r.Value]
		there, written := ck.uncommitted.places[r.Value]
		switch {
		case written && ck.open(there):
		case found:
			visible = append(visible, fmt.Sprintf("%s at %v", r.Value, place))
			if r.Offset != Unacknowledged && r.Place != place {
				ck.report(MovedWrite, r.Value, "%s was acknowledged at %v but is at %v (%s)",
					r.Value, r.Place, place, o.describe())
			}
		case written:
			hidden = append(hidden, fmt.Sprintf("%s at %v", r.Value, there))
		default:
			gone = append(gone, fmt.Sprintf("%s at %v", r.Value, r.Place))
		}
	}
	switch {
	case o.Outcome == Failed && len(visible) > 0:
		ck.report(AbortedRead, o.Name, "%s of %s", list(visible), o.describe())
	case o.Outcome == Failed, o.Outcome == Unknown && len(visible) == 0:
	case len(visible) == 0 && len(hidden)+len(gone) > 0:
		ck.reportOrExcuse(ck.mayBeLost(o), LostWrite, o.Name, "%s: all of %s",
			list(append(hidden, gone...)), o.describe())
	default:
		if len(hidden) > 0 {
			ck.reportOrExcuse(ck.mayBeLost(o), TornRead, o.Name, "%s stays invisible, %s can be seen (%s)",
				list(hidden), list(visible), o.describe())
		}
		if len(gone) > 0 {
			ck.reportOrExcuse(ck.mayBeLost(o), LostWrite, o.Name, "%s is missing, but %s is visible (%s)",
				list(gone), list(visible), o.describe())
		}
	}
}

// list joins the first few items, and appends the number of the others.
func list(all []string) string {
	const most = 4
	if len(all) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:most], ", "), len(all)-most)
	}
	return strings.Join(all, ", ")
}
