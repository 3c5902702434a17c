package cli

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/client/query"
)

// TestProduceToABrokerThatDies: a broker that takes a batch and never answers ends a produce after its timeout, with what is not known.
func TestProduceToABrokerThatDies(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startFake(t, kfake.SeedTopics(1, "orders"))
		dead := make(chan struct{})
		defer close(dead)
		c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			<-dead
			return nil, nil, false
		})
		var out, errs bytes.Buffer
		code := Run(t.Context(), Env{Args: []string{"produce", "orders", "-b", c.ListenAddrs()[0], "--timeout", expiringTimeout},
			Stdin: strings.NewReader("one\ntwo\n"), Stdout: &out, Stderr: &errs, Dial: dialOf(t)})
		if code != 1 || !strings.Contains(errs.String(), "0 records written to orders") || !strings.Contains(errs.String(), "the last 2 records may or may not have been written") {
			t.Errorf("exit code %d: %s%s", code, &out, &errs)
		}
	})
}

// TestProduceWithoutABroker checks that produce gives up before it reads its input if it has never reached a broker.
func TestProduceWithoutABroker(t *testing.T) {
	t.Parallel()
	code, _, errs := recordsBroker{t, nobody(t)}.run("x\n", "produce orders --timeout 5s")
	if code != 1 || !strings.Contains(errs, "Is a broker running there?") || strings.Contains(errs, "written") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

// TestProduceReadsText: what editors, PowerShell and spreadsheets save is the same records; with --binary bytes stay.
func TestProduceReadsText(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var seen int
	produced := func(stdin string, args ...string) []string {
		t.Helper()
		var out, errs bytes.Buffer
		args = append([]string{"-b", c.ListenAddrs()[0]}, args...)
		if code := Run(t.Context(), Env{Args: append([]string{"produce", "orders"}, args...), Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs}); code != 0 {
			t.Fatalf("produce %q: exit code %d: %s", stdin, code, &errs)
		}
		if code := Run(t.Context(), Env{Args: []string{"consume", "orders", "-o", "json", "-b", c.ListenAddrs()[0]}, Stdout: &out, Stderr: &errs}); code != 0 {
			t.Fatalf("consume: exit code %d: %s", code, &errs)
		}
		var got []string
		for d := json.NewDecoder(&out); d.More(); {
			var r query.RecordJSON
			if err := d.Decode(&r); err != nil {
				t.Fatal(err)
			}
			text := deref(r.Key) + "=" + deref(r.Value)
			if r.ValBytes != nil {
				text = base64.StdEncoding.EncodeToString(r.ValBytes)
			}
			got = append(got, text)
		}
		got = got[seen:]
		seen += len(got)
		return got
	}
	keyed := []string{"--key-separator", ":"}
	for _, test := range []struct {
		stdin string
		args  []string
		want  []string
	}{
		{"\ufeffalice:2\r\nbob:1\r\n\r\n", keyed, []string{"alice=2", "bob=1"}},
		{"\xff\xfea\x00:\x00\xe9\x00\r\x00\n\x00b\x00:\x00", keyed, []string{"a=é", "b="}},
		{"a\x00:\x002\x00\r\x00\n\x00", keyed, []string{"a=2"}},
		{"a:1\n\n \n", keyed, []string{"a=1"}},
		{"\n", keyed, nil},
		{"a\n\nb\n", nil, []string{"=a", "=", "=b"}},
		{"\x00\x01\xff\xfe\n\x80", nil, []string{"AAH//g==", "gA=="}},
		{"\xef\xbb\xbfa\r\n\xff\xfe", []string{"--binary"}, []string{"=\ufeffa\r", "//4="}},
	} {
		if got := produced(test.stdin, test.args...); !slices.Equal(got, test.want) {
			t.Errorf("%q %v: %q, want %q", test.stdin, test.args, got, test.want)
		}
	}
}

// TestProduceTooLarge: a record that is refused for its size is named by its line, with what refused it.
func TestProduceTooLarge(t *testing.T) {
	w := &world{t: t, fs: disk.NewMem()}
	t.Cleanup(w.kill)
	w.serve(&datadriven.TestData{})
	run := func(stdin string, args ...string) (int, string) {
		var out, errs bytes.Buffer
		code := Run(t.Context(), Env{Args: append(args, "-b", w.addr), Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs, FS: w.fs})
		return code, errs.String()
	}
	if code, errs := run("", "topic", "create", "small", "usual", "--set", "max.message.bytes=1000"); code != 0 {
		t.Fatal(errs)
	}
	if code, errs := run("", "topic", "alter", "usual", "--unset", "max.message.bytes"); code != 0 {
		t.Fatal(errs)
	}
	if code, errs := run("", "topic", "create", "tiny", "--set", "max.message.bytes=100"); code != 0 {
		t.Fatal(errs)
	}
	random := make([]byte, 900) // does not compress
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range random {
		random[i] = 'a' + byte(rng.IntN(26))
	}
	long := func(n int) string { return "one\n" + strings.Repeat("x", n) + "\nthree\n" }
	for _, test := range []struct {
		stdin, args string
		want        string // of the error; "": written
	}{
		{strings.Repeat("100 small lines\n", 100), "small", ""},
		{long(930), "small", ""},
		{"x\n", "tiny", ""},
		{long(200), "tiny", "line 2 is too large: as a batch it takes 270 bytes, more than the topic's max.message.bytes=100\n"},
		{long(940), "small", "line 2 is too large: as a batch it takes 1010 bytes, more than the topic's max.message.bytes=1000\n"},
		{long(940), "small --compression gzip", ""},
		{strings.Repeat(string(random)+"\n", 1), "small --compression gzip", ""},
		{long(1_010_000), "usual", "line 2 is too large: as a batch it takes 1010072 bytes, more than --batch-bytes-max=1000000\n"},
		{long(2_000_000), "usual", "line 2 is too large: as a batch it takes 2000074 bytes, more than --batch-bytes-max=1000000 and the topic's max.message.bytes=1048588\n"},
		{long(2_000_000), "usual --batch-bytes-max 3000000", "line 2 is too large: as a batch it takes 2000074 bytes, more than the topic's max.message.bytes=1048588\n"},
		{long(2_000_000), "new --batch-bytes-max 3000000", "line 2 is too large: as a batch it takes 2000074 bytes, more than the topic's max.message.bytes=1048588\n"},
		{long(2_000_000), "usual --batch-bytes-max 3000000 --compression gzip", ""},
	} {
		code, errs := run(test.stdin, append([]string{"produce"}, strings.Fields(test.args)...)...)
		if code != min(len(test.want), 1) || !strings.Contains(errs, test.want) {
			t.Errorf("%s: exit code %d: %s", test.args, code, errs)
		}
	}
}
