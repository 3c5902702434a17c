package node

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/catalog"
)

func TestConfigOfStreamsGroups(t *testing.T) {
	n := start(t, disk.NewMem(), "group.streams.num.standby.replicas=1", "group.streams.rack.aware.assignment.tags=zone")
	expect := func(group, want string) {
		t.Helper()
		if got := fmt.Sprint(n.home.configOfGroups()(group).Streams); got != want {
			t.Errorf("group %s: got %s, want %s", group, got, want)
		}
	}
	alterConfigs(t, n, kmsg.ConfigResourceTypeGroupConfig, "own", "streams.session.timeout.ms=60000", "streams.heartbeat.interval.ms=7000",
		"streams.assignment.interval.ms=0", "streams.initial.rebalance.delay.ms=9000", "streams.num.standby.replicas=2",
		"streams.rack.aware.assignment.tags=a, b")
	expect("own", "{1m0s 7s 0s 9s 10000 2 [a b]}")
	expect("other", "{45s 5s 1s 3s 10000 1 [zone]}")
	alterConfigs(t, n, kmsg.ConfigResourceTypeBroker, "", "group.streams.assignment.interval.ms=99000")
	expect("other", "{45s 5s 15s 3s 10000 1 [zone]}")
	if n.catalog.StreamsGroupsEnabled() {
		t.Error("settings have raised the format of the catalog")
	}
}

func TestStoreAtLevel1HasNoStreamsGroups(t *testing.T) {
	h := &home{homeOptions: homeOptions{mode: modeLevel1, volume: &volume.Volume{}}}
	var o catalog.Options
	addClusterOptions(&o, h)
	if err := o.CheckFormat(versions.Kafka44); err == nil || h.streamsFormat() != nil {
		t.Errorf("got %v and %v, want an error and no streams groups", err, h.streamsFormat())
	}
}
