package console_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func TestEmptyBroker(t *testing.T) {
	s := newSite(t)
	s.get("/", "bootstrap.servers="+s.node.Addr(), "echo hello | ottla produce greetings -b "+s.node.Addr(), "Create a topic", "not Memory")
	s.get(s.attribute("/", `href="([^"]*)" *>Producers`), "Investigate", "not bootstrap.servers")
	s.topic("t", 1)
	s.get("/", "Overview · Ottla", "not bootstrap.servers")
	s.get("/start", "has the topic t")
	s.get("/messages?topic=t", "This topic has no records", "not Download")
}

func TestOnlyACLsQualifyEmptyLists(t *testing.T) {
	open, secured := newSite(t), siteWithACLs(t)
	secured.user = "ann"
	for _, path := range []string{"/start", "/topics", "/messages", "/groups", "/broker"} {
		open.get(path, "not allowed to see")
		secured.get(path, "allowed to see")
	}
	open.topic("t", 1)
	open.get("/topic?name=t", "No group has committed")
	secured.grant("DESCRIBE", "topic", "t")
	secured.get("/topic?name=t", "No group that you are allowed to see has committed")
}

func TestEmptyListsCauseNoDenials(t *testing.T) {
	s := siteWithACLs(t)
	denials := func() string {
		s.user = "admin"
		return s.attribute("/metrics", `(?m)^ottla_access_refused_total (\d+)`)
	}
	before := denials()
	s.user = "ann"
	for _, path := range []string{"/", "/start", "/messages", "/groups"} {
		s.get(path, "allowed to see")
	}
	s.get("/producers", "only shown to users with DESCRIBE on the cluster")
	if after := denials(); after != before {
		t.Errorf("the broker counts %s denials, want %s as before", after, before)
	}
}

func TestDurationsAndSizes(t *testing.T) {
	s := newSite(t)
	s.topic("plain", 1)
	s.get("/topic?name=plain", "Retention 7 days")
	if first, _, _ := strings.Cut(textOf(s.body(http.StatusOK, "/topic?name=plain", nil)), "Other settings"); !strings.Contains(first, "retention.ms 7 days (604800000)") {
		t.Errorf("the default retention is folded away: %s", first)
	}
	s.want(http.StatusBadRequest, "/topics", form("name", "t", "retention", "1d", "configuration", "retention.ms=2d"), "set twice")
	s.want(http.StatusOK, "/topics", form("name", "t", "retention", "36h", "configuration", "retention.bytes = 1GiB"), "was created")
	s.get("/topic?name=t", "Retention 36 hours or 1 GiB for each partition", "retention.bytes 1 GiB (1073741824) the topic")
	s.want(http.StatusOK, configureT, form("key", "retention.ms", "value", "forever"), "Retention 1 GiB for each partition", "no limit (-1)")
	s.want(http.StatusOK, configureT, form("key", "cleanup.policy", "value", "compact"), "Retention no limit compacted")

	s.want(http.StatusOK, "/quotas", form("user", "u", "key", "producer_byte_rate", "value", "5MiB"), "was set")
	s.get("/broker", "5 MiB/s (5242880)")
	for typed, want := range map[string]string{"5 MiB/s": "5 MiB/s", "1000000": "1000000"} {
		s.want(http.StatusOK, "/quotas", form("user", "u", "key", "producer_byte_rate", "value", typed), "was set")
		if got := s.attribute("/quotas", `value="([^"]*)" aria-label`); got != want {
			t.Errorf("the field of the quota %s holds %s, want %s", typed, got, want)
		}
	}
}

func TestNoLinkToDeletedTopic(t *testing.T) {
	wantLinks := func(s *site, path string) {
		s.t.Helper()
		s.get(path, "gone deleted", "not kept deleted")
		if page := s.body(http.StatusOK, path, nil); strings.Contains(page, "=gone") || !strings.Contains(page, `href="/topic?name=kept"`) {
			s.t.Errorf("%s must link to the topic kept, and not to gone: %s", path, page)
		}
	}
	t.Run("producers", func(t *testing.T) {
		s := newSite(t)
		s.topic("gone", 1, kgo.StringRecord("a"))
		s.topic("kept", 1, kgo.StringRecord("a"))
		s.want(http.StatusOK, "/topic/delete?name=gone", form("confirm", "gone"), "was deleted")
		wantLinks(s, "/producers")
		s.want(http.StatusNotFound, "/topic?name=gone", nil, "Show all topics")
	})
	t.Run("offsets that outlive their topic", func(t *testing.T) {
		// Later versions of OffsetFetch have topic ids instead of names.
		fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "kept"), kfake.MaxVersions(kversion.V3_9_0()))
		if err != nil {
			t.Fatal(err)
		}
		defer fake.Close()
		s := siteFor(t, fake.ListenAddrs()[0])
		s.commit("g", "kept", 0)
		fake.ControlKey(int16(kmsg.OffsetFetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
			fake.KeepControl()
			resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
			partitions := []kmsg.OffsetFetchResponseGroupTopicPartition{{}}
			resp.Groups = []kmsg.OffsetFetchResponseGroup{{Group: "g", Topics: []kmsg.OffsetFetchResponseGroupTopic{
				{Topic: "gone", Partitions: partitions}, {Topic: "kept", Partitions: partitions},
			}}}
			return resp, nil, true
		})
		wantLinks(s, "/groups")
		wantLinks(s, "/group?name=g")
	})
}
