package broker

import (
	"context"
	"net/netip"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/group"
	"ottla/internal/protocol/wire"
)

// clientOf says who sent a request, for the description of a member, and which topics he may know of.
func (b *Broker) clientOf(r *wire.Request) group.Client {
	c := group.Client{ID: r.ClientID}
	if b.o.Rules != nil {
		from := requesterOf(r) // not the request, which a group may outlive
		c.Sees = func(topic string) bool { return b.o.Rules.Allowed(from, opDescribe, ofTopic, topic) }
	}
	if r.Session != nil && r.Session.RemoteAddr.IsValid() {
		c.Host = "/" + javaAddress(r.Session.RemoteAddr.Addr())
	}
	return c
}

// javaAddress writes an address as java.net.InetAddress does: eight groups without leading
// zeros for IPv6, none of them left out.
func javaAddress(a netip.Addr) string {
	if a = a.Unmap(); a.Is4() {
		return a.String()
	}
	b := a.As16()
	groups := make([]string, 0, len(b)/2)
	for i := 0; i < len(b); i += 2 {
		groups = append(groups, strconv.FormatUint(uint64(b[i])<<8|uint64(b[i+1]), 16))
	}
	return strings.Join(groups, ":")
}

// coordinated is an answer that the coordinator makes.
type coordinated struct{ future *coordinator.Future }

// Wait returns the answer when what it says is durable.
func (c coordinated) Wait(ctx context.Context) (wire.Response, error) {
	resp, err := c.future.Wait(ctx)
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// Done implements wire.Poller.
func (c coordinated) Done() bool { return c.future.Done() }

func (c coordinated) recorded() bool { return c.future.Recorded() }

// parked is a reply that waits for other members, possibly for minutes. It stops waiting when the server stops or the
// home is removed. The client then finds its coordinator again and retries.
type parked struct {
	coordinated
	draining <-chan struct{} // nil: never
	visit    *visit
	refused  func(code int16) kmsg.Response
}

// Wait implements wire.Reply.
func (p parked) Wait(ctx context.Context) (wire.Response, error) {
	if p.draining == nil && p.visit == nil || p.Done() {
		return p.coordinated.Wait(ctx)
	}
	bounded, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-p.draining:
			cancel(kerr.CoordinatorNotAvailable)
		case <-p.visit.homeRemoved():
			cancel(kerr.NotCoordinator)
		case <-bounded.Done():
		}
	}()
	resp, err := p.coordinated.Wait(bounded)
	if err != nil && ctx.Err() == nil {
		p.visit.release() // The response does not depend on the home, so it needs no ownership check.
		return p.refused(codeOf(context.Cause(bounded))), nil
	}
	return resp, err
}

// parked handles a member's request that may wait for other members. refused builds an error response.
func (b *Broker) parked(r *wire.Request, groupID string, refused func(code int16) kmsg.Response) wire.Reply {
	h, code := b.namedGroupFor(r, opRead, groupID)
	if code != codeNone {
		return wire.Ready(refused(code))
	}
	if join, ok := r.Body.(*kmsg.JoinGroupRequest); ok && join.MemberID == "" {
		b.recordJoin(r, groupID)
	}
	p := parked{coordinated: coordinated{h.Groups.Group(r.Body, groupID, b.clientOf(r))}, visit: visitOf(r), refused: refused}
	if r.Session != nil {
		p.draining = r.Session.Draining
	}
	return p
}

// allowance is a part of the memory for responses that grows while a response is built. It waits only while it is
// empty, because holders that wait for more could deadlock. Without a session, it has no limit.
type allowance struct {
	budget *wire.Budget
	bytes  int64
}

func newAllowance(s *wire.Session) *allowance {
	if s == nil {
		return &allowance{}
	}
	return &allowance{budget: s.Responses}
}

// take asks for n bytes more.
func (a *allowance) take(n int64) bool {
	if !a.budget.TryAcquire(n) {
		return false
	}
	a.bytes += n
	return true
}

// await waits for the first n bytes. The allowance must be empty.
func (a *allowance) await(ctx context.Context, n int64) error {
	err := a.budget.Acquire(ctx, n)
	if err == nil {
		a.bytes = n
	}
	return err
}

// resize shrinks the allowance to n bytes, or grows it if the memory is free.
func (a *allowance) resize(n int64) {
	if n > a.bytes {
		a.take(n - a.bytes)
		return
	}
	a.budget.Release(a.bytes - n)
	a.bytes = n
}

// release gives everything back.
func (a *allowance) release() {
	a.budget.Release(a.bytes)
	a.bytes = 0
}

// accounted is an answer whose memory is accounted for until it is sent.
type accounted struct {
	wire.Response
	held *allowance
}

// Release implements wire.Releaser.
func (a accounted) Release() { a.held.release() }

// What parts of an answer cost in memory, in bytes, beside the bytes of their strings.
const (
	memberAnswerBytes    = 256
	partitionAnswerBytes = 64
	groupAnswerBytes     = 256
)

func textBytes(s *string) int64 {
	if s == nil {
		return 0
	}
	return int64(len(*s))
}
