package node

import (
	"log/slog"
	"strings"
	"testing"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

func TestLongerDefaultLogsPins(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem)
	createTopic(t, n, "ledger", 1)
	createTopic(t, n, "scratch", 1)
	protect := catalog.ResourceChange{
		Type:    catalog.ResourceTopic,
		Name:    "ledger",
		Changes: []catalog.ConfigChange{{Name: catalog.ProtectedKey, Value: new("true")}},
	}
	if err := n.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{protect}, false)[0]; err != nil {
		t.Fatal(err)
	}
	stop(t, n)

	const rest = ` topics=1 examples=ledger to_follow="ottla topic alter --unset retention.ms TOPIC"`
	log := new(output)
	c := testConfig(t, "log.retention.hours=720")
	n, err := Start(t.Context(), Options{Config: c, FS: mem, Logger: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, n)
	if !strings.Contains(log.String(), "from=604800000 to=2592000000"+rest) {
		t.Fatalf("the startup names no pin:\n%s", log)
	}
	watch := defaultsWatch{defaults: defaultsOf(n.home)}
	watch.check(t.Context())
	setRetention(t, n, "", catalog.ConfigChange{Value: new(yearMillis)})
	watch.check(t.Context())
	if !strings.Contains(log.String(), "from=2592000000 to="+yearMillis+rest) {
		t.Errorf("the check names no pin:\n%s", log)
	}
}
