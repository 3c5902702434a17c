package broker

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/share"
	"ottla/internal/coordination/sharestate"
	"ottla/internal/protocol/wire"
)

// ShareAcknowledge, versions 1 and 2 (KIP-932). Version 2 can renew locks (KIP-1222). The acknowledgements of one
// partition take effect together or not at all, and are confirmed when they are durable.

func (b *Broker) handleShareAcknowledge(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.ShareAcknowledgeRequest)
	f := b.newShareRequest(r, req.GroupID, req.MemberID, req.ShareSessionEpoch, req.IsRenewAck)
	if f.code != codeNone {
		return f
	}
	if f.epoch == shareEpochOpen {
		f.code = codeInvalidShareSessionEpoch
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			addSharePart(f, shareKey{t.TopicID, p.Partition}, p.AcknowledgementBatches)
		}
	}
	return f
}

// acknowledge applies the acknowledgements of all partitions before it waits for any, so they share one commit. Other
// members can acquire the next records during that wait.
func (f *shareRequest) acknowledge(ctx context.Context) {
	load := loadBound{parent: ctx}
	defer load.end()
	applied := false
	for _, p := range f.parts {
		if !p.named {
			continue
		}
		if applies := f.checkAcks(p); applies {
			f.setAckError(p, f.applyAcks(load.limited(), p))
			applied = true
		}
	}
	ctx, cancel := context.WithTimeout(ctx, shareCommitWaitMax)
	defer cancel()
	for _, p := range f.parts {
		f.setAckError(p, p.receipt.Wait(ctx))
		// Kafka lists the partitions without acknowledgements only together with others.
		p.listed = p.named && (applied || p.ackCode != codeNone)
	}
}

// checkAcks makes Kafka's checks in its order, and stores their error in p. It reports whether the partition has
// acknowledgements to apply.
func (f *shareRequest) checkAcks(p *sharePart) bool {
	err := share.Validate(p.acks, f.renews)
	switch {
	case err != nil && p.lookupCode != codeUnknownTopicID:
		p.ackCode = codeOf(err)
		p.ackMessage = new(err.Error())
	case len(p.acks) > 0 || p.lookupCode != codeNotLeaderOrFollower:
		p.ackCode = p.lookupCode
	}
	return p.ackCode == codeNone && len(p.acks) > 0
}

func (f *shareRequest) applyAcks(ctx context.Context, p *sharePart) error {
	q, err := p.home.Queues.OpenBriefly(ctx, f.group, p.topic, p.index)
	if err != nil {
		return err
	}
	defer q.Close()
	p.receipt, err = q.Acknowledge(f.member, p.acks)
	return err
}

// setAckError does nothing if err is nil.
func (f *shareRequest) setAckError(p *sharePart, err error) {
	if err == nil {
		return
	}
	switch {
	case errors.Is(err, sharestate.ErrUninitialized):
		p.ackCode = codeUnknownTopicOrPartition
		p.ackMessage = new(err.Error())
	case errors.Is(err, share.ErrInvalid), errors.Is(err, share.ErrRecordState):
		p.ackCode = codeOf(err)
		p.ackMessage = new(err.Error())
	default:
		p.ackCode = f.broker.shareCode(p, err) // The text is not for clients, because it may name files.
	}
}
