package node

import (
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
)

func TestTransactionOfRunningCopyIsNotStuck(t *testing.T) {
	noError := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n := start(t, disk.NewMem())
	var c *catalog.Catalog
	for h := range n.homes.all {
		c = h.catalog
	}
	topics := []catalog.ImportedTopic{{Name: "i", Partitions: 1, Import: catalog.Import{EpochBase: 1, ReadOnly: true}}}
	noError(c.BeginImport(topics, catalog.Entry{Key: "source", Removed: true}))
	topic, _ := c.Topic("i")
	header := batch.Header{Attributes: batch.AttributeTransactional, ProducerID: 7, RecordCount: 1}
	raw, err := batch.Build(nil, header, batch.CodecNone, []batch.Record{{}})
	noError(err)
	b, err := batch.Parse(raw)
	noError(err)
	ticket, err := topic.Partitions[0].Import(t.Context(), []batch.Batch{b}, 1)
	noError(err)
	ticket.Hurry()
	<-ticket.Done()

	const lag = "ottla_transaction_stable_lag_max_offsets"
	if got := series(t, n, lag) + series(t, n, "ottla_transaction_stable_stuck_seconds"); got != 0 {
		t.Errorf("during the copy, the gauges add up to %v", got)
	}
	noError(c.SetImports(map[[16]byte]catalog.Import{topic.ID: {EpochBase: 1}}))
	if got := series(t, n, lag); got != 1 {
		t.Errorf("after the copy, %v offsets wait", got)
	}
}
