package quota

import (
	"testing"
	"time"
)

func name(text string) Name { return Name{Text: text} }

var every = Name{Default: true}

// TestPrecedence checks that more specific entities take precedence, in Kafka's order.
func TestPrecedence(t *testing.T) {
	order := []Entity{
		{User: name("u"), ClientID: name("c")}, {User: name("u"), ClientID: every}, {User: name("u")},
		{User: every, ClientID: name("c")}, {User: every, ClientID: every}, {User: every}, {ClientID: name("c")}, {ClientID: every},
	}
	all := map[Entity]Limits{}
	for i := len(order) - 1; i >= 0; i-- {
		all[order[i]] = Limits{ProducerBytes: float64(i + 1)}
		b := NewManager(all)
		if limit, _, found := b.find(Client{User: "u", ClientID: "c"}, ProducerBytes); limit != float64(i+1) || !found {
			t.Errorf("with %+v and those below it the limit is %v, %v", order[i], limit, found)
		}
		if b.Limited(Client{User: "u", ClientID: "c"}, ConsumerBytes) {
			t.Error("a limit for one key applies to another")
		}
	}
}

// TestCount checks that over a minute a client gets its rate plus one second of burst, and that other clients are
// metered separately.
func TestCount(t *testing.T) {
	b := NewManager(map[Entity]Limits{{User: every}: {ProducerBytes: 1000}})
	start := time.Unix(1_000_000, 0)
	now, sent := start, 0.0
	for now.Sub(start) < time.Minute {
		sent += 300
		now = now.Add(b.Count(Client{User: "u", ClientID: "any"}, ProducerBytes, 300, now))
	}
	if sent < 60_000 || sent > 61_600 {
		t.Errorf("in a minute %v bytes were let through, at 1000 a second", sent)
	}
	if d := b.Count(Client{User: "other"}, ProducerBytes, 1000, now); d != 0 {
		t.Errorf("another user waits for %s", d)
	}
	if d := b.Count(Client{User: "other"}, ProducerBytes, 1e15, now); d != aheadMax {
		t.Errorf("after far too much a client waits for %s", d)
	}
	b.Replace(map[Entity]Limits{{User: every}: {ProducerBytes: 1e9}})
	if d := b.Count(Client{User: "other"}, ProducerBytes, 1000, now); d != 0 {
		t.Errorf("after the limit was raised it still waits for %s", d)
	}
}

// TestMeters checks that the number of meters is bounded, however many clients there are.
func TestMeters(t *testing.T) {
	b := NewManager(map[Entity]Limits{{IP: every}: {Connections: 1}})
	now := time.Unix(1_000_000, 0)
	for i := range 2 * metersMax {
		b.Count(Client{IP: string(rune(i + 1_000))}, Connections, 100, now)
	}
	if n := len(b.mu.meters); n > metersMax+1 {
		t.Errorf("there are %d meters", n)
	}
	now = now.Add(aheadMax + 2*Window)
	b.Count(Client{IP: "new"}, Connections, 1, now)
	if n := len(b.mu.meters); n > 2 {
		t.Errorf("%d idle meters remain", n)
	}
}

// TestRetriesAreFree checks that rejected attempts are not charged. A client that retries constantly is admitted at the
// rate of its quota, and is not throttled afterwards.
func TestRetriesAreFree(t *testing.T) {
	b, c := NewManager(map[Entity]Limits{{IP: every}: {Connections: 2}}), Client{IP: "10.0.0.1"}
	start, admitted := time.Unix(1_000_000, 0), 0
	for now := start; now.Sub(start) < time.Minute; now = now.Add(10 * time.Millisecond) {
		if _, ok := b.Admit(c, Connections, 1, now); ok {
			admitted++
		}
	}
	if want := 2 * (60 + 10); admitted != want {
		t.Errorf("%d connections were admitted, want %d", admitted, want)
	}
	if wait, ok := b.Admit(c, Connections, 1, start.Add(time.Minute)); !ok {
		t.Errorf("after the rush, the address has to wait for %s", wait)
	}
}

// TestDebtIsForgotten checks that even usage far above the quota stops causing throttling once it is older than Window.
func TestDebtIsForgotten(t *testing.T) {
	for key, want := range map[string]time.Duration{ProducerBytes: 999 * time.Second, RequestTime: requestWaitMax} {
		b, now := NewManager(map[Entity]Limits{{User: every}: {key: 1}}), time.Unix(1_000_000, 0)
		for range 100 {
			b.Count(Client{User: "u"}, key, 10, now)
		}
		if wait := b.Count(Client{User: "u"}, key, 0, now); wait != want {
			t.Errorf("%s: the wait is %s, want %s", key, wait, want)
		}
		if wait := b.Count(Client{User: "u"}, key, 0, now.Add(Window)); wait == 0 {
			t.Errorf("%s: the debt is forgotten within the window", key)
		}
		if wait := b.Count(Client{User: "u"}, key, 1, now.Add(Window+time.Second)); wait != 0 {
			t.Errorf("%s: after the window, the wait is %s", key, wait)
		}
	}
}

// TestKeys checks that entities survive a round trip through Key and ParseKey.
func TestKeys(t *testing.T) {
	for _, e := range []Entity{{User: name("a\"b\n"), ClientID: every}, {IP: name("::1")}, {ClientID: name("\xff")}} {
		got, err := ParseKey(e.Key())
		if err != nil || got != e && e.ClientID.Text != "\xff" {
			t.Errorf("%+v became %+v, %v", e, got, err)
		}
	}
	for _, text := range []string{"", "{}", `{"group":"a"}`, "null"} {
		if e, err := ParseKey(text); err == nil {
			t.Errorf("%q is %+v", text, e)
		}
	}
}

// TestChangeKeepsOtherUsage checks that changing one quota does not reset the usage of another.
func TestChangeKeepsOtherUsage(t *testing.T) {
	b, now := NewManager(map[Entity]Limits{{User: every}: {ProducerBytes: 1}}), time.Unix(1_000_000, 0)
	b.Count(Client{User: "u"}, ProducerBytes, 11, now)
	b.Replace(map[Entity]Limits{{User: every}: {ProducerBytes: 1, Births: 1}})
	if d := b.Count(Client{User: "u"}, ProducerBytes, 0, now); d != 10*time.Second {
		t.Errorf("the client waits for %s", d)
	}
}

// Older Ottla versions applied a default quota separately to client ids that differ only in a Kubernetes pod suffix. If
// such a version stored the quota, these clients must not start to share it after an upgrade.
func TestStoredDefaultKeepsItsMeters(t *testing.T) {
	entity, setNow, now := Entity{ClientID: Name{Default: true}}, Limits{}, time.Unix(1000, 0)
	setNow.Set(entity, Births, 1)
	for shared, limits := range map[bool]Limits{false: {Births: 1}, true: setNow} {
		m := NewManager(map[Entity]Limits{entity: limits})
		first := m.Count(Client{ClientID: "mailer-*", NarrowID: "mailer-x2k4q"}, Births, 100, now)
		second := m.Count(Client{ClientID: "mailer-*", NarrowID: "mailer-b9xkc"}, Births, 1, now)
		if first == 0 || second > 0 != shared {
			t.Errorf("with the limits %v, the first pod waits %v and the second %v", limits, first, second)
		}
	}
}
