package history

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"
)

func at(key string, offset int64, value string) Record {
	return Record{Place: Place{key, offset}, Value: value}
}

func copyOf(key string, offset int64, r Record) Record {
	r.CopyOf = &Place{key, offset}
	return r
}

// validHistory returns a history without anomalies that contains every kind of operation. The gaps in its offsets are
// transaction markers.
func validHistory() []Operation {
	a1, a2, b1 := at("in-0", 0, "a1"), at("in-0", 1, "a2"), at("in-1", 0, "b1")
	c1, c2 := at("in-0", 3, "c1"), at("in-1", 2, "c2")
	d1, d2 := at("in-0", 5, "d1"), at("in-1", 4, "d2")
	e1, e2 := at("in-0", 7, "e1"), at("in-1", 6, "e2")
	f1, f2 := at("in-0", 9, "f1"), at("in-1", Unacknowledged, "f2")
	x1, x2 := copyOf("in-0", 0, at("out-0", 0, "x1")), copyOf("in-0", 1, at("out-0", 1, "x2"))
	y1, y2 := copyOf("in-1", 0, at("out-0", 3, "y1")), copyOf("in-0", 5, at("out-0", 4, "y2"))
	z1, z2 := copyOf("in-1", 4, at("out-0", 6, "z1")), copyOf("in-0", 0, at("out-0", 8, "z2"))
	second := func(from, to int, o Operation) Operation {
		o.Kind, o.Begin, o.End, o.Client = Transaction, time.Duration(from)*time.Second, time.Duration(to)*time.Second, "client-"+o.Name
		return o
	}
	return []Operation{
		second(0, 1, Operation{Name: "a", Outcome: OK, Sent: []Record{a1, b1, a2}}),
		second(0, 2, Operation{Name: "c", Outcome: Failed, Sent: []Record{c1, c2}, Reader: "r", Read: []Record{a1}}),
		second(2, 3, Operation{Name: "d", Outcome: Unknown, Sent: []Record{d1, d2}, Reader: "r", Read: []Record{a2, b1}}),
		second(2, 4, Operation{Name: "e", Outcome: Unknown, Sent: []Record{e1, e2}, Reader: "r", Read: []Record{d1, d2}}),
		second(2, 4, Operation{Name: "f", Outcome: Failed, Fenced: true, Sent: []Record{f1, f2}, Reader: "s", Read: []Record{a2, d1}}),
		second(4, 5, Operation{Name: "x", Outcome: OK, Sent: []Record{x1, x2}, Read: []Record{a1, a2}, Offsets: map[string]int64{"in-0": 2}}),
		{Kind: GroupOffsets, Name: "g", Begin: 5500 * time.Millisecond, End: 6 * time.Second, Outcome: OK, Offsets: map[string]int64{"in-0": 2}},
		second(7, 8, Operation{Name: "y", Outcome: OK, Sent: []Record{y1, y2}, Read: []Record{b1, d1}, Offsets: map[string]int64{"in-0": 6, "in-1": 1}}),
		second(8, 9, Operation{Name: "z", Outcome: Unknown, Sent: []Record{z1}, Offsets: map[string]int64{"in-1": 5}}),
		second(8, 9, Operation{Name: "zombie", Outcome: Failed, Sent: []Record{z2}, Offsets: map[string]int64{"in-0": 1}}),
		{Kind: GroupOffsets, Name: "h", Begin: 10 * time.Second, End: 11 * time.Second, Outcome: OK, Offsets: map[string]int64{"in-0": 10, "in-1": 7}},
		{Kind: LogCommitted, Outcome: OK, Read: []Record{a1, a2, d1, b1, d2, x1, x2, y1, y2, z1}},
		{Kind: LogUncommitted, Outcome: OK, Read: []Record{a1, a2, c1, d1, e1, f1, b1, c2, d2, e2, x1, x2, y1, y2, z1, z2}},
	}
}

// fixture is a valid history into which a test injects a fault.
type fixture struct{ operations []Operation }

