package txn

import (
	"errors"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// ids returns a NewID that counts up from 100.
func ids() NewID {
	next := int64(99)
	return func() (int64, error) { next++; return next, nil }
}

func p(topic string, index int32) Partition { return Partition{Topic: topic, Index: index} }

// TestWhileMarkersAreWritten checks that requests in a Prepare state get the same errors as in Apache Kafka 4.3.1. The
// scripts in test/protocol/conformance cannot cover this, because a real broker leaves that state immediately.
func TestWhileMarkersAreWritten(t *testing.T) {
	newID := ids()
	decided := &Txn{ProducerID: 1, PreviousID: noID, NextID: noID, Epoch: 1, LastEpoch: 0, Version: VersionBumps, State: PrepareCommit, Partitions: []Partition{p("a", 0)}}
	for name, c := range map[string]struct {
		ask  func() error
		want error
	}{
		"init":                            {func() error { _, err := Init(decided, Producer{noID, noEpoch}, 1, 0, newID); return err }, kerr.ConcurrentTransactions},
		"init by another producer":        {func() error { _, err := Init(decided, Producer{9, 0}, 1, 0, newID); return err }, kerr.ConcurrentTransactions},
		"add":                             {func() error { _, err := decided.Add(Producer{1, 1}, 2, []Partition{p("a", 1)}, 0); return err }, kerr.ConcurrentTransactions},
		"add, previous epoch":             {func() error { _, err := decided.Add(Producer{1, 0}, 2, []Partition{p("a", 1)}, 0); return err }, kerr.ConcurrentTransactions},
		"verify":                          {func() error { return decided.Verify(Producer{1, 1}, p("a", 0)) }, kerr.ConcurrentTransactions},
		"verify, previous epoch":          {func() error { return decided.Verify(Producer{1, 0}, p("a", 0)) }, kerr.ProducerFenced},
		"end again":                       {func() error { _, err := decided.End(Producer{1, 0}, 2, true, 0, newID); return err }, kerr.ConcurrentTransactions},
		"end, opposite outcome":           {func() error { _, err := decided.End(Producer{1, 0}, 2, false, 0, newID); return err }, kerr.ConcurrentTransactions},
		"end by another producer":         {func() error { _, err := decided.End(Producer{9, 1}, 2, true, 0, newID); return err }, kerr.ConcurrentTransactions},
		"end, old client":                 {func() error { _, err := decided.End(Producer{1, 1}, 0, true, 0, newID); return err }, kerr.ConcurrentTransactions},
		"end, old client, previous epoch": {func() error { _, err := decided.End(Producer{1, 0}, 0, true, 0, newID); return err }, kerr.ProducerFenced},
	} {
		if err := c.ask(); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

// TestEpochs runs random requests, and checks that no pair of producer id and epoch is issued twice and that epochs
// never overflow.
func TestEpochs(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 1))
		newID := ids()
		given := map[Producer]bool{}
		var state *Txn
		who := Producer{noID, noEpoch}
		for step := range 300 {
			now := int64(step)
			if state != nil && r.IntN(50) == 0 && state.Epoch < epochExhausted-3 && !state.Decided() && state.State != Ongoing {
				jump := *state // skip ahead until the epochs are almost exhausted
				jump.Epoch = epochExhausted - int16(r.IntN(3))
				state, who = &jump, Producer{jump.ProducerID, jump.Epoch}
			}
			version := []int16{0, VersionBumps}[r.IntN(2)]
			var next *Txn
			var err error
			fresh := false
			switch n := r.IntN(10); {
			case state != nil && state.Decided():
				next = state.Complete(now)
			case state == nil || n == 0:
				next, err = Init(state, []Producer{{noID, noEpoch}, who}[r.IntN(2)], 1000, now, newID)
				if fresh = next != nil && (state == nil || next.Epoch != state.Epoch || next.ProducerID != state.ProducerID); next == nil && err == nil {
					next, err = state.Fence(version, now, newID)
					fresh = false
				}
			case n < 6:
				next, err = state.Add(who, version, []Partition{p("a", int32(r.IntN(3)))}, now)
			case n == 6:
				next, err = state.End(Producer{who.ID, who.Epoch - int16(r.IntN(2))}, version, r.IntN(2) == 0, now, newID)
			default:
				next, err = state.End(who, version, r.IntN(2) == 0, now, newID)
			}
			if err != nil {
				continue
			}
			if next.Epoch < 0 || next.Epoch == math.MaxInt16 && (next.State == Empty || next.State == Ongoing) {
				t.Fatalf("seed %d step %d: epoch %d in state %s", seed, step, next.Epoch, next.State)
			}
			// Skip the uniqueness check in a Prepare state, and for the epoch MaxInt16, which no producer is ever
			// given.
			if state = next; state.Decided() || state.Epoch == math.MaxInt16 {
				continue
			}
			if at := (Producer{state.ProducerID, state.Epoch}); at != who {
				if fresh && given[at] {
					t.Fatalf("seed %d step %d: producer %+v is given again", seed, step, at)
				}
				given[at], who = true, at
			}
		}
	}
}

