package lag

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"testing"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/protocol/backlog"
	"ottla/internal/storage/partition"
)

const (
	second = int64(1000)
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
	epoch  = 1000 * day // the time at which the tests start
)

// unread returns the response for a partition whose records from position to end have the timestamp at.
func unread(position, end, at int64) Probe {
	p := Probe{Position: position, Outcome: Measured}
	p.End, p.RetentionMillis, p.RetentionBytes = end, 7*day, -1
	from := max(position, 0)
	p.Next = partition.Search{From: from, Offset: from, Found: from < end, Timestamp: at, Newest: at}
	return p
}

func with(p Probe, change func(*Probe)) Probe {
	change(&p)
	return p
}

// observer measures a group with one topic again and again.
type observer struct {
	positions coordinator.Positions
	state     *groupState
	report    *backlog.Report
	requests  Probes
	left      bool // the members have left the topic
}

// see returns the lag, the age, the stall, the time left and the retention.
func (o *observer) see(now int64, responses ...Probe) string {
	topic := coordinator.TopicPositions{Name: "t", ID: [16]byte{1}, Unsubscribed: o.left}
	for _, p := range responses {
		position := coordinator.Position{Offset: p.Position, Committed: o.positions.Committed}
		if o.positions.Share {
			position = coordinator.Position{Offset: -1}
		}
		topic.Partitions = append(topic.Partitions, position)
	}
	o.positions.Topics = []coordinator.TopicPositions{topic}
	m := newMeasurement(now, "g", &o.positions, o.state)
	o.requests = append(Probes(nil), m.queries[0].Probes...)
	copy(m.queries[0].Probes, responses)
	o.report, o.state = m.finish(now, epoch), m.state
	t, text := o.report.Topics[0], ""
	for _, n := range []*int64{t.Lag, t.AgeSeconds, t.StalledSeconds, t.RetentionLeftSeconds, t.RetentionSeconds} {
		if n == nil {
			text += " -"
		} else {
			text += fmt.Sprint(" ", *n)
		}
	}
	return text[1:]
}

