package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
)

// recordsBroker runs command lines against one broker.
type recordsBroker struct {
	t    *testing.T
	addr string
}

func newRecordsBroker(t *testing.T) recordsBroker {
	w := &world{t: t, fs: disk.NewMem()}
	t.Cleanup(w.kill)
	w.serve(&datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "group.initial.rebalance.delay.ms", Vals: []string{"0"}}}})
	return recordsBroker{t, w.addr}
}

func (b recordsBroker) run(stdin, line string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = Run(b.t.Context(), Env{Args: append(strings.Fields(line), "-b", b.addr), Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &errs})
	return code, out.String(), errs.String()
}

func (b recordsBroker) ok(stdin, line string) string {
	b.t.Helper()
	code, out, errs := b.run(stdin, line)
	if code != 0 {
		b.t.Fatalf("%s: exit code %d: %s", line, code, errs)
	}
	return out
}

func (b recordsBroker) prints(wants map[string]string) {
	b.t.Helper()
	for line, want := range wants {
		if got := b.ok("", line); got != want {
			b.t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
}

func (b recordsBroker) client(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))...)
	b.must(err)
	b.t.Cleanup(c.Close)
	return c
}

func (b recordsBroker) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func TestSaveAndRestore(t *testing.T) {
	b := newRecordsBroker(t)
	b.ok("", "topic create from to -p 2")
	records := []*kgo.Record{
		{Timestamp: time.UnixMilli(0)},
		{Key: []byte{}, Value: []byte{}, Timestamp: time.UnixMilli(-1)},
		{Key: []byte{0xff, 0}, Value: []byte("\xed\xa0\x80\n"), Timestamp: time.UnixMilli(1700000000123)},
		{Key: []byte("\ufeff<\x00>"), Value: []byte("a\r\n\u2028😀\ufffd \\ud800"), Timestamp: time.UnixMilli(5), Headers: []kgo.RecordHeader{
			{Key: "h"}, {Key: "h", Value: []byte{}}, {Key: "\xff\xfe", Value: []byte{0x80}}, {Key: "", Value: []byte("v")},
		}},
	}
	for _, r := range records {
		r.Topic, r.Partition = "from", 1
	}
	b.must(b.client().ProduceSync(t.Context(), records...).FirstErr())
	b.ok(b.ok("", "consume from -o json"), "produce to --input json --keep-partitions")
	reader := b.client(kgo.ConsumeTopics("to"))
	var got []*kgo.Record
	for len(got) < len(records) {
		fetches := reader.PollFetches(t.Context())
		b.must(fetches.Err())
		got = append(got, fetches.Records()...)
	}
	parts := func(r *kgo.Record) []any {
		return []any{r.Partition, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers}
	}
	for i := range records {
		if !reflect.DeepEqual(parts(got[i]), parts(records[i])) {
			t.Errorf("record %d: %#v, want %#v", i, parts(got[i]), parts(records[i]))
		}
	}
	for line, want := range map[string]string{
		`{"value":"cut`:                                "not a complete JSON object",
		`[{"value":"v"}]`:                              "want a JSON object",
		`{"key":"k"}`:                                  `"value" is missing`,
		`{"payload":"v"}`:                              `unknown field "payload"`,
		`{"value":"a","value":"b"}`:                    "occurs twice",
		`{"value":{"a":1}}`:                            `"value" must be a string`,
		`{"value_base64":"*"}`:                         "must be a string in base64",
		`{"value":"a","value_base64":"YQ=="}`:          "keep one",
		"{\"value\":\"\xe9\"}":                         "not UTF-8",
		`{"value":"\ud83d\ude00\ud83d"}`:               "surrogate",
		`{"value":"","timestamp_ms":1.5}`:              "whole number",
		`{"value":"","timestamp_ms":1700000000000000}`: "want milliseconds",
		`{"value":"","headers":[{"value":"v"}]}`:       `header 1: the field "key" is missing`,
		`{"value":""}`:                                 `needs the field "partition"`,
		`{"value":"","partition":2}`:                   "no partition 2",
	} {
		code, _, errs := b.run("\ufeff{\"partition\":0,\"value\":\"\\ud83d\\ude00\"}\r\n\r\n"+line, "produce to --input json --keep-partitions")
		if code != 1 || !strings.Contains(errs, "1 record written") || !strings.Contains(errs, "line 3: ") || !strings.Contains(errs, want) {
			t.Errorf("%s: exit code %d: %s", line, code, errs)
		}
	}
}

