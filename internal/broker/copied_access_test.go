package broker

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/acl"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

func TestAddCopiedACLs(t *testing.T) {
	s, r := newStackWithACLs(t), rule(ofTopic, "mail", "User:a", opRead)
	err := s.b.AddCopiedACLs([]acl.Rule{r})
	if _, stored := s.catalog.Entries(catalog.TableACLs)[r.Key()]; err != nil || !stored || !s.b.o.Rules.Has(r) {
		t.Errorf("stored: %v, in effect: %v, error: %v", stored, s.b.o.Rules.Has(r), err)
	}
}

func TestAddCopiedQuotas(t *testing.T) {
	s := newStack(t)
	setQuota(t, s, new("a"), quota.ProducerBytes, 7)
	var entries []kmsg.AlterClientQuotasRequestEntry
	for _, key := range []string{quota.ProducerBytes, "vendor_rate", quota.ConsumerBytes, quota.RequestTime} {
		entries = append(entries, kmsg.AlterClientQuotasRequestEntry{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: quota.User, Name: new("a")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: 9}},
		})
	}
	want := quota.Limits{quota.ProducerBytes: 7}
	for _, dryRun := range []bool{true, false, false} {
		reasons, err := s.b.AddCopiedQuotas(entries, dryRun)
		if err != nil || !slices.Equal(reasons, []string{"this cluster keeps its value of 7", "Invalid configuration key vendor_rate", "", ""}) {
			t.Errorf("dry run %v: %q, %v", dryRun, reasons, err)
		}
		if !dryRun {
			want[quota.ConsumerBytes], want[quota.RequestTime] = 9, 9
		}
		if got := s.b.o.Quotas.Entities()[entityOfEntry(&entries[0])]; !maps.Equal(got, want) {
			t.Errorf("dry run %v: the quotas are %v, want %v", dryRun, got, want)
		}
	}
}
