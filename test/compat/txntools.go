package main

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// leftOpenMax is the timeout of a transaction that the tools inspect. It must outlast a check, which may spend most of
// its time in the queue of the JVM that runs all tools.
const leftOpenMax = 2 * checkMax

// transactionTools uses kafka-transactions to inspect a committed and an open transaction, and to abort the open one.
func (s *suite) transactionTools(ctx context.Context) {
	const topic = "transactional"
	var open *kgo.Client
	ok := s.check(ctx, "kafka-transactions has something to show", func(ctx context.Context) error {
		if err := s.createTopic(ctx, topic, 2, nil); err != nil {
			return err
		}
		done, err := s.beginTransaction(ctx, "tool-done", topic, 0)
		if err != nil {
			return err
		}
		defer done.Close()
		if err := done.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return err
		}
		open, err = s.beginTransaction(ctx, "tool-open", topic, 1)
		return err
	})
	if !ok {
		return
	}
	defer open.Close()
	s.steps(ctx, s.transactionSteps(ctx, topic))
	s.check(ctx, "kafka-transactions: the producer of what was terminated is refused", func(ctx context.Context) error {
		if err := open.EndTransaction(ctx, kgo.TryCommit); err == nil {
			return fmt.Errorf("the commit of a terminated transaction succeeded")
		}
		return nil
	})
	for _, c := range s.readers(readCommitted) {
		s.check(ctx, c.name()+" reads no aborted record", func(ctx context.Context) error {
			got, err := c.consume(ctx, topic)
			if err == nil && (len(got) != 1 || string(got[0].value) != "tool-done") {
				err = fmt.Errorf("want only the committed record, got %d records: %v", len(got), got)
			}
			return err
		})
	}
}

// transactionSteps returns the runs of kafka-transactions, in their order. The later ones end the open transaction.
func (s *suite) transactionSteps(ctx context.Context, topic string) []step {
	const producers = "BOOTSTRAP describe-producers --topic transactional --partition "
	doneAt := s.txnCoordinator(ctx, "tool-done")
	openAt := s.txnCoordinator(ctx, "tool-open")
	row := `^` + openAt + `\s+tool-open\s+\d+\s+\d+\s+`
	hanging := "BOOTSTRAP find-hanging --max-transaction-timeout 0 --broker-id " + s.leader(ctx, topic, 1)
	return []step{
		{"kafka-transactions list", kafkaTransactions, "BOOTSTRAP list", 0,
			[]string{
				`^tool-done\s+` + doneAt + `\s+\d+\s+CompleteCommit`, `^tool-open\s+` + openAt + `\s+\d+\s+Ongoing`,
			}},
		{
			"kafka-transactions list --transactional-id-pattern", kafkaTransactions,
			"BOOTSTRAP list --transactional-id-pattern tool-o.*", 0, []string{`^tool-open\s`, `!^tool-done`},
		},
		{
			"kafka-transactions list --duration-filter", kafkaTransactions, "BOOTSTRAP list --duration-filter 3600000",
			0, []string{`^TransactionalId`, `!^tool-`},
		},
		{
			"kafka-transactions describe", kafkaTransactions, "BOOTSTRAP describe --transactional-id tool-open", 0,
			[]string{row + `Ongoing\s+\d+\s+\d{13}\s+\d+\s+transactional-1\s*$`},
		},
		{
			"kafka-transactions describe, unknown", kafkaTransactions, "BOOTSTRAP describe --transactional-id nobody",
			1, []string{`nobody. failed because the ID could not be found`},
		},
		{"kafka-transactions describe-producers, committed", kafkaTransactions, producers + "0", 0,
			// Expect epoch 1 and last sequence -1: the commit started a new producer epoch, which has no batches yet.
			[]string{`^\d+\s+1\s+\d+\s+-1\s+\S+\s+None\s*$`}},
		{
			"kafka-transactions describe-producers, time of the commit", kafkaTransactions, producers + "0", 0,
			[]string{`\s\d{13}\s+None\s*$`},
		},
		{
			"kafka-transactions describe-producers, open", kafkaTransactions, producers + "1", 0,
			[]string{`^\d+\s+0\s+-1\s+0\s+\d{13}\s+0\s*$`},
		},
		{
			"kafka-transactions find-hanging, none of the open ones", kafkaTransactions, hanging, 0,
			[]string{`^Topic\s+Partition`, `!^transactional\s`},
		},
		{
			"kafka-transactions abort, nothing begins there", kafkaTransactions,
			"BOOTSTRAP abort --topic transactional --partition 1 --start-offset 7", 1,
			[]string{`Could not find any open transactions starting at offset 7`},
		},
		{
			"kafka-transactions abort", kafkaTransactions,
			"BOOTSTRAP abort --topic transactional --partition 1 --start-offset 0", 0, nil,
		},
		{
			"kafka-transactions describe-producers, aborted", kafkaTransactions, producers + "1", 0,
			[]string{`^\d+\s+0\s+\d+\s+0\s+\d{13}\s+None\s*$`},
		},
		{
			"kafka-transactions forceTerminateTransaction", kafkaTransactions,
			"BOOTSTRAP forceTerminateTransaction --transactionalId tool-open", 0, nil,
		},
		{
			"kafka-transactions describe, terminated", kafkaTransactions,
			"BOOTSTRAP describe --transactional-id tool-open", 0, []string{row + `Empty`},
		},
	}
}

// beginTransaction writes one record, whose value is the transactional id.
func (s *suite) beginTransaction(ctx context.Context, id, topic string, partition int32) (*kgo.Client, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.broker.bootstrap), kgo.TransactionalID(id),
		kgo.TransactionTimeout(leftOpenMax), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return nil, err
	}
	err = cl.BeginTransaction()
	if err == nil {
		err = cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition, Value: []byte(id)}).FirstErr()
	}
	if err != nil {
		cl.Close()
		return nil, err
	}
	return cl, nil
}
