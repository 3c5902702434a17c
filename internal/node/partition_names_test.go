package node

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/disk"
)

// TestLostProducersNameThePartition checks that the log line about lost producer state includes the partition's name,
// although pidstore does not track topics.
func TestLostProducersNameThePartition(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem)
	createTopic(t, n, "my-events", 1)
	produce(t, n, "my-events", "a")
	var before kadm.Offsets
	before.Add(kadm.Offset{Topic: "my-events", Partition: 0, At: 1})
	if deleted, err := kadm.NewClient(client(t, n)).DeleteRecords(t.Context(), before); err != nil || deleted.Error() != nil {
		t.Fatal(err, deleted.Error())
	}
	stop(t, n)
	if err := mem.RemoveAll(filepath.Join("data", producersDir)); err != nil {
		t.Fatal(err)
	}
	var logged bytes.Buffer
	n, err := Start(t.Context(), Options{Config: testConfig(t), FS: mem, Logger: slog.New(slog.NewTextHandler(&logged, nil))})
	if err != nil {
		t.Fatal(err)
	}
	produce(t, n, "my-events", "b")
	stop(t, n)
	if got := logged.String(); !strings.Contains(got, "partition=my-events-0 from=0 to=1") {
		t.Errorf("the log does not name the partition:\n%s", got)
	}
}
