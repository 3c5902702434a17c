package ledger

import (
	"strconv"
	"time"

	"ottla/internal/sim/world"
)

// commits lets a reader process count records from an offset on.
func (j *judgedLedger) commits(rd *Reader, from int64, count int, log ...*Record) {
	offset := rd.Process(j.Ledger, &Resumption{Place: j.p, Position: from, log: j.reads(log...)}, count)
	j.SetKnown(j.OffsetOf(rd.Group, j.p), strconv.FormatInt(offset, 10))
	rd.Committed(j.Ledger, j.p, offset)
}

// resumes judges a reader whose group has the offset stored, in a log that starts with the first of the records.
func (j *judgedLedger) resumes(rd *Reader, stored int64, log ...*Record) error {
	x := j.reads(log...)
	x.Start = log[0].Offset
	return rd.judge(j.Ledger, newResumption(j.p, stored, x))
}

// committedBefore enters an offset that expires after a week, and was committed the given time ago.
func (j *judgedLedger) committedBefore(group string, age time.Duration) *Value {
	j.OffsetRetention = 7 * world.Day
	v := j.OffsetOf(group, j.p)
	j.SetKnown(v, "1")
	v.Writes[0].Sent = time.Now().Add(-age)
	return v
}

// committedAgain is like committedBefore, and adds a new commit. It also returns a time just before that.
func (j *judgedLedger) committedAgain(group string, age time.Duration) (*Value, time.Time) {
	v := j.committedBefore(group, age)
	before := j.Now()
	world.Elapse(time.Second)
	j.SetKnown(v, "2")
	v.Writes[1].Sent = j.Now().Add(-time.Millisecond) // Otherwise it looks like the finding of an audit.
	world.Elapse(time.Second)
	return v, before
}

var readerJudgements = []judgement{
	{"old offset below the log", RuleResume, "skips", func(j *judgedLedger) (error, error) {
		rd := NewReader("g")
		j.commits(rd, 0, 0)
		a, b, c := j.stored(nil), j.stored(nil), j.stored(nil)
		j.commits(rd, 0, 2, a, b, c)
		return j.resumes(rd, 0, a, b, c), j.resumes(rd, 0, b, c)
	}},
	{"offset after unprocessed records", RuleResume, "skips", func(j *judgedLedger) (error, error) {
		rd := NewReader("g")
		j.commits(rd, 0, 0)
		a, b := j.stored(nil), j.stored(nil)
		return j.resumes(rd, 0, b), j.resumes(rd, 1, a, j.stored(nil))
	}},
	{"retention that passes a restored offset", RuleResume, "skips", func(j *judgedLedger) (error, error) {
		active, idle := NewReader("active"), NewReader("idle")
		j.commits(active, 0, 0)
		j.commits(idle, 0, 0)
		j.FollowLogStarts(nil)
		j.commits(active, 0, 0)
		_, b := j.stored(nil), j.stored(nil)
		return j.resumes(active, 0, b), j.resumes(idle, 0, b)
	}},
	{"ordinary offset that follows the log's start", RuleVanishes, `is "5"`, func(j *judgedLedger) (error, error) {
		v := j.committedBefore("g", time.Hour)
		v.atStart["5"] = true
		j.FollowLogStarts(nil)
		idle := v.Judge("5", j.Now())
		j.SetKnown(v, "2")
		return idle, v.Judge("5", j.Now())
	}},
	{"restored offset after the log's start", RuleVanishes, `is "6"`, func(j *judgedLedger) (error, error) {
		v := j.committedBefore("g", time.Hour)
		v.atStart["5"] = true
		j.FollowLogStarts(nil)
		return v.Judge("5", j.Now()), v.Judge("6", j.Now())
	}},
	{"copy without a group's offset", RuleResume, "the offset -1", func(j *judgedLedger) (error, error) {
		log := j.reads(j.stored(nil))
		return newResumption(j.p, 1, log).judgeCopyOf("g", 1), newResumption(j.p, -1, log).judgeCopyOf("g", 1)
	}},
	{"offset that expires early", RuleVanishes, `is ""`, func(j *judgedLedger) (error, error) {
		idle := j.committedBefore("idle", 8*world.Day)
		active := j.committedBefore("active", 6*world.Day)
		return idle.Judge("", j.Now()), active.Judge("", j.Now())
	}},
	{"expiry that outlasts a later commit", RuleVanishes, `is ""`, func(j *judgedLedger) (error, error) {
		v, before := j.committedAgain("g", 8*world.Day)
		return v.Judge("", before), v.Judge("", j.Now())
	}},
	{"copy that loses an offset before a later commit", RuleVanishes, `is ""`, func(j *judgedLedger) (error, error) {
		idle, idleBefore := j.committedAgain("idle", 8*world.Day)
		active, activeBefore := j.committedAgain("active", 6*world.Day)
		return idle.Judge("", idleBefore), active.Judge("", activeBefore)
	}},
	{"expiry that counts from before a restore", RuleVanishes, `is ""`, func(j *judgedLedger) (error, error) {
		v := j.committedBefore("g", 8*world.Day)
		before := v.Judge("", j.Now())
		j.RenewOffsets(nil, time.Now().Add(-5*world.Day))
		return before, v.Judge("", j.Now())
	}},
}
