package survey

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Quotas returns all quotas of the source. Each entry has one value, so that a rejected key does not affect the others.
func (s *Source) Quotas(ctx context.Context) (out []kmsg.AlterClientQuotasRequestEntry, err error) {
	all, err := s.query.AllQuotas(ctx)
	if err != nil {
		return nil, err
	}
	for _, q := range all {
		var entity []kmsg.AlterClientQuotasRequestEntryEntity
		for _, e := range q.Entity {
			entity = append(entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: e.Type, Name: e.Name})
		}
		for _, v := range q.Values {
			out = append(out, kmsg.AlterClientQuotasRequestEntry{
				Entity: entity,
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: v.Key, Value: v.Value}},
			})
		}
	}
	return out, nil
}
