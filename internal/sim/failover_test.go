package sim

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
	"ottla/internal/cluster/logdb"
	"ottla/internal/cluster/peers"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
)

// This file tests a broker that dies together with the primary of the database.

const (
	wrongStandby = "the promoted server was not the synchronous standby"
	slightDoubt  = "nothing is lost if the promoted server was the synchronous standby"
)

// useServer gives the primary a synchronous standby or none, and waits until the tails have opened on it again.
func (x *lossTrial) useServer(synchronous bool) {
	x.db.SetServer(logdb.Server{Timeline: logdb.NewLog(), SynchronousStandby: synchronous})
	elapse(returnMax)
}

// ownerOf returns the broker that has a volume.
func (x *lossTrial) ownerOf(number uint32) int32 {
	k := x.client()
	defer k.close()
	partition := int32(0)
	if x.volumeOf(toLeader("plain", 0)) != number {
		partition = 1
	}
	return k.locate(toLeader("plain", partition))
}

// failOver kills the victims and the primary, and promotes a standby that lacks the commits of unreplicated. No bundle
// or heartbeat of a victim has them either. It starts the victims again, and returns the former primary.
func (x *lossTrial) failOver(unreplicated func(), victims ...int32) *logdb.Mem {
	elapse(bundledAfter)
	standby := x.db.Clone()
	x.c.onStore(func(r storeRequest) error {
		for _, id := range victims {
			if r.broker == id && !r.done && (r.op == "create" || r.op == "put") {
				return errStoreFails
			}
		}
		return nil
	})
	unreplicated()
	elapse(100 * time.Millisecond) // for markers and changes of the catalog to reach the other volume
	for _, id := range victims {
		x.c.kill(id)
	}
	primary := x.db.Clone()
	standby.Promote()
	x.db.Restore(standby)
	elapse(time.Second) // for the victims' requests that are on their way
	x.c.onStore(nil)
	for _, id := range victims {
		x.c.start(id)
	}
	return primary
}

func (x *lossTrial) awaitLog(text string) {
	x.c.t.Helper()
	x.c.within(failoverMax, fmt.Sprintf("the log line %q", text), func() error {
		if len(x.c.logged(text)) == 0 {
			return errors.New("no broker has logged it")
		}
		return nil
	})
}

func (x *lossTrial) stopAll() {
	for _, id := range x.c.ids() {
		if x.c.isRunning(id) {
			x.c.stop(id)
		}
	}
}

// appIn returns a producer whose coordinator is in the given volume. It has committed one transaction.
func (x *lossTrial) appIn(number uint32, version int) *ledgerClient {
	for shard := range int32(2) {
		k := x.transactional(nameInShard(fmt.Sprint("app", version, "-"), shard, 2), version)
		x.must("initialize a producer", k.init())
		if x.volumeOf(toTransaction(*k.id)) == number {
			x.must("a first transaction", x.transact(k, 1, fateCommitted))
			return k
		}
	}
	x.c.t.Fatal("one volume has both coordinators")
	return nil
}

// placeIn returns a partition of the plain topic in the given volume.
func (x *lossTrial) placeIn(number uint32) ledgerPlace {
	if x.volumeOf(toLeader("plain", 0)) == number {
		return ledgerPlace{x.plain, 0}
	}
	return ledgerPlace{x.plain, 1}
}

