package history

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"ottla/internal/sim/ledger"
)

// This file has the places at which the operator cuts a log, and the ways to say so.

// cutWithinAbort counts the deletions that have left only a part of an aborted transaction.
const cutWithinAbort = "deletions of records within an aborted transaction"

// deleteAnyRecords cuts at any offset: within a batch or a transaction, at a marker, or just after the end. A topic
// that is only compacted refuses it.
func (h *simHistory) deleteAnyRecords(rng *rand.Rand) bool {
	if rng.IntN(6) == 0 {
		return h.deleteAllRecords(rng)
	}
	all, aborted := h.cuttableRecords()
	if len(aborted) > 0 && rng.IntN(2) == 0 {
		all = aborted
	}
	if len(all) == 0 {
		return false
	}
	cut := oneOf(rng, all...)
	below := cut.offset + oneOf[int64](rng, 1, 1, 1, 2)
	var fate ledger.TxnFate
	if rng.IntN(3) == 0 {
		fate = h.deleteRecordsWith(cut.place, below, "--offset-json-file", h.saveCut(cut.place, below))
	} else {
		fate = h.deleteRecordsBelow(cut.place, below)
	}
	if cut.aborted && below == cut.offset+1 && fate == ledger.FateCommitted { // At least its marker remains.
		h.tally.add(cutWithinAbort, 1)
	}
	return true
}

// storedRecord is the position of a record that a log still has.
type storedRecord struct {
	place   ledger.Place
	offset  int64
	aborted bool
}

// cuttableRecords returns the records of the topics that all may use, and separately those that were aborted.
func (h *simHistory) cuttableRecords() (all, aborted []storedRecord) {
	for _, t := range unreserved(h.topics) {
		if !h.Exists(t) {
			continue
		}
		h.Mu.Lock()
		for _, r := range t.Records {
			if r.Offset < 0 || !r.Gone.IsZero() || r.MayHaveMoved() {
				continue
			}
			x := storedRecord{place: r.Place, offset: r.Offset, aborted: r.State() == ledger.FateAborted}
			all = append(all, x)
			if x.aborted {
				aborted = append(aborted, x)
			}
		}
		h.Mu.Unlock()
	}
	return all, aborted
}

// deleteAllRecords uses the offset -1. The ledger knows what that means only while no client writes.
func (h *simHistory) deleteAllRecords(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found || h.faulty || h.load.run != nil {
		return false
	}
	k := h.Client()
	defer k.Close()
	x, err := k.Consume(p)
	h.Report("the end of "+p.String(), err)
	if err == nil {
		h.deleteRecordsWith(p, x.End, fmt.Sprintf("%s:%d:-1", p.Topic.Name, p.Index))
	}
	return true
}

// saveCut returns the path of a file in the format of Kafka's tool.
func (h *simHistory) saveCut(p ledger.Place, below int64) string {
	path := filepath.Join(h.t.TempDir(), "cut.json")
	text := fmt.Sprintf(`{"version":1,"partitions":[{"topic":%q,"partition":%d,"offset":%d}]}`,
		p.Topic.Name, p.Index, below)
	h.say("the operator writes %s to a file", text)
	h.Report("save the file", os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (h *simHistory) deleteRecordsBelow(p ledger.Place, below int64) ledger.TxnFate {
	return h.deleteRecordsWith(p, below, fmt.Sprintf("%s:%d:%d", p.Topic.Name, p.Index, below))
}

// deleteRecordsWith runs the command with arguments that mean the given partition and offset.
func (h *simHistory) deleteRecordsWith(p ledger.Place, below int64, args ...string) ledger.TxnFate {
	change := h.DeleteRecords(p, below)
	fate := h.ottla(append([]string{"topic", "delete-records"}, args...)...).fate()
	h.Decide(change, fate)
	h.tally.add(fmt.Sprint("deletions of records: ", fate), 1)
	return fate
}
