package compact

import "testing"

// TestOpenTxns checks that a marker is removable only if no batch of its transaction was seen, and never after the
// tracking limit was exceeded.
func TestOpenTxns(t *testing.T) {
	var m openTxns
	for pid := range int64(openTxnsMax) {
		m.batch(pid)
		m.batch(pid)
	}
	if m.marker(openTxnsMax) {
		t.Error("a batch is reported for a producer that wrote none")
	}
	if !m.marker(3) || m.marker(3) {
		t.Error("a transaction has not ended with its marker")
	}
	m.batch(openTxnsMax)
	m.batch(openTxnsMax + 1)
	if len(m.pids) > openTxnsMax {
		t.Errorf("%d producers are remembered, at most %d", len(m.pids), openTxnsMax)
	}
	if !m.marker(openTxnsMax + 1) {
		t.Error("the marker of a transaction over the limit is removable")
	}
}
