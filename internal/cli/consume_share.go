package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

const (
	// shareRecordsMax is the number of records that consume --share holds at a time.
	shareRecordsMax = 500
	// shareOutputMax is how long the output of acquired records may continue after an interruption.
	shareOutputMax = time.Second
	// shareRenewMin is the shortest time between two renewals of the locks.
	shareRenewMin = 100 * time.Millisecond
)

// checkShare rejects the flags that have no meaning for a member of a share group.
func (f *consumeFlags) checkShare() error {
	if f.share == "" {
		return errors.New("--share requires the name of a group")
	}
	alter := "`ottla group alter " + phrase.ShellWord(f.share) + " --set "
	for _, conflict := range []struct{ flag, why string }{
		{"group", "a group is either a consumer group or a share group"},
		{"partition", "the group assigns the partitions"},
		{
			"from",
			"all members share one position. " + alter + "share.auto.offset.reset=earliest` makes a new group start at the beginning, and `ottla group reset-offsets` moves an existing one",
		},
		{
			"isolation-level",
			"the level applies to the whole group; run " +
				alter + "share.isolation.level=" + phrase.ShellWord(f.isolation) + "`",
		},
	} {
		if f.Given(conflict.flag) {
			return fmt.Errorf("--%s cannot be used with --share: %s", conflict.flag, conflict.why)
		}
	}
	switch {
	case f.kcat || len(f.clientProperties) > 0:
		return errors.New("kcat's -C and consumer properties cannot be used with --share: use `ottla consume` and `ottla group alter`")
	case f.Given("follow") && !f.follow:
		return errors.New("--share always waits for more records: stop it with --count or --idle-timeout")
	}
	return nil
}

// shareConsumption is one run of consume --share.
type shareConsumption struct {
	consumption
	member      *query.ShareMember
	interrupted context.Context
	unconfirmed int // printed records whose acceptance the broker has not confirmed
}

// runShare prints records as a member of a share group, and accepts each after it was written.
func (f *consumeFlags) runShare(cmd *cobra.Command, topic string) error {
	interrupted, cancel := f.Env.Interruptible(cmd.Context())
	defer cancel()
	err := f.Query(interrupted, func(ctx context.Context, c *query.Client) error {
		return f.inspectShare(ctx, c, topic)
	})
	if interrupted.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	// A write to a closed pipe must return an error. By default it kills the process, before the acknowledgements.
	if _, isFile := f.Env.Stdout.(*os.File); isFile {
		pipe := make(chan os.Signal, 1)
		signal.Notify(pipe, syscall.SIGPIPE)
		defer signal.Stop(pipe)
	}
	// Requests outlive an interruption, because cancelling one closes the connection, and with it the share session.
	ctx, stop := outlive(interrupted, shareOutputMax+groupCommitMax)
	defer stop()
	client, err := f.dialReader(kgo.WithContext(ctx), connect.ReportOutages(cmd.ErrOrStderr()))
	if err != nil {
		return err
	}
	defer client.Close()
	c := &shareConsumption{
		consumption: consumption{flags: f, cmd: cmd, topic: topic},
		member:      query.On(client).ShareMember(f.share, topic),
		interrupted: interrupted,
	}
	err = f.Explain(c.pollShare(ctx))
	cancel() // limits the time for leaving
	if err := c.member.Leave(ctx); err != nil {
		f.PrintWarning(err.Error())
	}
	if c.unconfirmed > 0 {
		records := output.Quantity(c.unconfirmed, "printed record")
		err = errors.Join(err, fmt.Errorf("group %s may deliver %s again", phrase.Typed(f.share), records))
	}
	return err
}

// outlive returns a context that is cancelled d after its parent.
func outlive(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(d, cancel) })
	return ctx, func() {
		stop()
		cancel()
	}
}

// inspectShare fails if a member could never receive a record. It warns if the group is about to skip the topic's
// records, because the other modes of consume start at the beginning.
func (f *consumeFlags) inspectShare(ctx context.Context, c *query.Client, topic string) error {
	t, err := c.Topic(ctx, topic)
	if err != nil {
		return connect.TopicError(topic, err)
	}
	details, err := c.AwaitGroups(ctx, f.share)
	if err == nil {
		err = details[0].CheckShare()
	}
	if err != nil {
		return groupError(f.share, err)
	}
	if slices.Contains(query.TopicsOf(details[0].Positions), topic) {
		return nil // The group has started already.
	}
	if c.FindOffsets(ctx, t) != nil || t.Records() <= 0 {
		return nil // No records are known that the group would skip.
	}
	// A consumer needs no permission to read the configuration. Without it, there is no warning.
	configs, _ := c.Configs(ctx, query.Resource{Kind: kmsg.ConfigResourceTypeGroupConfig, Name: f.share})
	startsAtEnd := func(s query.Config) bool { return s.Name == usage.ShareResetKey && configValue(&s) == "latest" }
	if slices.ContainsFunc(configs, startsAtEnd) {
		f.PrintWarning(fmt.Sprintf("group %s starts at the end of %s. To read the existing records, stop its members and run `ottla group reset-offsets %s --topic %s --to-earliest --execute`",
			phrase.Typed(f.share), topic, phrase.ShellWord(f.share), topic))
	}
	return nil
}

