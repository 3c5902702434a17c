package conformance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Script) initProducer(a *args) exchange {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version = a.version(5)
	r.TransactionalID = a.optional("id")
	r.TransactionTimeoutMillis = int32(a.number("timeout", 60_000))
	r.ProducerID, r.ProducerEpoch = a.producer()
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.InitProducerIDResponse)
			return codeName(r.ErrorCode) + " " + s.names.producer(r.ProducerID, r.ProducerEpoch)
		},
	}
}

// bump repeats InitProducerId until the producer reaches the specified epoch.
func (s *Script) bump(ctx context.Context, a *args) (string, error) {
	wanted := int16(a.number("epoch", 0))
	e := s.initProducer(a)
	if err := a.done(); err != nil {
		return "", err
	}
	var last *kmsg.InitProducerIDResponse
	step := exchange{
		req: e.req,
		show: func(resp kmsg.Response) string {
			last = resp.(*kmsg.InitProducerIDResponse)
			return e.show(resp)
		},
	}
	for {
		text, err := s.ready(ctx, step, "", nil)
		if err != nil || !strings.HasPrefix(text, "ok") || last.ProducerEpoch >= wanted {
			return text, err
		}
	}
}

func (s *Script) addPartitions(a *args) exchange {
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version = a.version(3)
	if r.Version >= 4 {
		add := func(a *args) { r.Transactions = append(r.Transactions, partitionsOfTxn(a)) }
		add(a)
		a.lines(add)
	} else {
		r.TransactionalID = a.name("id")
		r.ProducerID, r.ProducerEpoch = a.producer()
		for _, t := range a.topics() {
			topic := kmsg.NewAddPartitionsToTxnRequestTopic()
			topic.Topic = t.name
			topic.Partitions = t.partitions()
			r.Topics = append(r.Topics, topic)
		}
	}
	return exchange{req: r, show: s.showAddPartitions}
}

func partitionsOfTxn(a *args) kmsg.AddPartitionsToTxnRequestTransaction {
	txn := kmsg.NewAddPartitionsToTxnRequestTransaction()
	txn.TransactionalID = a.name("id")
	txn.VerifyOnly = a.flag("verify")
	txn.ProducerID, txn.ProducerEpoch = a.producer()
	for _, t := range a.topics() {
		topic := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		topic.Topic = t.name
		topic.Partitions = t.partitions()
		txn.Topics = append(txn.Topics, topic)
	}
	return txn
}

func (s *Script) showAddPartitions(resp kmsg.Response) string {
	r := resp.(*kmsg.AddPartitionsToTxnResponse)
	var lines []string
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			lines = append(lines, fmt.Sprintf("%s:%d %s", s.names.shown(t.Topic), p.Partition, codeName(p.ErrorCode)))
		}
	}
	for _, txn := range r.Transactions {
		for _, t := range txn.Topics {
			for _, p := range t.Partitions {
				lines = append(lines, fmt.Sprintf("%s %s:%d %s",
					s.names.shown(txn.TransactionalID), s.names.shown(t.Topic), p.Partition, codeName(p.ErrorCode)))
			}
		}
	}
	slices.Sort(lines)
	if r.Version >= 4 {
		lines = append([]string{codeName(r.ErrorCode)}, lines...)
	}
	return strings.Join(lines, "\n")
}

func (s *Script) addOffsets(a *args) exchange {
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.Version = a.version(4)
	r.TransactionalID = a.name("id")
	r.Group = a.name("group")
	r.ProducerID, r.ProducerEpoch = a.producer()
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			return codeName(resp.(*kmsg.AddOffsetsToTxnResponse).ErrorCode)
		},
	}
}

func (s *Script) endTxn(a *args) exchange {
	r := kmsg.NewPtrEndTxnRequest()
	r.Version = a.version(5)
	r.TransactionalID = a.name("id")
	r.ProducerID, r.ProducerEpoch = a.producer()
	r.Commit = a.flag("commit")
	if !r.Commit && !a.flag("abort") {
		a.fail("specify commit or abort")
	}
	show := func(resp kmsg.Response) string {
		r := resp.(*kmsg.EndTxnResponse)
		if r.Version < 5 {
			return codeName(r.ErrorCode)
		}
		return codeName(r.ErrorCode) + " " + s.names.producer(r.ProducerID, r.ProducerEpoch)
	}
	return exchange{r, show, func(ctx context.Context) error {
		_, err := s.describeUntil(ctx, r.TransactionalID, func(state string) bool {
			return !strings.HasPrefix(state, "Prepare")
		})
		return err
	}}
}

