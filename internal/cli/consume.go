package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/exit"
	"ottla/internal/cli/output"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
	"ottla/internal/protocol/batch"
)

type consumeFlags struct {
	clientFlags
	from         string
	group        string
	share        string
	partitions   []int32
	count        int64
	follow       bool
	keySeparator string
	timestamps   bool
	nullText     string
	isolation    string
	idle         time.Duration
	format       *lineFormat
	schemas      schemaFlags
	decoder      recordDecoder

	script, kcat                 bool     // The command line is that of kafka-console-consumer.sh, or of kcat -C.
	fromBeginning                bool     // The script has --from-beginning.
	properties, clientProperties []string // of Kafka's formatter, and of its consumer
}

// The values of --isolation-level.
const readUncommitted, readCommitted = "read_uncommitted", "read_committed"

// pollMax is how long one poll waits for records, and so how precisely the timeouts are kept.
const pollMax = 500 * time.Millisecond

// listInterval is how often a consumer that follows a topic checks for new partitions.
const listInterval = 3 * time.Second

func newConsume(env *Env) *cobra.Command {
	f := &consumeFlags{}
	cmd := f.command(env)
	cmd.Flags().StringVar(&f.share, "share", "", "read the topic as a queue, as a member of this share group")
	f.schemas.add(cmd.Flags())
	cmd.Long += `

With Ottla's built-in schema registry, --schema-registry or --proto-file, keys and values that have
a schema are printed as JSON, and -o json adds key_decoded and value_decoded, and the names of their
types as key_type and value_type. Undecodable data is printed raw, with a note on stderr.`
	return cmd
}

func (f *consumeFlags) command(env *Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "consume TOPIC", Short: "Print records", Args: usage.WantArgs(1, 1, "one topic name"),
		Long: `Print the records of a topic.

By default, it prints the existing records and exits; with --follow, it waits for more. It
commits no offsets.

With --group, it joins the consumer group, prints the records that the group has not read yet,
commits their offsets, and waits for more.

With --share, it joins the share group, accepts each record after printing it, and waits for more.
A new share group starts at the end of the topic; see "ottla group alter".

Records of open and aborted transactions are printed too, unless --isolation-level is
read_committed. "ottla produce --input json" restores the records that -o json prints.`,
		Example:           "  ottla consume greetings --from start -n 10 -o json\n  ottla consume greetings --from 1h\n  ottla consume greetings --group readers\n  ottla consume jobs --share workers -n 1",
		ValidArgsFunction: f.completeOneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.prepare(); err != nil {
				return exit.Usage(err)
			}
			return connect.ExplainDenied(f.run(cmd, args[0]), kmsg.ACLOperationRead, args[0], cmp.Or(f.share, f.group))
		},
	}
	f.Add(cmd, env)
	f.Given = cmd.Flags().Changed // also for the flags below, which are not persistent
	cmd.Flags().StringVar(&f.from, "from", "start", "where to start: start, end, an offset, -N for the last N records of each partition, a duration ago such as 1h or 7d, a time such as 2026-01-31 or 2026-01-31T12:00:00Z (default zone UTC), or @N for Unix seconds or milliseconds")
	cmd.Flags().StringVarP(&f.group, "group", "g", "", "read as a member of this consumer group; --from then applies only to partitions without a committed offset")
	cmd.Flags().Int32SliceVarP(&f.partitions, "partition", "p", nil, "`partitions` to read, separated by commas (default all)")
	cmd.Flags().Lookup("partition").DefValue = "" // or the help shows "[]"
	cmd.Flags().Int64VarP(&f.count, "count", "n", 0, "stop after this number of records; 0: no limit")
	cmd.Flags().BoolVarP(&f.follow, "follow", "f", false, "wait for more records at the end")
	cmd.Flags().BoolVar(&f.timestamps, "timestamps", false, "prefix each record with its timestamp in Unix milliseconds (CreateTime:1767225600000) and a tab")
	cmd.Flags().StringVar(&f.keySeparator, "key-separator", "", "print the key and this separator before each value; \\t is a tab")
	cmd.Flags().StringVar(&f.nullText, "null-text", "", "text to print for a null key or value")
	cmd.Flags().StringVar(&f.isolation, "isolation-level", readUncommitted, "read_committed omits aborted records, and stops at the first open transaction")
	cmd.Flags().DurationVar(&f.idle, "idle-timeout", 0, "with --follow, --group or --share: stop when no record has arrived for this long")
	cmd.Flags().StringArrayVar(&f.properties, "property", nil, "a property of Kafka's formatter, KEY=VALUE; repeatable")
	cmd.Flags().StringArrayVar(&f.clientProperties, "client-property", nil, "")
	cmd.Flags().BoolVar(&f.kcat, "kcat", false, "")
	cmd.Flags().Lookup("client-property").Hidden, cmd.Flags().Lookup("kcat").Hidden = true, true
	return cmd
}

