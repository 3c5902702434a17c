package console_test

import (
	"context"
	"html"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/console"
	"ottla/internal/node"
	"ottla/internal/node/config"
)

// site is a console under test, together with a client of its cluster.
type site struct {
	t       testing.TB
	url     string
	node    *node.Node
	console *console.Console // only if it is standalone
	client  *kgo.Client
	admin   *kadm.Client
	user    string // the user to authenticate as; the password equals the name
	headers map[string]string
}

// recoveryLog is a broker's log, and is closed when the recovery in the background has ended.
type recoveryLog chan struct{}

func (l recoveryLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "all partitions are loaded") {
		close(l)
	}
	return len(line), nil
}

// newSite starts a broker with its own console.
func newSite(t testing.TB, set ...string) *site {
	t.Helper()
	c, err := config.Load(config.Input{Set: append([]string{
		"listeners=127.0.0.1:0", "http.listener=127.0.0.1:0", "log.dirs=data", "log.free.disk.min.bytes=0", "offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2",
		"connection.failed.authentication.delay.ms=0",
	}, set...)})
	if err != nil {
		t.Fatal(err)
	}
	recovered := make(recoveryLog)
	logger := slog.New(slog.NewTextHandler(recovered, nil))
	n, err := node.Start(t.Context(), node.Options{Config: c, FS: disk.NewMem(), Killable: true, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	select { // A recovery that starts late would load the partitions that the test creates.
	case <-recovered:
	case <-time.After(time.Minute):
		t.Fatal("the broker did not finish its recovery")
	}
	s := &site{t: t, url: "http://" + n.HTTPAddr(), node: n}
	s.client = s.connect(n.Addr())
	s.admin = kadm.NewClient(s.client)
	return s
}

// siteFor starts a standalone console for the cluster at address, as `ottla console` does.
func siteFor(t *testing.T, address string) *site {
	c := console.New(console.WithInterval(console.Options{
		Bootstrap: []string{address}, Writable: true,
		BrokerConfigs: map[string]string{"segment.ms": "3600000"},
		User: func(*http.Request, console.Credentials) (console.User, error) {
			return console.User{Connect: []kgo.Opt{kgo.SeedBrokers(address)}}, nil
		},
	}, time.Second))
	server := httptest.NewServer(c)
	t.Cleanup(c.Close)
	t.Cleanup(server.Close)
	s := &site{t: t, url: server.URL, console: c}
	s.client = s.connect(address)
	s.admin = kadm.NewClient(s.client)
	return s
}

func (s *site) connect(address string, opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(16 << 20), kgo.ProducerLinger(0), kgo.MetadataMinAge(10 * time.Millisecond),
	}, opts...)...)
	s.must(err)
	s.t.Cleanup(c.Close)
	return c
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) topic(name string, partitions int32, records ...*kgo.Record) {
	s.t.Helper()
	_, err := s.admin.CreateTopic(s.t.Context(), partitions, 1, map[string]*string{"max.message.bytes": new("20000000")}, name)
	s.must(err)
	s.produce(name, records...)
}

func (s *site) produce(topic string, records ...*kgo.Record) {
	s.t.Helper()
	for _, r := range records {
		r.Topic = topic
	}
	s.must(s.client.ProduceSync(s.t.Context(), records...).FirstErr())
}

func (s *site) commit(group, topic string, offsets ...int64) {
	s.t.Helper()
	all := kadm.Offsets{}
	for p, offset := range offsets {
		all.AddOffset(topic, int32(p), offset, -1)
	}
	s.must(s.admin.CommitAllOffsets(s.t.Context(), group, all))
}

// open sends a GET request, or a POST request if form is not nil.
func (s *site) open(ctx context.Context, path string, form url.Values) *http.Response {
	s.t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, s.url+path, strings.NewReader(form.Encode()))
	s.must(err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if s.user != "" {
		req.SetBasicAuth(s.user, s.user)
	}
	for key, value := range s.headers {
		if req.Header.Set(key, value); key == "Host" {
			req.Host = value
		}
	}
	resp, err := http.DefaultClient.Do(req)
	s.must(err)
	return resp
}

// body sends a request, checks the status of the response, and returns its body.
func (s *site) body(status int, path string, form url.Values) string {
	s.t.Helper()
	resp := s.open(s.t.Context(), path, form)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	s.must(err)
	if resp.StatusCode != status {
		s.t.Fatalf("%s: status %d, want %d: %.1000s", path, resp.StatusCode, status, textOf(string(b)))
	}
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") && !utf8.Valid(b) {
		s.t.Errorf("%s is not UTF-8", path)
	}
	return string(b)
}

// paint matches the tags that colour and mark the text of a record, which do not separate words.
var tags, paint = regexp.MustCompile(`<[^>]*>`), regexp.MustCompile(`(<|\\u003c)/?(mark|i|i class=j.)(>|\\u003e)`)

// textOf returns the text of an HTML page on one line, without tags.
func textOf(page string) string {
	return strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(paint.ReplaceAllString(page, ""), " "))), " ")
}

// want checks that a page contains each of parts. A part with the prefix "not " must be absent instead.
func (s *site) want(status int, path string, form url.Values, parts ...string) {
	s.t.Helper()
	text := textOf(s.body(status, path, form))
	for _, part := range parts {
		if part, not := strings.CutPrefix(part, "not "); strings.Contains(text, part) == not {
			s.t.Errorf("%s: contains %q: %v; page text: %.3000s", path, part, not, text)
		}
	}
}

func (s *site) get(path string, parts ...string) {
	s.t.Helper()
	s.want(http.StatusOK, path, nil, parts...)
}

// await reloads a page until its text matches pattern, and returns the text.
func (s *site) await(path, pattern string) (text string) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
		if text = textOf(s.body(http.StatusOK, path, nil)); regexp.MustCompile(pattern).MatchString(text) {
			return text
		}
	}
	s.t.Fatalf("%s never matched %q: %s", path, pattern, text)
	return ""
}

func form(pairs ...string) url.Values {
	out := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		out.Set(pairs[i], pairs[i+1])
	}
	return out
}