func TestRecords(t *testing.T) {
	full := &Txn{
		ProducerID: 7, PreviousID: 5, NextID: 9, Epoch: 32766, LastEpoch: 32765, Version: 2, State: PrepareAbort, TimeoutMillis: 60_000,
		StartMillis: 1, UpdateMillis: 2, Partitions: []Partition{p("a", 0), p("a", 3), p("b", 1)},
	}
	got, err := ParseValue(full.Value(2))
	if err != nil || !reflect.DeepEqual(got, full) {
		t.Fatalf("got %+v, %v, want %+v", got, err, full)
	}
	old := *full // record version 0 lacks the following fields
	old.PreviousID, old.NextID, old.Version, old.LastEpoch = noID, noID, 0, noEpoch
	if got, err = ParseValue(full.Value(0)); err != nil || !reflect.DeepEqual(got, &old) {
		t.Fatalf("got %+v, %v, want %+v", got, err, &old)
	}
	if id, known, err := ParseKey(Key("payments")); id != "payments" || !known || err != nil {
		t.Fatalf("got %q, %v, %v", id, known, err)
	}
	if _, known, err := ParseKey([]byte{0, 9, 1}); known || err != nil {
		t.Fatalf("a kind of record of a later version: %v, %v", known, err)
	}
	for _, key := range [][]byte{nil, {0}, {0, 0, 0, 5, 'a'}} {
		if _, _, err := ParseKey(key); !errors.Is(err, ErrRecord) {
			t.Errorf("key %x: %v", key, err)
		}
	}
	whole := full.Value(2)
	for n := range len(whole) - 1 {
		if _, err := ParseValue(whole[:n]); !errors.Is(err, ErrRecord) {
			t.Errorf("%d bytes of %d: %v", n, len(whole), err)
		}
	}
}

func FuzzParseValue(f *testing.F) {
	f.Add((&Txn{Partitions: []Partition{p("a", 1)}}).Value(2))
	f.Add((&Txn{State: Ongoing}).Value(0))
	f.Fuzz(func(t *testing.T, value []byte) {
		got, err := ParseValue(value)
		if err != nil {
			return
		}
		if !slices.IsSortedFunc(got.Partitions, ComparePartitions) {
			t.Fatalf("partitions are not sorted: %v", got.Partitions)
		}
		again, err := ParseValue(got.Value(2))
		if err != nil || !reflect.DeepEqual(again, got) {
			t.Fatalf("got %+v, then %+v, %v", got, again, err)
		}
	})
}

// TestRecordsOfEarlierVersions checks that a producer id that was replaced after running out of epochs is fenced. This
// must also hold for records from earlier Ottla versions, which kept that id in PreviousID indefinitely.
func TestRecordsOfEarlierVersions(t *testing.T) {
	stored := &Txn{ProducerID: 100, PreviousID: 1, NextID: noID, LastEpoch: noEpoch, Version: 2, State: Ongoing, Partitions: []Partition{p("a", 0)}}
	got, err := ParseValue(stored.Value(2))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Init(got, Producer{1, epochExhausted}, 1000, 2, ids()); !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the exhausted producer: got %v, and the transaction of its successor is aborted", err)
	}
}
