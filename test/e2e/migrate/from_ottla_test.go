//go:build e2e

package migrate

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"ottla/test/harness/faults"
)

func fromOttla(t *trial) {
	source := t.startOttla("source", cleanSoon...)
	target := t.startOttla("target", keepAll...)
	m := newMove(source.side, target.side)
	m.start()
	m.killTarget(target, 2)
	m.killTarget(target, 10)
	m.killTarget(target, 2)
	m.changeSource() // The cut-over must not miss changes that are this recent.
	m.cutOver()
	m.awaitChanges()
	target.kill()
	target.start()
	m.resume()
	m.checkLateWrite()
	m.checkClose()
	m.checkCompaction(target)
}

func throughCluster(t *trial) {
	o := faults.Options{
		Ottla:      t.Binary,
		Store:      "delayed",
		Settings:   slices.Concat(fewShards, keepAll),
		Partitions: 6,
		Grow:       []int{3, 6},
		Duration:   time.Minute,
		KillEvery:  time.Second,
		Only:       []string{"kill", "stop", "terminate", "kill-all"},
	}
	t.Must(o.Validate())
	code := faults.Run(t.Ctx, "migrate-cluster", o, os.Stdout, os.Stdout, func(servers *faults.Servers) int {
		<-spawn(func() {
			leaveCluster(enterCluster(t, servers))
			t.Must(servers.CheckStore(t.Ctx, os.Stdout, false))
		})
		if t.Ctx.Err() != nil {
			return faults.CodeAnomalies
		}
		return 0
	})
	t.Require(code == 0, "the cluster has failed")
}

// enterCluster moves topics to a cluster that grows under faults. The copy must catch up after each fault.
func enterCluster(t *trial, servers *faults.Servers) *move {
	const probes = "probes"
	source := t.startOttla("source", cleanSoon...)
	cluster := t.connect(servers.Brokers...)
	cluster.create(probes, int32(servers.Partitions))
	m := newMove(source.side, cluster)
	m.start()
	t.Must(servers.Inject(t.Ctx, rand.New(rand.NewPCG(rand.Uint64(), 0)), faults.Load{
		Admin:  cluster.client,
		Probes: probes,
		Settle: waitMax,
		Out:    os.Stdout,
		AwaitProgress: func(context.Context) error {
			m.awaitCopy()
			return nil
		},
	}))
	m.changeSource()
	m.awaitChanges()
	m.cutOver()
	m.resume()
	m.checkLateWrite()
	return m
}

// leaveCluster moves the topics on to a single broker. Their logs now have the epochs and producers of two clusters.
func leaveCluster(first *move) {
	cluster, target := first.target, first.startOttla("target", keepAll...)
	m := &move{
		trial:     first.trial,
		source:    cluster,
		target:    target.side,
		consumers: first.consumers,
		load:      cluster.startLoad(first.load.topics...),
	}
	for _, c := range m.consumers {
		c.join(cluster)
	}
	m.start()
	m.killTarget(target, 2)
	m.cutOver()
	m.resume()
	m.checkClose()
	m.checkCompaction(target)
}
