package access

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/quota"
)

func TestPlanQuotas(t *testing.T) {
	for name, c := range map[string]struct {
		there, here    float64
		origin         Origin
		in             Quotas
		isDefault      bool
		change, reason string
	}{
		"new":              {there: 1, change: "1 true 1"},
		"equal":            {there: 1, here: 1, origin: "1"},
		"found":            {there: 1, here: 1, change: "found false 0"},
		"conflict":         {there: 1, here: 2, change: "found false 0", reason: "keeps its value of 2"},
		"changed there":    {there: 2, here: 1, origin: "1", change: "2 true 2"},
		"removed there":    {here: 1, origin: "1", change: " true 0"},
		"source in doubt":  {here: 1, origin: "1", in: Quotas{Doubt: "lost"}, reason: "lost"},
		"changed here":     {there: 1, here: 2, origin: "1", reason: "keeps its value of 2"},
		"removed here":     {there: 1, origin: "1", reason: "not restored"},
		"removed on both":  {origin: "1"},
		"own is kept":      {here: 1, origin: Found, reason: "only on this"},
		"after a cut-over": {here: 1, origin: "1", in: Quotas{Moved: true}, reason: "only on this"},
		"older copy":       {there: 1, in: Quotas{Untracked: true}, change: "doubted false 0", reason: "earlier version"},
		"default":          {there: 1, isDefault: true, change: "1 true 1"},
		"default in use":   {there: 1, isDefault: true, in: Quotas{InUse: true}, reason: "other topics"},
		"rejected":         {there: -1, reason: "invalid"},
	} {
		q, in := Quota{quota.Entity{User: quota.Name{Text: "a"}}, quota.ProducerBytes}, c.in
		if c.isDefault {
			q.Entity.User = quota.Name{Default: true}
		}
		in.Here, in.Ledger = map[quota.Entity]quota.Limits{q.Entity: {q.Key: c.here}}, map[Quota]Origin{q: c.origin}
		if c.there != 0 {
			in.Source = []kmsg.AlterClientQuotasRequestEntry{{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.Key, Value: c.there}}}}
		}
		in.Check = func(*kmsg.AlterClientQuotasRequestEntry) (quota.Entity, string) {
			return q.Entity, map[bool]string{true: "invalid"}[c.there < 0]
		}
		p, got := in.Plan(), ""
		for _, change := range p.Changes {
			got += fmt.Sprintf("%s %v %v", change.Origin, change.Set, change.Value)
		}
		if got != c.change || (len(p.Differences) == 0) != (c.reason == "") || !strings.Contains(fmt.Sprint(p.Differences), c.reason) {
			t.Errorf("%s: the change is %q, with the differences %v", name, got, p.Differences)
		}
	}
}

// A quota that was removed here follows the source again only if that has repeated a withheld removal.
func TestRepeatedRemoval(t *testing.T) {
	q := Quota{quota.Entity{User: quota.Name{Text: "a"}}, quota.ProducerBytes}
	for sides, returns := range map[string]bool{ // The sides that have the quota in each round.
		"here none there":  true,
		"here there":       true,
		"there none there": false,
		"here both there":  false,
	} {
		table := map[string]string{`"id" quota producer_byte_rate {"user":"a"}`: "1"}
		var p QuotaPlan
		for side := range strings.FieldsSeq(sides) {
			in := Quotas{Doubt: "lost"}
			in.Check = func(*kmsg.AlterClientQuotasRequestEntry) (quota.Entity, string) { return q.Entity, "" }
			if side == "here" || side == "both" {
				in.Here = map[quota.Entity]quota.Limits{q.Entity: {q.Key: 1}}
			}
			if side == "there" || side == "both" {
				in.Source = []kmsg.AlterClientQuotasRequestEntry{{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.Key, Value: 1}}}}
			}
			l, err := ReadLedger("id", table)
			if err != nil {
				t.Fatal(err)
			}
			var edits Edits
			p, edits = l.PlanQuotas(in)
			maps.Copy(table, edits)
			maps.DeleteFunc(table, func(_, value string) bool { return value == "" })
		}
		if (len(p.Changes) == 1) != returns || strings.Contains(fmt.Sprint(table), kindSpared) {
			t.Errorf("%s: the changes are %v, and the ledger is %v", sides, p.Changes, table)
		}
	}
}

func TestReadLedger(t *testing.T) {
	r, q := rule("allow a read topic m+"), Quota{quota.Entity{User: quota.Name{Text: "a b"}}, quota.ProducerBytes}
	table := map[string]string{
		`"id" acl 2 4 3 3 "m" "User:a" "*"`: "copied", `"id" quota producer_byte_rate {"user":"a b"}`: "7",
		`"id" future x`: "", `"id 2" acl damaged`: "",
	}
	l, err := ReadLedger("id", table)
	if err != nil || len(l.Rules)+len(l.Quotas) != 2 || l.Rules[r] != Copied || l.Quotas[q] != "7" || table[l.RuleKey(r)]+table[l.QuotaKey(q)] != "copied7" {
		t.Errorf("got %v, %v", l, err)
	}
	if _, err := ReadLedger("id 2", table); err == nil {
		t.Error("a corrupt entry was ignored")
	}
}
