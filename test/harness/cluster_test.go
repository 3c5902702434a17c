package harness

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestClusterReportsCrashes(t *testing.T) {
	for name, c := range map[string]struct {
		end     func(*Broker)
		crashed bool
	}{
		"killed":            {func(b *Broker) { b.Kill() }, false},
		"killed by another": {func(b *Broker) { _, _ = b.Signal(syscall.SIGKILL), b.Wait() }, true},
		"unclean stop":      {func(b *Broker) { _ = b.Stop(t.Context()) }, true},
	} {
		dir := t.TempDir()
		cluster := &Cluster{Binary: filepath.Join(dir, "ottla"), Dir: dir}
		if err := os.WriteFile(cluster.Binary, []byte("#!/bin/sh\necho msg=ready; exec sleep 600"), 0o755); err != nil {
			t.Fatal(err)
		}
		b, err := cluster.Add(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		c.end(b)
		if err := cluster.Relaunch(0); err != nil {
			t.Fatal(err)
		}
		if err := cluster.Close(); (err != nil) != c.crashed {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
