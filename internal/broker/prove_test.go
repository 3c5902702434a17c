package broker

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/wire"
)

// lostOwner is a broker that was replaced, and has not noticed: it can prove nothing.
func (s *stack) lostOwner() { s.b.o.Prove = func(context.Context) error { return errors.New("lost") } }

// withheld sends a request and says whether its connection ends without an answer.
func (s *stack) withheld(req kmsg.Request, version int16) bool {
	s.tb.Helper()
	answer, err := s.b.Handle(s.tb.Context(), s.request(req, version)).Wait(s.tb.Context())
	if answer == nil && !errors.Is(err, wire.ErrCloseConnection) {
		s.tb.Fatalf("%s: %v", kmsg.NameForKey(req.Key()), err)
	}
	if r, holds := answer.(wire.Releaser); holds {
		r.Release()
	}
	return answer == nil
}

// TestFormerOwnerIsSilent sends requests of each API to a broker that was replaced. No refusal leaves it, and nothing else but what is told here.
func TestFormerOwnerIsSilent(t *testing.T) {
	constant := map[string]bool{"ApiVersions": true, "SaslHandshake": true, "GetTelemetrySubscriptions": true, "PushTelemetry": true}
	// These cases commit a record when they are allowed. That works here, where only proofs fail. A real former owner
	// cannot commit: see TestFormerCoordinatorDoesNotRespond in internal/sim.
	commits := map[string]bool{"OffsetCommit 1": true, "OffsetCommit 2": true, "ConsumerGroupHeartbeat 1": true, "InitProducerId 1": true,
		"AddPartitionsToTxn 1": true, "AddOffsetsToTxn 1": true, "TxnOffsetCommit 1": true, "EndTxn 1": true}
	w := newRightsWorld(t)
	for _, a := range apiTable {
		for i, c := range rightsCases[a.name] {
			name, version := fmt.Sprintf("%s %d", a.name, i+1), c.version
			if version == 0 {
				version = a.max
			}
			if c.open != "" {
				w.lostOwner()
				req := kmsg.RequestForKey(a.key)
				if got := w.withheld(req, version); got == constant[a.name] {
					t.Errorf("%s: withheld %v", name, got)
				}
				w.b.o.Prove = nil
				continue
			}
			for _, refused := range []bool{true, false} {
				w.renew()
				req := c.request(w)
				w.lostOwner()
				if w.b.o.Rules = rulesOf(); !refused {
					w.b.o.Rules = rulesOf(c.needs...)
				}
				free := (a.name == "Produce" || a.name == "Fetch" || commits[name]) && !refused && c.answer == codeNone // records that are committed
				if got := w.withheld(req, version); got == free {
					t.Errorf("%s: refused %v, withheld %v", name, refused, got)
				}
				w.b.o.Rules, w.b.o.Prove = nil, nil
			}
		}
	}
}

// TestRecentProof: that there is nothing new is told for a while after a proof, and records always.
func TestRecentProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStack(t)
		topic := s.topic("a", 1)
		proofs := 0
		s.b.o.Prove = func(context.Context) error { proofs++; return nil }
		s.fill(topic, 0, 1, "v")
		look := func(offset int64, want int, withheld bool) {
			t.Helper()
			if got := s.withheld(fetchRequest(topic, offset, 0), 18); got != withheld || proofs != want {
				t.Errorf("a fetch at %d: withheld %v after %d proofs, want %v after %d", offset, got, proofs, withheld, want)
			}
		}
		look(0, 0, false)
		look(1, 1, false)
		look(1, 1, false)
		<-time.After(proofAgeMax)
		look(1, 2, false)
		look(9, 3, false) // OFFSET_OUT_OF_RANGE
		<-time.After(proofAgeMax)
		s.lostOwner()
		look(0, 3, false)
		look(1, 3, true)
	})
}
