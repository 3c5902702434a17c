package console_test

import (
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/longtest"
	"ottla/internal/protocol/batch"
)

// fakeLog is a partition with one batch for each record. A record without a value is a transaction marker.
type fakeLog []batch.Record

func (l fakeLog) offsetAt(millis int64) int64 {
	switch i := slices.IndexFunc(l, func(r batch.Record) bool { return r.Timestamp >= millis }); {
	case len(l) == 0 && millis < 0:
		return 0
	case millis == -1:
		return l[len(l)-1].Offset + 1
	case i >= 0:
		return l[i].Offset
	}
	return -1
}

// fetch returns only a few batches, so that reads take several rounds.
func (l fakeLog) fetch(from int64) (out []byte, err error) {
	for _, r := range l {
		switch {
		case r.Offset < from || len(out) > 400 || err != nil:
		case r.Value == nil:
			r.Key, r.Value = []byte{0, 0, 0, 1}, make([]byte, 6)
			out, err = batch.Build(out, batch.Header{BaseOffset: r.Offset, Attributes: batch.AttributeControl | batch.AttributeTransactional}, 0, []batch.Record{r})
		default:
			out, err = batch.Build(out, batch.Header{BaseOffset: r.Offset, ProducerID: -1}, 0, []batch.Record{r})
		}
	}
	return out, err
}

// siteWithLogs returns a console for a cluster whose topic t has the given partitions.
func siteWithLogs(t *testing.T, logs []fakeLog) *site {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(int32(len(logs)), "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp, topic := req.ResponseKind().(*kmsg.ListOffsetsResponse), kmsg.ListOffsetsResponseTopic{Topic: "t"}
		for _, p := range req.(*kmsg.ListOffsetsRequest).Topics[0].Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: logs[p.Partition].offsetAt(p.Timestamp)})
		}
		if resp.Topics = append(resp.Topics, topic); len(topic.Partitions) > 1024 {
			t.Errorf("a request opens %d partitions", len(topic.Partitions))
		}
		return resp, nil, true
	})
	cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp, topic := req.ResponseKind().(*kmsg.FetchResponse), kmsg.FetchResponseTopic{Topic: "t"}
		for _, p := range req.(*kmsg.FetchRequest).Topics[0].Partitions {
			end := logs[p.Partition].offsetAt(-1)
			batches, err := logs[p.Partition].fetch(p.FetchOffset)
			if err != nil {
				t.Error(err)
			}
			topic.Partitions = append(topic.Partitions, kmsg.FetchResponseTopicPartition{Partition: p.Partition, HighWatermark: end, LastStableOffset: end, RecordBatches: batches})
		}
		resp.Topics = append(resp.Topics, topic)
		return resp, nil, true
	})
	return siteFor(t, cluster.ListenAddrs()[0])
}

var (
	recordName = regexp.MustCompile(`r-\d{5}`)
	anchor     = regexp.MustCompile(`href="([^"]*)">([^<]*)</a>`)
)

// listing returns the names of the records on a messages page, and its links by their text. For a search it reads the
// stream, as the script does.
func (s *site) listing(path string) (names []string, links map[string]string) {
	s.t.Helper()
	var page string
	if strings.Contains(path, "search=") {
		for line := range strings.Lines(s.body(http.StatusOK, strings.Replace(path, "?", "/stream?", 1), nil)) {
			var e struct {
				Row, Problem string
				Parts        map[string]string
			}
			if s.must(json.Unmarshal([]byte(line), &e)); e.Problem != "" {
				s.t.Fatal(e.Problem)
			}
			page += e.Row + e.Parts["neighbors"] + e.Parts["hit-links"]
		}
	} else {
		page = s.body(http.StatusOK, path, nil)
	}
	links = map[string]string{}
	for _, m := range anchor.FindAllStringSubmatch(page, -1) {
		links[m[2]] = html.UnescapeString(m[1])
	}
	for _, row := range strings.Split(page, `<li class="record`)[1:] {
		names = append(names, recordName.FindString(row))
	}
	return names, links
}

// walkPages follows a link until there is none. It returns the records of all pages, and the last page.
func (s *site) walkPages(path, link string) (all []string, last string) {
	s.t.Helper()
	for seen := map[string]bool{}; path != ""; {
		if seen[path] {
			s.t.Fatalf("%s leads back to %s", link, path)
		}
		names, links := s.listing(path)
		seen[path] = true
		all, last, path = append(all, names...), path, links[link]
	}
	return all, last
}

