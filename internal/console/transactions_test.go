package console_test

import (
	"bufio"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transaction writes the values "v-NUMBER" to the topic t, and leaves the transaction open.
func (s *site) transaction(id string, numbers ...int) *kgo.Client {
	s.t.Helper()
	c := s.connect(s.node.Addr(), kgo.TransactionalID(id))
	s.must(c.BeginTransaction())
	for _, n := range numbers {
		s.must(c.ProduceSync(s.t.Context(), &kgo.Record{Topic: "t", Value: fmt.Append(nil, "v-", n)}).FirstErr())
	}
	return c
}

func TestOpenTransactionHidesNoLaterRecords(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.topic("t", 1, kgo.StringRecord("v-0"))
	s.must(s.transaction("before", 1).EndTransaction(t.Context(), kgo.TryAbort))
	// Wait for the abort marker, which the broker writes after the EndTxn response.
	s.await("/messages?topic=t&uncommitted=1", "aborted transaction Value")
	s.transaction("open", 2)
	aborts, commits := s.transaction("aborts", 3), s.transaction("commits", 4)
	s.produce("t", kgo.StringRecord("v-5"))
	s.must(aborts.EndTransaction(t.Context(), kgo.TryAbort))
	s.must(commits.EndTransaction(t.Context(), kgo.TryCommit))
	s.await("/messages?topic=t", "Records shown: 3. Hidden until their transactions are known to be committed: 1 record")
	for query, want := range map[string]string{
		"?": "5 4 0", "?limit=1": "5", "?from=start": "0 4 5", "?uncommitted=1": "5 4 3 2 1 0", "/stream?search=v-": "5 4 0",
		// The last two offsets are markers, so these queries must also read earlier offsets.
		"/stream?search=v-&scan=2": "5 4 0", "/download?as=jsonl": "0 4 5", "/download?as=csv&search=v-": "0 4 5",
		"/download?as=jsonl&search=v-&scan=2": "0 4 5",
	} {
		if got := s.values("/messages" + query + "&topic=t"); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	s.get("/messages/stream?topic=t&search=v-2", "found 0. Hidden until")
	// The page of a single record must show the outcome of its transaction. Fetching the record does not return the
	// later batches, so the console has to read ahead to find the transaction marker.
	s.get("/message?topic=t&offset=1", "v-1", "aborted transaction")
	s.get("/message?topic=t&offset=3", "v-2", "open transaction")
	s.get("/message?topic=t&offset=4", "v-3", "aborted transaction")
	s.get("/message?topic=t&offset=5", "v-4", "not aborted transaction", "not open transaction", "not unknown outcome")
	s.get("/messages/download?topic=t&uncommitted=1&as=jsonl",
		`"v-1","transaction":"aborted"}`, `"v-2","transaction":"open"}`, `"v-3","transaction":"aborted"}`, `"v-4"}`)
	s.get("/messages/download?topic=t&uncommitted=1&as=csv", "headers,transaction", "v-3,,aborted")

	resp := s.open(t.Context(), "/messages/stream?topic=t&from=live", nil)
	defer resp.Body.Close()
	lines, all := bufio.NewScanner(resp.Body), ""
	lines.Scan() // The first progress report shows that the live view has determined its start offsets.
	s.transaction("later", 6)
	s.produce("t", kgo.StringRecord("v-7"))
	for !strings.Contains(all, "v-7") && lines.Scan() {
		all += lines.Text()
	}
	if !regexp.MustCompile(`not committed yet.*v-6.*v-7`).MatchString(all) || strings.Contains(all, "v-5") {
		t.Error(all)
	}
}

func TestDownloadHasAllMatches(t *testing.T) {
	s := newSite(t)
	var records []*kgo.Record
	for i := range 700 {
		records = append(records, &kgo.Record{Partition: int32(i % 2), Value: []byte("FAILED")})
	}
	s.topic("t", 2, records...)
	s.get("/messages/stream?topic=t&search=FAILED", "found 700. The page shows the newest 50; a download includes all matches.")
	for _, query := range []string{"", "&limit=10", "&from=start"} {
		page := s.body(http.StatusOK, "/messages?topic=t&search=FAILED"+query, nil)
		links := regexp.MustCompile(`href="(/messages/download[^"]*)"`).FindAllStringSubmatch(page, -1)
		if len(links) != 2 {
			t.Fatalf("links: %q", links)
		}
		for _, link := range links {
			if n := strings.Count(s.body(http.StatusOK, html.UnescapeString(link[1]), nil), "FAILED"); n != 700 {
				t.Errorf("%s has %d records", link[1], n)
			}
		}
	}
}

// A live view skips ahead when it lags by more than its record limit. It must still show an open transaction that
// writes more than that many records between two polls.
func TestLiveViewShowsABusyOpenTransaction(t *testing.T) {
	s := newSite(t)
	s.topic("t", 1)
	producer := s.transaction("busy", 0)
	resp := s.open(t.Context(), "/messages/stream?topic=t&from=live&limit=2", nil)
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 16<<20)
	for start := time.Now(); lines.Scan() && time.Since(start) < 30*time.Second; {
		if strings.Contains(lines.Text(), "v-busy") {
			return
		}
		for range 5 {
			s.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v-busy")}).FirstErr())
		}
	}
	t.Errorf("the live view showed no record: %v", lines.Err())
}
