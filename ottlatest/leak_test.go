package ottlatest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/ottlatest"
)

// verdict keeps the output of an assertion.
type verdict struct {
	testing.TB
	failure, log string
}

func (v *verdict) Errorf(format string, args ...any) { v.failure += fmt.Sprintf(format, args...) }
func (v *verdict) Logf(format string, args ...any)   { v.log += fmt.Sprintf(format, args...) }

func expectVerdict(t *testing.T, b *ottlatest.Broker, failure, log string, options ...ottlatest.LeakOption) {
	t.Helper()
	v := &verdict{TB: t}
	b.AssertNoLeak(v, options...)
	if (v.failure == "") != (failure == "") || !strings.Contains(v.failure, failure) || !strings.Contains(v.log, log) {
		t.Errorf("got the failure %q and the log %q, want %q and %q", v.failure, v.log, failure, log)
	}
}

// withClient calls use with a new client for the topic mails, and closes the client.
func withClient(t *testing.T, b *ottlatest.Broker, use func(*kgo.Client) error, options ...kgo.Opt) {
	t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("mails"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := use(c); err != nil {
		t.Fatal(err)
	}
}

func TestAssertNoLeak(t *testing.T) {
	b := ottlatest.Run(t, ottlatest.Topic("mails", 3))
	expectVerdict(t, b, "no client connected", "")
	send := func(c *kgo.Client) error { return c.ProduceSync(t.Context(), kgo.StringRecord("hello")).FirstErr() }
	for range 4 {
		withClient(t, b, send)
	}
	expectVerdict(t, b, "", `Busiest topic: "mails", with 4 producers`)
	expectVerdict(t, b, "", "No producer leak", ottlatest.MaxProducers(4))
	expectVerdict(t, b, "the budget is 3", "", ottlatest.MaxProducers(3))
	expectVerdict(t, b, "want at least 1", "", ottlatest.MaxProducers(0))
	b.Kill()
	if err := b.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	withClient(t, b, send)
	expectVerdict(t, b, `ottlatest.AllowTopic("mails")`, "")
	expectVerdict(t, b, "", "", ottlatest.AllowTopic("mails"))
	expectVerdict(t, b, "", "", ottlatest.AllowClientID("kgo"))
	expectVerdict(t, b, "want 1 to 5", "", ottlatest.SingleUseRecords(6))
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	expectVerdict(t, b, "5 producers", "")
}

func TestAssertNoLeakWarnsOfGroupsAndTransactionalIDs(t *testing.T) {
	b := ottlatest.Run(t, ottlatest.Topic("mails", 1))
	for i := range 5 {
		withClient(t, b, func(c *kgo.Client) error { return commitRecord(t, c) }, kgo.TransactionalID(fmt.Sprint("tx-", i)))
		withClient(t, b, func(c *kgo.Client) error { return c.PollFetches(t.Context()).Err() },
			kgo.ConsumerGroup(fmt.Sprint("test-", i)), kgo.ConsumeTopics("mails"), kgo.FetchMaxWait(10*time.Millisecond))
	}
	expectVerdict(t, b, "", "5 transactional ids")
	expectVerdict(t, b, "", "5 groups")
	expectVerdict(t, b, "5 groups", "", ottlatest.Strict())
}

func TestBudgetCountsProducersWithHighEpochs(t *testing.T) {
	b := ottlatest.Run(t, ottlatest.Topic("mails", 1))
	for _, id := range []string{"first", "second"} {
		withClient(t, b, func(c *kgo.Client) error {
			raiseEpoch := kmsg.NewPtrInitProducerIDRequest()
			raiseEpoch.TransactionalID = &id
			raiseEpoch.TransactionTimeoutMillis = 60_000
			for range 40 {
				if _, err := c.Request(t.Context(), raiseEpoch); err != nil {
					return err
				}
			}
			return commitRecord(t, c)
		}, kgo.TransactionalID(id))
	}
	expectVerdict(t, b, "2 producers wrote to one topic", "", ottlatest.MaxProducers(1))
}

func commitRecord(t *testing.T, c *kgo.Client) error {
	if err := c.BeginTransaction(); err != nil {
		return err
	}
	if err := c.ProduceSync(t.Context(), kgo.StringRecord("hello")).FirstErr(); err != nil {
		return err
	}
	return c.EndTransaction(t.Context(), kgo.TryCommit)
}