// prepare completes and checks the flags.
func (f *consumeFlags) prepare() (err error) {
	if f.Given("share") {
		if err := f.checkShare(); err != nil {
			return err
		}
	}
	if f.kcat && !f.Given("follow") {
		f.follow = true
	}
	if f.kcat && !f.Given("isolation-level") {
		f.isolation = readCommitted
	}
	if err := f.applyClientProperties(); err != nil {
		return err
	}
	switch {
	case f.count < 0:
		return fmt.Errorf("--count %d: allowed: 0 and above", f.count)
	case f.idle < 0:
		return fmt.Errorf("--idle-timeout %s: allowed: 0 and above", f.idle)
	case f.isolation != readUncommitted && f.isolation != readCommitted:
		return fmt.Errorf("--isolation-level %q: allowed: %s, %s", f.isolation, readUncommitted, readCommitted)
	case f.idle > 0 && !f.follow && f.group == "" && f.share == "" && !f.Given("timeout"):
		f.Timeout = f.idle // Nothing but the broker is waited for.
	}
	f.format, err = f.lineFormat()
	return err
}

func (f *consumeFlags) isolationLevel() kgo.Opt {
	if f.isolation == readCommitted {
		return kgo.FetchIsolationLevel(kgo.ReadCommitted())
	}
	return kgo.FetchIsolationLevel(kgo.ReadUncommitted())
}

// origin is --from, read.
type origin struct {
	kind   byte // 's'tart, 'e'nd, 'o'ffset, 'l'ast, 't'ime
	number int64
}

func (f *consumeFlags) origin() (origin, error) {
	switch f.from {
	case "start", "beginning", "earliest", "oldest":
		return origin{kind: 's'}, nil
	case "end", "latest", "newest":
		return origin{kind: 'e'}, nil
	}
	if n, err := strconv.ParseInt(f.from, 10, 64); err == nil {
		if f.from[0] == '-' {
			return origin{'l', -max(n, -math.MaxInt64)}, nil
		}
		return origin{'o', n}, nil
	}
	if text, ok := strings.CutPrefix(f.from, "s@"); ok { // kcat's form, which is always in milliseconds
		if ms, err := strconv.ParseUint(text, 10, 63); err == nil {
			return origin{'t', int64(ms)}, nil
		}
	}
	at, err := parseMoment(f.from, time.Now())
	if err != nil {
		return origin{}, exit.Usagef("--from: %w; also allowed: start, end, an offset, -N, a duration such as 1h", err)
	}
	return origin{'t', at.UnixMilli()}, nil
}

