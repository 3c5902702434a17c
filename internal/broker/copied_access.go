package broker

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
	"ottla/internal/security/quota"
)

// AddCopiedACLs durably adds valid rules from the source of a copy, in order. The broker must have the original catalog
// and an authorizer.
func (b *Broker) AddCopiedACLs(rules []acl.Rule) error {
	b.rules.Lock()
	defer b.rules.Unlock()
	for step := range slices.Chunk(rules, ruleChangesMax) {
		if err := b.storeRules(step, nil); err != nil {
			return err
		}
		b.log.Info("ACLs copied from the source", "count", len(step), "first", step[0].String())
	}
	return nil
}

// AddCopiedQuotas durably sets quotas from the source of a copy, unless they are set. Each entry has one operation. It
// returns for each entry the reason why it is rejected or conflicts, or "". The broker must have the original catalog.
func (b *Broker) AddCopiedQuotas(entries []kmsg.AlterClientQuotasRequestEntry, dryRun bool) (reasons []string, err error) {
	b.quotaChange.Lock()
	defer b.quotaChange.Unlock()
	reasons = make([]string, len(entries))
	changed := map[quota.Entity]quota.Limits{}
	for i := range entries {
		e := &entries[i]
		if _, reasons[i] = quotaRefusal(e); reasons[i] != "" {
			continue
		}
		if value, set := b.o.Quotas.Entities()[entityOfEntry(e)][e.Ops[0].Key]; !set {
			b.stageQuota(changed, e)
		} else if value != e.Ops[0].Value {
			reasons[i] = "this cluster keeps its value of " + strconv.FormatFloat(value, 'f', -1, 64)
		}
	}
	if dryRun || len(changed) == 0 {
		return reasons, nil
	}
	if err := b.storeQuotas(changed); err != nil {
		return nil, err
	}
	b.log.Info("quotas copied from the source", "count", len(changed))
	return reasons, nil
}
