package txn

import (
	"fmt"
	"strings"
	"testing"
)

// producerSteps holds scripts for all transitions that change the current, previous or next producer id, or LastEpoch.
// The expected results match Apache Kafka 4.3.1, as recorded by the script "zombies" in test/protocol/conformance,
// unless the name contains "unlike Kafka". A "state" line sets the initial state. Every other line is a request or a
// coordinator action, followed by the resulting state or error. New producer ids start at 100.
var producerSteps = map[string]string{
	"a new transactional id": `
		init                   = Empty 100/0 previous=100
		init                   = Empty 100/1 previous=100
		init 100/1             = Empty 100/2 previous=100 last=1
		init 100/1             = Empty 100/2 previous=100 last=1
		init 100/2             = Empty 100/3 previous=100 last=2
		init 100/1             = PRODUCER_FENCED`,
	"a new transactional id for a producer that had one before it expired": `
		init 7/5               = Empty 100/0 previous=100`,
	"transactions of version 2": `
		state                  = Empty 1/5 previous=1
		add 1/5                = Ongoing 1/5 previous=1 version=2
		commit 1/5             = PrepareCommit 1/6 previous=1 last=5 version=2
		complete               = CompleteCommit 1/6 previous=1 last=5 version=2
		commit 1/5             = CompleteCommit 1/6 previous=1 last=5 version=2
		init 1/5               = Empty 1/6 previous=1 last=5 version=2
		abort 1/6              = PrepareAbort 1/7 previous=1 last=6 version=2
		complete               = CompleteAbort 1/7 previous=1 last=6 version=2
		add 1/7                = Ongoing 1/7 previous=1 last=6 version=2
		init 1/6               = fence
		fence                  = PrepareAbort 1/8 previous=1 last=7 version=2
		complete               = CompleteAbort 1/8 previous=1 last=7 version=2
		init 1/6               = PRODUCER_FENCED
		init 1/7               = Empty 1/8 previous=1 last=7 version=2`,
	"transactions of version 1": `
		state                  = Empty 1/5 previous=1
		add 1/5 v1             = Ongoing 1/5 previous=1
		commit 1/5 v1          = PrepareCommit 1/5 previous=1
		complete               = CompleteCommit 1/5 previous=1
		commit 1/5 v1          = CompleteCommit 1/5 previous=1
		abort 1/5 v1           = INVALID_TXN_STATE
		add 1/5 v1             = Ongoing 1/5 previous=1
		fence v1               = PrepareAbort 1/6 previous=1
		complete               = CompleteAbort 1/6 previous=1
		init 1/5               = PRODUCER_FENCED`,
	"InitProducerId after a lost commit response at the last epoch": `
		state                  = CompleteCommit 1/32766 previous=1 last=32765 version=2
		add 1/32766            = Ongoing 1/32766 previous=1 last=32765 version=2
		commit 1/32766         = PrepareCommit 1/32767 previous=1 next=100 last=32766 version=2
		init 1/32766           = CONCURRENT_TRANSACTIONS
		complete               = CompleteCommit 100/0 previous=1 last=32766 version=2
		init 1/32765           = PRODUCER_FENCED
		init 2/32766           = PRODUCER_FENCED
		init 1/32766           = Empty 100/0 previous=1 last=32766 version=2`,
	"commit retry after a lost response at the last epoch": `
		state                  = CompleteCommit 100/0 previous=1 last=32766 version=2
		commit 1/32766         = CompleteCommit 100/0 previous=1 last=32766 version=2
		abort 1/32766          = INVALID_TXN_STATE
		commit 1/32765         = INVALID_PRODUCER_ID_MAPPING
		commit 1/32766 v1      = INVALID_PRODUCER_ID_MAPPING`,
	"the previous producer returns during its successor's transaction": `
		state                  = CompleteCommit 100/0 previous=1 last=32766 version=2
		add 100/0              = Ongoing 100/0 previous=100 last=32766 version=2
		init 1/32766           = PRODUCER_FENCED
		commit 1/32766         = INVALID_PRODUCER_ID_MAPPING
		abort 1/32766          = INVALID_PRODUCER_ID_MAPPING
		add 1/32766            = INVALID_PRODUCER_ID_MAPPING
		commit 100/0           = PrepareCommit 100/1 previous=100 last=0 version=2
		complete               = CompleteCommit 100/1 previous=100 last=0 version=2
		init 1/32766           = PRODUCER_FENCED
		commit 1/32766         = INVALID_PRODUCER_ID_MAPPING`,
	"the previous producer returns after a version 1 transaction": `
		state                  = CompleteCommit 100/0 previous=1 last=32766 version=2
		add 100/0 v1           = Ongoing 100/0 previous=100 last=32766
		commit 100/0 v1        = PrepareCommit 100/0 previous=100 last=32766
		complete               = CompleteCommit 100/0 previous=100 last=32766
		init 1/32766           = PRODUCER_FENCED
		commit 1/32766         = INVALID_PRODUCER_ID_MAPPING`,
	"another producer begins after the last epoch": `
		state                  = CompleteCommit 100/0 previous=1 last=32766 version=2
		init                   = Empty 100/1 previous=100 version=2
		init 1/32766           = PRODUCER_FENCED
		abort 1/32766          = INVALID_PRODUCER_ID_MAPPING`,
	"InitProducerId at the last epoch": `
		state                  = Empty 1/32766 previous=1
		init 1/32766           = Empty 100/0 previous=1 last=32766
		commit 1/32766         = PRODUCER_FENCED
		abort 1/32766          = PRODUCER_FENCED
		commit 1/32766 v1      = INVALID_PRODUCER_ID_MAPPING
		init 1/32766           = Empty 100/0 previous=1 last=32766`,
	"InitProducerId of another producer at the last epoch": `
		state                  = Empty 1/32766 previous=1
		init                   = Empty 100/0 previous=1
		init 1/32766           = PRODUCER_FENCED
		abort 1/32766          = PRODUCER_FENCED`,
	"InitProducerId can be retried repeatedly, unlike Kafka, which accepts one retry": `
		state                  = Empty 1/32766 previous=1
		init 1/32766           = Empty 100/0 previous=1 last=32766
		init 1/32766           = Empty 100/0 previous=1 last=32766
		init 1/32766           = Empty 100/0 previous=1 last=32766
		add 100/0              = Ongoing 100/0 previous=100 last=32766 version=2
		init 1/32766           = PRODUCER_FENCED`,
	"a retry that reaches the last epoch succeeds, unlike Kafka, which returns UNKNOWN_SERVER_ERROR": `
		state                  = CompleteCommit 1/32765 previous=1 last=32764 version=2
		init 1/32765           = Empty 1/32766 previous=1 last=32765 version=2
		init 1/32765           = Empty 1/32766 previous=1 last=32765 version=2`,
	"an abort of an empty transaction at the last epoch": `
		state                  = Empty 1/32766 previous=1
		abort 1/32766          = PrepareAbort 1/32767 previous=1 next=100 last=32766 version=2
		complete               = CompleteAbort 100/0 previous=1 last=32766 version=2
		abort 1/32766          = CompleteAbort 100/0 previous=1 last=32766 version=2`,
	"a transaction times out at the last epoch": `
		state                  = Ongoing 1/32766 previous=1 version=2
		fence                  = PrepareAbort 1/32767 previous=1 next=100 last=32766 version=2
		complete               = CompleteAbort 100/0 previous=1 last=32766 version=2
		init 1/32766           = Empty 100/0 previous=1 last=32766 version=2`,
	"a version 1 transaction times out at the last epoch": `
		state                  = Ongoing 1/32766 previous=1
		fence v1               = PrepareAbort 1/32767 previous=1
		complete               = CompleteAbort 1/32767 previous=1
		abort 1/32766 v1       = PRODUCER_FENCED
		init                   = Empty 100/0 previous=1
		init 1/32766           = PRODUCER_FENCED`,
	"the last epoch of a producer of version 1": `
		state                  = Ongoing 1/32766 previous=1
		commit 1/32766 v1      = PrepareCommit 1/32766 previous=1
		complete               = CompleteCommit 1/32766 previous=1
		init 1/32766           = Empty 100/0 previous=1 last=32766`,
	"a client sends the reserved highest epoch": `
		state                  = CompleteAbort 1/32767 previous=1
		add 1/32767            = Ongoing 1/32767 previous=1 version=2
		abort 1/32767          = PrepareAbort 1/32767 previous=1 next=100 last=32767 version=2
		complete               = CompleteAbort 100/0 previous=1 last=32767 version=2`,
}

