package broker

import (
	"context"
	"flag"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/iolock"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/security/login"
)

// These tests cover races between two requests. Each forces one request to run between two steps of the other.

// TestMain lets synctest.Wait see a request that waits for the catalog. A run of only benchmarks keeps the real
// mutexes.
func TestMain(m *testing.M) {
	flag.Parse()
	if flag.Lookup("test.run").Value.String() != "^$" {
		iolock.Simulate()
	}
	m.Run()
}

// gatedFS is a file system that can block the syncs of the catalog.
type gatedFS struct {
	disk.FS
	gate iolock.RWMutex // Syncs block while gate is locked for writing.
	held chan struct{}  // signalled, without blocking, at the start of each sync
}

type gatedFile struct {
	disk.File
	fs *gatedFS
}

func newGatedFS() *gatedFS { return &gatedFS{FS: disk.NewMem(), held: make(chan struct{}, 1)} }

func (g *gatedFS) file(name string, f disk.File, err error) (disk.File, error) {
	if err != nil || !strings.Contains(name, "catalog.log") {
		return f, err
	}
	return &gatedFile{f, g}, nil
}

func (g *gatedFS) OpenReadWrite(name string, create bool) (disk.File, error) {
	f, err := g.FS.OpenReadWrite(name, create)
	return g.file(name, f, err)
}

func (g *gatedFS) Create(name string) (disk.File, error) {
	f, err := g.FS.Create(name)
	return g.file(name, f, err)
}

func (f *gatedFile) Sync() error {
	select {
	case f.fs.held <- struct{}{}:
	default:
	}
	f.fs.gate.RLock()
	defer f.fs.gate.RUnlock()
	return f.File.Sync()
}

// during runs second while first is blocked in a sync, and then waits for both to finish. It needs a synctest bubble.
func (g *gatedFS) during(first, second func()) {
	for len(g.held) > 0 {
		<-g.held
	}
	g.gate.Lock()
	var both sync.WaitGroup
	both.Go(first)
	<-g.held
	both.Go(second)
	// second either returns, or waits like first for a catalog change to become durable. In both cases it has read the
	// catalog without the change that first makes.
	synctest.Wait()
	g.gate.Unlock()
	both.Wait()
}

// TestOffsetsTopicCannotGrowDuringCreation checks that CreatePartitions cannot race with the creation of
// __consumer_offsets, whose partition count determines where each group is stored.
func TestOffsetsTopicCannotGrowDuringCreation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newGatedFS()
		s := newStackOn(t, fs)
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: coordinator.Topic, Count: 5}}
		var resp kmsg.Response
		fs.during(func() {
			if err := s.groups.EnsureTopic(); err != nil {
				t.Error(err)
			}
		}, func() { resp = s.do(req, 3) })
		if n := len(s.b.topicByName(coordinator.Topic).Partitions); n != 2 {
			t.Errorf("%s was created with 2 partitions and has %d; %+v", coordinator.Topic, n, resp)
		}
	})
}

// TestTopicIsCreatedOnce checks that only one creation is logged when two clients use a new topic concurrently.
func TestTopicIsCreatedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newGatedFS()
		s := newStackOn(t, fs)
		s.auto = true
		use := func() {
			req := kmsg.NewPtrMetadataRequest()
			req.AllowAutoTopicCreation = true
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("new")}}
			if got := s.do(req, 9).(*kmsg.MetadataResponse).Topics[0]; got.ErrorCode != 0 || len(got.Partitions) != 1 {
				t.Errorf("%+v", got)
			}
		}
		if log := s.loggedBy(func() { fs.during(use, use) }); strings.Count(log, "created topic on first use") != 1 {
			t.Error(log)
		}
	})
}

// TestUpgradesDoNotLower checks that an upgrade-only update never lowers a feature level, even if a concurrent update
// has raised it.
func TestUpgradesDoNotLower(t *testing.T) {
	s := newStack(t)
	s.withTransactions()
	update := func(level int16, kind int8) func() int16 {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: TransactionFeature, MaxVersionLevel: level, UpgradeType: kind}}
		reply := s.b.Handle(context.Background(), s.request(req, 2))
		return func() int16 {
			return s.finish(reply, req.ResponseKind(), 2).(*kmsg.UpdateFeaturesResponse).ErrorCode
		}
	}
	if code := update(0, upgradeSafeDowngrade)(); code != codeNone {
		t.Fatal(code)
	}
	toTwo, toOne := update(2, upgradeOnly), update(1, upgradeOnly) // both requests arrive while the feature level is 0
	first, second := toTwo(), toOne()
	if f, _ := s.b.feature(TransactionFeature); f.level != 2 || first != codeNone || second != codeFeatureUpdateFailed {
		t.Errorf("the level is %d, the error codes are %d and %d", f.level, first, second)
	}
}

// TestPasswordIsDeletedOnce checks that if two requests delete the same password, one gets RESOURCE_NOT_FOUND.
func TestPasswordIsDeletedOnce(t *testing.T) {
	s := newStack(t)
	c := login.NewCredential(login.ScramSHA256, []byte("password"), []byte("salt"), scramIterationsMin)
	if err := s.b.o.Logins.SetCredential("alice", login.ScramSHA256, c); err != nil {
		t.Fatal(err)
	}
	deletion := func() func() int16 {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "alice", Mechanism: 1}}
		reply := s.b.Handle(context.Background(), s.request(req, 0))
		return func() int16 {
			return s.finish(reply, req.ResponseKind(), 0).(*kmsg.AlterUserSCRAMCredentialsResponse).Results[0].ErrorCode
		}
	}
	one, another := deletion(), deletion()
	if first, second := one(), another(); first != codeNone || second != codeResourceNotFound {
		t.Errorf("got %d and %d", first, second)
	}
}

// TestMaxTimestampDuringAppend checks that the search for the largest timestamp finds a record, even if a newer one is
// committed during the search.
func TestMaxTimestampDuringAppend(t *testing.T) {
	s := newStack(t)
	topic := s.topic("t", 1)
	s.fill(topic, 0, 1, "old")
	// The search starts with the end of the log before the new record.
	out := kmsg.NewListOffsetsResponseTopicPartition()
	search := timeSearch{ctx: t.Context(), p: topic.Partitions[0], timestamp: timestampMax, end: 1, out: &out}
	// Wait for the clock to advance, so that the new record has a larger timestamp.
	for began := time.Now().UnixMilli(); time.Now().UnixMilli() == began; {
		runtime.Gosched()
	}
	s.fill(topic, 0, 1, "new")
	if err := search.run(&kmsg.ListOffsetsRequest{ReplicaID: replicaConsumer}); err != nil || out.Offset < 0 {
		t.Errorf("got %+v, %v", out, err)
	}
}
