package transactor

import (
	"context"
	"fmt"
	"testing"
	"time"

	"ottla/internal/coordination/txn"
)

// TestTakeoverDuringSharedCommits replaces the coordinator at each stage of a transaction. The records must be visible
// on all partitions or on none, and on all if the commit was acknowledged.
func TestTakeoverDuringSharedCommits(t *testing.T) {
	for _, volumes := range []int{1, dataPartitions} {
		for after := time.Duration(0); after < 450*time.Millisecond; after += 60 * time.Millisecond {
			t.Run(fmt.Sprint(volumes, " volumes after ", after), func(t *testing.T) {
				inCluster(t, volumes, txn.VersionBumps, func(t *testing.T, x *cluster) {
					p, former, ended := x.client("x"), x.at(0).c, make(chan error)
					go func() {
						err := p.write("a", 0, 1, 2)
						if err == nil {
							_, err = former.End(t.Context(), p.id, p.who, x.version, true)
						}
						ended <- err
					}()
					pass(after)
					x.takeOver(0)
					err := <-ended
					pass(timeoutMillis*time.Millisecond + 2*checkInterval)
					if committed := p.state() == txn.CompleteCommit; committed {
						x.expect(map[string]int{"a": dataPartitions})
					} else if x.expect(nil); err == nil {
						t.Error("an acknowledged commit is lost")
					}
				})
			})
		}
	}
}

// TestMarkersAwaitTheirDecision delays the commit of a decision. The local marker is appended, but takes no effect.
func TestMarkersAwaitTheirDecision(t *testing.T) {
	inBothVersions(t, func(t *testing.T, x *cluster) {
		p := x.client("x")
		must(0, p.write("a", 0, 1))
		x.stores[0].extra.Store(int64(time.Second))
		time.AfterFunc(500*time.Millisecond, func() {
			for index, want := range []int64{2, 1} {
				values, _, err := x.at(index).visible()
				if end := must(x.data(index).EndPoint(t.Context())).Offset; end != want || len(values) > 0 || err != nil {
					t.Errorf("partition %d ends at %d, want %d; visible: %v, error: %v", index, end, want, values, err)
				}
			}
		})
		p.end(true)
		pass(3 * time.Second)
		x.expect(map[string]int{"a": 2})
	})
}

// TestRepeatedEndAwaitsTheCommit stops a coordinator whose transaction is complete only in memory.
func TestRepeatedEndAwaitsTheCommit(t *testing.T) {
	inCluster(t, 1, txn.VersionBumps, func(t *testing.T, x *cluster) {
		p, c := x.client("x"), x.at(0).c
		must(0, p.write("a", 0))
		x.stores[0].extra.Store(int64(time.Second))
		time.AfterFunc(400*time.Millisecond, func() { c.SetOffline(nil) })
		for attempt := range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			if _, err := c.End(ctx, p.id, p.who, x.version, true); err == nil {
				t.Errorf("attempt %d succeeded before the decision was durable", attempt)
			}
			cancel()
		}
	})
}
