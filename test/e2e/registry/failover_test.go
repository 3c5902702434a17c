//go:build e2e

package registry

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/timing"
)

// numbered returns an Avro schema that can follow any other of its kind.
func numbered(n int) sr.Schema {
	return sr.Schema{
		Schema: fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d","type":"int","default":0}]}`, n),
	}
}

// ledger holds what the registry has returned.
type ledger struct {
	sync.Mutex
	schemas            map[int]string // by id
	ids                []int
	responses, refused int
	slowest            time.Duration
}

func (g *ledger) size() int {
	g.Lock()
	defer g.Unlock()
	return len(g.ids)
}

func (l *lab) failover() {
	var brokers []*server
	for i := range 3 {
		brokers = append(brokers, l.start(fmt.Sprint("broker", i+1), filepath.Join(l.Dir, "store"), "store.volumes=3"))
	}
	g := &ledger{schemas: map[int]string{}}
	ctx, stop := context.WithCancel(l.Ctx)
	defer stop()
	var writers sync.WaitGroup
	for i := range 6 {
		writers.Go(func() { l.registerUntil(ctx, brokers[i%3].Client, g) })
	}
	progress := func() {
		want := g.size() + 40
		l.Await("registrations", func() error {
			if g.size() < want {
				return errors.New("too few have succeeded")
			}
			return nil
		})
	}
	kills := 0
	for start := time.Now(); kills < 2 || time.Since(start) < *duration; kills++ {
		progress()
		leader := l.leader(brokers)
		leader.Kill()
		progress()
		l.restart(leader)
	}
	stop()
	writers.Wait()
	for i, id := range g.ids {
		got := must(brokers[i%3].SchemaByID(l.Ctx, id)).Schema
		l.Require(got == g.schemas[id], "the id %d was returned for %s, but names %s", id, g.schemas[id], got)
	}
	l.Logf("%d kills of the leader; %d registrations returned %d ids, each of which still names its schema; %d got status 503, and the slowest took %v",
		kills, g.responses, len(g.ids), g.refused, g.slowest.Round(time.Millisecond))
}

// registerUntil registers schemas, some of which other writers register too, and reads earlier ones.
func (l *lab) registerUntil(ctx context.Context, client *sr.Client, g *ledger) {
	for timing.Sleep(ctx, 20*time.Millisecond) {
		schema := numbered(g.size() + rand.IntN(100))
		start := time.Now()
		id, err := client.RegisterSchema(l.Ctx, fmt.Sprint("subject", rand.IntN(5)), schema, -1, -1)
		isDown := err != nil && !errors.As(err, new(*sr.ResponseError))
		l.Require(err == nil || isDown || hasStatus(err, http.StatusServiceUnavailable),
			"a registration failed: %v", err)
		var named string
		var earlier int
		g.Lock()
		g.slowest = max(g.slowest, time.Since(start))
		if err == nil {
			g.responses++
			if g.schemas[id] == "" {
				g.schemas[id] = schema.Schema
				g.ids = append(g.ids, id)
			}
			named = g.schemas[id]
			earlier = g.ids[rand.IntN(len(g.ids))]
		} else if !isDown {
			g.refused++
		}
		g.Unlock()
		if err == nil {
			// A failure exits the goroutine, so it must not hold the lock.
			l.Require(named == schema.Schema, "the id %d names both %s and %s", id, named, schema.Schema)
			_, err = client.SchemaByID(l.Ctx, earlier)
			l.Require(!hasStatus(err, http.StatusNotFound), "the id %d has vanished", earlier)
		}
	}
}

// leader returns the broker that leads the registry's topic.
func (l *lab) leader(brokers []*server) (leader *server) {
	l.Await("a leader", func() error {
		client := brokers[0].kafka()
		defer client.Close()
		metadata, err := kadm.NewClient(client).Metadata(l.Ctx, "_schemas")
		if err != nil {
			return err
		}
		for _, b := range metadata.Brokers {
			for _, s := range brokers {
				leads := b.NodeID == metadata.Topics["_schemas"].Partitions[0].Leader
				if leads && s.Address == fmt.Sprint(b.Host, ":", b.Port) {
					leader = s
					return nil
				}
			}
		}
		return errors.New("the metadata has none")
	})
	return leader
}