// TestSteps runs the scripts in producerSteps. After each step, it also reloads the state from its record, as a restart
// would.
func TestSteps(t *testing.T) {
	for name, steps := range producerSteps {
		t.Run(name, func(t *testing.T) {
			var state *Txn
			newID := ids()
			for step := range strings.Lines(strings.TrimSpace(steps)) {
				request, want, _ := strings.Cut(strings.TrimSpace(step), "=")
				request, want = strings.TrimSpace(request), strings.TrimSpace(want)
				if request == "state" {
					state = parseState(t, want)
					continue
				}
				next, err := applyStep(t, state, request, newID)
				got := stateText(next)
				if err != nil {
					got, _, _ = strings.Cut(err.Error(), ":")
				}
				if got != want {
					t.Fatalf("%s:\n got %s\nwant %s", request, got, want)
				}
				if next != nil {
					state = next
					checkReload(t, state)
				}
			}
		})
	}
}

// applyStep runs one line of a script: a verb, optionally followed by the producer as ID/EPOCH and by "v1".
func applyStep(t *testing.T, state *Txn, request string, newID NewID) (*Txn, error) {
	verb, rest, _ := strings.Cut(request, " ")
	who, version := Producer{noID, noEpoch}, VersionBumps
	for arg := range strings.FieldsSeq(rest) {
		if arg == "v1" {
			version = 0 // the broker uses 0 for every client older than transaction version 2
		} else if _, err := fmt.Sscanf(arg, "%d/%d", &who.ID, &who.Epoch); err != nil {
			t.Fatalf("%s: %v", request, err)
		}
	}
	const now = 2
	switch verb {
	case "init":
		return Init(state, who, 1000, now, newID)
	case "add":
		return state.Add(who, version, []Partition{p("a", 0)}, now)
	case "commit", "abort":
		return state.End(who, version, verb == "commit", now, newID)
	case "fence":
		return state.Fence(version, now, newID)
	case "complete":
		return state.Complete(now), nil
	}
	t.Fatalf("no step %q", request)
	return nil, nil
}

