package broker

import (
	"maps"
	"strings"
	"testing"

	"ottla/internal/security/acl"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

func TestCopiedACLIsStoredWithItsLedgerEntry(t *testing.T) {
	s, rules := newStackWithACLs(t), []acl.Rule{rule(ofTopic, "mail", "User:a", opRead)}
	check := func(err error, fails, want bool) {
		t.Helper()
		_, stored := s.catalog.Entries(catalog.TableACLs)[rules[0].Key()]
		listed := len(s.catalog.Entries(catalog.TableCopiedAccess)) > 0
		if (err != nil) != fails || stored != want || listed != want || s.b.o.Rules.Has(rules[0]) != want {
			t.Errorf("stored: %v, in the ledger: %v, in effect: %v, error: %v", stored, listed, s.b.o.Rules.Has(rules[0]), err)
		}
	}
	check(s.b.StoreCopiedACLs(rules, nil, []catalog.Entry{{Key: strings.Repeat("k", 1<<17)}}), true, false)
	check(s.b.StoreCopiedACLs(rules, nil, []catalog.Entry{{Key: "k"}}), false, true)
	check(s.b.StoreCopiedACLs(nil, rules, []catalog.Entry{{Key: "k", Removed: true}}), false, false)
}

func TestStoreCopiedQuotas(t *testing.T) {
	s, a := newStack(t), quota.Entity{User: quota.Name{Text: "a"}}
	setQuota(t, s, new("a"), quota.ProducerBytes, 7)
	setQuota(t, s, new("a"), quota.RequestTime, 8)
	err := s.b.StoreCopiedQuotas(map[quota.Entity]quota.Limits{a: {quota.RequestTime: 0, quota.ConsumerBytes: 9}}, []catalog.Entry{{Key: "k"}})
	if got := s.b.o.Quotas.Entities()[a]; err != nil || !maps.Equal(got, quota.Limits{quota.ProducerBytes: 7, quota.ConsumerBytes: 9}) {
		t.Errorf("the quotas are %v: %v", got, err)
	}
	if err := s.b.StoreCopiedQuotas(nil, []catalog.Entry{{Key: "l"}}); err != nil || len(s.catalog.Entries(catalog.TableCopiedAccess)) != 2 {
		t.Errorf("the ledger is %v: %v", s.catalog.Entries(catalog.TableCopiedAccess), err)
	}
}
