package storm

import "testing"

// TestClaimedTurn stops the load after a connection has reserved its next producer, but before it has started that
// producer. The producer must still start if the load stopped because of --max-bytes, but not if it stopped because of
// --max-seconds.
func TestClaimedTurn(t *testing.T) {
	for reason, want := range map[string]int64{EndedBytes: 1, EndedSeconds: 0} {
		l := &load{o: &Options{Batches: 1}, stopping: make(chan struct{})}
		p := &pushes{load: l, lane: &lane{}, init: initFrame(initVersionMax), slots: make([]push, 2), free: []int32{0, 1}, claimed: true}
		l.stop(reason)
		if err := p.begin(); err != nil || l.begun.Load() != want || !p.over {
			t.Errorf("%s: %d pushes begun, want %d; over: %v; %v", reason, l.begun.Load(), want, p.over, err)
		}
	}
}
