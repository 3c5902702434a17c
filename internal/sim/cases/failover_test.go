package cases

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/txn"
	"ottla/internal/node"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file tests a broker that dies together with the primary of the database.

const (
	wrongStandby = "the promoted server was not the synchronous standby"
	slightDoubt  = "nothing is lost if the promoted server was the synchronous standby"
)

// useServer gives the primary a synchronous standby or none, and waits until the tails have opened on it again.
func (x *lossTrial) useServer(synchronous bool) {
	x.db.SetServer(logdb.Server{Timeline: logdb.NewLog(), SynchronousStandby: synchronous})
	world.Elapse(world.ReturnMax)
}

// ownerOf returns the broker that has a volume.
func (x *lossTrial) ownerOf(number uint32) int32 {
	k := x.Client()
	defer k.Close()
	partition := int32(0)
	if x.volumeOf(world.ToLeader("plain", 0)) != number {
		partition = 1
	}
	return k.Locate(world.ToLeader("plain", partition))
}

// failOver kills the victims and the primary, and promotes a standby that lacks the commits of unreplicated. No bundle
// or heartbeat of a victim has them either. It starts the victims again, and returns the former primary.
func (x *lossTrial) failOver(unreplicated func(), victims ...int32) *logdb.Mem {
	world.Elapse(bundledAfter)
	standby := x.db.Clone()
	x.C.OnStore(func(r world.StoreRequest) error {
		for _, id := range victims {
			if r.Broker == id && !r.Done && (r.Op == "create" || r.Op == "put") {
				return world.ErrStoreFails
			}
		}
		return nil
	})
	unreplicated()
	world.Elapse(100 * time.Millisecond) // for markers and changes of the catalog to reach the other volume
	for _, id := range victims {
		x.C.Kill(id)
	}
	primary := x.db.Clone()
	standby.Promote()
	x.db.Restore(standby)
	world.Elapse(time.Second) // for the victims' requests that are on their way
	x.C.OnStore(nil)
	for _, id := range victims {
		x.C.Start(id)
	}
	return primary
}

func (x *lossTrial) awaitLog(text string) {
	x.C.T.Helper()
	x.C.Within(world.FailoverMax, fmt.Sprintf("the log line %q", text), func() error {
		if len(x.C.Logged(text)) == 0 {
			return errors.New("no broker has logged it")
		}
		return nil
	})
}

func (x *lossTrial) stopAll() {
	for _, id := range x.C.IDs() {
		if x.C.IsRunning(id) {
			x.C.Stop(id)
		}
	}
}

// appIn returns a producer whose coordinator is in the given volume. It has committed one transaction.
func (x *lossTrial) appIn(number uint32, version int) *ledger.Client {
	for shard := range int32(2) {
		k := x.Transactional(ledger.NameInShard(fmt.Sprint("app", version, "-"), shard, 2), version)
		x.must("initialize a producer", k.Init())
		if x.volumeOf(world.ToTransaction(*k.ID)) == number {
			x.must("a first transaction", x.transact(k, 1, ledger.FateCommitted))
			return k
		}
	}
	x.C.T.Fatal("one volume has both coordinators")
	return nil
}

// placeIn returns a partition of the plain topic in the given volume.
func (x *lossTrial) placeIn(number uint32) ledger.Place {
	if x.volumeOf(world.ToLeader("plain", 0)) == number {
		return ledger.Place{Topic: x.plain, Index: 0}
	}
	return ledger.Place{Topic: x.plain, Index: 1}
}

// saveFrom does what ottla cluster move-log does with a server.
func (x *lossTrial) saveFrom(db *logdb.Mem) {
	for number := range uint32(2) {
		last, err := volume.LastOf(x.C.T.Context(), x.C.Store, number)
		x.must("read the store", err)
		if last.Database == "" {
			continue
		}
		_, err = volume.Save(x.C.T.Context(), volume.Options{
			Store: x.C.Store, Database: db, Number: number, Local: disk.NewUnsynced(disk.NewMem()), Dir: "/temp",
			FreeBytesMin: -1, Logger: slog.New(slog.NewTextHandler(noteWriter{x.C}, nil)), Compare: node.CompareAfterFailover,
		})
		x.must("save the rows of the former primary", err)
	}
}

