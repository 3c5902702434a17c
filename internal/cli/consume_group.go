package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/client/query"
)

// groupCommitMax is how long the last commit and the farewell to the group may take.
const groupCommitMax = 5 * time.Second

// runGroup prints what the group has not read yet, and commits what was printed. Another member may be reading the rest.
func (f *consumeFlags) runGroup(cmd *cobra.Command, topic string, from origin) error {
	reset := kgo.NewOffset().AtStart()
	switch {
	case len(f.partitions) > 0:
		return exit.Usage(errors.New("--partition cannot be used with --group, because the group assigns the partitions"))
	case from.kind == 'e':
		reset = kgo.NewOffset().AtEnd()
	case from.kind != 's':
		return exit.Usagef("--from %q cannot be used with --group: use start or end, which apply to partitions without a committed offset (`ottla group reset-offsets` changes committed offsets)", f.from)
	}
	c := consumption{flags: f, cmd: cmd, topic: topic, from: from, identified: time.Now()}
	// A group waits for a topic that does not exist, in case it comes; whoever types a name wants to hear of it.
	err := f.admin(cmd.Context(), func(ctx context.Context, admin *kadm.Client) error {
		topics, err := admin.ListTopics(ctx, topic)
		if err == nil {
			c.id, err = topics[topic].ID, topics[topic].Err
		}
		if err != nil {
			return connect.BrokerError("topic "+phrase.Typed(topic), err, "")
		}
		return nil
	})
	if err != nil {
		return err
	}
	opts := []kgo.Opt{kgo.ConsumerGroup(f.group), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(reset), f.isolationLevel(),
		kgo.DisableAutoCommit(), kgo.FetchMaxWait(500 * time.Millisecond), connect.ReportOutages(cmd.ErrOrStderr())}
	if f.script {
		opts = append(opts, kgo.AdjustFetchOffsetsFn(c.resolveStarts))
	} else if f.Given("idle-timeout") { // The timeout of Kafka's script includes the join.
		c.joining.Store(true)
		opts = append(opts, kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			c.joining.Store(false)
		}))
	}
	client, err := f.dialReader(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := f.Env.Interruptible(cmd.Context())
	defer cancel()
	err = c.pollGroup(ctx, client)
	// Interrupted or not, the group goes on at once where this member stopped.
	farewell, cancelFarewell := context.WithTimeout(context.WithoutCancel(ctx), groupCommitMax)
	defer cancelFarewell()
	leaveErr := client.LeaveGroupContext(farewell)
	if err == nil && connect.IsTakeoverError(leaveErr) { // all printed records are committed
		f.PrintWarning(fmt.Sprintf("failed to leave group %s, which waits until this member's session expires: %v", phrase.Typed(f.group), leaveErr))
		return nil
	}
	return f.Explain(errors.Join(err, leaveErr))
}

// startOffsets are where the group has started to read partitions that had no committed offset. Kafka's script commits
// them even if it prints nothing. Otherwise its next run would start at the end again, and skip the records in between.
type startOffsets struct {
	sync.Mutex
	pending []*kgo.Record // Each stands for the record before a start.
}

func (s *startOffsets) take() []*kgo.Record {
	s.Lock()
	defer s.Unlock()
	pending := s.pending
	s.pending = nil
	return pending
}

