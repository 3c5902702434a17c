package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/storage/sourcestore"
)

// A call to the controller costs more than everything else that a single-use producer needs. A front therefore sends
// the requests for producer ids that arrive during one call together in the next.
//
// It keeps no ids in stock. Each id is issued after its request has arrived, so a partition can still tell from the id
// that the producer is younger than the partition. The controller authorizes each client, and records it as the source.

const (
	// idBatchClientsMax limits the clients of one call.
	idBatchClientsMax = 128
	// idBatchIDsMax limits the ids of one call.
	idBatchIDsMax = 8192
	// idBatchWaitMax is how long a batch waits for the previous call, so that a lost call delays only its own clients.
	idBatchWaitMax = 50 * time.Millisecond
)

// IssuedIDs is the controller's response to one client of a batch.
type IssuedIDs struct {
	IDs  []int64 `json:"ids,omitempty"`
	Code int16   `json:"code,omitempty"` // the error for the requests that got no id
}

// idBatches assigns requests for producer ids to batches. The zero value is ready to use.
type idBatches struct {
	mu   sync.Mutex
	last *idBatch // nil before the first request
}

// idBatch is the requests of one call.
type idBatch struct {
	// Guarded by idBatches.mu until sent is set, and constant afterwards.
	sent        bool
	ids         int
	clients     []*Forwarded
	connections []<-chan struct{}        // for each client; closed when it has left
	indexes     map[*sourcestore.Key]int // into clients; a key belongs to one connection

	done   chan struct{}
	issued []IssuedIDs // for each client; set before done is closed
}

func (x *idBatch) isFull() bool { return x.ids == idBatchIDsMax || len(x.clients) == idBatchClientsMax }

// forwardProducerID gets an id from the controller. An id that is lost on the way does no harm, so after any failure
// the client retries.
func (b *Broker) forwardProducerID(ctx context.Context, r *wire.Request, resp *kmsg.InitProducerIDResponse) wire.Reply {
	source := sourceOf(r)
	b.idBatches.mu.Lock()
	defer b.idBatches.mu.Unlock()
	x := b.idBatches.last
	if x == nil || x.sent || x.isFull() {
		x = &idBatch{indexes: map[*sourcestore.Key]int{}, done: make(chan struct{})}
		go b.sendIDBatch(x, b.idBatches.last)
		b.idBatches.last = x
	}
	client, known := x.indexes[source]
	if !known {
		// The fields of the client's request have been checked, and have no influence on the id.
		f := newForwarded(r, kmsg.NewPtrInitProducerIDRequest())
		f.SoftwareName = r.Session.SoftwareName
		f.SoftwareVersion = r.Session.SoftwareVersion
		client = len(x.clients)
		x.indexes[source] = client
		x.clients = append(x.clients, f)
		x.connections = append(x.connections, ctx.Done())
	}
	reply := &idReply{broker: b, batch: x, client: client, position: x.clients[client].IDCount, resp: resp}
	x.clients[client].IDCount++
	x.ids++
	return reply
}

// sendIDBatch makes the call for x when that for previous has returned. previous may be nil.
func (b *Broker) sendIDBatch(x, previous *idBatch) {
	defer close(x.done)
	if previous != nil {
		select {
		case <-previous.done:
		case <-time.After(idBatchWaitMax):
		}
	}
	b.idBatches.mu.Lock()
	x.sent = true
	b.idBatches.mu.Unlock()

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // The call is abandoned when its last client has left.
		defer cancel()
		for _, left := range x.connections {
			select {
			case <-left:
			case <-ctx.Done():
				return
			}
		}
	}()
	x.issued = b.callForIDs(ctx, x.clients)
}

// callForIDs returns a result for each client. A controller of a version without batches serves only the first request
// of the first client. The other requests then have neither an id nor an error.
func (b *Broker) callForIDs(ctx context.Context, clients []*Forwarded) []IssuedIDs {
	f := *clients[0]
	f.Others = clients[1:]
	result, err := b.o.Cluster.Forward(ctx, &f)
	if err == nil && len(result.Issued) == len(clients) {
		return result.Issued
	}
	// The call has failed, or the controller has sent a plain InitProducerId response for the first client.
	issued := make([]IssuedIDs, len(clients))
	single := kmsg.InitProducerIDResponse{Version: f.Version}
	if err == nil {
		err = single.ReadFrom(result.Body)
	}
	switch {
	case err != nil:
		b.log.Debug("failed to get producer ids from the controller", "clients", len(clients), "err", err)
		for i := range issued {
			issued[i].Code = codeCoordinatorLoadInProgress
		}
	case single.ErrorCode != codeNone:
		issued[0].Code = single.ErrorCode
	default:
		issued[0].IDs = []int64{single.ProducerID}
	}
	return issued
}