// saveFrom does what ottla cluster move-log does with a server.
func (x *lossTrial) saveFrom(db *logdb.Mem) {
	for number := range uint32(2) {
		last, err := volume.LastOf(x.c.t.Context(), x.c.store, number)
		x.must("read the store", err)
		if last.Database == "" {
			continue
		}
		_, err = volume.Save(x.c.t.Context(), volume.Options{
			Store: x.c.store, Database: db, Number: number, Local: disk.NewUnsynced(disk.NewMem()), Dir: "/temp",
			FreeBytesMin: -1, Logger: slog.New(slog.NewTextHandler(noteWriter{x.c}, nil)), Compare: node.CompareAfterFailover,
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
				x.must("write", k.write(place, 1))
				aborted := k.last[place]
				primary := x.failOver(func() {
					x.must("abort", k.end(fateAborted))
					if c.version == 1 {
						x.must("add the partition again", k.register(place))
					}
				}, x.ownerOf(1))
				x.awaitLog(c.reason)
				x.stopAll()
				if c.formerPrimary {
					x.saveFrom(primary)
					x.c.start(1)
					x.c.start(2)
				} else {
					x.restart()
					k.close()
					x.must("initialize again", k.init())
				}
				k.close()
				x.must("the next transaction", x.transact(k, 2, fateCommitted))
				elapse(time.Second)
				if x.isVisible(aborted) || !x.isVisible(k.last[place]) {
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
		x.failOver(func() { x.must("write", k.write(place, 1)) }, x.ownerOf(1))
		x.awaitLog(wrongStandby)
	})
}

// TestFailoverLosesWholeAbort has the coordinator and the partition in one volume, so no comparison can show the loss.
func TestFailoverLosesWholeAbort(t *testing.T) {
	withLossTrial(t, 1, func(t *testing.T, x *lossTrial) {
		x.useServer(true)
		k, place := x.appIn(1, 1), x.placeIn(1)
		x.must("write", k.write(place, 1))
		aborted := k.last[place]
		x.failOver(func() { x.must("abort", k.end(fateAborted)) }, x.ownerOf(1))
		x.awaitLog(slightDoubt)
		x.stopAll() // The next owner must know of the failover too.
		x.c.start(1)
		x.c.start(2)
		k.close()
		x.must("write", k.write(place, 1))
		_, err := k.request(toTransaction(*k.id), k.endRequest(true))
		if !errors.Is(err, kerr.TransactionAbortable) && !errors.Is(err, kerr.UnknownProducerID) {
			t.Fatalf("the commit returned %v, want an error after which the client aborts", err)
		}
		x.must("abort", k.end(fateAborted))
		x.must("the next transaction", x.transact(k, 2, fateCommitted))
		elapse(time.Second)
		if x.isVisible(aborted) || !x.isVisible(k.last[place]) {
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
		x.must("write", k.write(place, 1))
		aborted := k.last[place]
		x.c.onCall(func(call peerCall) peers.Fault { return peers.Fault{LoseRequest: call.name == "mark"} })
		x.must("abort", k.end(fateAborted))
		x.failOver(func() {}, x.ownerOf(1))
		x.awaitLog(slightDoubt)
		k.close()
		batches := k.batches("plain", place.index)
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
		k, places := x.client(), []ledgerPlace{x.placeIn(0), x.placeIn(1)}
		x.must("initialize a producer", k.init())
		primary := x.failOver(func() {
			x.c.onStore(nil)
			x.must("write", k.write(places[1], 1))
			elapse(bundledAfter)
			x.c.onStore(func(storeRequest) error { return errStoreFails })
			x.must("write", k.write(places[0], 1))
		}, 1, 2)
		x.awaitLog("also lacks rows of another volume")
		x.stopAll()
		x.saveFrom(primary)
		x.c.start(1)
		x.c.start(2)
		if !x.isVisible(k.last[places[0]]) || !x.isVisible(k.last[places[1]]) {
			t.Error("an acknowledged record is lost")
		}
	})
}

func TestFailoverLosesTopic(t *testing.T) {
	for synchronous, reason := range map[bool]string{true: wrongStandby, false: volume.ErrDoubtful.Error()} {
		t.Run(fmt.Sprint("synchronous ", synchronous), func(t *testing.T) {
			withLossTrial(t, 1, func(_ *testing.T, x *lossTrial) {
				x.useServer(synchronous)
				k := x.client()
				x.failOver(func() { x.must("create", k.create(&ledgerTopic{name: "late", partitions: 2})) }, x.ownerOf(0))
				x.awaitLog(reason)
				x.stopAll()
				x.restart()
				k.close()
				for index := range int32(2) {
					k.produce("late", index, batchOf(-1, -1, -1, 1, 0))
					k.produce("plain", index, batchOf(-1, -1, -1, 1, 0))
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
					a.close()
					fate := a.outcome
					if !a.bumps {
						fate = fateAborted // A coordinator that was taken over would not commit it.
					}
					x.must("end a transaction", a.end(fate))
					x.must("the next transaction", x.transact(a.ledgerClient, 3, fateCommitted))
				}
				elapse(time.Second) // for the last markers
				x.audit(x.plain, true)
				if warnings := x.c.logged(slightDoubt); len(warnings) != len(dead) {
					t.Errorf("the warnings are %q, want one for each volume of a dead broker", warnings)
				}
				if lines := x.c.logged("level=ERROR"); len(lines) > 0 {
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
			x.writeOldEvent(k, ledgerPlace{x.plain, index})
		}
		elapse(time.Second)
		if found := x.compare(); len(found.Differences) > 0 {
			t.Fatalf("nothing is lost, but the volumes differ: %v", found.Differences)
		}
		place := x.placeIn(1)
		x.failOver(func() {
			x.must("abort", k.end(fateAborted))
			x.must("add the partition again", k.register(place))
		}, x.ownerOf(1))
		x.awaitLog(wrongStandby)
		x.awaitLog("first try the former primary")
	})
}

// createPlainAgain deletes the plain topic, and creates another of that name.
func (x *lossTrial) createPlainAgain(k *ledgerClient) {
	elapse(time.Second)
	id := k.must(toBroker(1), metadataRequest("plain")).(*kmsg.MetadataResponse).Topics[0].TopicID
	x.must("delete the topic", k.remove(x.plain, id))
	x.must("create the topic again", k.create(x.plain))
	elapse(time.Second)
}

// writeOldEvent writes a record with the time of an earlier event, as a stream processor does.
func (x *lossTrial) writeOldEvent(k *ledgerClient, p ledgerPlace) {
	x.must("add the partition", k.register(p))
	r := x.add(p, k.pid, k.txn)
	r.timestamp = r.timestamp.Add(-time.Hour)
	x.must("write", k.send([]ledgerBatch{k.batchWith(r)}))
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
					elapse(time.Second)
					k.must(place.route(), &kmsg.DeleteRecordsRequest{
						TimeoutMillis: 5000,
						Topics: []kmsg.DeleteRecordsRequestTopic{{
							Topic:      "plain",
							Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: place.index, Offset: -1}},
						}},
					})
				}
				x.failOver(func() { x.writeOldEvent(k, place) }, x.ownerOf(1))
				x.awaitLog(volume.ErrDoubtful.Error())
				x.stopAll()
				x.restart()
				x.awaitLog("ended a transaction that was open at a loss")
				if lines := x.c.logged("committed=true"); len(lines) > 0 {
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
					x.must("write", k.write(x.placeIn(1), 1))
				}
				x.failOver(func() {
					for range 4 {
						x.must("write", k.write(place, 1))
						x.must("commit", k.end(fateCommitted))
					}
				}, x.ownerOf(1))
				x.awaitLog(slightDoubt)
				restarted := x.transactional(*k.id, 2)
				x.must("initialize again", restarted.init())
				x.must("write after the restart", restarted.write(place, 1))
				x.must("commit after the restart", restarted.end(fateCommitted))
				k.close()
				if err := k.init(); !errors.Is(err, kerr.ProducerFenced) {
					t.Errorf("the old instance initializes with %v, want it fenced", err)
				}
				next := x.transactional(*k.id, 2)
				x.must("initialize once more", next.init())
				if next.pid != restarted.pid {
					t.Errorf("the second restart has the producer id %d, want %d", next.pid, restarted.pid)
				}
			})
		})
	}
}