// describeUntil polls the state of a transaction until wanted accepts it.
func (s *Script) describeUntil(
	ctx context.Context, id string, wanted func(state string) bool,
) (state string, err error) {
	r := kmsg.NewPtrDescribeTransactionsRequest()
	r.TransactionalIDs = []string{id}
	err = until(ctx, func() (bool, error) {
		resp, err := s.conn.request(ctx, r)
		if err != nil {
			return false, err
		}
		for _, t := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
			state = t.State
			if t.ErrorCode != 0 {
				state = codeName(t.ErrorCode)
			}
		}
		return wanted(state), nil
	})
	return state, err
}

func (s *Script) awaitState(ctx context.Context, a *args) (string, error) {
	id := a.name("id")
	wanted := a.text("state", "")
	if err := a.done(); err != nil {
		return "", err
	}
	return s.describeUntil(ctx, id, func(state string) bool { return state == wanted })
}

func (s *Script) describeTransactions(a *args) exchange {
	r := kmsg.NewPtrDescribeTransactionsRequest()
	r.Version = a.version(0)
	ids, _ := a.list("id")
	for _, id := range ids {
		r.TransactionalIDs = append(r.TransactionalIDs, s.names.sent(id))
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			var lines []string
			for _, t := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
				line := s.names.shown(t.TransactionalID) + " " + codeName(t.ErrorCode)
				if t.ErrorCode == 0 {
					started := "not-started"
					if t.StartTimestamp > 0 {
						started = "started"
					}
					line += fmt.Sprintf(" %s %s timeout=%d %s",
						t.State, s.names.producer(t.ProducerID, t.ProducerEpoch), t.TimeoutMillis, started)
				}
				lines = append(lines, line+s.partitionsText(t.Topics))
			}
			return strings.Join(lines, "\n")
		},
	}
}

// partitionsText formats the partitions of a transaction. It omits the partition numbers of __consumer_offsets, because
// they depend on group names, which differ in each run.
func (s *Script) partitionsText(topics []kmsg.DescribeTransactionsResponseTransactionStateTopic) string {
	var out []string
	for _, t := range topics {
		if strings.HasPrefix(t.Topic, "__") {
			out = append(out, " "+t.Topic)
			continue
		}
		for _, p := range t.Partitions {
			out = append(out, fmt.Sprintf(" %s:%d", s.names.shown(t.Topic), p))
		}
	}
	slices.Sort(out)
	return strings.Join(out, "")
}

func (s *Script) listTransactions(a *args) exchange {
	r := kmsg.NewPtrListTransactionsRequest()
	r.Version = a.version(2)
	r.StateFilters, _ = a.list("states")
	pids, _ := a.list("pids")
	for _, name := range pids {
		r.ProducerIDFilters = append(r.ProducerIDFilters, a.pid(name))
	}
	r.DurationFilterMillis = a.number("duration", -1)
	if pattern := a.text("pattern", "null"); pattern == "" {
		r.TransactionalIDPattern = &pattern
	} else if pattern != "null" {
		pattern = "(?:" + pattern + ")" + strings.ReplaceAll(s.names.suffix, ".", `\.`)
		r.TransactionalIDPattern = &pattern
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.ListTransactionsResponse)
			var lines []string
			for _, t := range r.TransactionStates {
				if s.names.ours(t.TransactionalID) {
					lines = append(lines, fmt.Sprintf("%s %s %s",
						s.names.shown(t.TransactionalID), s.names.pid(t.ProducerID), t.TransactionState))
				}
			}
			slices.Sort(lines)
			head := codeName(r.ErrorCode)
			if len(r.UnknownStateFilters) > 0 {
				head += " unknown states: " + strings.Join(r.UnknownStateFilters, " ")
			}
			return strings.Join(append([]string{head}, lines...), "\n")
		},
	}
}