// idReply is the reply to one request of a batch.
type idReply struct {
	broker           *Broker
	batch            *idBatch
	client, position int
	resp             *kmsg.InitProducerIDResponse
}

// Done implements wire.Poller. It fills the response once the call has returned.
func (p *idReply) Done() bool {
	select {
	case <-p.batch.done:
		return p.fill(p.batch.issued[p.client], p.position)
	default:
		return false
	}
}

// fill sets the response from a client's result. It reports whether the controller has served the request.
func (p *idReply) fill(issued IssuedIDs, position int) bool {
	if position < len(issued.IDs) {
		p.resp.ProducerID = issued.IDs[position]
		p.resp.ProducerEpoch = 0
		return true
	}
	p.resp.ErrorCode = issued.Code
	return issued.Code != codeNone
}

// Wait implements wire.Reply.
func (p *idReply) Wait(ctx context.Context) (wire.Response, error) {
	select {
	case <-p.batch.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if served := p.fill(p.batch.issued[p.client], p.position); !served {
		// A controller without batches has skipped the request, so send it alone.
		alone := *p.batch.clients[p.client]
		alone.IDCount = 1
		issued := p.broker.callForIDs(ctx, []*Forwarded{&alone})
		if served := p.fill(issued[0], 0); !served {
			p.resp.ErrorCode = codeCoordinatorLoadInProgress
		}
	}
	return p.resp, nil
}

// serveIDBatch issues the ids of a batch. The caller keeps the home open.
func (b *Broker) serveIDBatch(ctx context.Context, f *Forwarded) (*ForwardResult, error) {
	clients := append([]*Forwarded{f}, f.Others...)
	requests, err := b.decodeIDBatch(clients)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidForward, err)
	}
	// See checkedReply.recentIDs for why ids need only a recent check. An error may be fatal to its client.
	result := &ForwardResult{Issued: make([]IssuedIDs, len(clients))}
	check := recentCheck
	for i, r := range requests {
		result.Issued[i] = b.issueIDs(r, clients[i].IDCount)
		if result.Issued[i].Code != codeNone {
			check = freshCheck
		}
	}
	if b.home.satisfies(check) {
		return result, nil
	}
	if confirmed := confirmAll(ctx, []*openHome{b.home}); !confirmed {
		return nil, errors.New("failed to confirm that this broker is still the controller")
	}
	return result, nil
}

func (b *Broker) decodeIDBatch(clients []*Forwarded) (requests []*wire.Request, err error) {
	ids := 0
	for _, f := range clients {
		if f == nil || kmsg.Key(f.Key) != kmsg.InitProducerID || f.IDCount < 1 || f.IDCount > idBatchIDsMax-ids {
			return nil, fmt.Errorf("a batch must consist of at most %d requests for producer ids", idBatchIDsMax)
		}
		r, err := b.decodeForwarded(f)
		if err != nil {
			return nil, err
		}
		requests = append(requests, r)
		ids += f.IDCount
	}
	return requests, nil
}

// issueIDs issues count ids to the client of r, or fewer after an error.
func (b *Broker) issueIDs(r *wire.Request, count int) IssuedIDs {
	if !b.mayGetProducerID(r) {
		return IssuedIDs{Code: codeClusterAuth}
	}
	source := sourceOf(r)
	ids := make([]int64, 0, count)
	for range count {
		id, err := b.home.IDs.Next()
		if err != nil {
			return IssuedIDs{IDs: ids, Code: b.code("issue a producer id", err)}
		}
		b.issued(b.home, source, nil, &kmsg.InitProducerIDResponse{ProducerID: id}, r.Received)
		ids = append(ids, id)
	}
	return IssuedIDs{IDs: ids}
}
