package history

import (
	"math/rand/v2"
	"strconv"

	"ottla/internal/sim/ledger"
)

// This file has the records that are large enough to cross the limits of a database row and of a batch of dead letters.

const (
	uploadsTopic = "uploads"
	// rowBytesMax limits a database row. After a larger commit, the limit is 256 KiB for a while.
	rowBytesMax = 4 << 20
	// letterBatchBytes limits a batch of dead letters.
	letterBatchBytes = 512 << 10
	// uploadsMax and largeJobsMax limit the steps of a history, because each audit reads all records again.
	uploadsMax   = 2
	largeJobsMax = 3
)

// The tallies of the limits that were crossed.
const (
	crossedRow     = "limits: commits too large for a row"
	crossedLetters = "limits: rejections too large for one batch of dead letters"
)

// largeRecords counts the steps that have written some.
type largeRecords struct{ uploads, jobs int }

func init() {
	addFeature(historyFeature{
		name:  "uploads",
		given: "cluster",
		share: 0.3,
		needs: []string{"producers"},
		start: func(h *simHistory, _ *rand.Rand) {
			h.addTopic(&ledger.Topic{
				Name:       uploadsTopic,
				Partitions: 1,
				Reserved:   true,
				Settings:   map[string]string{"max.message.bytes": strconv.Itoa(2 * rowBytesMax)},
			})
		},
		steps: []historyStep{{name: "upload", kind: byApplication, weight: 2, do: (*simHistory).upload}},
	})
	addFeature(historyFeature{
		name:   "large jobs",
		given:  "queues",
		share:  0.4,
		needs:  []string{"queues"},
		steps:  []historyStep{{name: "enqueue", kind: byApplication, weight: 2, do: (*simHistory).enqueueLargeJobs}},
		finish: (*simHistory).tallyLargeLetters,
	})
}

// writePadded sends one batch whose records have the given size.
func writePadded(k *ledger.Client, p ledger.Place, count, bytes int) error {
	var records []*ledger.Record
	for range count {
		records = append(records, k.L.Add(p, k.Pid, nil))
	}
	k.Padding = bytes
	defer func() { k.Padding = 0 }()
	return k.Send([]ledger.Batch{k.BatchWith(records...)})
}

// upload sends a file, and its smaller previews immediately afterwards.
func (h *simHistory) upload(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.topicNamed(uploadsTopic)}
	if h.large.uploads == uploadsMax || !h.Exists(p.Topic) {
		return false
	}
	h.large.uploads++
	size := rowBytesMax + oneOf(rng, -100<<10, 1, 100<<10)
	h.say("an application uploads %d bytes to %v", size, p)
	before, usesRows := h.rowBytes()
	h.runApp("the uploader", 0, func(k *ledger.Client) error {
		if err := writePadded(k, p, 1, size); err != nil {
			return err
		}
		after, stillUsesRows := h.rowBytes()
		if usesRows && stillUsesRows && after-before < float64(size) {
			h.tally.add(crossedRow, 1)
		}
		return ledger.InOrder(
			func() error { return writePadded(k, p, 1, 300<<10) },
			func() error { return writePadded(k, p, 1, 1<<10) })
	})
	return true
}

// rowBytes returns the bytes that the brokers have committed to the database, and whether all volumes commit there.
func (h *simHistory) rowBytes() (sum float64, usesRows bool) {
	if h.faulty || h.C.O.Database == nil {
		return 0, false
	}
	all := h.C.Scrape()
	sum, found := all.Sum("ottla_database_commit_bytes_total")
	bypassed, _ := all.Sum("ottla_database_bypassed_volumes")
	return sum, found && bypassed == 0
}

// enqueueLargeJobs writes jobs that the workers reject for their size, and mostly lets one meet them.
func (h *simHistory) enqueueLargeJobs(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.queue.jobs.Topic, Index: rng.Int32N(2)}
	if h.large.jobs == largeJobsMax || !h.Exists(p.Topic) {
		return false
	}
	h.large.jobs++
	count := oneOf(rng, 1, 3, 5)
	size := (letterBatchBytes + 100<<10) / count
	h.say("a producer writes %d jobs of %d bytes to %v", count, size, p)
	h.runApp("the producer", 0, func(k *ledger.Client) error { return writePadded(k, p, count, size) })
	for range rng.IntN(4) {
		h.workOnJobs(rng)
	}
	return true
}

func (h *simHistory) tallyLargeLetters() {
	if jobs := h.queue.jobs; jobs.Topic.CopiedTo != nil && jobs.LargestRejection() > letterBatchBytes {
		h.tally.add(crossedLetters, 1)
	}
}