func (s *fixture) operation(name string) *Operation {
	i := slices.IndexFunc(s.operations, func(o Operation) bool { return o.Name == name || string(o.Kind) == name })
	return &s.operations[i]
}

// logs edits the records that the operations of the given kinds have read, by passing them through the given function.
func (s *fixture) logs(change func([]Record) []Record, kinds ...Kind) {
	for _, k := range kinds {
		o := s.operation(string(k))
		o.Read = change(o.Read)
	}
}

func without(values ...string) func([]Record) []Record {
	return func(all []Record) []Record {
		return slices.DeleteFunc(all, func(r Record) bool { return slices.Contains(values, r.Value) })
	}
}

// with returns a change that inserts a record in offset order, after any record with the same offset.
func with(added Record) func([]Record) []Record {
	return func(all []Record) []Record {
		i := slices.IndexFunc(all, func(r Record) bool { return r.Key == added.Key && r.Offset > added.Offset })
		if i < 0 {
			i = len(all)
		}
		return slices.Insert(all, i, added)
	}
}

func swapped(a, b string) func([]Record) []Record {
	return func(all []Record) []Record {
		i := slices.IndexFunc(all, func(r Record) bool { return r.Value == a })
		k := slices.IndexFunc(all, func(r Record) bool { return r.Value == b })
		all[i].Value, all[k].Value = b, a
		return all
	}
}

func faultsOf(t *testing.T, operations []Operation) []Fault {
	t.Helper()
	anomalies, err := Check(operations)
	if err != nil {
		t.Fatal(err)
	}
	found := map[Fault]bool{}
	for _, a := range anomalies {
		found[a.Fault] = true
		t.Log(a)
	}
	return slices.Sorted(maps.Keys(found))
}

func TestValidHistory(t *testing.T) {
	if got := faultsOf(t, validHistory()); len(got) > 0 {
		t.Errorf("%v in a valid history", got)
	}
}

var bothLogs = []Kind{LogCommitted, LogUncommitted}

