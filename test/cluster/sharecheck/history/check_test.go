package history

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// parse returns the history of one record, with a limit of 3 deliveries and locks of 10 s. The leader epoch changes
// between 100 and 110 s, and the group has finished at 190 s.
//
// Each event of the script has a time in seconds, a member, and words. It takes one second, unless it has "slow".
func parse(t *testing.T, script string) *History {
	h := &History{
		Groups:    []Group{{Name: "g", DeliveriesMax: 3, Lock: 10 * time.Second, ReadCommitted: true}},
		Writes:    map[string]Write{},
		Positions: []Position{{Span: Span{190 * time.Second, 191 * time.Second}, Group: "g", Start: 4}},
	}
	for i, at := range []time.Duration{1, 100 * time.Second, 110 * time.Second, 200 * time.Second} {
		value := fmt.Sprint("v", i)
		h.Writes[value] = Write{Span{at, at}, true, i == 0, i > 0}
		h.Log = append(h.Log, Record{Offset: int64(i), Value: value, LeaderEpoch: int32(i / 2), Committed: i == 0})
	}
	for event := range strings.SplitSeq(script, ",") {
		words, p := strings.Fields(event), &Part{}
		at, err := time.ParseDuration(words[0] + "s")
		if err != nil {
			t.Fatal(err)
		}
		e := Exchange{Span: Span{at, at + time.Second}, Group: "g", Member: words[1], Session: int64(words[1][0]), Parts: map[int32]*Part{0: p}}
		for _, word := range words[2:] {
			switch word {
			case "#0", "#1", "#2", "#3", "#4":
				p.Deliveries = []Delivery{{Count: int(word[1] - '0'), Value: "v0"}}
			case "accept", "release", "reject", "renew":
				p.Acks = map[int64]AckType{0: map[string]AckType{"accept": Accept, "release": Release, "reject": Reject, "renew": Renew}[word]}
			case "fetch":
				p.Fetches = true
			case "slow":
				e.Done += 5 * time.Second
			case "lost":
				e.Lost = true
			case "killed":
				e.Lost, h.Kills = true, append(h.Kills, Kill{At: at + 1})
			case "refused":
				p.AckCode = kerr.InvalidRecordState.Code
			case "moved":
				p.AckCode, p.FetchCode = kerr.NotLeaderForPartition.Code, kerr.NotLeaderForPartition.Code
			default:
				t.Fatalf("unknown word %q", word)
			}
		}
		h.Exchanges = append(h.Exchanges, e)
	}
	return h
}

func expect(t *testing.T, name string, h *History, want Kind) {
	t.Helper()
	got := Check(h).Anomalies
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || got[0].Kind != want) {
		t.Errorf("%s: got %v, want %q", name, got, want)
	}
}

func TestScripts(t *testing.T) {
	for _, c := range []struct {
		name, script string
		want         Kind
	}{
		{"accepted", "1 a #1, 3 a accept", ""},
		{"rejected", "1 a #1, 3 a release #2, 5 a reject", ""},
		{"exhausted", "1 a #1, 3 b #2, 5 c #3", ""},
		{"never delivered", "1 a fetch", Lost},
		{"a delivery is left", "1 a #1, 3 a release #2, 5 a release", Lost},
		{"lost acceptance", "1 a #1, 3 a accept lost", ""},
		{"failed acceptance", "1 a #1, 3 a accept moved", ""},
		{"refused acceptance", "1 a #1, 23 a accept refused", Lost},
		{"lost acceptance without effect", "1 a #1, 3 a accept lost, 9 b #2", Lost},
		{"a late acceptance excuses nothing", "1 a #1, 20 b #2, 22 b release, 30 a accept", Lost},
		{"lost last delivery", "1 a #1, 3 b #2, 5 c fetch lost", ""},
		{"too few lost fetches", "1 a #1, 5 c fetch lost", Lost},
		{"the lost fetch is too early", "1 a #1, 5 c fetch lost, 20 b #2", Lost},
		{"the lost fetch is too late", "1 a #1, 3 b #2, 195 c fetch lost", Lost},
		{"a crash uses no delivery", "1 a #1, 3 b #2, 101 c fetch killed", Lost},
		{"a handover uses no delivery", "1 a #1, 3 b #2, 101 c fetch moved", Lost},

		{"acceptance forgotten in a crash", "101 a #1, 103 a accept, 120 b #1, 122 b accept", Redelivered},
		{"rejection forgotten in a crash", "101 a #1, 103 a reject, 120 b #1, 122 b accept", Redelivered},
		{"unconfirmed acceptance forgotten", "101 a #1, 103 a accept killed, 120 b #1, 122 b accept", ""},
		{"redelivered by the same request", "101 a #1, 103 a accept #2", Redelivered},
		{"redelivered to a waiting fetch", "1 a #1, 1 b #2 slow, 3 a accept", Redelivered},
		{"accepted below the start offset", "1 a #1, 20 b #2, 22 b accept, 30 a accept", ""},
		{"an earlier delivery arrives late", "1 a #1 slow, 2 b #2, 4 b accept", ""},

		{"held twice", "1 a #1, 3 b #2, 5 b accept, 7 a fetch", HeldTwice},
		{"the session has ended", "1 a #1, 3 b #2, 5 b accept, 7 a fetch lost", ""},
		{"the lock has expired", "1 a #1, 11 b #2, 13 b accept, 17 a fetch", ""},
		{"the lock was renewed", "1 a #1, 8 a renew, 11 b #2, 13 b accept, 17 a fetch", HeldTwice},
		{"the renewal was late", "1 a #1, 11 b #2, 13 b accept, 17 a renew", ""},
		{"the leader has changed", "99 a #1, 102 b #1, 104 b accept, 107 a fetch", ""},
		{"released to a waiting fetch", "1 a #1, 1 b #2 slow, 3 a release, 8 b accept", ""},

		{"above the limit", "1 a #1, 3 b #2, 5 c #3, 7 d #4", WrongCount},
		{"zero", "1 a #0, 3 a accept", WrongCount},
		{"repeated", "1 a #1, 3 b #1, 5 b accept", WrongCount},
		{"release forgotten in a crash", "1 a #1, 3 a release, 120 b #1, 122 b accept", WrongCount},
		{"skipped", "1 a #1, 9 b #3", WrongCount},
		{"skipped by a lost fetch", "1 a #1, 5 c fetch lost, 9 b #3", ""},
	} {
		expect(t, c.name, parse(t, c.script), c.want)
	}
}

