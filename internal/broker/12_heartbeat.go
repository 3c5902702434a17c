package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// Heartbeat, versions 0 to 4 (KIP-345).

func (b *Broker) handleHeartbeat(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.HeartbeatRequest)
	h, code := b.namedGroupFor(r, opRead, req.Group)
	if code == codeNone {
		return coordinated{h.Groups.Group(req, req.Group, b.clientOf(r))}
	}
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	resp.ErrorCode = code
	return wire.Ready(resp)
}