// stateText formats a state, omitting unset fields. It returns "fence" for nil, which Init returns if a transaction
// must be aborted first.
func stateText(s *Txn) string {
	if s == nil {
		return "fence"
	}
	text := fmt.Sprintf("%s %d/%d", s.State, s.ProducerID, s.Epoch)
	if s.PreviousID != noID {
		text += fmt.Sprintf(" previous=%d", s.PreviousID)
	}
	if s.NextID != noID {
		text += fmt.Sprintf(" next=%d", s.NextID)
	}
	if s.LastEpoch != noEpoch {
		text += fmt.Sprintf(" last=%d", s.LastEpoch)
	}
	if s.Version != 0 {
		text += fmt.Sprintf(" version=%d", s.Version)
	}
	return text
}

func parseState(t *testing.T, text string) *Txn {
	s := &Txn{PreviousID: noID, NextID: noID, LastEpoch: noEpoch, StartMillis: 1, UpdateMillis: 1}
	name, rest, _ := strings.Cut(text, " ")
	s.State, _ = StateByName(name)
	for field := range strings.FieldsSeq(rest) {
		key, value, found := strings.Cut(field, "=")
		into := map[string]any{"previous": &s.PreviousID, "next": &s.NextID, "last": &s.LastEpoch, "version": &s.Version}[key]
		var err error
		if found {
			_, err = fmt.Sscan(value, into)
		} else {
			_, err = fmt.Sscanf(field, "%d/%d", &s.ProducerID, &s.Epoch)
		}
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	if s.State == Ongoing {
		s.Partitions = []Partition{p("a", 0)}
	}
	if got := stateText(s); got != text {
		t.Fatalf("%s is written %s", text, got)
	}
	return s
}

// checkReload checks that a state survives encoding and decoding. LastEpoch is restored only after InitProducerId, and
// after a commit or abort that bumped the epoch.
func checkReload(t *testing.T, s *Txn) {
	t.Helper()
	got, err := ParseValue(s.Value(VersionBumps))
	if err != nil {
		t.Fatal(err)
	}
	want := *s
	want.LastEpoch = min(s.LastEpoch, epochExhausted) // no producer is issued an epoch above epochExhausted
	ended := s.Decided() || s.State == CompleteCommit || s.State == CompleteAbort
	if s.State != Empty && (!ended || s.Version < VersionBumps) {
		want.LastEpoch = noEpoch
	}
	if stateText(got) != stateText(&want) {
		t.Fatalf("read again:\n got %s\nwant %s", stateText(got), stateText(&want))
	}
}
