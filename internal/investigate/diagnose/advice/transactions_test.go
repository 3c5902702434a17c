package advice

import (
	"strings"
	"testing"

	"ottla/internal/investigate/evidence"
)

func TestStepWarnsOfListsThatTheScanAvoided(t *testing.T) {
	for _, tc := range []struct {
		vendor        evidence.Vendor
		sets          evidence.State
		heap, avoided bool
	}{
		{evidence.VendorKafka, evidence.Seen, true, false},
		{evidence.VendorKafka, evidence.Partly, true, true},
		{evidence.VendorKafka, evidence.Failed, true, true},
		{evidence.VendorOttla, evidence.Partly, false, false},
	} {
		risk := endTransactions(&evidence.Scan{
			Cluster:      evidence.Cluster{Vendor: tc.vendor},
			Sources:      []evidence.Source{{Name: evidence.SourceSets, State: tc.sets}},
			Transactions: &evidence.TransactionsSeen{Open: []evidence.OpenTransaction{{ID: "a", Seconds: 3600}}},
		})[0].Risk
		if strings.Contains(risk, "takes heap") != tc.heap || strings.Contains(risk, "Skip that") != tc.avoided {
			t.Errorf("%+v: %s", tc, risk)
		}
	}
}
