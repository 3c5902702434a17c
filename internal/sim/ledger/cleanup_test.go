package ledger

import (
	"time"

	"ottla/internal/sim/world"
)

func init() { recordJudgements = append(recordJudgements, cleanupJudgements...) }

// restsFrom is like rests, for a log that starts at the given offset.
func (j *judgedLedger) restsFrom(start int64, records ...*Record) error {
	x := j.reads(records...)
	x.Start = start
	return j.Compare(j.p, x, true)
}

var cleanupJudgements = []judgement{
	{"removed below retention.bytes", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.RetentionBytes = 200
		all := []*Record{j.stored(nil), j.stored(nil), j.stored(nil)}
		for _, r := range all {
			r.bytes = 100
		}
		return j.restsFrom(1, all[1:]...), j.restsFrom(2, all[2])
	}},
	{"expired within a log that also compacts", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		j.p.Topic.AlsoDeletes = true
		j.p.Topic.Retention = time.Hour
		j.stored(nil).Key = "other"
		b := j.stored(nil)
		world.Elapse(time.Hour)
		return j.restsFrom(1, b), j.restsFrom(1)
	}},
	{"compacted within the lag", RuleVanishes, "is lost", func(j *judgedLedger) (error, error) {
		j.p.Topic.Compacts = true
		j.p.Topic.CompactionLag = time.Hour
		j.stored(nil)
		world.Elapse(time.Hour)
		b, c := j.stored(nil), j.stored(nil)
		return j.rests(b, c), j.rests(c)
	}},
}
