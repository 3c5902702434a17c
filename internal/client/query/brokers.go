package query

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Disk is a data directory of a broker. Its sizes are Unknown before Apache Kafka 3.3.
type Disk struct {
	Broker      int32
	Dir         string
	Total, Free int64
	Err         error
}

// LacksLeader reports whether the directory was not described because some partitions of the cluster have no leader.
func (d *Disk) LacksLeader() bool { return errors.Is(d.Err, kerr.LeaderNotAvailable) }

// Disks returns the data directories of all brokers. It needs DESCRIBE on the cluster.
func (c *Client) Disks(ctx context.Context, cluster *Cluster) (out []Disk, err error) {
	for _, b := range cluster.Brokers {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // null would list all partitions
		resp, err := req.RequestWith(ctx, c.raw.Broker(int(b.NodeID)))
		if err != nil {
			out = append(out, Disk{Broker: b.NodeID, Total: Unknown, Free: Unknown, Err: err})
			continue
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, err
		}
		for _, d := range resp.Dirs {
			out = append(out, Disk{b.NodeID, d.Dir, d.TotalBytes, d.UsableBytes, kerr.ErrorForCode(d.ErrorCode)})
		}
	}
	return out, nil
}

// Quota is one client quota.
type Quota struct {
	Entity, Key string
	Value       float64
}

// AllQuotas returns the quotas of all entities, in the broker's order. It needs DESCRIBE_CONFIGS on the cluster.
func (c *Client) AllQuotas(ctx context.Context) (kadm.DescribedClientQuotas, error) {
	return c.admin.DescribeClientQuotas(ctx, false, nil)
}

// Quotas is like AllQuotas, but returns an element for each value, sorted by entity.
func (c *Client) Quotas(ctx context.Context) (out []Quota, err error) {
	all, err := c.AllQuotas(ctx)
	for _, q := range all {
		var parts []string
		for _, e := range q.Entity {
			if e.Name == nil {
				parts = append(parts, "default "+e.Type)
			} else {
				parts = append(parts, e.Type+" "+*e.Name)
			}
		}
		for _, v := range q.Values {
			out = append(out, Quota{strings.Join(parts, ", "), v.Key, v.Value})
		}
	}
	slices.SortFunc(out, func(a, b Quota) int {
		return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Key, b.Key))
	})
	return out, err
}

// Written returns the sum of the end offsets of all partitions in the cluster, or Unknown if any is unavailable.
func (c *Client) Written(ctx context.Context, cluster *Cluster) (total int64, err error) {
	rest, err := c.survey(ctx, cluster.Topics)
	if err != nil {
		return Unknown, err
	}
	for _, t := range cluster.Topics {
		total = add(total, t.sum(func(p *Partition) int64 { return max(p.End, 0) }))
	}
	ends, errs, err := c.offsets(ctx, rest, atEnd, readUncommitted)
	if err != nil || len(errs) > 0 {
		return Unknown, err
	}
	for _, end := range ends {
		total = add(total, max(end, 0))
	}
	return total, nil
}

// Hanging returns the open transactions that no coordinator will complete. It may return partial results along with an
// error.
func (c *Client) Hanging(ctx context.Context, cluster *Cluster) ([]OpenTransaction, error) {
	rest, skipped := c.survey(ctx, cluster.Topics)
	blocked := map[TopicPartition]int64{}
	for _, t := range cluster.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.blocked > 0 {
				blocked[TopicPartition{t.Name, p.Index}] = p.blocked
			}
		}
	}
	// If not all fit, prefer those where the most records wait, because records pile up after a hanging transaction.
	suspects := slices.SortedFunc(maps.Keys(blocked), func(a, b TopicPartition) int {
		return cmp.Compare(blocked[b], blocked[a])
	})
	if exceeds(len(suspects), c.limits.Partitions) {
		suspects = suspects[:c.limits.Partitions]
		skipped = cmp.Or(skipped, ErrNotChecked)
	}
	open, errs, err := c.OpenTransactions(ctx, append(rest, suspects...), 0)
	hanging := slices.DeleteFunc(open, func(t OpenTransaction) bool { return !t.Hanging })
	return hanging, cmp.Or(err, cmp.Or(errs...), skipped)
}