// randomLogs returns logs with holes and markers, and their records in the order of their names. Timestamps are whole
// seconds below one minute: ascending, random or all equal.
func randomLogs(seed uint64) (logs []fakeLog, records []batch.Record) {
	random := rand.New(rand.NewPCG(seed, 0))
	logs = make([]fakeLog, 1+random.IntN(9))
	for i := range int64(60) {
		p := random.IntN(1 + random.IntN(len(logs)))
		r := batch.Record{Offset: logs[p].offsetAt(-1) + []int64{0, 0, 0, 0, 3, 40, 3000}[random.IntN(7)], Timestamp: 1000 * []int64{i, random.Int64N(60), 30}[seed%3]}
		if random.IntN(5) > 0 {
			r.Value = fmt.Appendf(nil, "r-%05d %s", i, []string{"hit", "miss"}[random.IntN(2)])
			records = append(records, r)
		}
		logs[p] = append(logs[p], r)
	}
	return logs, records
}

func TestPagesNeitherSkipNorRepeat(t *testing.T) {
	t.Parallel()
	const since, until = "&from=time&time=1970-01-01T00:00:10", "&until=1970-01-01T01:00:45%2B01:00"
	for seed := range longtest.Or[uint64](3, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			logs, records := randomLogs(seed)
			s := siteWithLogs(t, logs)
			for _, query := range []string{"", "&from=offset&offset=45", until, "&search=HIT&scan=20", "&search=hit" + since + until} {
				var want []string
				for _, r := range records {
					if !(strings.Contains(query, "search") && strings.HasSuffix(string(r.Value), "miss") ||
						strings.Contains(query, since) && r.Timestamp < 10_000 || strings.Contains(query, until) && r.Timestamp >= 45_000) {
						want = append(want, string(recordName.Find(r.Value)))
					}
				}
				check := func(what string, got []string) {
					if slices.Sort(got); !slices.Equal(got, want) {
						t.Errorf("%s, %s:\n got %v\nwant %v", query, what, got, want)
					}
				}
				path := fmt.Sprint("/messages?topic=t&limit=", 10-seed%10, query)
				_, links := s.listing(path)
				older, oldest := s.walkPages(path, "Older")
				if seed%3 == 0 && query == "" && !slices.IsSortedFunc(older, func(a, b string) int { return strings.Compare(b, a) }) {
					t.Errorf("not the newest first: %v", older)
				}
				newer, _ := s.walkPages(links["Newer"], "Newer")
				check("from the first page", append(older, newer...))
				back, _ := s.walkPages(oldest, "Newer")
				check("from the oldest page", back)
				if _, links = s.listing(oldest); strings.Contains(query, until) {
					check("download", recordName.FindAllString(s.body(http.StatusOK, links["CSV"], nil), -1))
				}
			}
		})
	}
}

func TestPagesOfManyPartitions(t *testing.T) {
	logs, random := make([]fakeLog, 2048), rand.New(rand.NewPCG(1, 1))
	for p := range logs {
		logs[p] = fakeLog{{Offset: random.Int64N([]int64{1e10, 1e18}[p/1024]), Timestamp: int64(p), Value: fmt.Appendf(nil, "r-%05d", p)}}
	}
	s := siteWithLogs(t, logs)
	_, links := s.listing("/messages?topic=t&limit=1")
	if n := len(links["Older"]); n == 0 || n > 7800 {
		t.Fatalf("the link has %d bytes", n)
	}
	s.get(links["Older"], "r-01022", "not r-01023", "cover partitions 0 to 1,023")
	s.get(links["CSV"], "r-01023")
	s.get(links["Next partitions"], "r-02047", "would be too long. Select one partition", "Previous partitions", "not Next partitions")
	for _, query := range []string{"before=!", "after=gA", "after=Aw", "until=noon", "from=time&time=2026-01-02T00:00&until=2026-01-01T00:00"} {
		s.body(http.StatusBadRequest, "/messages?topic=t&"+query, nil)
	}
}

func TestPagesOfAGrowingTopic(t *testing.T) {
	s, start := newSite(t), time.Now()
	record := func(n int) *kgo.Record {
		return &kgo.Record{Partition: int32(n % 2), Value: fmt.Appendf(nil, "r-%05d", n), Timestamp: start.Add(time.Duration(n) * time.Second)}
	}
	s.topic("t", 2, record(0), record(1), record(2), record(3))
	_, links := s.listing("/messages?topic=t&limit=2")
	s.produce("t", record(4))
	if got, _ := s.walkPages(links["Older"], "Newer"); fmt.Sprint(got) != "[r-00001 r-00000 r-00003 r-00002 r-00004]" {
		t.Error(got)
	}
}
