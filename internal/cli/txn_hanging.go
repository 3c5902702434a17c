package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sources"
)

// openTxn is a transaction as the leader of one of its partitions knows it: by its producer id.
type openTxn struct {
	txnPartition
	ProducerID       int64      `json:"producer_id"`
	ProducerEpoch    int16      `json:"producer_epoch"`
	CoordinatorEpoch int32      `json:"coordinator_epoch"` // -1: no transaction of this producer has ended here
	StartOffset      int64      `json:"start_offset"`
	LastWrite        *time.Time `json:"last_write"` // of its last batch, as the producer dated it
	Waiting          int64      `json:"waiting"`    // records of the partition that read_committed consumers cannot read yet
	Hanging          bool       `json:"hanging"`
	// ID and State are what its coordinator says of the producer id; empty: it knows none.
	ID    string `json:"id,omitempty"`
	State string `json:"state,omitempty"`
	Abort string `json:"abort,omitempty"` // the command that ends it
	// Source is who has made the producer, if the broker knows.
	Source *sources.Source `json:"source,omitempty"`
}

// hangingFlags say where to look for open transactions.
type hangingFlags struct {
	topics     []string
	partition  int32 // -1: all
	all        bool
	longerThan time.Duration
}

func newTxnHanging(f *clientFlags) *cobra.Command {
	h := hangingFlags{}
	cmd := &cobra.Command{
		Use: "hanging", Aliases: []string{"find-hanging"}, Short: "Find transactions that nobody will ever end", Args: noArgs,
		Long: `Finds transactions that are open on a partition although no coordinator knows them as running there. Nobody ends them, and consumers with
isolation.level=read_committed never get past their first record.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if h.partition >= 0 && len(h.topics) != 1 {
				return usageError{errors.New("--partition wants one --topic")}
			}
			return f.transactions(cmd.Context(), func(ctx context.Context, c txnClient) error {
				found, errs, err := c.openTxns(ctx, &h)
				if err != nil {
					return err
				}
				c.addSources(ctx, found)
				for i := range found {
					if t := &found[i]; t.Hanging {
						t.Abort = f.command("txn abort --topic %s --partition %d --start-offset %d", shellWord(t.Topic), t.Partition, t.StartOffset)
					}
				}
				if f.output == outputText {
					if err := printOpenTxns(cmd, found, h.all); err != nil {
						return err
					}
				}
				return f.finish(cmd, found, errs)
			})
		},
	}
	p := cmd.Flags()
	p.StringArrayVar(&h.topics, "topic", nil, "look at this topic only; repeatable")
	p.Int32Var(&h.partition, "partition", -1, "look at this partition of the topic only")
	p.DurationVar(&h.longerThan, "longer-than", 0, "only transactions that nothing has been written to for longer, for example 15m")
	p.BoolVar(&h.all, "all", false, "all open transactions, with their transactional ids, not only those that hang")
	_ = cmd.RegisterFlagCompletionFunc("topic", f.completeTopics)
	return cmd
}

func printOpenTxns(cmd *cobra.Command, found []openTxn, all bool) error {
	w := cmd.OutOrStdout()
	if len(found) == 0 {
		if all {
			fmt.Fprintln(w, "no transaction is open")
		} else {
			fmt.Fprintln(w, "no transaction hangs")
		}
		return nil
	}
	heading := []string{"TOPIC", "PARTITION", "PRODUCER", "EPOCH", "START", "LAST WRITE", "AGO", "WAITING"}
	if all {
		heading = append(heading, "STATE", "TRANSACTIONAL ID")
	}
	named := slices.ContainsFunc(found, func(t openTxn) bool { return t.Source != nil })
	if named {
		heading = append(heading, "SOURCE")
	}
	var rows [][]string
	var commands []string
	for i := range found {
		t := &found[i]
		last, since := "-", "-"
		if t.LastWrite != nil {
			last, since = t.LastWrite.Format(time.RFC3339), ago(*t.LastWrite)
		}
		row := []string{t.Topic, strconv.Itoa(int(t.Partition)), strconv.FormatInt(t.ProducerID, 10), strconv.Itoa(int(t.ProducerEpoch)),
			strconv.FormatInt(t.StartOffset, 10), last, since, strconv.FormatInt(t.Waiting, 10)}
		if all {
			state := dash(t.State)
			if t.Hanging {
				state = "hangs"
			}
			row = append(row, state, dash(t.ID))
		}
		if named {
			row = append(row, sourceText(t.Source))
		}
		rows = append(rows, row)
		if t.Hanging {
			commands = append(commands, t.Abort)
		}
	}
	if err := table(w, heading, rows); err != nil {
		return err
	}
	if len(commands) > 0 {
		fmt.Fprintln(w, "\nNobody will end those that hang. These commands abort them, each on its partition:")
	}
	for _, command := range commands {
		fmt.Fprintln(w, "  "+command)
	}
	return nil
}

// addSources asks who has made the producers. Only Ottla knows, and the transactions are worth showing without it.
func (c txnClient) addSources(ctx context.Context, found []openTxn) {
	if len(found) == 0 || !c.knowsSources(ctx) {
		return
	}
	known := map[txnPartition]map[int64]*sources.Source{}
	for i := range found {
		t := &found[i]
		if _, asked := known[t.txnPartition]; !asked {
			known[t.txnPartition], _ = c.sourcesOn(ctx, t.Topic, []int32{t.Partition})
		}
		t.Source = known[t.txnPartition][t.ProducerID]
	}
}

// command is a command line of this program for the same cluster. Settings given with -X are left out: they may be passwords.
func (f *clientFlags) command(format string, args ...any) string {
	line := "ottla " + fmt.Sprintf(format, args...)
	if f.bootstrap != "" {
		line += " --bootstrap " + shellWord(f.bootstrap)
	}
	if f.config != "" {
		line += " --config " + shellWord(f.config)
	}
	return line
}

// openTxns finds the open transactions of some partitions, and which of them hang. errs says what is wrong with single partitions.
//
// A coordinator knows a transaction before its first record is written, and forgets a partition after the marker is there. So what it does
// not know, and what is still open when the partition is asked once more, hangs.
func (c txnClient) openTxns(ctx context.Context, h *hangingFlags) (out []openTxn, errs []error, err error) {
	partitions, err := c.partitionsOf(ctx, h)
	if err != nil {
		return nil, nil, err
	}
	waiting, errs, err := c.held(ctx, partitions)
	if err != nil {
		return nil, errs, err
	}
	open, more, err := c.describeOpen(ctx, slices.Collect(maps.Keys(waiting)))
	errs = append(errs, more...)
	if err != nil {
		return nil, errs, err
	}
	open = slices.DeleteFunc(open, func(t openTxn) bool {
		return h.longerThan > 0 && t.LastWrite != nil && time.Since(*t.LastWrite) <= h.longerThan
	})
	if err := c.findOwners(ctx, open); err != nil {
		return nil, errs, err
	}
	if open, err = c.confirm(ctx, open); err != nil {
		return nil, errs, err
	}
	out = []openTxn{}
	for _, t := range open {
		t.Waiting = waiting[t.txnPartition]
		if t.Hanging || h.all {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b openTxn) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	return out, errs, nil
}

// partitionsOf lists what is to be looked at. The topics of the broker itself belong to it: offsets are committed in transactions, too.
func (c txnClient) partitionsOf(ctx context.Context, h *hangingFlags) ([]txnPartition, error) {
	details, err := c.ListTopicsWithInternal(ctx, h.topics...)
	if err != nil {
		return nil, err
	}
	var out []txnPartition
	for _, name := range h.topics {
		if d, ok := details[name]; !ok || d.Err != nil {
			return nil, brokerError("topic "+typed(name), cmp.Or(d.Err, error(kerr.UnknownTopicOrPartition)), "")
		}
	}
	for _, d := range details.Sorted() {
		for _, p := range d.Partitions.Sorted() {
			if h.partition < 0 || p.Partition == h.partition {
				out = append(out, txnPartition{d.Topic, p.Partition})
			}
		}
	}
	if len(out) == 0 && h.partition >= 0 {
		return nil, fmt.Errorf("topic %s has no partition %d", typed(h.topics[0]), h.partition)
	}
	return out, nil
}

// held finds the partitions of which read_committed consumers cannot read all: only these can have open transactions. Their producers,
// which may be millions, are then not asked for elsewhere.
func (c txnClient) held(ctx context.Context, partitions []txnPartition) (map[txnPartition]int64, []error, error) {
	stable, _, err := c.listEnds(ctx, partitions, 1)
	if err != nil {
		return nil, nil, err
	}
	ends, errs, err := c.listEnds(ctx, partitions, 0)
	if err != nil {
		return nil, nil, err
	}
	out := map[txnPartition]int64{}
	for p, end := range ends {
		if s, ok := stable[p]; ok && s < end {
			out[p] = end - s
		}
	}
	return out, errs, nil
}

// listEnds asks for the end of partitions as consumers of an isolation level see it: 0 read_uncommitted, 1 read_committed.
func (c txnClient) listEnds(ctx context.Context, partitions []txnPartition, isolation int8) (map[txnPartition]int64, []error, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel = -1, isolation
	for _, topic := range byTopic(partitions) {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = topic.name
		for _, number := range topic.partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = number, -1
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	out, errs := map[txnPartition]int64{}, []error(nil)
	for _, shard := range c.raw.RequestSharded(ctx, req) {
		if shard.Err != nil {
			return nil, nil, shard.Err
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					errs = append(errs, fmt.Errorf("topic %s partition %d: %w", typed(t.Topic), p.Partition, err))
					continue
				}
				out[txnPartition{t.Topic, p.Partition}] = p.Offset
			}
		}
	}
	return out, errs, nil
}

type topicPartitions struct {
	name       string
	partitions []int32
}

func byTopic(partitions []txnPartition) (out []topicPartitions) {
	set := kadm.TopicsSet{}
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		out = append(out, topicPartitions{name, slices.Sorted(maps.Keys(set[name]))})
	}
	return out
}

// producersBatch is of how many partitions the producers are asked for at a time. An answer names all producers of each.
const producersBatch = 20

// describeOpen asks the leaders for the producers whose transaction is open.
func (c txnClient) describeOpen(ctx context.Context, partitions []txnPartition) (out []openTxn, errs []error, err error) {
	for batch := range slices.Chunk(partitions, producersBatch) {
		req := kmsg.NewPtrDescribeProducersRequest()
		for _, topic := range byTopic(batch) {
			t := kmsg.NewDescribeProducersRequestTopic()
			t.Topic, t.Partitions = topic.name, topic.partitions
			req.Topics = append(req.Topics, t)
		}
		for _, shard := range c.raw.RequestSharded(ctx, req) {
			if shard.Err != nil {
				return nil, errs, txnError("looking for open transactions", shard.Err, "DescribeProducers", "2.8")
			}
			for _, t := range shard.Resp.(*kmsg.DescribeProducersResponse).Topics {
				for i := range t.Partitions {
					if err := kerr.ErrorForCode(t.Partitions[i].ErrorCode); err != nil {
						errs = append(errs, fmt.Errorf("topic %s partition %d: its producers are not to be had: %w", typed(t.Topic), t.Partitions[i].Partition, err))
						continue
					}
					out = append(out, openOf(t.Topic, &t.Partitions[i])...)
				}
			}
		}
	}
	return out, errs, nil
}

func openOf(topic string, p *kmsg.DescribeProducersResponseTopicPartition) (out []openTxn) {
	for _, a := range p.ActiveProducers {
		if a.CurrentTxnStartOffset < 0 {
			continue
		}
		t := openTxn{txnPartition: txnPartition{topic, p.Partition}, ProducerID: a.ProducerID, ProducerEpoch: int16(a.ProducerEpoch),
			CoordinatorEpoch: a.CoordinatorEpoch, StartOffset: a.CurrentTxnStartOffset}
		if a.LastTimestamp >= 0 {
			last := time.UnixMilli(a.LastTimestamp).UTC()
			t.LastWrite = &last
		}
		out = append(out, t)
	}
	return out
}

// ownersBatch is how many producer ids are looked up at a time.
const ownersBatch = 1000

// findOwners notes what the coordinators know of open transactions. Those that they do not know as running there are hanging, as far as can be
// told now.
func (c txnClient) findOwners(ctx context.Context, open []openTxn) error {
	pids := map[int64]bool{}
	for i := range open {
		pids[open[i].ProducerID] = true
	}
	owners := map[int64]txnDescription{}
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(pids)), ownersBatch) {
		listed, err := c.listTxns(ctx, &txnFilter{producerIDs: batch})
		if err != nil {
			return err
		}
		var ids []string
		for _, t := range listed {
			ids = append(ids, t.ID)
		}
		if len(ids) == 0 {
			continue
		}
		found, problems, err := c.describeTxns(ctx, ids)
		if err != nil {
			return err
		}
		for id, problem := range problems {
			if !errors.Is(problem, kerr.TransactionalIDNotFound) { // it has expired meanwhile
				return txnError("transactional id "+typed(id), problem, "DescribeTransactions", "3.0")
			}
		}
		for _, d := range found {
			owners[d.ProducerID] = d
		}
	}
	unknown := false
	for i := range open {
		t := &open[i]
		owner, known := owners[t.ProducerID]
		t.ID, t.State = owner.ID, owner.State
		t.Hanging = !slices.Contains(owner.Partitions, t.txnPartition)
		unknown = unknown || !known
	}
	if unknown {
		return c.mayDescribeAll(ctx)
	}
	return nil
}

// mayDescribeAll refuses to judge where this user may not see all transactional ids: coordinators leave those out, without a word, and a
// healthy transaction would look like one that hangs. Of an id that does not exist they say it.
func (c txnClient) mayDescribeAll(ctx context.Context) error {
	const nobody = "ottla-txn-hanging"
	_, problems, err := c.describeTxns(ctx, []string{nobody})
	if err != nil {
		return err
	}
	if errors.Is(problems[nobody], kerr.TransactionalIDAuthorizationFailed) {
		return errors.New("there are open transactions whose coordinator is not known, and this user may not see all transactional ids: whether they hang can only be told with DESCRIBE on all of them (TransactionalId *)")
	}
	return nil
}

// confirm asks the partitions of what seems to hang once more, and leaves out what has ended meanwhile.
func (c txnClient) confirm(ctx context.Context, open []openTxn) ([]openTxn, error) {
	partitions := map[txnPartition]bool{}
	for i := range open {
		if open[i].Hanging {
			partitions[open[i].txnPartition] = true
		}
	}
	still, _, err := c.describeOpen(ctx, slices.Collect(maps.Keys(partitions)))
	if err != nil {
		return nil, err
	}
	type start struct {
		txnPartition
		producerID, offset int64
	}
	known := map[start]bool{}
	for _, t := range still {
		known[start{t.txnPartition, t.ProducerID, t.StartOffset}] = true
	}
	return slices.DeleteFunc(open, func(t openTxn) bool { return t.Hanging && !known[start{t.txnPartition, t.ProducerID, t.StartOffset}] }), nil
}