func TestRestoreIntoAnUnsuitableTopic(t *testing.T) {
	b := newRecordsBroker(t)
	b.ok("", "topic create compacted -p 1 -c cleanup.policy=compact")
	b.ok("", "topic create stamped -p 1 -c message.timestamp.type=LogAppendTime")
	const lines = `{"key":"k","value":"a","partition":0,"timestamp_ms":5}` + "\n" + `{"value":"b","partition":99}` + "\n"
	for args, want := range map[string]string{
		"compacted":                 "line 2: the topic is compacted",
		"stamped":                   "replaces the saved timestamps",
		"missing --keep-partitions": "too few partitions",
	} {
		if _, _, errs := b.run(lines, "produce --input json "+args); !strings.Contains(errs, want) {
			t.Errorf("%s: %s", args, errs)
		}
	}
}

func TestLastRecordsAfterTransactions(t *testing.T) {
	b := newRecordsBroker(t)
	b.ok("", "topic create t -p 1")
	b.ok("0\n1\n2\n", "produce t")
	c := b.client(kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"))
	for i, commit := range []kgo.TransactionEndTry{true, true, false, false} {
		b.must(c.BeginTransaction())
		b.must(c.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(3+i))).FirstErr())
		b.must(c.EndTransaction(t.Context(), commit))
	}
	b.prints(map[string]string{"consume t --from -1": "6\n", "consume t --from -5": "2\n3\n4\n5\n6\n", "consume t --tail 0": ""})
	b.must(c.BeginTransaction())
	b.must(c.ProduceSync(t.Context(), kgo.StringRecord("7")).FirstErr())
	const committed = "consume t --isolation-level read_committed --from "
	b.prints(map[string]string{
		"consume t --from -2": "6\n7\n", committed + "-1": "4\n", committed + "-3": "2\n3\n4\n", committed + "-7": "0\n1\n2\n3\n4\n",
		committed + "-9223372036854775808": "0\n1\n2\n3\n4\n", "-C -t t -e -o -2": "3\n4\n",
	})
	if _, _, errs := b.run("", committed+"start"); !strings.Contains(errs, "an open transaction holds back the records from offset 11") {
		t.Error(errs)
	}
}

// TestLastRecordsAfterCompaction checks --from -N on a log with offset gaps and an empty last batch.
func TestLastRecordsAfterCompaction(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	b := recordsBroker{t, cluster.ListenAddrs()[0]}
	b.ok(strings.Repeat("x\n", 1000), "produce t")
	cluster.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		asked, resp := req.(*kmsg.FetchRequest), req.ResponseKind().(*kmsg.FetchResponse)
		if len(asked.Topics) == 0 || asked.Topics[0].Partitions[0].FetchOffset == 1000 {
			return nil, nil, false
		}
		p := kmsg.NewFetchResponseTopicPartition()
		p.HighWatermark, p.LastStableOffset = 1000, 1000
		for _, offset := range []int64{3, 4, 5, 600, 999} {
			records := []batch.Record{{Value: fmt.Append(nil, offset)}}
			if offset == 999 {
				records = nil
			}
			if offset >= asked.Topics[0].Partitions[0].FetchOffset {
				header := batch.Header{BaseOffset: offset, ProducerID: -1, RecordCount: int32(len(records))}
				built, err := batch.Build(nil, header, 0, records)
				if err != nil {
					t.Error(err)
				}
				p.RecordBatches = append(p.RecordBatches, built...)
			}
		}
		resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t", TopicID: asked.Topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		return resp, nil, true
	})
	b.prints(map[string]string{"consume t --from -1 -n 1": "600\n", "consume t --from -3": "4\n5\n600\n"})
}