func TestDamage(t *testing.T) {
	for _, c := range []struct {
		name   string
		damage func(*History, *Part)
		want   Kind
	}{
		{"aborted", func(_ *History, p *Part) { p.Deliveries = append(p.Deliveries, Delivery{1, 1, "v1"}) }, AbortedRead},
		{"acquired without data", func(_ *History, p *Part) { p.Deliveries[0].Value = "" }, WrongRecord},
		{"not in the log", func(_ *History, p *Part) { p.Deliveries = append(p.Deliveries, Delivery{9, 1, "x"}) }, WrongRecord},
		{"fatal error", func(_ *History, p *Part) { p.FetchCode = -1 }, WrongError},
		{"lag", func(h *History, _ *Part) { h.Positions[0].Lag = 1 }, Stuck},
		{"early start offset", func(h *History, _ *Part) { h.Positions[0].Start = 3 }, Stuck},
		{"no position", func(h *History, _ *Part) { h.Positions = nil }, Stuck},
		{"lost write", func(h *History, _ *Part) { h.Log = h.Log[:3] }, WrongLog},
		{"duplicate", func(h *History, _ *Part) { h.Log = append(h.Log, h.Log[3]) }, WrongLog},
		{"lost commit", func(h *History, _ *Part) { h.Writes["v3"] = Write{Committed: true} }, WrongLog},
		{"lost abort", func(h *History, _ *Part) { h.Writes["v0"] = Write{Aborted: true} }, WrongLog},
	} {
		h := parse(t, "1 a #1, 3 a accept")
		c.damage(h, h.Exchanges[0].Parts[0])
		expect(t, c.name, h, c.want)
	}
}

func TestCounts(t *testing.T) {
	r := Check(parse(t, "1 a #1, 3 a renew, 5 a release #2, 20 a fetch, 30 b #3, 120 c #3, 122 c accept, 124 c fetch lost"))
	want := Counts{Records: 1, Accepted: 1, Aborted: 3, Deliveries: 4, Locks: 3, Released: 1, Renewed: 1, Expired: 1, Abandoned: 1,
		Repeated: 1, Requests: 8, Lost: 1}
	c := r.Counts["g"]
	if c.String() != want.String() {
		t.Fatalf("got %v, want %v", c, &want)
	}
	c.Rejected, c.Exhausted = 1, 1
	if err := r.Conclusive(); err != nil {
		t.Fatal(err)
	}
	for i, n := range []*int{&c.Accepted, &c.Rejected, &c.Exhausted, &c.Aborted, &c.Locks, &c.Released, &c.Renewed, &c.Expired,
		&c.Abandoned, &c.Repeated, &c.MaybeAcknowledged, &c.MaybeExhausted} {
		before := *n
		if *n = 1 - min(before, 1); r.Conclusive() == nil {
			t.Errorf("conclusive although count %d is %d", i, *n)
		}
		*n = before
	}
	if Check(&History{}).Conclusive() == nil {
		t.Error("an empty history is conclusive")
	}
}