// TestFailoverLosesAbortMarker has the coordinator on the surviving broker. Its producer has already added the
// partition to the next transaction when the volume is taken over.
func TestFailoverLosesAbortMarker(t *testing.T) {
	for _, c := range []struct {
		synchronous, formerPrimary bool
		version                    int
		reason                     string
	}{
		{false, false, 1, volume.ErrDoubtful.Error()},
		{true, true, 1, wrongStandby},
		{true, false, 2, wrongStandby},
	} {
		t.Run(fmt.Sprintf("%t,%t,%d", c.synchronous, c.formerPrimary, c.version), func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				x.useServer(c.synchronous)
				k, place := x.appIn(0, c.version), x.placeIn(1)
				x.must("write", k.Write(place, 1))
				aborted := k.Last[place]
				primary := x.failOver(func() {
					x.must("abort", k.End(ledger.FateAborted))
					if c.version == 1 {
						x.must("add the partition again", k.Register(place))
					}
				}, x.ownerOf(1))
				x.awaitLog(c.reason)
				x.stopAll()
				if c.formerPrimary {
					x.saveFrom(primary)
					x.C.Start(1)
					x.C.Start(2)
				} else {
					x.restart()
					k.Close()
					x.must("initialize again", k.Init())
				}
				k.Close()
				x.must("the next transaction", x.transact(k, 2, ledger.FateCommitted))
				world.Elapse(time.Second)
				if x.isVisible(aborted) || !x.isVisible(k.Last[place]) {
					t.Error("a consumer gets the aborted record, or lacks the committed one")
				}
			})
		})
	}
}

// TestFailoverLosesStartOfTransaction has the partition on the surviving broker. The coordinator would take the abort
// for the retry of an earlier one, and the next commit would include the aborted record.
func TestFailoverLosesStartOfTransaction(t *testing.T) {
	withLossTrial(t, 1, func(_ *testing.T, x *lossTrial) {
		x.useServer(true)
		k, place := x.appIn(1, 1), x.placeIn(0)
		x.failOver(func() { x.must("write", k.Write(place, 1)) }, x.ownerOf(1))
		x.awaitLog(wrongStandby)
	})
}

// TestFailoverLosesWholeAbort has the coordinator and the partition in one volume, so no comparison can show the loss.
func TestFailoverLosesWholeAbort(t *testing.T) {
	withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
		x.useServer(true)
		k, place := x.appIn(1, 1), x.placeIn(1)
		x.must("write", k.Write(place, 1))
		aborted := k.Last[place]
		x.failOver(func() { x.must("abort", k.End(ledger.FateAborted)) }, x.ownerOf(1))
		x.awaitLog(slightDoubt)
		x.stopAll() // The next owner must know of the failover too.
		x.C.Start(1)
		x.C.Start(2)
		k.Close()
		x.must("write", k.Write(place, 1))
		_, err := k.Request(world.ToTransaction(*k.ID), k.EndRequest(true))
		if !errors.Is(err, kerr.TransactionAbortable) && !errors.Is(err, kerr.UnknownProducerID) {
			t.Fatalf("the commit returned %v, want an error after which the client aborts", err)
		}
		x.must("abort", k.End(ledger.FateAborted))
		x.must("the next transaction", x.transact(k, 2, ledger.FateCommitted))
		world.Elapse(time.Second)
		if x.isVisible(aborted) || !x.isVisible(k.Last[place]) {
			t.Error("a consumer gets the aborted record, or lacks the committed one")
		}
	})
}

