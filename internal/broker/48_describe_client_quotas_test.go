package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/security/quota"
)

// A quota must be found by the address that set it. Java spells out the zeros of an IPv6 address, and Go does not.
func TestQuotaIsFoundByAnySpellingOfItsAddress(t *testing.T) {
	set := "fd00:0:0:0:0:0:0:1"
	entity := entityOfEntry(&kmsg.AlterClientQuotasRequestEntry{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: quota.IP, Name: &set}},
	})
	for address, want := range map[string]bool{set: true, "fd00::1": true, "fd00::2": false} {
		req := &kmsg.DescribeClientQuotasRequest{Components: []kmsg.DescribeClientQuotasRequestComponent{{
			EntityType: quota.IP,
			MatchType:  kmsg.QuotasMatchTypeExact,
			Match:      &address,
		}}}
		if got := quotaMatches(req, &entity); got != want {
			t.Errorf("%s: got %t, want %t", address, got, want)
		}
	}
}
