package node

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

const yearMillis = "31536000000"

func setRetention(t *testing.T, n *Node, broker string, change catalog.ConfigChange) {
	t.Helper()
	change.Name = "log.retention.ms"
	r := catalog.ResourceChange{Type: catalog.ResourceBroker, Name: broker, Changes: []catalog.ConfigChange{change}}
	if err := n.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{r}, false)[0]; err != nil {
		t.Fatal(err)
	}
}

func TestOwnSettingsFollowDirectory(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem)
	setRetention(t, n, "1", catalog.ConfigChange{Value: new(yearMillis)})
	stop(t, n)
	for _, id := range []string{"2", "2", "1", "3"} {
		n = start(t, mem, "node.id="+id)
		if got := n.catalog.BrokerValue("log.retention.ms"); got != yearMillis {
			t.Fatalf("broker %s has lost the setting: %q", id, got)
		}
		n.Kill()
	}
	n = start(t, mem, "node.id=3")
	setRetention(t, n, "3", catalog.ConfigChange{Op: catalog.OpDelete})
	stop(t, n)
	if got := start(t, mem).catalog.BrokerValue("log.retention.ms"); got == yearMillis {
		t.Error("the removed setting has returned with the first id")
	}
}

const absentWarning = "setting=log.retention.ms from=" + yearMillis + " to=604800000 topics=1 examples=orders absent_broker="

// Without its mark of the end, the directory is like an export, whose settings remain with their ids.
func TestAbsentBrokerIsLoggedOnce(t *testing.T) {
	mem := disk.NewMem()
	n := start(t, mem)
	createTopic(t, n, "orders", 1)
	setRetention(t, n, "1", catalog.ConfigChange{Value: new(yearMillis)})
	stop(t, n)
	if err := mem.Remove(n.dir + "/" + catalog.EndName); err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{1, 0} {
		log := new(output)
		o := Options{Config: testConfig(t, "node.id=2"), FS: mem, Logger: slog.New(slog.NewTextHandler(log, nil))}
		n, err := Start(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		stop(t, n)
		if got := strings.Count(log.String(), absentWarning+"1"); got != want {
			t.Errorf("got %d warnings, want %d:\n%s", got, want, log)
		}
	}
}

func TestReplacedBrokerOfClusterIsLogged(t *testing.T) {
	atBothLevels(t, func(t *testing.T, dir string, _ int) {
		t.Run("first", func(t *testing.T) {
			address := freeAddress(t)
			log := serveShared(t, "store="+dir, "listeners="+address, "node.id=1")
			poll(t, "the broker", func() bool { return strings.Contains(log.String(), "msg=ready") })
			c, err := kgo.NewClient(kgo.SeedBrokers(address))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			admin := kadm.NewClient(c)
			if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
				t.Fatal(err)
			}
			year := []kadm.AlterConfig{{Name: "log.retention.ms", Value: new(yearMillis)}}
			if results, err := admin.AlterBrokerConfigs(t.Context(), year, 1); err != nil || results[0].Err != nil {
				t.Fatal(results, err)
			}
		})
		log := serveShared(t, "store="+dir, "listeners="+freeAddress(t), "node.id=2", "log.retention.check.interval.ms=100")
		poll(t, "the warning", func() bool { return strings.Contains(log.String(), absentWarning+"1") })
	})
}
