package evidence

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// This file converts the forms in which earlier versions recorded the past.

// addedAfter is the time between the first records of a topic and of a partition that was probably added later.
const addedAfter = time.Minute

// AddIDs adds a history that has only the times at which producer ids were new.
func (s *Scan) AddIDs(points []ClockPoint) {
	points = slices.DeleteFunc(slices.Clone(points), func(p ClockPoint) bool { return p.AtLeast })
	if len(points) > 0 && len(s.Histories) < HistoriesMax {
		s.Histories = append(s.Histories, History{Kind: ProducerIDs, Source: SourceClock, IDs: points})
	}
}

// AddPast adds a history for each topic that has none, but whose ranges show a leak. It has one sample, from the
// partition in which the leak is oldest.
func (s *Scan) AddPast(past []Past) {
	ranges := map[string]map[int32][]Past{}
	parts := map[string][]Partition{}
	tails := map[string][]Tail{}
	for _, p := range past {
		if ranges[p.Topic] == nil {
			ranges[p.Topic] = map[int32][]Past{}
		}
		ranges[p.Topic][p.Partition] = append(ranges[p.Topic][p.Partition], p)
	}
	for i := range s.Histories {
		delete(ranges, s.Histories[i].Topic)
	}
	for _, p := range s.Partitions {
		parts[p.Topic] = append(parts[p.Topic], p)
	}
	for i := range s.Tails {
		tails[s.Tails[i].Topic] = append(tails[s.Tails[i].Topic], s.Tails[i])
	}
	for _, t := range s.Topics {
		var oldest *History
		for _, index := range slices.Sorted(maps.Keys(ranges[t.Name])) {
			h, fromStart := historyOf(ranges[t.Name][index], parts[t.Name], tails[t.Name])
			youngerThanTopic := fromStart && t.FirstTime > 0 && Between(t.FirstTime, h.From) > addedAfter
			someUnread := len(parts[t.Name]) > len(ranges[t.Name])
			if youngerThanTopic && someUnread {
				h.Complete = false // An added partition leaks from its first record on, however old the leak is.
			}
			if h != nil && (oldest == nil || h.From < oldest.From) {
				oldest = h
			}
		}
		delete(ranges, t.Name)
		if oldest != nil && len(s.Histories) < HistoriesMax {
			s.Histories = append(s.Histories, *oldest)
		}
	}
}

// historyOf returns the history of the leak that lasts to the newest of one partition's ranges, or nil. fromStart
// reports whether it starts with the log. parts and tails are those of the topic.
func historyOf(ranges []Past, parts []Partition, tails []Tail) (h *History, fromStart bool) {
	slices.SortStableFunc(ranges, func(a, b Past) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
	i := len(ranges) - 1
	last := ranges[len(ranges)-1]
	for i > 0 && ranges[i].Through && ranges[i-1].Since > 0 {
		i--
	}
	first := ranges[i]
	if first.Since <= 0 || last.Births <= 0 || last.To <= last.From {
		return nil, false
	}
	h = &History{
		Kind:   ProducerEntries,
		Topic:  last.Topic,
		Source: SourceClock,
		From:   first.Since,
		To:     last.LastTime,
		Unread: 1,
	}
	h.Complete = !first.Through || i > 0 || first.From == 0
	if first.Through && i > 0 && ranges[i-1].To < first.From {
		h.From = min(ranges[i-1].LastTime, first.Since)
	}
	// The ranges represent all records up to the partition's first tail, and the same share of the other partitions.
	end := last.To
	own := 0.0
	all := 0.0
	j := slices.IndexFunc(tails, func(t Tail) bool { return t.Partition == last.Partition })
	if j >= 0 && tails[j].To > end {
		end = tails[j].To
		h.To = tails[j].LastTime
	}
	for _, p := range parts {
		records := float64(max(p.Bound(), 0) + 1)
		all += records
		if p.Index == last.Partition {
			own += records
		}
	}
	scale := max(all, 1) / max(cmp.Or(own, all), 1)
	count := float64(first.Births) + float64(end-first.To)*float64(last.Births)/float64(last.To-last.From)
	h.Samples = []Sample{{
		From: first.Since, To: h.To, New: last.Births, Weight: count / float64(last.Births) * scale,
		Span: first.Since - h.From, Partition: last.Partition,
	}}
	return h, first.Through && first.From == 0
}
