package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"ottla/internal/protocol/batch"
)

const (
	leakingTopic = "user-documents"
	healthyTopic = "orders"
	partitions   = 4

	day         = 24 * time.Hour
	workingTime = 10 * time.Hour
	historyDays = 28
	leakDays    = 21
	// healthyGap is the time between two batches of the healthy writer in each partition.
	healthyGap = time.Minute
	// idBlock is the number of producer ids that a broker reserves at a time.
	idBlock = 1000
)

// A schedule describes a leak that runs for ten hours on five days of each week. The check can run at any time, so the
// office has its own calendar, in which a working day is about to start.
type schedule struct {
	opening  time.Time    // the start of that working day
	today    time.Weekday // in the office's calendar
	perDay   int64        // new producers on a working day
	lifeDays int          // the broker's default lifetime of an entry
}

// newSchedule returns a leak whose entries take more than a quarter of the heap. Where they last for a week, the pause
// is a weekend. Where they last for a day, it is a night, because none would outlast a weekend.
func newSchedule(now time.Time, lastAWeek bool) schedule {
	opening := now.UTC().Add(30 * time.Minute).Round(30 * time.Minute)
	if lastAWeek {
		return schedule{opening, time.Monday, 38_000, 7}
	}
	return schedule{opening, time.Thursday, 150_000, 1}
}

func (s schedule) openingOf(daysAgo int) time.Time { return s.opening.AddDate(0, 0, -daysAgo) }

func (s schedule) works(daysAgo int) bool {
	d := (s.today + time.Weekday(historyDays-daysAgo)) % 7
	return daysAgo <= leakDays && d != time.Saturday && d != time.Sunday
}

// created returns the number of producers that leaked in the last days.
func (s schedule) created(days int) (n int64) {
	for ago := 1; ago <= days; ago++ {
		if s.works(ago) {
			n += s.perDay
		}
	}
	return n
}

func (s schedule) live() int64 { return s.created(s.lifeDays) }

// gap returns the time between two new producers in office hours.
func (s schedule) gap() time.Duration { return workingTime / time.Duration(s.perDay) }

// A partitionLog builds the segments of one partition.
type partitionLog struct {
	dir        string
	segment    []byte
	base, next int64 // offsets
	err        error
}

func (l *partitionLog) add(at time.Time, pid int64, sequence int32) {
	if l.err == nil {
		h := batch.Header{BaseOffset: l.next, ProducerID: pid, BaseSequence: sequence, MaxTimestamp: at.UnixMilli()}
		record := batch.Record{Offset: l.next, Timestamp: h.MaxTimestamp, Value: []byte("v")}
		l.segment, l.err = batch.Build(l.segment, h, batch.CodecNone, []batch.Record{record})
		l.next++
	}
}

func (l *partitionLog) roll() error {
	err := os.WriteFile(filepath.Join(l.dir, fmt.Sprintf("%020d.log", l.base)), l.segment, 0o644)
	l.segment = l.segment[:0]
	l.base = l.next
	return errors.Join(l.err, err)
}

// write writes the segments of a topic up to now. A broker drops the expired entries after each segment that it
// recovers, so the small heap is enough if no segment is longer than an entry's lifetime.
func (s schedule) write(data, topic string, now time.Time) (err error) {
	var logs [partitions]partitionLog
	for i := range logs {
		logs[i].dir = filepath.Join(data, fmt.Sprint(topic, "-", i))
	}
	healthy := s.openingOf(historyDays)
	sequence := int32(0)
	writeHealthy := func(until time.Time) {
		for ; healthy.Before(until) && healthy.Before(now); healthy, sequence = healthy.Add(healthyGap), sequence+1 {
			for i := range logs {
				logs[i].add(healthy, 1, sequence)
			}
		}
	}
	random := rand.New(rand.NewPCG(1, 1))
	pid := int64(idBlock)
	for ago := historyDays; ago > 0 && err == nil; ago-- {
		for n := int64(0); n < s.perDay && topic == leakingTopic && s.works(ago); n, pid = n+1, pid+1 {
			at := s.openingOf(ago).Add(time.Duration((float64(n) + random.Float64()) * float64(s.gap())))
			writeHealthy(at)
			logs[random.IntN(partitions)].add(at, pid, 0)
		}
		writeHealthy(s.openingOf(ago - 1))
		for i := range logs {
			if ago == 1 || (topic == leakingTopic && ago <= leakDays && (ago-1)%s.lifeDays == 0) {
				err = errors.Join(err, logs[i].roll())
			}
		}
	}
	return err
}