// TestFailoverWithMarkerInFlight delivers no marker. A coordinator that has the acknowledgement of a lost marker does
// not send it again either, and looks the same while it waits for other partitions.
func TestFailoverWithMarkerInFlight(t *testing.T) {
	withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
		x.useServer(true)
		k, place := x.appIn(0, 1), x.placeIn(1)
		x.must("write", k.Write(place, 1))
		aborted := k.Last[place]
		x.C.OnCall(func(call world.PeerCall) peers.Fault { return peers.Fault{LoseRequest: call.Name == "mark"} })
		x.must("abort", k.End(ledger.FateAborted))
		x.failOver(func() {}, x.ownerOf(1))
		x.awaitLog(slightDoubt)
		k.Close()
		batches := k.Batches("plain", place.Index)
		if !batches[len(batches)-1].Header().Control() || x.isVisible(aborted) {
			t.Error("the partition has not ended the aborted transaction by itself")
		}
	})
}

// TestFailoverStopsAllDeadVolumes has evidence of missing rows only for volume 1, in a bundle. If volume 0 continued,
// the former primary could no longer supply its rows.
func TestFailoverStopsAllDeadVolumes(t *testing.T) {
	withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
		x.useServer(true)
		k, places := x.Client(), []ledger.Place{x.placeIn(0), x.placeIn(1)}
		x.must("initialize a producer", k.Init())
		primary := x.failOver(func() {
			x.C.OnStore(nil)
			x.must("write", k.Write(places[1], 1))
			world.Elapse(bundledAfter)
			x.C.OnStore(func(world.StoreRequest) error { return world.ErrStoreFails })
			x.must("write", k.Write(places[0], 1))
		}, 1, 2)
		x.awaitLog("also lacks rows of another volume")
		x.stopAll()
		x.saveFrom(primary)
		x.C.Start(1)
		x.C.Start(2)
		if !x.isVisible(k.Last[places[0]]) || !x.isVisible(k.Last[places[1]]) {
			t.Error("an acknowledged record is lost")
		}
	})
}

func TestFailoverLosesTopic(t *testing.T) {
	for synchronous, reason := range map[bool]string{true: wrongStandby, false: volume.ErrDoubtful.Error()} {
		t.Run(fmt.Sprint("synchronous ", synchronous), func(t *testing.T) {
			withLossTrial(t, 1, func(_ *testing.T, x *lossTrial) {
				x.useServer(synchronous)
				k := x.Client()
				x.failOver(func() { x.must("create", k.Create(&ledger.Topic{Name: "late", Partitions: 2})) }, x.ownerOf(0))
				x.awaitLog(reason)
				x.stopAll()
				x.restart()
				k.Close()
				for index := range int32(2) {
					k.Produce("late", index, fixture.BatchOf(-1, -1, -1, 1, 0))
					k.Produce("plain", index, fixture.BatchOf(-1, -1, -1, 1, 0))
				}
			})
		})
	}
}

// TestFailoverToSynchronousStandby needs no operator, with open transactions of each kind, also if both volumes are
// compared at the same time.
func TestFailoverToSynchronousStandby(t *testing.T) {
	for _, dead := range longtest.IfPlain([][]uint32{{1}, {0, 1}}, [][]uint32{{0}, {1}, {0, 1}}) {
		t.Run(fmt.Sprint("volumes ", dead), func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				x.useServer(true)
				apps := x.openTransactions()
				var victims []int32
				for _, number := range dead {
					victims = append(victims, x.ownerOf(number))
				}
				x.failOver(func() {}, victims...)
				for _, a := range apps {
					a.Close()
					fate := a.outcome
					if !a.Bumps {
						fate = ledger.FateAborted // A coordinator that was taken over would not commit it.
					}
					x.must("end a transaction", a.End(fate))
					x.must("the next transaction", x.transact(a.Client, 3, ledger.FateCommitted))
				}
				world.Elapse(time.Second) // for the last markers
				x.Audit(x.plain, true)
				if warnings := x.C.Logged(slightDoubt); len(warnings) != len(dead) {
					t.Errorf("the warnings are %q, want one for each volume of a dead broker", warnings)
				}
				if lines := x.C.Logged("level=ERROR"); len(lines) > 0 {
					t.Errorf("nothing is lost, but the log has %q", lines)
				}
			})
		})
	}
}