// TestConsoleScripts checks the emulation of Kafka's console scripts and kcat. test/compat verifies the expected values
// against the real tools.
func TestConsoleScripts(t *testing.T) {
	t.Parallel()
	b := newRecordsBroker(t)
	const producer, keyed = "kafka-console-producer.sh ", " --property parse.key=true --property key.separator=:"
	dir := t.TempDir()
	file, config := filepath.Join(dir, "lines"), filepath.Join(dir, "consumer.properties")
	b.must(os.WriteFile(file, []byte("a:\n\n:b\nc\n"), 0o600))
	offsets := filepath.Join(dir, "offsets.csv")
	b.must(os.WriteFile(offsets, []byte("t0,0,0\n"), 0o600))
	b.must(os.WriteFile(config, []byte("group.id=g\n"), 0o600))
	for i, test := range [][3]string{
		{producer + "--property key.separator=:", "a:1\n", "-|a:1\n"},
		{producer + "--property null.marker=N" + keyed, "N:1\na:N\n:\n", "-|1\na|-\n|\n"},
		{producer + "--property ignore.error=true" + keyed, "a\rb:1\r\n\n", "-|a\nb|1\n-|\n"},
		{"produce" + keyed, "\ufeffa:1\r2\n\n", "a|1\r2\n"},
		{"produce --null-value N --key-separator :", "N:N\n", "N|-\n"},
		{"-P -Z -K: -l " + file, "", "a|-\n-|b\n-|c\n"},
		{"produce --property key.separator=:", "a:1\n", "a|1\n"},
		{"produce --property key.separator=: --property parse.key=false", "a:1\n", "-|a:1\n"},
	} {
		b.ok("", fmt.Sprint("topic create -p 1 t", i))
		b.ok(test[1], fmt.Sprint(test[0], " --topic t", i))
		b.prints(map[string]string{fmt.Sprint("consume --key-separator | --null-text - t", i): test[2]})
	}
	const consumer = "kafka-console-consumer.sh --topic t1 "
	b.prints(map[string]string{
		consumer + "--timeout-ms 1":                                                                                   "",
		consumer + "--from-beginning --max-messages 0":                                                                "",
		consumer + "--from-beginning --max-messages 2 --property key.separator=:":                                     "1\nnull\n",
		consumer + "--consumer-property auto.offset.reset=earliest --max-messages 1":                                  "1\n",
		consumer + "--partition 0 --offset 1 --max-messages 1 --property print.key=TRUE --property print.offset=true": "Offset:1\ta\tnull\n",
		"consume --topic t1 --max-messages 2 --timeout-ms 60000 --property print.key=true":                            "\t1\na\t\n",
		"consume t1 -n 2 --property key.separator=:":                                                                  ":1\na:\n",
		"-C -t t1 -K: -eZ -o s@1":                                                                                     "NULL:1\na:NULL\n:\n",
		"-C -t t1 -e -o s@9000000000000":                                                                              "",
	})
	for line, want := range map[string]string{
		consumer + "--offset 1":                                   "needs --partition",
		consumer + "--partition 0 --offset -1":                    "allowed: earliest",
		consumer + "--partition 0 --offset 1 --from-beginning":    "only one",
		consumer + "--group a --consumer-property group.id=b":     "only one",
		consumer + "--consumer-property enable.auto.commit=false": "not supported",
		consumer + "--consumer.config " + config:                  "sets group.id",
		producer + "--topic t1 --property parse.headers=true":     "not supported",
		producer + "--topic t1 --property parse.key=yes":          "true or false",
		"consume t1 --from-beginning=false":                       "missing or not supported",
		"consumer-groups --delete --group g -state Empty":         "--state requires",
		"group reset-offsets g --topic t1 --from-file " + offsets: "cannot be combined",
		"produce t1 --keep-partitions":                            "does not apply",
	} {
		if code, _, errs := b.run("", line); code != 2 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit code %d: %s", line, code, errs)
		}
	}
	// A group commits its start offset even if it read no records, so that its next run does not skip to the new end of
	// the log.
	for idle := 100; !regexp.MustCompile(`(?m)^t1 +0 +3 `).MatchString(b.groupText("g")); idle *= 2 {
		if idle > 30_000 {
			t.Fatalf("the start was not committed: %s", b.groupText("g"))
		}
		b.prints(map[string]string{fmt.Sprint(consumer, "--group g --timeout-ms ", idle): ""})
	}
	b.ok("later\n", "produce t1")
	b.prints(map[string]string{consumer + "--group g --max-messages 1 --timeout-ms 60000": "later\n"})
}

func (b recordsBroker) groupText(group string) string {
	_, out, _ := b.run("", "group describe "+group)
	return out
}

func TestRestoreWarnsOfRetention(t *testing.T) {
	b := newRecordsBroker(t)
	b.ok("", "topic create weekly")
	b.ok("", "topic create forever -c retention.ms=-1")
	b.ok("", "topic create compacted -c cleanup.policy=compact")
	for args, warns := range map[string]bool{
		"weekly": true, "missing": true, "weekly --keep-timestamps=false": false, "forever": false, "compacted": false,
	} {
		code, _, errs := b.run(`{"key":"k","value":"v","timestamp_ms":5}`, "produce --input json "+args)
		if code != 0 || strings.Contains(errs, "raise retention.ms") != warns {
			t.Errorf("%s: exit code %d: %s", args, code, errs)
		}
	}
}

func TestFollowReadsAddedPartitions(t *testing.T) {
	t.Parallel()
	b := newRecordsBroker(t)
	b.ok("", "topic create t -p 1")
	b.ok("old\n", "produce t")
	r, w := io.Pipe()
	go func() {
		defer w.Close()
		Run(t.Context(), Env{Args: strings.Fields("consume t -f -n 2 --idle-timeout 1m -b " + b.addr), Stdout: w, Stderr: io.Discard})
	}()
	_, err := io.ReadFull(r, make([]byte, len("old\n")))
	b.must(err)
	b.ok("", "topic alter t --partitions 2")
	b.ok("new\n", "produce t -p 1")
	if rest, err := io.ReadAll(r); err != nil || string(rest) != "new\n" {
		t.Errorf("after a partition was added, the consumer printed %q: %v", rest, err)
	}
}