var faultCases = []struct {
	name   string
	inject func(s *fixture)
	want   []Fault
}{
	{"all of a confirmed transaction is gone", func(s *fixture) { s.logs(without("y1", "y2"), bothLogs...) }, []Fault{LostWrite, Miscopied}},
	{"a confirmed transaction was aborted", func(s *fixture) { s.logs(without("y1", "y2"), LogCommitted) }, []Fault{LostWrite, Miscopied}},
	{"one value of a confirmed transaction is gone", func(s *fixture) { s.logs(without("y2"), bothLogs...) }, []Fault{LostWrite, Miscopied}},
	{"one value of an unknown transaction is gone", func(s *fixture) {
		s.operation("e").Read, s.operation("f").Read, s.operation("y").Read = nil, nil, nil
		s.operation("y").Sent = s.operation("y").Sent[:1]
		s.logs(without("y2", "d1"), bothLogs...)
	}, []Fault{LostWrite}},
	{"a value was read and is gone with its unknown transaction", func(s *fixture) {
		s.logs(without("d1", "d2", "y2", "z1"), bothLogs...)
		s.operation("y").Sent = s.operation("y").Sent[:1]
	}, []Fault{LostWrite}},
	{"a value is visible only with read_committed", func(s *fixture) { s.logs(without("a1"), LogUncommitted) }, []Fault{LostWrite}},
	{"a value is there twice", func(s *fixture) { s.logs(with(at("out-0", 9, "z1")), bothLogs...) }, []Fault{Duplicate}},
	{"an aborted value is there twice", func(s *fixture) { s.logs(with(at("in-0", 11, "c1")), LogUncommitted) }, []Fault{Duplicate}},
	{"an aborted transaction is visible at the end", func(s *fixture) {
		s.logs(with(at("in-0", 3, "c1")), LogCommitted)
		s.operation("h").Offsets["in-0"] = 3
		s.operation("y").Offsets["in-0"] = 3
		s.operation("y").Sent = s.operation("y").Sent[:1]
		s.logs(without("y2"), bothLogs...)
		s.operation("e").Read, s.operation("f").Read, s.operation("y").Read = nil, nil, nil
	}, []Fault{AbortedRead}},
	{"an aborted value was read during the run", func(s *fixture) {
		s.operation("f").Read = []Record{at("in-0", 1, "a2"), at("in-0", 3, "c1"), at("in-0", 5, "d1")}
	}, []Fault{AbortedRead}},
	{"a value of an unknown transaction was read, which was aborted", func(s *fixture) { s.operation("y").Read = []Record{at("in-0", 7, "e1")} }, []Fault{AbortedRead}},
	{"a fenced transaction is visible", func(s *fixture) { s.logs(with(at("out-0", 8, "z2")), LogCommitted) }, []Fault{AbortedRead, Miscopied}},
	{"one partition of a transaction stays invisible", func(s *fixture) {
		s.logs(without("d2", "z1"), LogCommitted)
		s.operation("e").Read = s.operation("e").Read[:1]
	}, []Fault{TornRead}},
	{"a reader goes past a value", func(s *fixture) { s.operation("d").Read = []Record{at("in-1", 0, "b1")} }, []Fault{SkippedRead}},
	{"a reader gets a value again", func(s *fixture) { s.operation("e").Read = []Record{at("in-0", 1, "a2")} }, []Fault{BackwardOffset}},
	{"the committed offset goes down", func(s *fixture) { s.operation("g").Offsets = map[string]int64{"in-0": 1} }, []Fault{BackwardOffset}},
	{"a stale member commits", func(s *fixture) { s.operation("zombie").Outcome = OK; s.logs(with(at("out-0", 8, "z2")), LogCommitted) }, []Fault{Miscopied, BackwardOffset}},
	{"values of a transaction change places", func(s *fixture) {
		s.logs(swapped("a1", "a2"), bothLogs...)
		s.operation("a").Sent[0].Offset, s.operation("a").Sent[2].Offset = Unacknowledged, Unacknowledged
		for _, name := range []string{"c", "d", "f", "x"} {
			s.operation(name).Read = nil
		}
	}, []Fault{Disorder}},
	{"a later transaction comes first in the log", func(s *fixture) { s.operation("a").Begin, s.operation("a").End = 7*time.Second, 8*time.Second }, []Fault{Disorder}},
	{"a value is not where it was acknowledged", func(s *fixture) { s.operation("a").Sent[0].Offset = 17 }, []Fault{MovedWrite}},
	{"an input has two copies", func(s *fixture) {
		s.operation("z").Sent = append(s.operation("z").Sent, copyOf("in-0", 0, at("out-0", 10, "z3")))
		s.logs(with(at("out-0", 10, "z3")), bothLogs...)
	}, []Fault{Miscopied}},
	{"an input has no copy", func(s *fixture) {
		s.operation("x").Sent = s.operation("x").Sent[:1]
		s.logs(without("x2"), bothLogs...)
	}, []Fault{Miscopied}},
	{"a copy is committed without the offset of its input", func(s *fixture) { s.operation("h").Offsets["in-1"] = 4 }, []Fault{Miscopied}},
	{"a fenced client may commit", func(s *fixture) {
		s.operation("a").Fenced = true
	}, []Fault{FencedCommit}},
	{"a client is refused without a reason", func(s *fixture) {
		s.operation("c").Refused = true
	}, []Fault{WrongRefusal}},
	{"a value comes from nowhere", func(s *fixture) { s.logs(with(at("out-0", 20, "?")), bothLogs...) }, []Fault{UnsentValue}},
	{"a transaction stays open", func(s *fixture) {
		s.operation(string(LogCommitted)).Offsets = map[string]int64{"out-0": 2}
		s.logs(without("y1", "y2", "z1"), LogCommitted)
	}, []Fault{Stuck}},
	{"a transaction stays open, and a value before it is lost", func(s *fixture) {
		s.operation(string(LogCommitted)).Offsets = map[string]int64{"out-0": 2}
		s.logs(without("x2", "y1", "y2", "z1"), LogCommitted)
	}, []Fault{Stuck, TornRead, Miscopied}},
	{"the group does not get to the end", func(s *fixture) { s.operation("h").Outcome = Unknown }, []Fault{Stuck}},
}

