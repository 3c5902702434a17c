package sourcestore

import (
	"cmp"
	"crypto/rand"
	"sync"
	"unique"

	"ottla/internal/protocol/sources"
)

const (
	// EventsMax is the default limit of an EventLog. An event takes 40 bytes, plus names that it does not share.
	EventsMax = 1 << 15
	// earlyEpochMax ends the early batches of a producer whose sequence restarts with each transaction.
	earlyEpochMax = 32
)

// EventLog keeps the latest events of one broker process in memory. The sums in a Registry cannot tell a producer that
// wrote one record from one that wrote many, but these events can. The zero value is ready for concurrent use.
type EventLog struct {
	Limit int // the number of events to keep, or 0 for EventsMax; must not change after the first use

	mu struct {
		sync.Mutex
		run    string        // set by the first call of From
		events []loggedEvent // grows to the limit; the event at a position is at position % limit
		end    int64
	}
}

type loggedEvent struct {
	sources.Event
	source unique.Handle[sources.Source]
}

// IsEarly reports whether a batch is one of its producer's first on a partition. Only those belong in an EventLog, so a
// producer that keeps writing takes neither its lock nor its space.
func IsEarly(epoch int16, baseSequence int32) bool {
	return baseSequence <= sources.RecordsMax && epoch <= earlyEpochMax
}

func (l *EventLog) limit() int64 { return int64(cmp.Or(l.Limit, EventsMax)) }

// Add appends an event. k must come from NewKey. A name that a client chose must have passed through Printable.
func (l *EventLog) Add(k *Key, e sources.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.end < l.limit() {
		l.mu.events = append(l.mu.events, loggedEvent{e, k.interned})
	} else {
		l.mu.events[l.mu.end%l.limit()] = loggedEvent{e, k.interned}
	}
	l.mu.end++
}

// From returns the events from a position on. It does not set Requests.
func (l *EventLog) From(position int64) sources.Activity {
	out, events := l.copyFrom(max(position, 0))
	indexes := map[unique.Handle[sources.Source]]int{}
	for _, e := range events {
		i, known := indexes[e.source]
		if !known {
			i = len(out.Clients)
			indexes[e.source] = i
			out.Clients = append(out.Clients, sources.ClientEvents{Source: e.source.Value()})
		}
		out.Clients[i].Events = append(out.Clients[i].Events, e.Event)
	}
	return out
}

// copyFrom lets From group the events without blocking producers.
func (l *EventLog) copyFrom(position int64) (sources.Activity, []loggedEvent) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.run == "" {
		l.mu.run = rand.Text()
	}
	first := max(position, l.mu.end-l.limit())
	events := make([]loggedEvent, 0, max(l.mu.end-first, 0))
	for at := first; at < l.mu.end; at++ {
		events = append(events, l.mu.events[at%l.limit()])
	}
	return sources.Activity{Run: l.mu.run, End: l.mu.end, Lost: first - position}, events
}
