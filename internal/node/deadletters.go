package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/coordination/sharestate"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
	"ottla/internal/storage/seglog"
)

// This file connects the share partitions of a home to the dead-letter topics of all volumes. A call that arrives late
// or twice repeats dead letters, or creates their topic again.

// letterCallTimeout only backs up the caller's timeout, which grows with the batch.
const letterCallTimeout = 3 * time.Minute

var (
	letterLimits = callLimits{
		requestBytes:  sharestate.LetterBytesMax/3*4 + smallBodyBytes, // JSON has the batch in Base64.
		responseBytes: smallBodyBytes,
		timeout:       letterCallTimeout,
	}

	letterAppendCall = newHomeCall("dead-letter-append", letterLimits, serveLetters)
	letterTopicCall  = newHomeCall("dead-letter-topic", shareCallLimits,
		func(_ context.Context, h *home, name *string) (*struct{}, error) {
			return &struct{}{}, h.catalog.CreateDeadLetterTopic(*name)
		})
)

type lettersRequest struct {
	Topic     [16]byte `json:"topic"`
	Partition int32    `json:"partition"`
	Batch     []byte   `json:"batch"`
}

type lettersResponse struct {
	TooLarge bool `json:"too_large,omitempty"`
}

// deadLetters implements sharestate.DeadLetters.
type deadLetters struct{ home *home }

// Target implements sharestate.DeadLetters.
func (d deadLetters) Target(
	ctx context.Context, group string, index int32,
) (target sharestate.Target, found bool, err error) {
	h := d.home
	// A group without a dead-letter topic drops its records, so that conclusion needs the current settings.
	current := true
	if h.mode == modeCluster {
		current = h.front.cluster.Follower.Current(time.Now())
		if err := h.awaitRevision(ctx, h.front.catalog.Revision()); err != nil {
			return target, false, err
		}
	}
	overrides := h.catalog.GroupOverrides(group)
	name := overrides[catalog.DeadLetterTopicKey]
	switch {
	case name == "" && current:
		return target, false, nil
	case name == "":
		return target, false, errors.New("the group's settings may be outdated, because the broker has no contact with the controller")
	}
	t, err := d.topic(ctx, name)
	if err != nil {
		return target, false, err
	}
	return sharestate.Target{
		Topic:     t.ID,
		Partition: index % int32(t.PartitionCount()), // as in Kafka
		BytesMax:  t.BatchBytesMax(),
		Copies:    overrides[catalog.DeadLetterCopyKey] == "true",
	}, true, nil
}

// topic returns a topic that takes dead letters now. It creates the topic if the broker's settings allow that.
func (d deadLetters) topic(ctx context.Context, name string) (*catalog.Topic, error) {
	t, err := d.home.catalog.DeadLetterTopic(name)
	if t == nil && err == nil {
		if _, err := letterTopicCall.do(ctx, d.home, 0, &name); err != nil {
			return nil, fmt.Errorf("failed to create topic %s: %w", name, err)
		}
		awaitErr := d.home.awaitCatalog(ctx, func() bool {
			t, err = d.home.catalog.DeadLetterTopic(name)
			return t != nil || err != nil
		})
		err = errors.Join(err, awaitErr)
	}
	if err == nil && t.Import.ReadOnly {
		err = catalog.ReadOnlyError(name)
	}
	return t, err
}

// Append implements sharestate.DeadLetters.
func (d deadLetters) Append(ctx context.Context, target *sharestate.Target, data []byte) error {
	t, found := d.home.catalog.TopicByID(target.Topic)
	if !found {
		return catalog.ErrUnknownTopic
	}
	req := &lettersRequest{Topic: t.ID, Partition: target.Partition, Batch: data}
	resp, err := letterAppendCall.do(ctx, d.home, t.Number(target.Partition), req)
	if err == nil && resp.TooLarge {
		err = fmt.Errorf("%w: %d bytes, and max.message.bytes is %d", batch.ErrTooLarge, len(data), t.BatchBytesMax())
	}
	if err != nil {
		return fmt.Errorf("failed to append to %s-%d: %w", t.Name, target.Partition, err)
	}
	return nil
}

// serveLetters appends a batch, and waits until it is durable. That also proves that the broker owned the volume.
func serveLetters(ctx context.Context, h *home, r *lettersRequest) (*lettersResponse, error) {
	t, found := h.catalog.TopicByID(r.Topic)
	if !found || r.Partition < 0 || int(r.Partition) >= len(t.Partitions) || t.Partitions[r.Partition] == nil {
		return nil, catalog.ErrUnknownTopic
	}
	b, err := batch.ParseOne(r.Batch)
	err = errors.Join(err, t.CheckTakesDeadLetters())
	if err != nil {
		return nil, err
	}
	p := t.Partitions[r.Partition]
	// While commits hang, each retry would otherwise add another copy of the batch.
	if _, err := p.CaughtUp(ctx); err != nil {
		return nil, err
	}
	how := partition.AppendOptions{AcksAll: true, Hurry: true, Now: time.Now(), Claim: seglog.ClaimLetters}
	a, err := p.Append(ctx, b, how)
	switch {
	case errors.Is(err, batch.ErrTooLarge):
		return &lettersResponse{TooLarge: true}, nil
	case err != nil:
		return nil, err
	}
	return &lettersResponse{}, sharestate.AwaitDurable(ctx, a.Ticket)
}

// resumeLetters continues with the dead letters that the last owner of the home has left unwritten. The home's catalog
// can be older than their states, so it waits until that has dead letters enabled.
func (h *home) resumeLetters(ctx context.Context) {
	for {
		changed := h.catalog.Changed() // before the check, so that no change is missed
		if h.mode != modeLevel1 && h.catalog.DeadLettersEnabled() {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
	var topics [][16]byte
	for _, t := range h.catalog.Topics() {
		if _, found := h.catalog.StateTopic(t.ID); found {
			topics = append(topics, t.ID)
		}
	}
	h.queues.ResumeLetters(ctx, topics)
}
