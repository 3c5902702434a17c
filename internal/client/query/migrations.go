package query

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
)

// copiesTimeout limits the wait for the state of copies, which needs the controller.
const copiesTimeout = 3 * time.Second

// Copies returns the state of the topics that are, or were, copied from another cluster, and of the standbys,
// without contacting that cluster. It returns nothing if the broker is not Ottla, or the user may not see copies.
func (c *Client) Copies(ctx context.Context) ([]migrate.Topic, []migrate.Standby, error) {
	// The status request is a tagged field of IncrementalAlterConfigs, so other brokers would take it for an attempt to
	// change their configuration. Only Ottla tracks the sources of producers, which identifies it.
	isOttla := c.KnowsSources(ctx)
	if !isOttla {
		return nil, nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, copiesTimeout)
	defer cancel()
	cluster, err := c.describeCluster(ctx)
	if err != nil {
		return nil, nil, err
	}
	// The status needs the permission Describe on the cluster. Skip a request that is certain to be denied. If the
	// permissions are unknown, leave the decision to the broker.
	permissionsKnown := cluster.ErrorCode == 0
	mayDescribe := cluster.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) != 0
	if permissionsKnown && !mayDescribe {
		return nil, nil, nil
	}
	return c.CopyStatus(ctx)
}

// CopyStatus is like Copies, but does not check first that the broker is Ottla and that the user has permission. It
// sets no time limit.
func (c *Client) CopyStatus(ctx context.Context) ([]migrate.Topic, []migrate.Standby, error) {
	r, err := migrate.Do(ctx, c.raw, migrate.Request{Operation: migrate.Status, Local: true}, nil)
	switch {
	case errors.Is(err, migrate.ErrUnsupported):
		return nil, nil, nil
	case err != nil:
		return nil, nil, err
	case r.Error != "":
		return nil, nil, errors.New(r.Error)
	}
	return r.Topics, r.Standbys, nil
}

// RunNumber is like migrate.Run, but does not send that request to other brokers than Ottla's; see Copies.
func (c *Client) RunNumber(ctx context.Context) (int32, error) {
	isOttla, err := c.probeSources(ctx)
	if !isOttla {
		return 0, err
	}
	return migrate.Run(ctx, c.raw)
}
