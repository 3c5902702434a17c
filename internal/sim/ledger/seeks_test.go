package ledger

import (
	"testing"
	"time"
)

func TestSeekIsJudged(t *testing.T) {
	l := new(Ledger)
	p := Place{Topic: &Topic{Name: "t"}}
	x := new(Consumed)
	for offset, millis := range []int64{10, 30, 20} {
		r := l.Add(p, -1, nil)
		r.Timestamp = time.UnixMilli(millis)
		l.Acknowledge(r, int64(offset))
		x.Records = append(x.Records, ConsumedRecord{Offset: r.Offset, Number: r.Number})
	}
	for _, c := range []struct {
		target, offset, timestamp int64
		right                     bool
	}{
		{20, 1, 30, true},
		{31, -1, -1, true},
		{LargestTimestamp, 1, 30, true},
		{20, 2, 20, false},
		{20, 0, 10, false},
		{20, 1, 29, false},
		{30, -1, -1, false},
		{LargestTimestamp, 2, 20, false},
	} {
		err := l.judgeSeek(seek{sent: l.Now(), target: c.target, offset: c.offset, timestamp: c.timestamp}, x)
		if (err == nil) != c.right {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
