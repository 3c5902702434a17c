package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/base/versions"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
	"ottla/test/harness"
)

// freeAddress returns an address whose port the system does not assign to the listeners and clients of other tests.
func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := harness.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address.String()
}

// serveShared runs a broker of a cluster until the test ends, and returns its log.
func serveShared(t *testing.T, set ...string) *output {
	log, c, ended := new(output), testConfig(t, set...), make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		ended <- ServeShared(ctx, Options{Config: c, FS: disk.NewMem(), Logger: slog.New(slog.NewTextHandler(log, nil))})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return log
}

func poll(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("gave up waiting for %s", what)
		}
	}
}

// A standby reports its own configuration. If a client connects to a listener that only the standby has, both brokers
// log a warning at level 1.
func TestStandbyWithOtherSettings(t *testing.T) {
	atBothLevels(t, testStandbyWithOtherSettings)
}

// atBothLevels runs a test with a new store at level 1 and one at the newest level, in parallel.
func atBothLevels(t *testing.T, test func(t *testing.T, dir string, level int)) {
	for _, level := range []int{1, versions.LevelMax} {
		t.Run(fmt.Sprint("level", level), func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			store, _, err := objects.Open(dir)
			if err != nil {
				t.Fatal(err)
			}
			if level == 1 {
				v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy", Level: level})
				if err != nil {
					t.Fatal(err)
				}
				if err := v.Close(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			test(t, dir, level)
			if last, err := volume.Last(t.Context(), store); err != nil || last.Level != level {
				t.Errorf("the store is at level %d, %v", last.Level, err)
			}
		})
	}
}

func testStandbyWithOtherSettings(t *testing.T, dir string, level int) {
	store, first, second, added := "store="+dir, freeAddress(t), freeAddress(t), freeAddress(t)
	servingLog := serveShared(t, store, "listeners="+first, "broker.rack=a", "max.connections=500")
	poll(t, "the first broker", func() bool { return strings.Contains(servingLog.String(), "msg=ready") })
	listeners := "PLAINTEXT://" + second + ",ADDED://" + added
	standbyLog := serveShared(t, store, "listeners="+listeners, "broker.rack=b", "node.id=7", "log.dirs=standby")
	c, err := kgo.NewClient(kgo.SeedBrokers(first), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	admin := kadm.NewClient(c)
	poll(t, "the standby", func() bool {
		brokers, err := admin.ListBrokers(t.Context())
		return err == nil && len(brokers) == 2
	})
	if _, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: cleanerBackoff, Value: new("1234")}}, 7); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[int32]map[string]string{
		1001: {"node.id": "1001", "broker.rack": "a", "listeners": first, "max.connections": "500", cleanerBackoff: testConfig(t).Text(cleanerBackoff)},
		7:    {"node.id": "7", "broker.rack": "b", "listeners": listeners, "max.connections": "10000", cleanerBackoff: "1234", "log.dirs": "standby"},
	} {
		described, err := admin.DescribeBrokerConfigs(t.Context(), id)
		if err != nil || len(described) != 1 || described[0].Err != nil {
			t.Fatalf("broker %d: %v, %+v", id, err, described)
		}
		got := map[string]string{}
		for _, c := range described[0].Configs {
			got[c.Key] = c.MaybeValue()
		}
		for key, value := range want {
			if got[key] != value {
				t.Errorf("broker %d has %s=%q, want %q", id, key, got[key], value)
			}
		}
	}
	if dirs, err := admin.DescribeBrokerLogDirs(t.Context(), 7, nil); err != nil || dirs[absolute("standby")].Dir == "" {
		t.Errorf("the standby has the directories %+v, %v", dirs, err)
	}
	if level > 1 {
		return
	}
	nc, err := net.Dial("tcp", added)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	poll(t, "the warnings", func() bool {
		return strings.Contains(standbyLog.String(), `the serving broker does not have this listener" listener=ADDED`) &&
			strings.Contains(servingLog.String(), `a listener that this broker does not have" listener=ADDED`)
	})
}

// serveTwo runs the brokers 1 and 2 on a store, and returns a client that knows both.
func serveTwo(t *testing.T, dir string) *kgo.Client {
	first := freeAddress(t)
	log := serveShared(t, "store="+dir, "listeners="+first, "node.id=1")
	poll(t, "the first broker", func() bool { return strings.Contains(log.String(), "msg=ready") })
	serveShared(t, "store="+dir, "listeners="+freeAddress(t), "node.id=2")
	c, err := kgo.NewClient(kgo.SeedBrokers(first), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	poll(t, "the second broker", func() bool {
		brokers, err := kadm.NewClient(c).ListBrokers(t.Context())
		return err == nil && len(brokers) == 2
	})
	return c
}

// At level 1, a standby lets the serving broker respond to ApiVersions.
func TestBrokersAcceptOnlyTheirOwnID(t *testing.T) {
	atBothLevels(t, func(t *testing.T, dir string, _ int) {
		c := serveTwo(t, dir)
		metadata, err := kadm.NewClient(c).BrokerMetadata(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range []struct {
			at, expected int32
			want         error
		}{
			{1, 1, nil}, {2, 2, nil},
			{1, 2, kerr.RebootstrapRequired}, {2, 1, kerr.RebootstrapRequired}, {2, 3, kerr.RebootstrapRequired},
		} {
			request := kmsg.ApiVersionsRequest{
				ClientSoftwareName: "test", ClientSoftwareVersion: "1", ClusterID: &metadata.Cluster, NodeID: x.expected,
			}
			resp, err := request.RequestWith(t.Context(), c.Broker(int(x.at)))
			if err == nil {
				err = kerr.ErrorForCode(resp.ErrorCode)
			}
			if !errors.Is(err, x.want) {
				t.Errorf("broker %d, expected to be %d: got %v, want %v", x.at, x.expected, err, x.want)
			}
		}
	})
}

// A version that ignores the protection must be able to take over a store at level 1.
func TestProtectionNeedsLevel2(t *testing.T) {
	atBothLevels(t, func(t *testing.T, dir string, level int) {
		_, err := kadm.NewClient(serveTwo(t, dir)).CreateTopic(t.Context(), 1, 1, map[string]*string{"protected": new("true")}, "t")
		var want error
		if level == 1 {
			want = kerr.InvalidConfig
		}
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	})
}

func TestDifferencesAtLevel1(t *testing.T) {
	v, err := volume.Open(t.Context(), volume.Options{Store: objects.NewMem(), Local: disk.NewMem(), Dir: "data", Interval: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close(context.Background())
	differences := []string{"super.users is unset on broker 1, but User:boss on broker 2"}
	n, err := Start(t.Context(), Options{
		Config: testConfig(t, "store=store"),
		Shared: &membership.Shared{
			Volume:      v,
			View:        &member.View{},
			Requests:    metrics.NewStore(),
			Differences: func() []string { return differences },
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer stop(t, n)
	if _, page := get(t, n, "/metrics"); !strings.Contains(page, `_difference_info{difference="super.users"} 1`) || strings.Contains(page, "boss") {
		t.Errorf("the metrics must have the key, but no value:\n%s", page)
	}
	if got := n.overview(t.Context()).Differences; !slices.Equal(got, differences) {
		t.Errorf("the overview has %q", got)
	}
}
