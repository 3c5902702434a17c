package survey

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
)

// copyQuotas offers all quotas to the target, because they belong to clients and not to topics.
func (c *accessCopy) copyQuotas(ctx context.Context) error {
	quotas, err := c.quotas(ctx)
	if err != nil || len(quotas) == 0 {
		return err
	}
	if c.to.AddQuotas == nil {
		c.skipped.add(kindQuota, everything, "this cluster has no quotas")
		return nil
	}
	names := slices.Sorted(maps.Keys(quotas))
	entries := make([]kmsg.AlterClientQuotasRequestEntry, len(names))
	for i, name := range names {
		entries[i] = quotas[name]
	}
	reasons, err := c.to.AddQuotas(entries, c.dryRun)
	if err != nil {
		return err
	}
	for i, name := range names {
		if reasons[i] == "" {
			c.copied.add(kindQuota, name, "")
		} else {
			c.skipped.add(kindQuota, name, reasons[i])
		}
	}
	return nil
}

// quotas returns one entry for each value, by its description, so that a rejected key does not affect the others.
func (s *Source) quotas(ctx context.Context) (map[string]kmsg.AlterClientQuotasRequestEntry, error) {
	all, err := kadm.NewClient(s.client).DescribeClientQuotas(ctx, false, nil)
	out := map[string]kmsg.AlterClientQuotasRequestEntry{}
	for _, q := range all {
		var entity []kmsg.AlterClientQuotasRequestEntryEntity
		var parts []string
		for _, e := range q.Entity {
			entity = append(entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: e.Type, Name: e.Name})
			if e.Name == nil {
				parts = append(parts, "default "+e.Type)
			} else {
				parts = append(parts, e.Type+" "+phrase.ShellWord(*e.Name))
			}
		}
		for _, v := range q.Values {
			name := strings.Join(sorted(parts), ", ") + ": " + v.Key + "=" + strconv.FormatFloat(v.Value, 'f', -1, 64)
			out[name] = kmsg.AlterClientQuotasRequestEntry{Entity: entity, Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: v.Key, Value: v.Value}}}
		}
	}
	return out, err
}
