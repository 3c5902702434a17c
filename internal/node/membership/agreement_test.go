package membership

import (
	"bytes"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

func testConfig(t *testing.T, set ...string) *config.Config {
	t.Helper()
	c, err := config.Load(config.Input{Set: set})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// newCatalog returns an empty catalog of a broker with the default settings.
func newCatalog(t *testing.T) *catalog.Catalog {
	t.Helper()
	c, err := catalog.NewCopy(catalog.Options{NodeID: 1, Static: config.Default().Static()})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// brokerWith returns the heartbeat of a broker that was started with the given settings.
func brokerWith(t *testing.T, id int32, set ...string) member.Other {
	t.Helper()
	c := testConfig(t, set...)
	e := member.Entry{ID: id, Settings: PublishedSettings(c), Listeners: map[string]string{}}
	for _, l := range c.Listeners() {
		e.Listeners[l.Name] = "host:1"
	}
	return member.Other{Entry: e}
}

func TestDifferences(t *testing.T) {
	c := newCatalog(t)
	for _, test := range []struct{ first, second, want string }{
		{"log.retention.ms=3600000", "log.retention.hours=1", ""},
		{"log.cleanup.policy=compact,delete", "log.cleanup.policy=delete,compact", ""},
		{"super.users=User:a;User:b", "super.users=User:b;User:a", ""},
		{"migrate.aws.hosts=a,b", "migrate.aws.hosts=a", "migrate.aws.hosts is a on broker 2, but a,b on broker 1"},
		{"log.retention.ms=-1", "broker.rack=r", "log.retention.ms is -1 on broker 1, but 604800000 on broker 2"},
		{"listeners=PLAINTEXT://:1", "listeners=PLAINTEXT://:2", ""},
		{
			"super.users=User:CN=a,O=x;User:CN=b,O=y", "super.users=User:CN=a,O=y;User:CN=b,O=x",
			"super.users is User:CN=a,O=x;User:CN=b,O=y on broker 1, but User:CN=a,O=y;User:CN=b,O=x on broker 2",
		},
	} {
		got := differences(c, []member.Other{brokerWith(t, 1, test.first), brokerWith(t, 2, test.second)})
		if strings.Join(got, "\n") != test.want {
			t.Errorf("%s and %s: got %q, want %q", test.first, test.second, got, test.want)
		}
	}
	stopped := brokerWith(t, 2, "num.partitions=1")
	stopped.State = member.Left
	got := differences(c, []member.Other{brokerWith(t, 1, "num.partitions=1"), stopped, brokerWith(t, 3, "num.partitions=6"), {Entry: member.Entry{ID: 4}}})
	want := []string{
		"the settings of broker 4 cannot be read, so nothing is removed",
		"num.partitions is 1 on brokers 1 and 2, but 6 on broker 3 (stopped: broker 2)",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if labels := assessmentOf(&layout.Layout{Differences: got}).Differences; !slices.Equal(labels, []string{"unreadable", "num.partitions"}) {
		t.Errorf("the labels are %q", labels)
	}
}

func TestUnknownSettingsDoNotAgree(t *testing.T) {
	c := newCatalog(t)
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		other, current := member.Other{Entry: member.Entry{ID: 2, Settings: map[string]string{}}}, false
		a := &agreement{
			process: &process{options: Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, settings: map[string]string{}},
			id:      1, lastRead: time.Now(), roster: func() ([]member.Other, bool) { return []member.Other{other}, current },
		}
		a.catalog.Store(c)
		check := func(when string, warnings int, want ...string) {
			t.Helper()
			if got := keysOfDifferences(a.list()); !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
			if strings.Count(log.String(), "level=WARN") != warnings {
				t.Errorf("%s: want %d warnings:\n%s", when, warnings, &log)
			}
		}
		a.compare()
		check("before the roster is read", 0, "unreadable")
		current, other.Settings["num.partitions"] = true, "77"
		check("before the first comparison", 0, "num.partitions")
		clear(other.Settings)
		a.compare()
		current = false
		a.compare()
		check("while a broker joins", 0)
		timing.Sleep(t.Context(), unreadAfter)
		a.compare()
		check("while the roster cannot be read", 1, "unreadable")
	})
}

func TestFitnessInReports(t *testing.T) {
	l := &layout.Layout{Brokers: []layout.Broker{
		{ID: 1}, {ID: 2, Flaw: layout.New}, {ID: 3, Flaw: layout.Unchecked}, {ID: 4, Flaw: layout.Absent},
		{ID: 5, Flaw: layout.Absent, Offline: true}, {ID: 6, Flaw: layout.Stuck, Unfit: "failed to create /secret/path"},
		{ID: 7, Flaw: layout.Absent, Unfit: "its disk is full"},
	}}
	if got, want := assessmentOf(l).Brokers, map[int32]string{1: "", 2: "", 6: "store", 7: "other"}; !maps.Equal(got, want) {
		t.Errorf("labels: got %v, want %v", got, want)
	}
	for f := layout.Flawless; f <= layout.Absent; f += layout.New {
		if f.Unfit() != (flawLabels[f] != "") {
			t.Errorf("flaw %d has the label %q", f, flawLabels[f])
		}
	}
	for _, b := range newOverview(2, l, nil).Brokers {
		if b.Unchecked != (b.ID == 3) || b.Drained != (b.ID == 4 || b.ID == 7) {
			t.Errorf("overview: %+v", b)
		}
	}
}

func TestPeerHost(t *testing.T) {
	const two = "listeners=A://192.0.2.1:1,B://192.0.2.2:2 listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT "
	for _, test := range []struct{ set, host, bind string }{
		{two, "192.0.2.1", "192.0.2.1"},
		{two + "inter.broker.listener.name=b", "192.0.2.2", "192.0.2.2"},
		{two + "inter.broker.listener.name=B store.peer.host=peer.example", "peer.example", "192.0.2.2"},
		{two + "store.peer.host=127.0.0.2", "127.0.0.2", "127.0.0.2"},
		{two + "store.peer.host=[::1]", "::1", "::1"},
	} {
		c, err := config.Load(config.Input{Set: strings.Fields(test.set)})
		if err != nil {
			t.Fatal(err)
		}
		advertised := map[string]config.Listener{}
		for _, l := range c.Listeners() {
			advertised[l.Name] = l
		}
		if host, bind := peerHost(c, advertised, false); host != test.host || bind != test.bind {
			t.Errorf("%s: reached at %s, listens on %s; want %s and %s", test.set, host, bind, test.host, test.bind)
		}
	}
	if _, err := config.Load(config.Input{Set: []string{"store=dir", "store.peer.host=peer.example:9093"}}); err == nil {
		t.Error("a host with a port is accepted")
	}
}
