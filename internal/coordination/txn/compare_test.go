package txn

import "testing"

func TestDisagrees(t *testing.T) {
	p, other := Partition{"t", 0}, Partition{"t", 1}
	const start = 1_000_000
	state := func(s State, epoch, version int16, partitions ...Partition) *Txn {
		return &Txn{ProducerID: 7, Epoch: epoch, Version: version, State: s, StartMillis: start, Partitions: partitions}
	}
	open := func(marked int64) Trace { return Trace{Producer{7, 3}, true, marked} }
	closed := func(epoch int16, marked int64) Trace { return Trace{Producer{7, epoch}, false, marked} }
	for name, c := range map[string]struct {
		t     *Txn
		trace Trace
		ended int64
		want  Disagreement
	}{
		"ongoing":                    {state(Ongoing, 3, 0, p), open(NeverMarked), 0, ""},
		"marker in flight":           {state(PrepareCommit, 3, 0, p), open(NeverMarked), 0, ""},
		"marker in flight, bumped":   {state(PrepareCommit, 4, 2, p), open(NeverMarked), 0, ""},
		"fenced":                     {state(PrepareAbort, 4, 0, p), open(NeverMarked), 0, ""},
		"unknown producer":           {nil, open(NeverMarked), 0, NotInProgress},
		"completed":                  {state(CompleteAbort, 3, 0), open(NeverMarked), 0, NotInProgress},
		"next one is elsewhere":      {state(Ongoing, 3, 0, other), open(NeverMarked), 0, NotInProgress},
		"next epoch":                 {state(Ongoing, 4, 2, p), open(NeverMarked), 0, NotInProgress},
		"next epoch commits":         {state(PrepareCommit, 4, 0, p), open(NeverMarked), 0, NotInProgress},
		"earlier epoch":              {state(PrepareAbort, 3, 2, p), open(NeverMarked), 0, NotInProgress},
		"previous one is marked":     {state(Ongoing, 3, 0, p), open(start - 5), start - 5, ""},
		"previous one is not marked": {state(Ongoing, 3, 0, p), open(start - 9), start - 5, MarkerLost},
		"first marker is lost":       {state(PrepareCommit, 3, 0, p), open(NeverMarked), start - 5, MarkerLost},
		"marker is deleted":          {state(Ongoing, 3, 0, p), open(MarkUnknown), start - 5, ""},
		"next one has started":       {state(PrepareAbort, 3, 0, p), open(start + 5), 0, DecisionLost},
		"no batch yet":               {state(Ongoing, 3, 0, p), closed(3, start), 0, ""},
		"marked before the others":   {state(PrepareCommit, 3, 0, p), closed(3, start+5), 0, ""},
		"decision is lost":           {state(Ongoing, 3, 0, p), closed(3, start+5), 0, DecisionLost},
		"decision is lost, bumped":   {state(Ongoing, 3, 2, p), closed(4, start), 0, DecisionLost},
	} {
		if got := c.t.Disagrees(p, c.trace, c.ended); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
