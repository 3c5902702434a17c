package sourcestore

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol/sources"
)

const anonymous = "ANONYMOUS"

func address(i int) string { return fmt.Sprintf("10.0.%d.%d", i/256, i%256) }

// create creates a producer that writes to some partitions of a topic.
func (b *bench) create(s sources.Source, topic string, partitions int) {
	k := NewKey(s)
	b.Issued(&k, 0, 0, time.Now())
	for range partitions {
		b.Born(&k, Birth{Topic: topic}, time.Now())
	}
}

// load creates producers with the client id "mailer", round-robin over the given number of addresses.
func (b *bench) load(producers, addresses, partitions int, pause time.Duration) {
	for i := range producers {
		b.create(sources.Source{User: anonymous, ClientID: "mailer", Address: address(i % addresses)}, "mails", partitions)
		<-time.After(pause)
	}
}

// waves creates 1,000 producers within 5 seconds, once a minute.
func (b *bench) waves(count int) {
	for range count {
		b.load(1000, 1, 1, 5*time.Millisecond)
		<-time.After(55 * time.Second)
	}
}

func TestVerdict(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		run  func(*bench)
		want string
	}{
		"40 pods that leak":            {func(b *bench) { b.load(240, 40, 1, 50*ms) }, sources.VerdictLeak},
		"500 pods that leak slowly":    {func(b *bench) { b.load(700, 500, 1, 200*ms) }, sources.VerdictLeak},
		"one process that leaks fast":  {func(b *bench) { b.load(110, 1, 1, ms) }, sources.VerdictLeak},
		"a burst at the threshold":     {func(b *bench) { b.load(leakRepeats, 1, 1, ms) }, sources.VerdictLeak},
		"a burst below the threshold":  {func(b *bench) { b.load(leakRepeats-1, 1, 1, ms) }, sources.VerdictQuiet},
		"one producer every 2 seconds": {func(b *bench) { b.load(120, 1, 1, 2000*ms); <-time.After(4 * time.Second) }, sources.VerdictLeak},
		"endless short-lived pods":     {func(b *bench) { b.load(1200, 1200, 1, 500*ms) }, sources.VerdictLeak},
		"a rollout of 40 pods":         {func(b *bench) { b.load(40, 40, 12, 50*ms) }, sources.VerdictQuiet},
		"a rollout behind a NAT":       {func(b *bench) { b.load(40, 1, 12, 50*ms) }, sources.VerdictQuiet},
		"a rollout of 500 pods":        {func(b *bench) { b.load(500, 500, 12, 50*ms) }, sources.VerdictBusy},
		"a rollout with 8 producers in each pod": {func(b *bench) {
			for i := range 40 * 8 {
				b.create(sources.Source{User: anonymous, ClientID: "mailer", Address: address(i / 8)}, "mails", 12)
				<-time.After(100 * ms)
			}
		}, sources.VerdictBusy},
		"hourly rollouts at the same addresses": {func(b *bench) {
			for range 10 {
				<-time.After(time.Hour)
				b.load(150, 150, 12, 50*ms)
			}
		}, sources.VerdictBusy},
		"one producer on 12 partitions after a repair": {func(b *bench) {
			b.load(200, 1, 1, 10*ms)
			<-time.After(6 * time.Second)
			b.load(1, 1, 12, time.Second)
		}, sources.VerdictQuiet},
		"a job on 12 partitions every 10 seconds": {func(b *bench) { b.load(200, 1, 12, 10*time.Second) }, sources.VerdictQuiet},
		"between two runs of a leaking job":       {func(b *bench) { b.waves(3) }, sources.VerdictLeak},
		"after the last run of a leaking job":     {func(b *bench) { b.waves(3); <-time.After(90 * time.Second) }, sources.VerdictQuiet},
		"endless client ids that cannot be folded": {func(b *bench) {
			for i := range 1200 {
				b.create(sources.Source{User: anonymous, ClientID: fmt.Sprint("mailer", i), Address: address(i % 40)}, "mails", 1)
				<-time.After(500 * ms)
			}
		}, sources.VerdictLeak},
		"client ids that cannot be folded": {func(b *bench) {
			for i := range 200 {
				b.create(sources.Source{User: anonymous, ClientID: fmt.Sprint("mailer", i), Address: address(0)}, "mails", 1)
			}
		}, sources.VerdictBusy},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, 0)
			c.run(b)
			r := b.Top(1, time.Now())
			if leak := c.want == sources.VerdictLeak; r.Verdict != c.want || len(r.Advice()) > 0 != leak || r.Caution() != "" != (c.want == sources.VerdictBusy) {
				t.Errorf("%s: the verdict is %s, want %s: %+v", name, r.Verdict, c.want, r.Applications)
			}
		})
	}
}