func (f *consumeFlags) run(cmd *cobra.Command, topic string) error {
	from, err := f.origin()
	if err != nil {
		return err
	}
	decoding, closeDecoder := context.WithCancel(cmd.Context())
	defer closeDecoder()
	if err := f.openDecoder(decoding, topic, cmd.ErrOrStderr()); err != nil {
		return err
	}
	if f.share != "" {
		return f.runShare(cmd, topic)
	}
	if f.group != "" {
		return f.runGroup(cmd, topic, from)
	}
	c := consumption{flags: f, cmd: cmd, topic: topic, from: from, next: map[int32]int64{}, open: map[int32]int64{}}
	if err := f.admin(cmd.Context(), c.plan); err != nil {
		return err
	}
	ctx, cancel := f.Env.Interruptible(cmd.Context())
	defer cancel()
	if from.kind == 'l' {
		if err := f.Repeat(ctx, func() error { return c.seekLast(ctx) }); err != nil {
			return err
		}
	}
	if from.kind == 't' && !f.follow {
		if err := c.checkUnreadEnds(ctx); err != nil && ctx.Err() == nil {
			f.PrintWarning(fmt.Sprintf("failed to check whether the last records are lost: %v", err))
		}
	}
	maps.DeleteFunc(c.open, func(p int32, end int64) bool { return c.next[p] >= end })
	if ctx.Err() != nil || !f.follow && len(c.open) == 0 {
		return nil
	}
	assigned := map[int32]kgo.Offset{}
	for p, offset := range c.next {
		assigned[p] = kgo.NewOffset().At(offset)
	}
	opts := []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: assigned}), f.isolationLevel(),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.KeepControlRecords(), kgo.FetchMaxWait(500 * time.Millisecond)}
	if f.follow { // else it ends with an error
		opts = append(opts, connect.ReportOutages(cmd.ErrOrStderr()))
	}
	client, err := f.dialReader(opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	return f.Explain(c.poll(ctx, client))
}

// dialReader returns a client that can read the largest batches. It is not for the first contact with a broker, because
// kgo recognizes a port that expects TLS only by a response size above its limit.
func (f *consumeFlags) dialReader(opts ...kgo.Opt) (*kgo.Client, error) {
	const responseBytesMax = 1 << 30 // the most that kgo allows
	return f.Dial(append(opts, kgo.BrokerMaxReadBytes(responseBytesMax), kgo.MaxDecompressBatchBytes(batch.StoredBytesMax))...)
}

// consumption is one run of the command.
type consumption struct {
	flags   *consumeFlags
	cmd     *cobra.Command
	topic   string
	from    origin
	next    map[int32]int64 // the next offset to read, by partition
	open    map[int32]int64 // partitions that still have to reach an offset
	printed int64
	active  time.Time // when the last record was handled
	listed  time.Time // when the partitions were last listed
	starts  startOffsets
	joining atomic.Bool // whether --idle-timeout still waits for the first assignment of the group

	id         [16]byte  // of the topic at the start; zero if it has none
	identified time.Time // when the id was last checked
}

// plan finds the partitions, and where reading each of them begins and, unless it follows, ends.
func (c *consumption) plan(ctx context.Context, admin *kadm.Client) error {
	topics, err := admin.ListTopicsWithInternal(ctx, c.topic)
	if err != nil {
		return err
	}
	c.id, c.identified = topics[c.topic].ID, time.Now()
	starts, err := admin.ListStartOffsets(ctx, c.topic)
	if err != nil {
		return err
	}
	ends, err := admin.ListEndOffsets(ctx, c.topic)
	if err != nil {
		return err
	}
	if len(ends[c.topic]) == 0 {
		return connect.BrokerError("topic "+phrase.Typed(c.topic), kerr.UnknownTopicOrPartition, "")
	}
	stable := ends
	if c.flags.isolation == readCommitted {
		if stable, err = admin.ListCommittedOffsets(ctx, c.topic); err != nil {
			return err
		}
	}
	var times kadm.ListedOffsets
	if c.from.kind == 't' {
		if times, err = admin.ListOffsetsAfterMilli(ctx, c.from.number, c.topic); err != nil {
			return err
		}
	}
	wanted := map[int32]bool{}
	for _, p := range c.flags.partitions {
		if _, ok := ends.Lookup(c.topic, p); !ok {
			return fmt.Errorf("topic %s has no partition %d", c.topic, p)
		}
		wanted[p] = true
	}
	for _, p := range slices.Sorted(maps.Keys(ends[c.topic])) {
		start, end, last := starts[c.topic][p], ends[c.topic][p], stable[c.topic][p]
		if err := cmp.Or(end.Err, start.Err, last.Err); err != nil {
			return connect.BrokerError("topic "+phrase.Typed(c.topic), err, "")
		}
		if len(wanted) > 0 && !wanted[p] {
			continue
		}
		from, err := c.firstOffset(p, start.Offset, end.Offset, times)
		if err != nil {
			return err
		}
		if c.from.kind == 'e' || c.from.kind == 'l' {
			from = last.Offset
		}
		if c.next[p], c.open[p] = from, last.Offset; last.Offset < end.Offset && !c.flags.follow {
			fmt.Fprintf(c.cmd.ErrOrStderr(), "partition %d: an open transaction holds back the records from offset %d on (--isolation-level %s prints them)\n",
				p, last.Offset, readUncommitted)
		}
	}
	return nil
}

