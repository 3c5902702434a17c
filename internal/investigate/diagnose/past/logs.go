package past

import (
	"math"
	"time"

	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// UnseenInLogs returns the most entries that the logs can have in addition to their LoggedEntries. Records that are
// older than a month get few reads or none, so a leak of the past can hide among them. Each of its producers has
// needed a record, and an id that no curve explains.
func (f *Facts) UnseenInLogs() float64 {
	var records, explained float64
	for _, p := range f.PartitionsWhere(func(*evidence.Partition) bool { return true }) {
		logged := 0.0
		if t := f.ByName[p.Topic]; t.LeavesProducers() {
			logged = t.LoggedEntries(p)
			explained += logged / t.FanOut
		}
		if p.End < 0 {
			records = math.Inf(1)
		} else if !f.HasHistory(p.Topic) || f.mayHaveOldRecords(p.Topic) {
			records += max(float64(p.End-max(p.Start, 0))-logged, 0)
		}
	}
	if f.Scan.Given.SomeTopics || f.Scan.PartitionsLeftOut > 0 {
		records = math.Inf(1)
	}
	if ids, known := f.Counter.Ever(); known {
		return min(records, max(float64(ids)-explained, 0))
	}
	return records
}

// mayHaveOldRecords reports whether a topic's log may reach back for more than a month.
func (f *Facts) mayHaveOldRecords(name string) bool {
	t := f.ByName[name]
	if t == nil || t.Topic == nil {
		return true
	}
	first := t.Topic.FirstTime
	if first <= 0 && t.History.Complete {
		first = t.History.From
	}
	if first > 0 {
		return f.Scan.Ended.Sub(time.UnixMilli(first)) > curve.Month
	}
	retention := evidence.Duration(calc.NumberOf(t.Topic.Configs[setup.KeyRetention].Value) / 1000)
	return retention <= 0 || retention > curve.Month || t.Topic.Configs[setup.KeyCleanupPolicy].Value == "compact"
}