// TestLeakCannotEvictItself checks that a leaking application keeps its producer counts if it has more addresses than
// the table can hold. Its entries, one per address, are the first to be evicted, because each has lower counts than any
// other client.
func TestLeakCannotEvictItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, 0)
		for i := range TableMax {
			b.create(sources.Source{User: fmt.Sprint("u", i), Address: address(0)}, "t", 3)
		}
		<-time.After(time.Hour)
		const producers, perInterval = 2 * TableMax, 256
		for i := range producers {
			b.create(sources.Source{User: anonymous, ClientID: "mailer", Address: address(i)}, "mails", 1)
			if i%perInterval == perInterval-1 {
				<-time.After(saveInterval)
				b.evictLocked(time.Now())
			}
		}
		b.create(sources.Source{User: "wide", Address: address(0)}, "t", 5000)
		<-time.After(time.Second)
		r := b.Top(1, time.Now())
		a := r.Applications[0]
		// Expect the application's count to be short by 2*perInterval. Those producers were created while the table was
		// full and had no aggregate entry for the application, so they were counted as "other sources".
		if !a.Leaks || a.ClientID != "mailer" || a.Births != producers-2*perInterval || a.Topics[0].Births != a.Births || r.Sources > TableMax {
			t.Errorf("of %d sources, the first application is %s with %d births in %v; leaks: %t", r.Sources, a.Source, a.Births, a.Topics, a.Leaks)
		}
		b.mustSave()
		b.start(1)
		if after := b.Top(1, time.Now()).Applications[0]; after.Births != a.Births || b.log.Len() > 0 {
			t.Errorf("after a restart it has %d births: %s", after.Births, &b.log)
		}
	})
}

func TestAdviceNamesBystanders(t *testing.T) {
	for _, c := range []struct{ user, clientID, entity, warning, bystanders string }{
		{anonymous, "producer-7", "--client-id 'producer-*'", "every other application", "user shop, at 10.0.0.201, writing to orders; user ANONYMOUS, at 10.0.0.200, writing to secret."},
		{anonymous, "mailer", "--client-id mailer", "all clients with this client id", "No other client"},
		{anonymous, "", "--user ANONYMOUS", "every client that does not log in", "client id producer-*, at 10.0.0.200, writing to secret."},
		{"shop", "mailer", "--user shop", "all clients of this user", "user shop, client id producer-*, at 10.0.0.201, writing to orders."},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, 0)
			b.create(sources.Source{User: anonymous, ClientID: "producer-1", Address: address(200)}, "secret", 2)
			b.create(sources.Source{User: "shop", ClientID: "producer-1", Address: address(201)}, "orders", 3)
			for i := range 240 {
				b.create(sources.Source{User: c.user, ClientID: c.clientID, Address: address(i % 40)}, "mails", 1)
				<-time.After(50 * time.Millisecond)
			}
			r := b.Top(5, time.Now())
			a := r.Advice()[0]
			if a.Trial != "quota set "+c.entity+" producer_birth_rate_trial=1" || a.Enforce != "quota set "+c.entity+" producer_birth_rate=1" ||
				!strings.Contains(a.Affected, c.warning) || !strings.Contains(a.Affected, c.bystanders) || r.Applications[0].AddressCount < 40 {
				t.Errorf("%s, %s: %+v", c.user, c.clientID, a)
			}
			r.HideTopics(func(topic string) bool { return topic == "secret" })
			if text := string(sources.Encode(r)); strings.Contains(text, "secret") {
				t.Errorf("a hidden topic is in %s", text)
			}
		})
	}
}

// TestStoredSourcesAreAddedUp loads a source whose client id an older version normalised only in part. Looking up its
// producer id must return the source unchanged, and its producers must count towards the application with the fully
// normalised client id.
func TestStoredSourcesAreAddedUp(t *testing.T) {
	b := newBench(t, 0)
	old := keyOf(sources.Source{User: "u", ClientID: "mailer-*-x2k4q", Address: address(1)})
	b.Issued(&old, 0, 0, time.Now())
	b.Born(&old, Birth{Topic: "t"}, time.Now())
	b.mustSave()
	b.start(100)
	if found, err := b.Find([]int64{0}); err != nil || found[0] == nil || *found[0] != old.Source {
		t.Errorf("%v, %v", found, err)
	}
	b.create(sources.Source{User: "u", ClientID: "mailer-7d9f8c6b5d-b9xkc", Address: address(2)}, "t", 1)
	if all := b.Top(5, time.Now()).Applications; len(all) != 1 || all[0].ClientID != "mailer-*-*" || all[0].Births != 2 {
		t.Errorf("%+v", all)
	}
}