// seekLast moves each partition from its end back to the first of its last records. That takes as long as reading
// them, so it has no deadline as a whole.
func (c *consumption) seekLast(ctx context.Context) error {
	client, err := c.flags.dialReader()
	if err != nil {
		return err
	}
	defer client.Close()
	c.next, err = query.On(client).Last(ctx, c.topic, c.open, c.from.number, c.flags.isolation == readUncommitted)
	if ctx.Err() != nil {
		return nil
	} else if c.flags.AwaitsTakeover(ctx, err) {
		return connect.ErrRepeat
	}
	return c.flags.Explain(connect.BrokerError("topic "+phrase.Typed(c.topic), err, ""))
}

// closeExhausted ends the partitions whose remaining offsets have no records, as after compaction or a loss. The client
// reports neither that it has passed such offsets, nor that it keeps retrying a batch that the broker cannot read.
func (c *consumption) closeExhausted(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithDeadline(ctx, c.active.Add(c.flags.Timeout))
	defer cancel()
	exhausted, err := query.On(client).Exhausted(ctx, c.topic, c.next, c.open, c.flags.isolation == readUncommitted)
	if err != nil {
		return err
	}
	for p := range exhausted {
		delete(c.open, p)
	}
	c.warnOfGaps(exhausted)
	return nil
}

// checkUnreadEnds warns of a lost end in the partitions that have no record since the time of --from, because the lost
// records may have been that new. Only Ottla's responses can prove such a loss.
func (c *consumption) checkUnreadEnds(ctx context.Context) error {
	lasts, ends := map[int32]int64{}, map[int32]int64{}
	for p, end := range c.open {
		if c.next[p] >= end && end > 0 {
			lasts[p], ends[p] = end-1, end
		}
	}
	if len(ends) == 0 {
		return nil
	}
	client, err := c.flags.dialReader()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, c.flags.Timeout)
	defer cancel()
	cluster := query.On(client)
	if !cluster.KnowsSources(ctx) {
		return nil
	}
	exhausted, err := cluster.Exhausted(ctx, c.topic, lasts, ends, true)
	c.warnOfGaps(exhausted)
	return err
}

func (c *consumption) warnOfGaps(exhausted map[int32]query.Gap) {
	for _, p := range slices.Sorted(maps.Keys(exhausted)) {
		if gap := exhausted[p]; gap.From < gap.To {
			c.flags.PrintWarning(fmt.Sprintf(
				"topic %s partition %d: the broker has no data for the last offsets, %d to %d; any records there are lost",
				phrase.Typed(c.topic), p, gap.From, gap.To-1))
		}
	}
}

// fetchError adds to the error of a fetch where it has occurred.
func (c *consumption) fetchError(e kgo.FetchError) error {
	next, known := c.next[e.Partition]
	cause := query.DecodeCause(e.Err)
	switch {
	case errors.Is(e.Err, kerr.OffsetOutOfRange):
		return fmt.Errorf("topic %s partition %d: the records were deleted before they could be read (`ottla topic describe %s` shows the offset range)", c.topic, e.Partition, c.topic)
	case !known, cause == nil:
		return connect.TopicError(c.topic, e.Err)
	}
	return fmt.Errorf("topic %s: partition %d: the batch at offset %d is corrupt or cannot be decoded: %w", phrase.Typed(c.topic), e.Partition, next, cause)
}

// followNewPartitions starts to read the partitions that were added to a topic that is being followed.
func (c *consumption) followNewPartitions(ctx context.Context, client *kgo.Client) {
	if !c.flags.follow || len(c.flags.partitions) > 0 || time.Since(c.listed) < listInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, listInterval)
	defer cancel()
	topic, err := query.On(client).Topic(ctx, c.topic)
	if c.listed = time.Now(); err != nil {
		return // The fetches report an outage, and the next listing tries again.
	}
	for _, p := range topic.Partitions {
		if _, known := c.next[p.Index]; !known {
			c.next[p.Index] = 0
			client.AddConsumePartitions(map[string]map[int32]kgo.Offset{c.topic: {p.Index: kgo.NewOffset().AtStart()}})
		}
	}
}

