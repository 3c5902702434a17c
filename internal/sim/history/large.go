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

// largeRecords is the state of the steps that write some.
type largeRecords struct {
	uploads, jobs int // the steps so far
	// mayCrash is false while a step of another feature lets the applications work, because that expects no fault.
	mayCrash bool
}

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
		before: func(h *simHistory, feature string) { h.large.mayCrash = feature == "uploads" },
		steps:  []historyStep{{name: "upload", kind: byApplication, weight: 2, do: (*simHistory).upload}},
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

// upload sends a file, and its smaller previews immediately afterwards. Each size takes another way to the store, and
// a history has few uploads, so the leader mostly crashes just after one of the writes.
func (h *simHistory) upload(rng *rand.Rand) bool {
	p := ledger.Place{Topic: h.topicNamed(uploadsTopic)}
	if h.large.uploads == uploadsMax || !h.Exists(p.Topic) {
		return false
	}
	h.large.uploads++
	sizes := []int{rowBytesMax + oneOf(rng, -100<<10, 1, 100<<10), 300 << 10, 1 << 10}
	crashAfter := oneOf(rng, -1, -1, 0, 0, 1, 2) // an index of sizes, or -1 for no crash
	for i, bytes := range sizes {
		write := func() { h.uploadRecord(p, bytes) }
		if i == crashAfter && h.large.mayCrash {
			h.crashLeaderAfter(rng, p, write)
		} else {
			write()
		}
	}
	return true
}

func (h *simHistory) uploadRecord(p ledger.Place, bytes int) {
	h.say("an application uploads %d bytes to %v", bytes, p)
	before, usesRows := h.rowBytes()
	h.runApp("the uploader", 0, func(k *ledger.Client) error {
		if err := writePadded(k, p, 1, bytes); err != nil {
			return err
		}
		after, stillUsesRows := h.rowBytes()
		if bytes > rowBytesMax && usesRows && stillUsesRows && after-before < float64(bytes) {
			h.tally.add(crossedRow, 1)
		}
		return nil
	})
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
