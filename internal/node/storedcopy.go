package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/peers"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/storage/catalog"
)

// A home other than that of volume 0 depends on the controller for its catalog and for producer ids. Only the
// controller issues ids, so they ascend in the whole cluster. That spares each new producer a read from disk.

// raiseInterval is how often a home reports the highest producer id in use, so that the controller skips ids that
// clients have brought from elsewhere.
const raiseInterval = time.Second

// idsRequest has one of its three parts set. Each is harmless if it arrives late or twice.
type idsRequest struct {
	Issue  bool      `json:"issue,omitempty"`
	Raise  int64     `json:"raise,omitempty"`
	Recent *recentID `json:"recent,omitempty"`
}

// recentID holds the arguments of pidstore.Store.RecentlyIssued.
type recentID struct {
	ID         int64 `json:"id"`
	CreatedPID int64 `json:"created_pid"`
}

type idsResponse struct {
	ID     int64 `json:"id,omitempty"`
	Recent bool  `json:"recent,omitempty"`
}

var idsCall = peers.Call[idsRequest, idsResponse]{
	Name:             "ids",
	RequestBytesMax:  1 << 10,
	ResponseBytesMax: 1 << 10,
	Timeout:          2 * time.Second,
}

// serveIDs handles idsCall.
func (c *clusterFront) serveIDs(ctx context.Context, r *idsRequest) (*idsResponse, error) {
	var resp idsResponse
	return &resp, c.withHome(ctx, 0, func(ctx context.Context, h *home) (err error) {
		switch {
		case r.Issue: // A former controller has only ids that it has reserved, so they are still unique.
			if resp.ID, err = h.ids.Next(); err == nil {
				h.sources.Reserve(resp.ID)
			}
		case r.Recent != nil:
			resp.Recent = h.producers.RecentlyIssued(r.Recent.ID, r.Recent.CreatedPID)
			if !resp.Recent {
				err = h.volume.CheckOwnership(ctx) // a later controller may have issued the id
			}
		default: // Raise is set.
			err = h.ids.Raise(r.Raise)
		}
		return err
	})
}

// remoteIssuer implements pidstore.Issuer.
type remoteIssuer struct {
	home  *home
	first int64
}

func newRemoteIssuer(h *home) (*remoteIssuer, error) {
	marks := h.catalog.IssueMarks()
	if len(marks) == 0 {
		return nil, fmt.Errorf("%w: the catalog of volume %d has no producer ids", catalog.ErrCorrupt, h.share.Number)
	}
	return &remoteIssuer{home: h, first: marks[0].PID}, nil
}

func (r *remoteIssuer) First() int64 { return r.first }

func (r *remoteIssuer) Limit() int64 { return r.home.catalog.ProducerIDEnd() }

func (r *remoteIssuer) RecentlyIssued(ctx context.Context, pid, createdPID int64) (bool, error) {
	resp, err := idsClient{r.home}.call(ctx, &idsRequest{Recent: &recentID{ID: pid, CreatedPID: createdPID}})
	return err == nil && resp.Recent, err
}

// idsClient reaches the controller's producer ids from a home of another volume.
type idsClient struct{ home *home }

func (c idsClient) call(ctx context.Context, r *idsRequest) (*idsResponse, error) {
	cluster := c.home.front.cluster
	address, err := cluster.OwnerOf(0)
	if err != nil {
		return nil, err
	}
	return idsCall.Do(ctx, cluster, address, r)
}

// newProducerID returns an id for a transactional producer. It implements txn.NewID.
func (h *home) newProducerID() (int64, error) {
	if h.ids != nil {
		return h.ids.Next()
	}
	resp, err := idsClient{h}.call(h.listed, &idsRequest{Issue: true})
	if err != nil {
		return -1, kerr.CoordinatorLoadInProgress // as in Kafka, while a broker waits for a block of ids
	}
	return resp.ID, nil
}

// raiseLoop reports the home's highest producer id to the controller whenever it has grown. After a failure, the next
// interval reports it again.
func (c idsClient) raiseLoop(ctx context.Context) {
	var reported int64
	timing.Every(ctx, raiseInterval, func(time.Time) {
		if highest := c.home.producers.HighestID(); highest > reported {
			if _, err := c.call(ctx, &idsRequest{Raise: highest}); err == nil {
				reported = highest
			}
		}
	})
}

// followLoop stores the changes of the front's catalog in the home's.
func (h *home) followLoop(ctx context.Context) {
	from := h.front.catalog
	for {
		changed := from.Changed() // before Since, so that no change is missed
		hadGroups := h.partitionsOf(coordinator.Topic) > 0
		update, err := from.Since(h.catalog.Revision())
		if err == nil {
			err = h.catalog.Apply(update)
		}
		if errors.Is(err, catalog.ErrCorrupt) {
			err = fmt.Errorf("the volumes' catalogs differ, as after a loss of commits; %s: %w", RepairAdvice, err)
		}
		if err != nil {
			h.goOffline(err)
			return
		}
		// The controller has created the topic of offsets, so this home's coordinator has yet to learn of it.
		if !hadGroups && h.partitionsOf(coordinator.Topic) > 0 {
			h.background.Go(h.groups.TopicCreated)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// catalogWaitMax is how long a call waits for a home's catalog to catch up.
const catalogWaitMax = 5 * time.Second

// awaitCatalog waits until the home's catalog satisfies done.
func (h *home) awaitCatalog(ctx context.Context, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, catalogWaitMax)
	defer cancel()
	for changed := h.catalog.Changed(); !done(); changed = h.catalog.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("the catalog of volume %d has not caught up: %w", h.share.Number, context.Cause(ctx))
		}
	}
	return nil
}

func (h *home) awaitRevision(ctx context.Context, revision uint64) error {
	return h.awaitCatalog(ctx, func() bool { return h.catalog.Revision() >= revision })
}
