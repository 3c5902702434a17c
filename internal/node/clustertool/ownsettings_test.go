package clustertool

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
)

func TestImportSharesOwnSettings(t *testing.T) {
	const key = "log.retention.ms"
	for _, killed := range []bool{false, true} {
		ctx, mem, store, quiet := t.Context(), disk.NewMem(), t.TempDir(), slog.New(slog.DiscardHandler)
		c := config.Default().With(map[string]string{
			"log.dirs":                "/data",
			"node.id":                 "5",
			"listeners":               "127.0.0.1:0",
			"http.listener":           "off",
			"log.free.disk.min.bytes": "0",
		})
		n, err := node.Start(ctx, node.Options{Config: c, FS: mem, Killable: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		results, err := kadm.NewClient(client).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: key, Value: new("-1")}}, 5)
		client.Close()
		if err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
		if killed {
			n.Kill()
		} else if err := n.Stop(ctx); err != nil {
			t.Fatal(err)
		}
		if err := Import(ctx, mem, "/data", store, quiet); err != nil {
			t.Fatal(err)
		}
		o := ExportOptions{FS: mem, Location: store, Dir: "/export", Logger: quiet}
		o.Finish = func(disk.FS, string) error { return nil }
		if err := Export(ctx, o); err != nil {
			t.Fatal(err)
		}
		for dir, owner := range map[string]string{"/data": "5", "/export": ""} {
			view, err := catalog.Inspect(mem, dir)
			if err != nil {
				t.Fatal(err)
			}
			if view.Brokers[owner][key] != "-1" {
				t.Errorf("killed=%t: %s has lost the setting: %v", killed, dir, view.Brokers)
			}
		}
	}
}
