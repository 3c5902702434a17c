// The driver of sarama.
package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
	"ottla-compat/driver"
)

type client struct{}

func main() { driver.Main(client{}) }

func brokers() []string { return []string{driver.Bootstrap()} }

// connecting is the default configuration, and how to log in where the broker asks for it.
func connecting() (*sarama.Config, error) {
	config := sarama.NewConfig()
	encrypted, err := driver.TLS()
	config.Net.TLS.Enable = encrypted != nil
	config.Net.TLS.Config = encrypted
	if l := driver.LoginWanted(); l.Mechanism != "" {
		config.Net.SASL.Enable = true
		config.Net.SASL.Mechanism = sarama.SASLMechanism(l.Mechanism)
		config.Net.SASL.User = l.Username
		config.Net.SASL.Password = l.Password
		config.Net.SASL.TokenProvider = token(l.Token)
		config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &conversation{hash: hashes[l.Mechanism]} }
	}
	return config, err
}

type token string

func (t token) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

var hashes = map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}

// conversation is what sarama leaves to its users: SCRAM itself.
type conversation struct {
	hash scram.HashGeneratorFcn
	*scram.ClientConversation
}

func (c *conversation) Begin(user, password, authzID string) error {
	client, err := c.hash.NewClient(user, password, authzID)
	if err == nil {
		c.ClientConversation = client.NewConversation()
	}
	return err
}

func (client) Produce(ctx context.Context, topic string, records []driver.Record) error {
	config, err := connecting()
	if err != nil {
		return err
	}
	config.Producer.Return.Successes = true // the synchronous producer needs it
	p, err := sarama.NewSyncProducer(brokers(), config)
	if err != nil {
		return err
	}
	var sent []*sarama.ProducerMessage
	for _, r := range records {
		sent = append(sent, &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(r.Key), Value: sarama.StringEncoder(r.Value),
			Headers: []sarama.RecordHeader{{Key: []byte("h"), Value: []byte(r.Header)}}})
	}
	err = p.SendMessages(sent)
	if each := (sarama.ProducerErrors)(nil); errors.As(err, &each) && len(each) > 0 {
		err = each[0] // together they only say how many they are
	}
	return errors.Join(err, p.Close())
}

func (client) Assign(ctx context.Context, topic string, out *driver.Out) error {
	config, err := connecting()
	if err != nil {
		return err
	}
	c, err := sarama.NewConsumer(brokers(), config)
	if err != nil {
		return err
	}
	partitions, err := c.Partitions(topic)
	if err != nil {
		return err
	}
	for _, p := range partitions {
		pc, err := c.ConsumePartition(topic, p, sarama.OffsetOldest)
		if err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
		go func() {
			for m := range pc.Messages() {
				out.Record(m.Partition, m.Offset, m.Key, m.Value)
			}
		}()
	}
	<-ctx.Done()
	return nil
}

func (client) Group(ctx context.Context, topic, group string, out *driver.Out) error {
	config, err := connecting()
	if err != nil {
		return err
	}
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	g, err := sarama.NewConsumerGroup(brokers(), group, config)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		if err := g.Consume(ctx, []string{topic}, handler{out}); err != nil && ctx.Err() == nil {
			driver.Log("consume: %v", err) // its users call it again
		}
	}
	return g.Close()
}

// handler marks; sarama commits what is marked once a second, and when a session ends.
type handler struct{ out *driver.Out }

func (handler) Setup(sarama.ConsumerGroupSession) error { return nil }

func (handler) Cleanup(session sarama.ConsumerGroupSession) error {
	session.Commit()
	return nil
}

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case m, alive := <-claim.Messages():
			if !alive {
				return nil
			}
			h.out.Record(m.Partition, m.Offset, m.Key, m.Value)
			session.MarkMessage(m, "")
		case <-session.Context().Done():
			return nil
		}
	}
}

func (client) Copy(ctx context.Context, c driver.Copying, out *driver.Out) error {
	config, err := connecting()
	if err != nil {
		return err
	}
	config.Version = sarama.MaxVersion // or it speaks as of 2.8
	config.Net.MaxOpenRequests = 1     // idempotence wants it, and all acknowledgements
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Producer.Return.Successes = true
	config.Producer.Transaction.ID = c.ID
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.InstanceId = c.ID
	// The producer comes first: it ends the transaction of the process before, and with it that one's offsets.
	p, err := sarama.NewSyncProducer(brokers(), config)
	if err != nil {
		return err
	}
	g, err := sarama.NewConsumerGroup(brokers(), c.Group, config)
	if err != nil {
		return err
	}
	h := &copier{Copying: c, out: out, producer: p}
	for ctx.Err() == nil && h.fatal == nil {
		if err := g.Consume(ctx, []string{c.Source}, h); err != nil && ctx.Err() == nil {
			driver.Log("consume: %v", err)
		}
	}
	return errors.Join(h.fatal, g.Close(), p.Close())
}

// copier has one transaction at a time, each with records of one partition.
type copier struct {
	driver.Copying
	out      *driver.Out
	mu       sync.Mutex
	producer sarama.SyncProducer
	number   int
	fatal    error
}

func (*copier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*copier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim returns after a transaction that was aborted: that ends the session, and the next one begins at the
// committed offsets.
func (h *copier) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		batch := next(session.Context(), claim.Messages())
		if len(batch) == 0 {
			return nil
		}
		if committed, err := h.transaction(session, batch); !committed {
			return err
		}
	}
}

// next waits for a message and takes what else is there.
func next(ctx context.Context, messages <-chan *sarama.ConsumerMessage) (batch []*sarama.ConsumerMessage) {
	select {
	case m, alive := <-messages:
		if !alive {
			return nil
		}
		batch = append(batch, m)
	case <-ctx.Done():
		return nil
	}
	for len(batch) < driver.CopyRecordsMax {
		select {
		case m, alive := <-messages:
			if !alive {
				return batch
			}
			batch = append(batch, m)
		default:
			return batch
		}
	}
	return batch
}

func (h *copier) transaction(session sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) (committed bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.fatal != nil {
		return false, h.fatal
	}
	h.number++
	if err = h.producer.BeginTxn(); err == nil {
		err = h.send(session, batch)
	}
	if err == nil && !driver.Abort(h.number) {
		err = h.producer.CommitTxn()
		committed = err == nil
	}
	if err != nil {
		driver.Log("transaction: %v", err)
	}
	if !committed {
		if h.fatal = h.producer.AbortTxn(); h.fatal != nil {
			return false, h.fatal
		}
	}
	if err == nil {
		h.out.Ended(committed, len(batch))
	}
	return committed, nil
}

func (h *copier) send(session sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) error {
	var sent []*sarama.ProducerMessage
	for _, m := range batch {
		sent = append(sent, &sarama.ProducerMessage{Topic: h.Target, Key: sarama.ByteEncoder(m.Key), Value: sarama.ByteEncoder(m.Value)})
	}
	if err := h.producer.SendMessages(sent); err != nil {
		return err
	}
	last := batch[len(batch)-1]
	return h.producer.AddMessageToTxnWithGroupMetadata(last, sarama.NewConsumerGroupMetadataFromSession(session, h.Group, &h.ID), nil)
}