func TestFaults(t *testing.T) {
	for _, c := range faultCases {
		t.Run(c.name, func(t *testing.T) {
			s := &fixture{validHistory()}
			c.inject(s)
			slices.Sort(c.want)
			if got := faultsOf(t, s.operations); !slices.Equal(got, c.want) {
				t.Errorf("found %v, want %v", got, c.want)
			}
		})
	}
}

func TestHistoryWithoutLogs(t *testing.T) {
	s := &fixture{validHistory()}
	s.operation(string(LogUncommitted)).Outcome = Unknown
	if _, err := Check(s.operations); err == nil {
		t.Error("Check accepted an incomplete read_uncommitted log")
	}
	if _, err := Check(validHistory()[:5]); err == nil {
		t.Error("Check accepted a history without the final reads")
	}
}

func TestJSONLines(t *testing.T) {
	var b bytes.Buffer
	if err := Write(&b, validHistory()); err != nil {
		t.Fatal(err)
	}
	got, err := Read(&b)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, validHistory()) {
		t.Errorf("read back %+v", got)
	}
	if _, err := Read(bytes.NewBufferString("{\"kind\":\"transaction\"}\n{")); err == nil {
		t.Error("Read accepted a truncated line")
	}
}

// A failover whose window has all transactions still excuses only losses, and one with an empty window excuses nothing.
func TestFailoverExcuses(t *testing.T) {
	effects := []Fault{LostWrite, TornRead, Miscopied, BackwardOffset, WrongRefusal}
	const end = time.Minute
	for _, c := range faultCases {
		for name, f := range map[string]Operation{
			"all":      {Died: end, End: end, Lossy: true},
			"lossless": {Died: end, End: end},
			"earlier":  {Begin: -3, Died: -2, End: -1, Lossy: true},
			"later":    {Begin: end, Died: end, End: end, Lossy: true},
		} {
			s := &fixture{validHistory()}
			c.inject(s)
			f.Kind = Failover
			anomalies, err := Check(append(s.operations, f))
			if err != nil {
				t.Fatal(err)
			}
			for _, a := range anomalies {
				if a.Excused && (name != "all" || !slices.Contains(effects, a.Fault)) {
					t.Errorf("%s: the failover %q excuses %v", c.name, name, a)
				}
			}
		}
	}
}

func TestFailoverWindow(t *testing.T) {
	loseY := func(s *fixture) { s.logs(without("y1", "y2"), bothLogs...) }
	refuseY := func(version1 bool) func(*fixture) {
		return func(s *fixture) { s.operation("y").Refused, s.operation("y").Version1 = true, version1 }
	}
	const before, during = 4500 * time.Millisecond, 7500 * time.Millisecond // transaction y
	for name, c := range map[string]struct {
		inject         func(*fixture)
		at             time.Duration
		lossy, excused bool
	}{
		"lost in the window":      {loseY, during, true, true},
		"lost after the window":   {loseY, before, true, false},
		"version 1 is rejected":   {refuseY(true), during, false, true},
		"version 2 is rejected":   {refuseY(false), during, false, false},
		"version 1, but too late": {refuseY(true), before, false, false},
	} {
		s := &fixture{validHistory()}
		c.inject(s)
		f := Operation{Kind: Failover, Begin: c.at, Died: c.at, End: c.at, Lossy: c.lossy}
		anomalies, err := Check(append(s.operations, f))
		if err != nil || len(anomalies) == 0 {
			t.Fatalf("%s: no anomalies, and the error %v", name, err)
		}
		for _, a := range anomalies {
			if a.Excused != c.excused {
				t.Errorf("%s: %v is excused: %v", name, a, a.Excused)
			}
		}
	}
}