// resolveStarts replaces "the start" and "the end" in an assignment by offsets, and queues them for the next commit.
func (c *consumption) resolveStarts(ctx context.Context, assigned map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	client, err := c.flags.Dial() // The group's own client may call this before its constructor has returned.
	if err != nil {
		return nil, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	list := admin.ListEndOffsets
	if c.from.kind == 's' {
		list = admin.ListStartOffsets
	} else if c.flags.isolation == readCommitted {
		list = admin.ListCommittedOffsets
	}
	listed, err := list(ctx, c.topic)
	if err != nil {
		return nil, err
	}
	c.starts.Lock()
	defer c.starts.Unlock()
	for p, offset := range assigned[c.topic] {
		if at, found := listed.Lookup(c.topic, p); found && at.Err == nil && offset.EpochOffset().Offset < 0 {
			assigned[c.topic][p] = kgo.NewOffset().At(at.Offset)
			c.starts.pending = append(c.starts.pending, &kgo.Record{Topic: c.topic, Partition: p, Offset: at.Offset - 1, LeaderEpoch: -1})
		}
	}
	return assigned, nil
}

func (c *consumption) pollGroup(ctx context.Context, client *kgo.Client) error {
	began := time.Now()
	joinMax := max(c.flags.idle, c.flags.Timeout)
	for c.active = began; ; {
		joining := c.joining.Load()
		if joining && time.Since(began) >= joinMax {
			return fmt.Errorf("group %s: failed to join within %s, so nothing was read; a longer --timeout waits for a "+
				"slow rebalance", phrase.Typed(c.flags.group), joinMax)
		}
		fetches := c.fetch(ctx, client)
		if joining {
			c.active = time.Now() // An empty poll is no evidence yet that the group has nothing to read.
		}
		done := ctx.Err() != nil || fetches.Empty() && !joining && c.isIdle()
		if done {
			fetches = nil
		} else if err := c.checkTopicID(ctx, client, fetches); err != nil {
			return err
		}
		corrupt, err := c.groupErrors(fetches)
		if err != nil {
			return err
		}
		printed := c.starts.take()
		for it := fetches.RecordIter(); !it.Done() && !done; {
			r := it.Next()
			if err := c.printRecord(r); err != nil {
				return err
			}
			printed = append(printed, r)
			c.printed++
			done = c.printed == c.flags.count
			c.active = time.Now()
		}
		if err := c.commit(ctx, client, printed); err != nil {
			return fmt.Errorf("group %s: failed to commit offsets, so the last printed records may be read again: %w", phrase.Typed(c.flags.group),
				orReplaced(ctx, client, c.topic, err))
		}
		if done {
			return nil
		} else if corrupt != nil {
			return corrupt
		}
	}
}

// groupErrors returns the errors of a poll that end the command. That of a corrupt batch is separate, because the
// intact records before it must first be printed and committed.
func (c *consumption) groupErrors(fetches kgo.Fetches) (corrupt, other error) {
	topic, group := phrase.Typed(c.topic), phrase.Typed(c.flags.group)
	for _, e := range fetches.Errors() {
		switch cause := query.DecodeCause(e.Err); {
		case cause != nil:
			corrupt = fmt.Errorf("topic %s: partition %d: the next batch of group %s is corrupt or cannot be decoded "+
				"(`ottla group describe` shows the offset): %w", topic, e.Partition, group, cause)
		case joinsAgain(e.Err):
		case errors.Is(e.Err, kerr.InconsistentGroupProtocol):
			return nil, fmt.Errorf("group %s is of another type, or its members use another assignor (INCONSISTENT_GROUP_PROTOCOL); "+
				"if `ottla group list` shows it as a share group, use --share instead of --group", group)
		default:
			return nil, connect.BrokerError("topic "+topic, e.Err, "")
		}
	}
	return corrupt, nil
}

// commit commits the offsets of records, if there are any. After an interruption, it makes one more attempt.
func (c *consumption) commit(ctx context.Context, client *kgo.Client, records []*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	c.flags.ForgetTakeover() // a consumer may outlive many takeovers
	return c.flags.Repeat(ctx, func() error {
		attempt, cancel := context.WithTimeout(context.WithoutCancel(ctx), groupCommitMax)
		defer cancel()
		err := client.CommitRecords(attempt, records...)
		if c.flags.AwaitsTakeover(ctx, err) {
			return connect.ErrRepeat
		}
		return err
	})
}

// joinsAgain says that a member is out of its group for now, as while the broker is started again: the client goes on trying.
func joinsAgain(err error) bool {
	var session *kgo.ErrGroupSession
	var answer *kerr.Error
	if errors.As(err, &answer) {
		return answer.Retriable || errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration)
	}
	return errors.As(err, &session)
}
