package node

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
)

// unlistable is an object store that fails to list "base/" while denied is set. This makes the garbage collection of
// unneeded objects fail.
type unlistable struct {
	objects.Store
	denied atomic.Bool
}

func (s *unlistable) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if prefix == "base/" && s.denied.Load() {
		return nil, errors.New("access denied")
	}
	return s.Store.List(ctx, prefix, after, limit)
}

// TestVolumeGauges checks that the metric for the object store's size is absent, rather than 0, until a garbage
// collection of that store succeeds.
func TestVolumeGauges(t *testing.T) {
	store := &unlistable{Store: objects.NewMem()}
	store.denied.Store(true)
	v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "data", Interval: -1, Keep: -1, CheckpointBytes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close(context.Background())
	n, err := Start(t.Context(), Options{
		Config: testConfig(t, "store=store", "store.delete.delay.ms=90000"),
		Shared: &membership.Shared{Volume: v, View: &member.View{}, Requests: metrics.NewStore()},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, n)
	has := func(page, line string) bool { return regexp.MustCompile(`(?m)^ottla_store_` + line).MatchString(page) }
	_, page := get(t, n, "/metrics")
	for line, want := range map[string]bool{
		"size_bytes": false, "last_sweep_timestamp_seconds 0$": true, "needed_bytes [1-9]": true, "local_bytes [1-9]": true, "delete_delay_seconds 90$": true,
	} {
		if has(page, line) != want {
			t.Errorf("before a sweep, the page has %q: %v", line, !want)
		}
	}
	store.denied.Store(false)
	for deadline := time.Now().Add(time.Minute); !has(page, "size_bytes [1-9]") || !has(page, "last_sweep_timestamp_seconds [1-9]"); {
		if time.Now().After(deadline) {
			t.Fatal("no sweep is reported")
		}
		// Each write triggers a checkpoint and a garbage collection.
		if err := disk.WriteFileAtomic(v.FS(), "data/.change", []byte("x")); err != nil {
			t.Fatal(err)
		}
		_, page = get(t, n, "/metrics")
	}
}

// TestSingleBrokerHasNoClusterGauges checks that a single broker exports no cluster metrics, so that cluster alerts
// cannot fire for it.
func TestSingleBrokerHasNoClusterGauges(t *testing.T) {
	_, page := get(t, start(t, disk.NewMem()), "/metrics")
	if strings.Contains(page, "ottla_store_") || strings.Contains(page, "ottla_cluster_") {
		t.Error("a single broker exports the metrics of a cluster")
	}
}
