package member

import (
	"context"
	"sync/atomic"
	"time"
)

// forgottenAfter is after how long without a beat a broker is none any more.
const forgottenAfter = time.Hour

// Other is another broker.
type Other struct {
	Entry
	Offline bool
}

// View is what this broker knows of the others.
type View struct {
	owner  atomic.Pointer[Entry]
	others atomic.Pointer[[]Other]
}

// Owner is the broker that serves, as a broker that stands by knows it; one without an address: it is not known.
func (v *View) Owner() Entry {
	if e := v.owner.Load(); e != nil && e.State == Serves {
		return *e
	}
	return Entry{}
}

func (v *View) setOwner(e Entry) { v.owner.Store(&e) }

// Others are all other brokers, as the one that serves knows them.
func (v *View) Others() []Other {
	if all := v.others.Load(); all != nil {
		return *all
	}
	return nil
}

// heard is when the last news came of a broker.
type heard struct {
	entry Entry
	at    time.Time
}

// bury has a broker count as offline until it tells something new.
func (m *member) bury(e Entry) {
	m.news.Lock()
	defer m.news.Unlock()
	m.news.of[e.ID] = heard{e, time.Now().Add(-silenceMax)}
}

// look learns what the others tell.
func (m *member) look(ctx context.Context) {
	all, err := Entries(ctx, m.o.Store)
	if err != nil {
		return // nothing is known to have changed
	}
	m.news.Lock()
	defer m.news.Unlock()
	now, others := time.Now(), []Other(nil)
	for _, e := range all {
		last, known := m.news.of[e.ID]
		if !known || e.isNews(&last.entry) {
			last = heard{e, now}
			if !known && e.State != StandsBy { // a former owner, which would say that it stands by if it lived
				last.at = now.Add(-silenceMax)
			}
			m.news.of[e.ID] = last
		}
		silent := now.Sub(last.at)
		switch {
		case e.ID == m.id || e.State == Left:
		case silent >= forgottenAfter:
			_ = m.o.Store.Delete(ctx, []string{entryName(e.ID)}) // or the next time
		default:
			others = append(others, Other{e, silent >= silenceMax})
		}
	}
	m.view.others.Store(&others)
}
