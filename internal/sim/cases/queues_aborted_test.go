package cases

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
)

// TestAbortHidesOnlyItsOwnJobs has one fetch read an aborted transaction and the committed ones around it, all of one
// producer.
func TestAbortHidesOnlyItsOwnJobs(t *testing.T) {
	for _, version := range []int{1, 2} {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			withSingleQueue(t, 0, nil, func(q *ledger.QueueClient) {
				readCommitted := func() error {
					return q.Configure(kmsg.ConfigResourceTypeGroupConfig, q.Group, "share.isolation.level",
						"read_committed")
				}
				k := q.L.Transactional("producer", version)
				defer k.Close()
				q.Run(q.FromEarliest, readCommitted, k.Init)
				for _, fate := range []ledger.TxnFate{ledger.FateCommitted, ledger.FateAborted, ledger.FateCommitted} {
					q.Run(func() error { return k.Write(ledger.Place{Topic: q.Topic}, 2) },
						func() error { return k.End(fate) })
				}
				q.Run(func() error { return q.L.AuditAtRest(k, q.Topic) }, q.Join, q.Drain)
			})
		})
	}
}