// fetch returns the records that arrive within pollMax.
func (c *consumption) fetch(ctx context.Context, client *kgo.Client) kgo.Fetches {
	wait, cancel := context.WithTimeout(ctx, pollMax)
	defer cancel()
	fetches := client.PollFetches(wait)
	if wait.Err() != nil && errors.Is(fetches.Err0(), wait.Err()) {
		return nil
	}
	return fetches
}

// isIdle reports whether --idle-timeout has passed without a record.
func (c *consumption) isIdle() bool {
	return c.flags.Given("idle-timeout") && time.Since(c.active) >= c.flags.idle
}

// firstOffset is where reading a partition begins.
func (c *consumption) firstOffset(partition int32, start, end int64, times kadm.ListedOffsets) (int64, error) {
	switch c.from.kind {
	case 't':
		at, found := times.Lookup(c.topic, partition)
		if !found || at.Err != nil {
			return 0, fmt.Errorf("topic %s partition %d: failed to look up the offset for that time: %w", c.topic, partition, at.Err)
		}
		return at.Offset, nil
	case 'o':
		if c.from.number < start || c.from.number > end {
			asTime := ""
			if unix.MatchString(c.flags.from) {
				asTime = " (for a timestamp, use --from @" + c.flags.from + ")"
			}
			return 0, fmt.Errorf("topic %s partition %d: offset %d is outside the range %d to %d%s", c.topic, partition, c.from.number, start, end, asTime)
		}
		return c.from.number, nil
	}
	return start, nil
}

func (c *consumption) poll(ctx context.Context, client *kgo.Client) error {
	c.active, c.listed = time.Now(), time.Now()
	for checked := false; c.flags.follow || len(c.open) > 0; {
		c.followNewPartitions(ctx, client)
		fetches := c.fetch(ctx, client)
		if ctx.Err() != nil {
			return nil // interrupted: what was printed is all there is
		}
		if err := c.checkTopicID(ctx, client, fetches); err != nil {
			return err
		}
		switch done, err := c.print(fetches); {
		case done || err != nil:
			return err
		case fetches.Err() != nil: // after printing, because intact records may precede a corrupt batch
			return c.fetchError(fetches.Errors()[0])
		case !fetches.Empty():
			c.active, checked = time.Now(), false
		case c.flags.follow && c.isIdle():
			return nil
		case c.flags.follow:
		case time.Since(c.active) >= c.flags.Timeout:
			return connect.BrokerError("topic "+phrase.Typed(c.topic), context.DeadlineExceeded, "")
		case !checked:
			err := c.closeExhausted(ctx, client)
			if errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.KafkaStorageError) {
				return connect.TopicError(c.topic, err)
			}
			checked = err == nil
		}
	}
	return nil
}

func (c *consumption) print(fetches kgo.Fetches) (done bool, err error) {
	for it := fetches.RecordIter(); !it.Done(); {
		r := it.Next()
		end, open := c.open[r.Partition]
		if !c.flags.follow && (!open || r.Offset >= end) {
			delete(c.open, r.Partition)
			continue
		}
		if !r.Attrs.IsControl() {
			if err := c.printRecord(r); err != nil {
				return true, err
			}
			if c.printed++; c.printed == c.flags.count {
				return true, nil
			}
		}
		if c.next[r.Partition] = r.Offset + 1; r.Offset+1 >= end {
			delete(c.open, r.Partition)
		}
	}
	return false, nil
}

func (c *consumption) printRecord(r *kgo.Record) error {
	w := c.cmd.OutOrStdout()
	if c.flags.Output == output.Text {
		_, err := w.Write(c.flags.format.line(c.flags.decoder.shown(r, c.flags.format)))
		return err
	}
	line := query.AsJSON(r)
	line.KeyDecoded, line.KeyType, line.KeyError = c.flags.decoder.decode(r, true)
	line.ValueDecoded, line.ValueType, line.ValueError = c.flags.decoder.decode(r, false)
	return line.WriteLine(w)
}
