package clientlog

import (
	"fmt"
	"testing"
)

// The producer ids of clients that do not fit must still be counted, also after an eviction.
func TestOmittedClientsAreSummed(t *testing.T) {
	const limit = 100
	for _, pods := range []int{limit, limit + 1, 2 * ClientsMax} {
		tally := NewTally()
		for i := range pods {
			c := Client{ClientID: fmt.Sprint("producer-", i), Address: fmt.Sprintf("10.2.%d.%d", i>>8, i&255)}
			tally.Add(Request{Client: c, Init: true})
			tally.Add(Request{Client: c, Topic: "webhooks"})
		}
		got, left := tally.Attributions(limit)
		var inits, omitted int64
		for _, a := range got {
			inits += a.Inits
			omitted += a.Omitted
			if a.ClientsLeftOut != (pods > limit) {
				t.Fatalf("%d pods: ClientsLeftOut is %t", pods, a.ClientsLeftOut)
			}
			if a.Omitted > 0 && (a.Address != "" || a.Topic != "webhooks" || a.ClientID != "producer-*") {
				t.Errorf("%d pods: the sum is %+v", pods, a)
			}
		}
		if len(got) != limit || inits != int64(pods) || omitted != left {
			t.Errorf("%d pods: %d elements with %d ids; %d clients summed, %d left", pods, len(got), inits, omitted, left)
		}
	}
}
