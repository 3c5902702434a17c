package sourcestore

import (
	"math"
	"testing"

	"ottla/internal/protocol/sources"
)

func TestEventLogReportsOverwrittenEvents(t *testing.T) {
	var l EventLog
	k := NewKey(sources.Source{ClientID: "mailer-1"})
	const end = EventsMax + 10
	for id := range int64(end) {
		l.Add(&k, sources.Event{Kind: sources.EventProducer, Producer: id})
	}
	for _, c := range []struct{ from, lost, first int64 }{{-1, 10, 10}, {3, 7, 10}, {10, 0, 10}, {end - 1, 0, end - 1}} {
		a := l.From(c.from)
		events := a.Clients[0].Events
		if a.Lost != c.lost || a.End != end || events[0].Producer != c.first || int64(len(events)) != end-c.first {
			t.Errorf("from %d: lost %d, end %d, %d events from %+v", c.from, a.Lost, a.End, len(events), events[0])
		}
	}
	if a := l.From(math.MaxInt64); a.Lost != 0 || a.End != end || a.Clients != nil {
		t.Errorf("after the end: %+v", a)
	}
	if other := new(EventLog); other.From(0).Run == l.From(end).Run {
		t.Error("two logs have the same run")
	}
	if n := testing.AllocsPerRun(100, func() { l.Add(&k, sources.Event{Name: "orders"}) }); n > 0 {
		t.Errorf("Add allocates %v times", n)
	}
}
