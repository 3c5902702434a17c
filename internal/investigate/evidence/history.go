package evidence

import "time"

// Limits of Scan.Histories and Scan.Bursts.
const (
	HistoriesMax      = 25_000
	HistorySamplesMax = 4_096   // of one history
	SamplesMax        = 150_000 // of all histories together
	BurstsMax         = 2_000
	HistoryIDsMax     = 64 // of one sampled history
)

// ProducerIDs is the Kind of a History of the id counter. An id takes no heap until its producer writes.
const ProducerIDs Kind = "producer ids"

// A History shows when the producer entries of one topic were created, or the transactional ids, consumer groups or
// producer ids of the cluster. If a scan has several histories of the same thing, the first takes precedence, and the
// others only extend it. All times are in Unix ms.
type History struct {
	Kind   Kind   `json:"kind"`
	Topic  string `json:"topic,omitempty"` // only for producer entries
	Source string `json:"source"`
	// From and To bound the period that the samples represent. Within it, a time without a sample had no writes.
	From int64 `json:"from_ms"`
	To   int64 `json:"to_ms"`
	// Complete is set if nothing was written before From.
	Complete bool `json:"complete,omitempty"`
	// Unread is the share of the period's records that no sample represents, because reads failed or a limit was
	// reached.
	Unread float64 `json:"unread_share,omitempty"`
	// Thinned is set if compaction has removed an unknown part of the items, so that the samples give a lower bound.
	Thinned bool `json:"thinned,omitempty"`
	// Batches is the mean number of batches that an entry remembers, or 0 if that is unknown.
	Batches float64 `json:"batches_each,omitempty"`
	// Samples are in the order of their times. Those before From show no rate, only ids and the least age of a leak.
	// If none has anything new, only those that raise PID or decide Unseen need to be kept.
	Samples []Sample `json:"samples,omitempty"`
	// IDs has the times at which long-lived producers were created, estimated from their sequence numbers.
	IDs []ClockPoint `json:"ids,omitempty"`
}

// recent includes every day of a week.
const recent = 8 * 24 * time.Hour

// Period returns the length of time that the samples represent.
func (h *History) Period() time.Duration { return Between(h.From, h.To) }

// Coarsest returns the index of the heaviest read of the last week, or -1.
func (h *History) Coarsest() int {
	coarsest := -1
	for i, x := range h.Samples {
		isRecentRead := x.Partition >= 0 && Between(x.To, h.To) <= recent
		if isRecentRead && (coarsest < 0 || x.Weight > h.Samples[coarsest].Weight) {
			coarsest = i
		}
	}
	return coarsest
}

// Unseen returns the most new items of the last week that all reads can have missed, with a confidence of 95 %.
func (h *History) Unseen() float64 {
	const missed = 3 // A Poisson process with this mean has no event once in 20 times.
	if i := h.Coarsest(); i >= 0 {
		return missed * h.Samples[i].Weight
	}
	return 0
}

// A Sample is a short read of a log that represents the records around it, or a slot of time that was counted in full.
type Sample struct {
	// From and To are the times of the first and the last new item, or of the batches if there is no new item.
	From int64 `json:"from_ms"`
	To   int64 `json:"to_ms"`
	// New is the number of new items that were seen, such as first batches of producers.
	New int64 `json:"new,omitempty"`
	// Weight is the number of items in all partitions that each of them represents. It is 1 for a full count.
	Weight float64 `json:"weight"`
	// Span is the time in ms that the represented records would take at the pace of the read, or the length of the
	// slot. It is 0 if the read shows no pace, as with a single batch.
	Span int64 `json:"span_ms,omitempty"`
	// Partition is the partition that was read, or -1 if the sample covers all of them.
	Partition int32 `json:"partition"`
	// PID is the highest producer id that was seen, or 0.
	PID int64 `json:"pid,omitempty"`
}

// History returns the first history of a kind and topic that was not converted, or nil.
func (s *Scan) History(kind Kind, topic string) *History {
	for i := range s.Histories {
		if h := &s.Histories[i]; h.Kind == kind && h.Topic == topic && h.Source != SourceClock {
			return h
		}
	}
	return nil
}

// AddProducerIDs adds a history of the id counter, from consecutive counts. It does nothing if there are none.
func (s *Scan) AddProducerIDs(counts []Sample) {
	if n := len(counts); n > 0 && len(s.Histories) < HistoriesMax {
		h := History{
			Kind:    ProducerIDs,
			Source:  SourceCounter,
			From:    counts[0].From,
			To:      counts[n-1].To,
			Samples: counts,
		}
		s.Histories = append(s.Histories, h)
	}
}