func (o *observer) expect(t *testing.T, now int64, want string, responses ...Probe) {
	t.Helper()
	if got := o.see(now, responses...); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFigures(t *testing.T) {
	behind := unread(4, 10, epoch-hour)
	urgent := unread(0, 1, epoch-6*day)
	for name, c := range map[string]struct {
		responses []Probe
		want      string
	}{
		"caught up":      {[]Probe{unread(10, 10, 0), unread(-1, 0, 0)}, "0 0 0 - -"},
		"only markers":   {[]Probe{with(behind, func(p *Probe) { p.Next.Found, p.Next.Offset = false, 10 })}, "0 0 0 - -"},
		"sum and worst":  {[]Probe{behind, unread(0, 3, epoch-day)}, "9 86400 0 518400 604800"},
		"uncommitted":    {[]Probe{unread(10, 10, 0), unread(-1, 5, epoch-7*day)}, "- - 0 - -"},
		"unavailable":    {[]Probe{behind, {}}, "- - - - -"},
		"urgent remains": {[]Probe{urgent, {}}, "- - - 86400 604800"},
		"past the end":   {[]Probe{unread(11, 10, 0)}, "- - - - -"},
		"searching":      {[]Probe{with(behind, func(p *Probe) { p.Next.Found = false })}, "- - - - -"},
		"unreadable":     {[]Probe{with(behind, func(p *Probe) { p.Next.Found, p.Outcome = false, Unreadable })}, "6 - 0 - -"},
		"no timestamp":   {[]Probe{unread(4, 10, -1)}, "6 - 0 - -"},
		"in the future":  {[]Probe{unread(4, 10, math.MaxInt64)}, "6 0 0 1125899906842624 604800"},
		"kept for ever":  {[]Probe{with(behind, func(p *Probe) { p.RetentionMillis = -1 })}, "6 3600 0 - -"},
		"overdue":        {[]Probe{unread(4, 10, epoch-8*day)}, "6 691200 0 0 604800"},
		"young segment":  {[]Probe{with(urgent, func(p *Probe) { p.Next.Newest = epoch })}, "1 518400 0 604800 604800"},
		"merged segment": {[]Probe{with(urgent, func(p *Probe) { p.Next.Newest, p.Next.ByBatch = epoch, true })}, "1 518400 0 86400 604800"},
		"deleted":        {[]Probe{with(unread(7, 10, epoch), func(p *Probe) { p.Position, p.Start = 2, 7 })}, "3 0 0 604800 604800"},
		"overflow":       {[]Probe{unread(0, math.MaxInt64, -1), unread(0, 9, -1)}, "9223372036854775807 - 0 - -"},
	} {
		if got := new(observer).see(epoch, c.responses...); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStall(t *testing.T) {
	forever := func(position, end, at int64) Probe {
		return with(unread(position, end, at), func(p *Probe) { p.RetentionMillis = -1 })
	}
	o := &observer{positions: coordinator.Positions{Committed: epoch - hour}}
	o.expect(t, epoch, "6 86400 3600 - -", forever(4, 10, epoch-day)) // since the commit, as after a restart
	o.expect(t, epoch+minute, "- - - - -", Probe{Position: 4})
	o.expect(t, epoch+2*minute, "6 86520 3720 - -", forever(4, 10, epoch-day))
	o.expect(t, epoch+3*minute, "0 0 0 - -", forever(10, 10, 0))
	o.expect(t, epoch+day, "1 86400 0 - -", forever(10, 11, epoch)) // An idle topic gets a backdated record.
	o.expect(t, epoch+day+minute, "1 86460 60 - -", forever(10, 11, epoch))
	o.left = true
	o.expect(t, epoch+day+minute, "1 86460 0 - -", forever(10, 11, epoch))

	// A queue advances while one job holds its start offset back.
	o = &observer{positions: coordinator.Positions{Share: true}}
	o.expect(t, epoch, "- - - - -", forever(-1, 10, epoch))
	o.see(epoch, forever(0, 10, epoch))
	o.expect(t, epoch+minute, "7 60 0 - -", with(forever(0, 10, epoch), func(p *Probe) { p.Finished = 3 }))
}

func TestRetentionBySize(t *testing.T) {
	sized := func(end, after int64) Probe {
		return with(unread(0, end, epoch), func(p *Probe) { p.RetentionBytes, p.BytesAfter, p.BytesPerOffset = 1e6, after, 100 })
	}
	o := &observer{}
	o.expect(t, epoch, "8000 0 0 - -", sized(8000, 8e5))
	o.expect(t, epoch+100*second, "9000 100 100 100 1000", sized(9000, 9e5)) // 1000 bytes per second
	o.see(epoch+5*minute, sized(9000, 9e5))
	o.expect(t, epoch+10*minute, "9000 600 600 604200 604800", sized(9000, 9e5)) // idle
	o.expect(t, epoch+11*minute, "9001 660 660 0 660", sized(9001, 1e6))
}

func TestUnreadableRecordIsNotReadAgain(t *testing.T) {
	o, broken := &observer{}, with(unread(4, 10, 0), func(p *Probe) { p.Next.Found = false })
	o.see(epoch, with(broken, func(p *Probe) { p.Outcome = Unreadable }))
	o.expect(t, epoch+minute, "6 - 60 - -", broken)
	if !o.requests[0].KeepClosed {
		t.Error("the record is read again")
	}
	o.see(epoch+2*minute, unread(5, 10, epoch))
	if o.requests[0].KeepClosed {
		t.Error("the next record is not read")
	}
}

func TestFailedReadIsRetriedWithBackoff(t *testing.T) {
	o, broken := &observer{}, with(unread(4, 10, 0), func(p *Probe) { p.Next.Found = false })
	now := epoch
	for _, minutes := range []int64{2, 4, 8, 16, 32, 60, 60} {
		o.see(now, with(broken, func(p *Probe) { p.Outcome = Unreadable }))
		if o.requests[0].KeepClosed {
			t.Fatalf("no read after %d minutes", (now-epoch)/minute)
		}
		now += minutes * minute
		if o.see(now-second, broken); !o.requests[0].KeepClosed {
			t.Fatalf("a read before %d minutes", (now-epoch)/minute)
		}
	}
	o.expect(t, now, "6 0 10920 604800 604800", unread(4, 10, now))
}

func TestAbandoned(t *testing.T) {
	for i, c := range []struct {
		positions coordinator.Positions
		unreadAt  int64
		want      bool
	}{
		{coordinator.Positions{Committed: epoch - 7*day}, epoch, true},
		{coordinator.Positions{Committed: epoch - 6*day}, epoch - 9*day, false},
		{coordinator.Positions{Committed: epoch - 9*day, Members: 1}, epoch, false},
		{coordinator.Positions{Committed: epoch - 30*day, Share: true}, epoch - 8*day, true},
		{coordinator.Positions{Committed: epoch - 30*day, Share: true}, epoch - day, false},
		{coordinator.Positions{Share: true}, epoch - 8*day, false},
	} {
		o := &observer{positions: c.positions}
		if o.see(epoch, unread(0, 1, c.unreadAt)); o.report.Abandoned != c.want {
			t.Errorf("case %d: abandoned is %t", i, !c.want)
		}
	}
	o := &observer{positions: coordinator.Positions{Committed: epoch - 30*day, Share: true, Members: 1}}
	o.see(epoch, unread(1, 1, 0))
	o.positions.Members = 0
	for _, days := range []int64{6, 7} {
		if o.see(epoch+days*day, unread(1, 1, 0)); o.report.Abandoned != (days == 7) {
			t.Errorf("%d days after its last member, abandoned is %t", days, o.report.Abandoned)
		}
	}
}

// TestProbesSurviveJSON sets every field, so that a new one cannot be forgotten.
func TestProbesSurviveJSON(t *testing.T) {
	next := int64(0)
	var fill func(v reflect.Value)
	fill = func(v reflect.Value) {
		next++
		switch {
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				fill(v.Field(i))
			}
		case v.CanInt():
			v.SetInt(-next)
		case v.CanUint():
			v.SetUint(uint64(next))
		default:
			v.SetBool(true)
		}
	}
	want := Query{Topic: [16]byte{1}, Share: []byte{0xff}, Probes: make(Probes, 2)}
	fill(reflect.ValueOf(&want.Probes[0]).Elem())
	text, err := json.Marshal(want)
	var got Query
	if err != nil || json.Unmarshal(text, &got) != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v: %v", got, want, err)
	}
	for _, malformed := range []string{"!", "EA==", "AQA="} {
		if new(Probes).UnmarshalText([]byte(malformed)) == nil {
			t.Errorf("%q is accepted", malformed)
		}
	}
}
