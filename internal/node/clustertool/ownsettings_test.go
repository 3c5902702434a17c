package clustertool

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
)

const ownKey = "log.retention.ms"

// startSingle starts a single broker on the directory /data.
func startSingle(t *testing.T, fsys disk.FS, id string) *node.Node {
	t.Helper()
	c := config.Default().With(map[string]string{
		"log.dirs":                "/data",
		"node.id":                 id,
		"listeners":               "127.0.0.1:0",
		"http.listener":           "off",
		"log.free.disk.min.bytes": "0",
	})
	n, err := node.Start(t.Context(), node.Options{Config: c, FS: fsys, Killable: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	return n
}

func setOwnKey(t *testing.T, n *node.Node, id int32, value string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	change := []kadm.AlterConfig{{Name: ownKey, Value: &value}}
	results, err := kadm.NewClient(client).AlterBrokerConfigs(t.Context(), change, id)
	if err != nil || results[0].Err != nil {
		t.Fatal(results, err)
	}
}

// importAndExport imports /data into a new store, and exports that to /export.
func importAndExport(t *testing.T, fsys disk.FS) {
	t.Helper()
	store, quiet := t.TempDir(), slog.New(slog.DiscardHandler)
	if err := Import(t.Context(), fsys, "/data", store, quiet); err != nil {
		t.Fatal(err)
	}
	o := ExportOptions{FS: fsys, Location: store, Dir: "/export", Logger: quiet}
	o.Finish = func(disk.FS, string) error { return nil }
	if err := Export(t.Context(), o); err != nil {
		t.Fatal(err)
	}
}

func brokerSettings(t *testing.T, fsys disk.FS, dir string) map[string]map[string]string {
	t.Helper()
	view, err := catalog.Inspect(fsys, dir)
	if err != nil {
		t.Fatal(err)
	}
	return view.Brokers
}

func TestImportSharesOwnSettings(t *testing.T) {
	for _, killed := range []bool{false, true} {
		mem := disk.NewMem()
		n := startSingle(t, mem, "5")
		setOwnKey(t, n, 5, "-1")
		if killed {
			n.Kill()
		} else if err := n.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
		importAndExport(t, mem)
		for dir, owner := range map[string]string{"/data": "5", "/export": ""} {
			if got := brokerSettings(t, mem, dir); got[owner][ownKey] != "-1" {
				t.Errorf("killed=%t: %s has lost the setting: %v", killed, dir, got)
			}
		}
	}
}

// The recovery of a killed broker's directory uses the id 1, whose settings may have been unused for years.
func TestImportIgnoresSettingsOfAFormerID(t *testing.T) {
	const meta = "/data/meta.properties"
	mem := disk.NewMem()
	n := startSingle(t, mem, "1")
	setOwnKey(t, n, 1, "1000")
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	// Version 0.7 changed the id without moving the settings.
	text, err := disk.ReadFile(mem, meta, 1<<16)
	if err != nil {
		t.Fatal(err)
	}
	if err := disk.WriteFileAtomic(mem, meta, bytes.Replace(text, []byte("node.id=1"), []byte("node.id=5"), 1)); err != nil {
		t.Fatal(err)
	}
	startSingle(t, mem, "5").Kill()
	importAndExport(t, mem)
	if got := brokerSettings(t, mem, "/export"); got[""][ownKey] != "" || got["1"][ownKey] != "1000" {
		t.Errorf("the unused setting has moved: %v", got)
	}
}
