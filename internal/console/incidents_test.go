package console_test

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// spread returns counts[p] records for each partition p.
func spread(counts ...int) (records []*kgo.Record) {
	for p, n := range counts {
		for range n {
			records = append(records, &kgo.Record{Partition: int32(p), Key: []byte("k")})
		}
	}
	return records
}

var rowHeading = regexp.MustCompile(`<th scope="row"><a [^>]*>([^<]*)<`)

func TestSortedTables(t *testing.T) {
	s := newSite(t)
	s.topic("a", 3, spread(5, 1, 9)...)
	s.topic("b", 1, spread(100)...)
	for i := range 55 { // The highest lag has the last name, beyond the first page.
		s.commit(fmt.Sprintf("g%02d", i), "b", int64(100-i))
	}
	for path, want := range map[string][]string{
		"/groups": {"g54", "g53"}, "/groups?page=2": {"g04"}, "/groups?sort=lag": {"g00"},
		"/groups?sort=name": {"g00", "g01"}, "/groups?sort=-name&filter=g1": {"g19"},
		"/topics": {"a", "b"}, "/topics?sort=-records": {"b", "a"}, "/topics?sort=partitions": {"b", "a"},
		"/topic?name=a": {"0", "1", "2"}, "/topic?name=a&sort=-end": {"2", "0", "1"},
	} {
		var got []string
		for _, m := range rowHeading.FindAllStringSubmatch(s.body(http.StatusOK, path, nil), len(want)) {
			got = append(got, m[1])
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s starts with %q, want %q", path, got, want)
		}
	}
	reverses := regexp.MustCompile(`aria-sort="descending"><a href="[^"]*groups\?sort=lag">Lag`)
	if !reverses.MatchString(s.body(http.StatusOK, "/groups?page=2", nil)) {
		t.Error("the sorted column does not link to the first page of the reverse order")
	}
	s.want(http.StatusBadRequest, "/groups?sort=colour", nil, `cannot be sorted by "colour"`)
}

func TestResetOnePartition(t *testing.T) {
	s := newSite(t)
	s.topic("t", 2, spread(10, 10)...)
	s.commit("g", "t", 10, 4)
	links := regexp.MustCompile(`group(\?[^"#]*)#reset"[^>]*>Skip`).FindAllStringSubmatch(s.body(http.StatusOK, "/group?name=g", nil), -1)
	if len(links) != 1 {
		t.Fatalf("got %d links to skip a record, want one for the partition with lag", len(links))
	}
	skip := html.UnescapeString(links[0][1])
	s.get("/group"+skip, "0 records again and skip 1.", "Lag 6 ")
	for range 2 { // A form that is sent twice skips only one record.
		s.want(http.StatusOK, "/group/reset"+skip, form(), "Lag 5 ")
	}
	s.want(http.StatusOK, "/group/reset?name=g&topic=t&partition=0&to=start", form(), "Lag 15 ")
	s.want(http.StatusBadRequest, "/group/reset?name=g&topic=t&partition=2&to=start", form(), "no offsets to reset")
	s.topic("u", 1)
	s.commit("g", "u", 0)
	s.want(http.StatusBadRequest, "/group/reset?name=g&partition=0&to=end", form(), "Select the topic")
}

// The committed offset of a group that is stuck on the first record of a transaction is that of a marker.
func TestSkipPassesMarkers(t *testing.T) {
	s := newSite(t)
	s.topic("t", 1)
	producer := s.connect(s.node.Addr(), kgo.TransactionalID("x"))
	for range 3 {
		s.must(producer.BeginTransaction())
		s.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		s.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
	}
	s.commit("g", "t", 1)
	s.get("/group?name=g&topic=t&partition=0&to=past&number=1", "t 0 1 3 ")
	s.get("/group?name=g&topic=t&partition=0&to=past&number=5", "no record to skip")
	s.get("/group?name=g&to=past&number=1", "Enter the partition")
}

func TestDeleteGroup(t *testing.T) {
	s := newSite(t, "group.initial.rebalance.delay.ms=0")
	s.topic("t", 1, spread(2)...)
	s.commit("g", "t", 1)
	member := s.connect(s.node.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
	s.must(member.PollFetches(t.Context()).Err())
	s.want(http.StatusConflict, "/group/delete?name=g", form("confirm", "g"), "has members")
	s.must(member.LeaveGroupContext(t.Context()))
	s.want(http.StatusBadRequest, "/group/delete?name=g", form("confirm", "h"), "Nothing was deleted")
	s.want(http.StatusOK, "/group/delete?name=g", form("confirm", "g"), "The group was deleted", "no groups")
	s.want(http.StatusNotFound, "/group/delete?name=g", form("confirm", "g"), "no such group")
}

func TestEmptyTopic(t *testing.T) {
	s := newSite(t)
	s.topic("t", 2, spread(3, 4)...)
	s.want(http.StatusBadRequest, "/topic/empty?name=t", form("confirm", "u"), "Nothing was deleted")
	s.get("/topic?name=t", "Records 7 ")
	s.want(http.StatusOK, "/topic/empty?name=t", form("confirm", "t"), "The records were deleted", "The size includes them", "Records 0 ")

	_, err := s.admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "c")
	s.must(err)
	s.produce("c", spread(1)...)
	if page := s.body(http.StatusBadRequest, "/topic/empty?name=c", form("confirm", "c")); !strings.Contains(page, "cleanup.policy") {
		t.Errorf("the refusal does not name the setting: %s", textOf(page))
	}
	s.get("/topic?name=c", "Records 1 ")
}

// The records of an open transaction may yet be committed, so a skip must not pass them on its way to a later record.
func TestSkipStopsAtAnOpenTransaction(t *testing.T) {
	s := newSite(t)
	s.topic("t", 1, kgo.StringRecord("before"))
	s.transaction("open", 1, 2)
	s.produce("t", kgo.StringRecord("after"))
	s.commit("g", "t", 0)
	const skip = "/group/reset?name=g&topic=t&partition=0&to=past&number="
	s.want(http.StatusOK, skip+"0", form(), "Lag 3 ")
	s.want(http.StatusConflict, skip+"1", form(), "open transaction")
	s.get("/group?name=g", "Lag 3 ")
}