// TestFailoverAfterTopicIsCreatedAgain has a producer whose previous marker was deleted with the former topic. Only the
// loss of a later marker is a difference.
func TestFailoverAfterTopicIsCreatedAgain(t *testing.T) {
	withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
		x.useServer(true)
		k := x.appIn(0, 1)
		x.createPlainAgain(k)
		for index := range int32(2) {
			x.writeWithOffset(k, ledger.Place{Topic: x.plain, Index: index}, oldEvent)
		}
		world.Elapse(time.Second)
		if found := x.compare(); len(found.Differences) > 0 {
			t.Fatalf("nothing is lost, but the volumes differ: %v", found.Differences)
		}
		place := x.placeIn(1)
		x.failOver(func() {
			x.must("abort", k.End(ledger.FateAborted))
			x.must("add the partition again", k.Register(place))
		}, x.ownerOf(1))
		x.awaitLog(wrongStandby)
		x.awaitLog("first try the former primary")
	})
}

// createPlainAgain deletes the plain topic, and creates another of that name.
func (x *lossTrial) createPlainAgain(k *ledger.Client) {
	world.Elapse(time.Second)
	id := k.Must(world.ToBroker(1), world.MetadataRequest("plain")).(*kmsg.MetadataResponse).Topics[0].TopicID
	x.must("delete the topic", k.Remove(x.plain, id))
	x.must("create the topic again", k.Create(x.plain))
	world.Elapse(time.Second)
}

// oldEvent is the offset of a record that has the time of an earlier event, as those of a stream processor do.
const oldEvent = -time.Hour

// writeWithOffset writes a record whose timestamp differs from the broker's clock by offset.
func (x *lossTrial) writeWithOffset(k *ledger.Client, p ledger.Place, offset time.Duration) {
	x.must("add the partition", k.Register(p))
	r := x.Add(p, k.Pid, k.Txn)
	r.Timestamp = r.Timestamp.Add(offset)
	x.must("write", k.Send([]ledger.Batch{k.BatchWith(r)}))
}

// deleteAllRecords empties a partition, after the markers in flight have arrived.
func deleteAllRecords(k *ledger.Client, p ledger.Place) {
	world.Elapse(time.Second)
	k.Must(p.Route(), &kmsg.DeleteRecordsRequest{
		TimeoutMillis: 5000,
		Topics: []kmsg.DeleteRecordsRequestTopic{{
			Topic:      p.Topic.Name,
			Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.Index, Offset: -1}},
		}},
	})
}

// TestForgottenProducerIsNoLoss has a partition that has forgotten a producer's only marker, after a short expiration.
// If the next record has an old timestamp, only the coordinator's clock shows the pause, which must then be long.
func TestForgottenProducerIsNoLoss(t *testing.T) {
	for name, c := range map[string]struct{ pause, offset time.Duration }{
		// Each pause includes a checkpoint, before which the store still has the producer.
		"recent event": {pause: 2 * time.Minute},
		"old event":    {pause: 11 * time.Minute, offset: oldEvent},
	} {
		t.Run(name, func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				k, place := x.Transactional("app", 1), x.placeIn(1)
				x.must("initialize a producer", k.Init())
				x.must("add the partition", k.Register(place))
				x.must("abort", k.End(ledger.FateAborted))
				deleteAllRecords(k, place)
				x.awaitForgottenProducer()
				world.Elapse(c.pause)
				k.Close() // The broker closes a connection that is idle for that long.
				x.writeWithOffset(k, place, c.offset)
				for _, when := range []string{"before", "after"} {
					world.Elapse(bundledAfter)
					if found := x.compare().Differences; len(found) > 0 {
						t.Errorf("the volumes differ %s the deletion of the open transaction's batch: %v", when, found)
					}
					deleteAllRecords(k, place)
				}
			}, "producer.id.expiration.ms=30000", world.MetricsSetting)
		})
	}
}

