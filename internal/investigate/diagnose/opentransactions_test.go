package diagnose

import (
	"slices"
	"strings"
	"testing"

	"ottla/internal/investigate/evidence"
)

func TestTransactionsThatStayOpen(t *testing.T) {
	for name, c := range map[string]struct {
		open []evidence.OpenTransaction
		want Status // empty if no finding is expected
		why  string
	}{
		"none":      {nil, "", ""},
		"short":     {[]evidence.OpenTransaction{{ID: "a", Seconds: 100, TimeoutMillis: 900_000}}, "", ""},
		"armed":     {[]evidence.OpenTransaction{{ID: "a", Seconds: 360, TimeoutMillis: 900_000, Topics: []string{"tx"}}}, Half, "The transaction of a has been open for 6 minutes on tx"},
		"found":     {[]evidence.OpenTransaction{{ID: "b", Seconds: 400, TimeoutMillis: 900_000}, {ID: "a", Seconds: 1200, TimeoutMillis: 3_600_000}}, Found, "The oldest is that of a, open for 20 minutes"},
		"overdue":   {[]evidence.OpenTransaction{{ID: "a", Seconds: 130, TimeoutMillis: 60_000}}, Found, "open for 2.2 minutes"},
		"many used": {[]evidence.OpenTransaction{{ID: "a", Seconds: 360, Topics: []string{"a", "b", "c", "d"}}}, Half, "a, b, c and 1 more"},
	} {
		v := Diagnose(&evidence.Scan{Bootstrap: []string{"h:1"}, Transactions: &evidence.TransactionsSeen{Open: c.open}})
		at := slices.IndexFunc(v.Others, func(o Other) bool { return o.Name == "transactions that stay open" })
		remedy := slices.ContainsFunc(v.Remedies, func(r Remedy) bool { return strings.Contains(r.Command, "ottla txn hanging -b h:1") })
		if at < 0 {
			if c.want != "" || remedy {
				t.Errorf("%s: no finding; %+v", name, v.Remedies)
			}
			continue
		}
		if o := v.Others[at]; o.Status != c.want || !strings.Contains(o.Why, c.why) || !remedy {
			t.Errorf("%s: %+v, %+v", name, o, v.Remedies)
		}
	}
}