// pollShare acquires and prints records until the command is done. It retries temporary errors for --timeout.
func (c *shareConsumption) pollShare(ctx context.Context) error {
	f := c.flags
	c.active = time.Now()
	succeeded := c.active
	noticed := false // the user was notified of the current outage
	for c.interrupted.Err() == nil {
		limit := int64(shareRecordsMax)
		if f.count > 0 {
			limit = min(limit, f.count-c.printed)
		}
		if limit == 0 {
			return nil
		}
		d, err := c.member.Acquire(ctx, int32(limit))
		switch {
		case d != nil:
			if err := c.deliver(ctx, d); err != nil {
				return err
			}
			c.active = time.Now()
		case c.interrupted.Err() != nil, err == nil && c.isIdle():
			return nil
		case errors.Is(err, query.ErrTopicReplaced):
			return connect.TopicError(c.topic, errTopicReplaced)
		case err != nil && (endsShare(err) || time.Since(succeeded) >= f.Timeout):
			if errors.As(err, new(*query.TopicError)) {
				return connect.NamedError(err)
			}
			return fmt.Errorf("group %s: %w", phrase.Typed(f.share), err)
		case err != nil:
			if !noticed && time.Since(succeeded) >= connect.NoticeDelay {
				noticed = true
				output.PrintLine(f.Env.Stderr, "ottla: still waiting for group %s: %v", phrase.Typed(f.share), err)
			}
			timing.Sleep(c.interrupted, connect.TakeoverPause)
			c.active = time.Now() // a failure is no evidence that the queue is empty
			continue
		}
		succeeded = time.Now()
		noticed = false
	}
	return nil
}

// endsShare reports whether an error of ShareMember.Acquire is permanent.
func endsShare(err error) bool {
	if errors.As(err, new(*query.TopicError)) && errors.Is(err, kerr.UnknownTopicOrPartition) {
		return true
	}
	code, hasCode := errors.AsType[*kerr.Error](err)
	if code == kerr.ShareSessionNotFound || code == kerr.InvalidShareSessionEpoch || code == kerr.FencedStateEpoch {
		return false // the next request starts afresh
	}
	if hasCode && !code.Retriable && !connect.IsTakeoverError(err) {
		return true
	}
	if code == kerr.CorruptMessage {
		return true // Kafka calls it retriable, but the data stays as it is.
	}
	return errors.Is(err, query.ErrUnreadable) || query.IsUnsupported(err) || connect.IsPermanent(err)
}

// deliver prints the records of d, accepts those that were written, and releases the others. Another goroutine does the
// writing, because a full pipe blocks it for any length of time.
func (c *shareConsumption) deliver(ctx context.Context, d *query.Delivery) (err error) {
	printing, stop := outlive(c.interrupted, shareOutputMax)
	defer stop()
	wanted := d.Records
	if c.flags.count > 0 {
		wanted = wanted[:min(int64(len(wanted)), c.flags.count-c.printed)]
	}
	var written atomic.Int64
	result := make(chan error, 1)
	go func() { result <- c.printAll(printing, wanted, &written) }()
	renew := time.NewTicker(max(d.LockDuration/3, shareRenewMin))
	defer renew.Stop()
	for accepted := int64(0); ; {
		rest := kgo.AckRelease
		select {
		case err = <-result:
		case <-printing.Done():
		case <-renew.C:
			rest = kgo.AckRenew
		}
		n := written.Load()
		c.accept(ctx, d, d.Records[accepted:n])
		accepted = n
		// A failure needs no handling: the locks then expire, and a later acceptance reports that.
		_ = d.Acknowledge(ctx, rest, d.Records[n:])
		if rest == kgo.AckRelease {
			return err
		}
		_ = c.member.Heartbeat(ctx) // Acquire repeats it
	}
}

func (c *shareConsumption) printAll(ctx context.Context, records []*kgo.Record, written *atomic.Int64) error {
	for i := 0; i < len(records) && ctx.Err() == nil; i++ {
		if err := c.printRecord(records[i]); err != nil {
			return fmt.Errorf("failed to print %s, which the group does not count as accepted: %w",
				output.Quantity(len(records)-i, "record"), err)
		}
		written.Add(1)
	}
	return nil
}

// accept acknowledges printed records. A failure does not stop the command, which must outlast a broker's restart.
func (c *shareConsumption) accept(ctx context.Context, d *query.Delivery, records []*kgo.Record) {
	c.printed += int64(len(records))
	if err := d.Acknowledge(ctx, kgo.AckAccept, records); err != nil {
		c.unconfirmed += len(records)
		c.flags.PrintWarning(fmt.Sprintf("failed to acknowledge %s, starting at offset %d of partition %d: %v",
			output.Quantity(len(records), "printed record"), records[0].Offset, records[0].Partition, err))
	}
}