func (x *lossTrial) awaitForgottenProducer() {
	x.C.Within(8*time.Minute, "the producer's expiration", func() error {
		if count, _ := x.C.Scrape().Sum("ottla_producer_forgotten_total"); count == 0 {
			world.Elapse(10 * time.Second)
			return errors.New("no producer is forgotten")
		}
		return nil
	})
}

// TestFailoverLosesFirstMarker has a partition that knows no marker of the producer, like one that has forgotten it.
// Neither a pause nor a client's wrong clock hides the loss.
func TestFailoverLosesFirstMarker(t *testing.T) {
	for name, c := range map[string]struct{ pause, ahead time.Duration }{
		"pause":       {pause: 12 * time.Second},
		"wrong clock": {ahead: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				k := x.appIn(0, 1)
				x.createPlainAgain(k)
				place := x.placeIn(1)
				k.Sequences[place] = 0
				x.writeWithOffset(k, place, c.ahead)
				x.failOver(func() { x.must("abort", k.End(ledger.FateAborted)) }, x.ownerOf(1))
				world.Elapse(c.pause)
				x.must("add the partition again", k.Register(place))
				world.Elapse(bundledAfter)
				found := x.compare().Differences
				if len(found) != 1 || !strings.HasSuffix(found[0].Text, string(txn.MarkerLost)) {
					t.Errorf("the differences are %v, want the lost marker", found)
				}
			})
		})
	}
}

// TestLossAfterMarkerIsDeleted loses the start of a transaction. The last decision that its coordinator has is the
// commit of the one before, whose marker was deleted with its topic or with its records.
func TestLossAfterMarkerIsDeleted(t *testing.T) {
	for _, deleted := range []string{"topic", "records"} {
		t.Run(deleted, func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				x.useServer(false)
				k := x.appIn(1, 1)
				if deleted == "topic" {
					x.createPlainAgain(k)
				}
				place := x.placeIn(0)
				if deleted == "records" {
					deleteAllRecords(k, place)
				}
				x.failOver(func() { x.writeWithOffset(k, place, oldEvent) }, x.ownerOf(1))
				x.awaitLog(volume.ErrDoubtful.Error())
				x.stopAll()
				x.restart()
				x.awaitLog("ended a transaction that was open at a loss")
				if lines := x.C.Logged("committed=true"); len(lines) > 0 {
					t.Errorf("the producer has never committed, but the log has %q", lines)
				}
			})
		})
	}
}

// TestFailoverLosesEpochs loses whole transactions of version 2, whose epochs the surviving partition knows.
func TestFailoverLosesEpochs(t *testing.T) {
	for _, open := range []bool{false, true} {
		t.Run(fmt.Sprint("open ", open), func(t *testing.T) {
			withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
				x.useServer(true)
				k, place := x.appIn(1, 2), x.placeIn(0)
				if open {
					x.must("write", k.Write(x.placeIn(1), 1))
				}
				x.failOver(func() {
					for range 4 {
						x.must("write", k.Write(place, 1))
						x.must("commit", k.End(ledger.FateCommitted))
					}
				}, x.ownerOf(1))
				x.awaitLog(slightDoubt)
				restarted := x.Transactional(*k.ID, 2)
				x.must("initialize again", restarted.Init())
				x.must("write after the restart", restarted.Write(place, 1))
				x.must("commit after the restart", restarted.End(ledger.FateCommitted))
				k.Close()
				if err := k.Init(); !errors.Is(err, kerr.ProducerFenced) {
					t.Errorf("the old instance initializes with %v, want it fenced", err)
				}
				next := x.Transactional(*k.ID, 2)
				x.must("initialize once more", next.Init())
				if next.Pid != restarted.Pid {
					t.Errorf("the second restart has the producer id %d, want %d", next.Pid, restarted.Pid)
				}
			})
		})
	}
}
