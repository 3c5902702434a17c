package cases

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/sim/fixture"
	"ottla/internal/sim/world"
	"ottla/test/kit/rawkafka"
)

const (
	// wholeNodeDir is the data directory of a wholeNode. With an object store, it holds the broker's cache of the
	// volume's files.
	wholeNodeDir = "/copy"
	// wholeNodeCheckpointAge is the interval between the volume checkpoints of a wholeNode.
	wholeNodeCheckpointAge = 20 * time.Second
)

// wholeNode is a broker as internal/node starts it, with one client connection. It runs in a synctest bubble.
type wholeNode struct {
	t     *testing.T
	local *disk.Mem
	link  *fixture.Link  // connection to the object store; nil if the broker uses none
	v     *volume.Volume // nil if the broker uses no object store
	node  *node.Node
	conn  net.Conn
	log   *fixture.ErrorLog
}

// takeOverStore starts a broker with an empty local disk, which takes over the volume in an object store. It returns
// the broker even on error.
func takeOverStore(t *testing.T, store objects.Store) (*wholeNode, error) {
	n := &wholeNode{t: t, local: disk.NewMem(), link: &fixture.Link{Store: store, Counts: &fixture.LinkCounts{}}, log: &fixture.ErrorLog{}}
	t.Cleanup(n.kill)
	var err error
	n.v, err = volume.Open(t.Context(), volume.Options{
		Store: n.link, Local: n.local, Dir: wholeNodeDir, Interval: -1, Keep: -1, CheckpointAge: wholeNodeCheckpointAge, Logger: n.log.Logger(),
	})
	if err != nil {
		return n, err
	}
	passedOn := map[string]net.Listener{"PLAINTEXT": fixture.NewPipeListener()}
	return n, n.start(&membership.Shared{Volume: n.v, View: &member.View{}, Forwarded: passedOn, Requests: metrics.NewStore()})
}

func mustTakeOverStore(t *testing.T, store objects.Store) *wholeNode {
	t.Helper()
	n, err := takeOverStore(t, store)
	if err != nil {
		t.Fatalf("take over: %v", err)
	}
	return n
}

func startSingleNode(t *testing.T, local *disk.Mem) *wholeNode {
	t.Helper()
	n := &wholeNode{t: t, local: local, log: &fixture.ErrorLog{}}
	t.Cleanup(n.kill)
	if err := n.start(nil); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *wholeNode) start(shared *membership.Shared) error {
	c, err := config.Load(config.Input{Set: []string{
		"listeners=PLAINTEXT://127.0.0.1:9092", "http.listener=off", "log.dirs=" + wholeNodeDir, "log.free.disk.min.bytes=0",
		"producer.state.memory.bytes=2097152", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1",
		"log.journal.bytes=65536", "message.max.bytes=8000000", "log.retention.ms=-1",
	}})
	if err != nil {
		n.t.Fatal(err)
	}
	l := fixture.NewPipeListener()
	listen := func(_, _ string) (net.Listener, error) { return l, nil }
	if n.node, err = node.Start(n.t.Context(), node.Options{
		Config: c, FS: n.local, Shared: shared, Logger: n.log.Logger(), Listen: listen, Killable: true,
	}); err != nil {
		return err
	}
	var server net.Conn
	n.conn, server = net.Pipe()
	l.Conns <- server
	return nil
}

// kill stops the broker like kill -9. It is idempotent.
func (n *wholeNode) kill() {
	if n.link != nil {
		n.link.Cut.Store(true)
	}
	if n.v != nil {
		dead, cancel := context.WithCancel(context.Background())
		cancel()
		_ = n.v.Close(dead)
	}
	if n.node != nil {
		_ = n.conn.Close()
		n.node.Kill()
	}
	n.v, n.node = nil, nil
}

func (n *wholeNode) stop() {
	n.t.Helper()
	_ = n.conn.Close()
	err := n.node.Stop(n.t.Context())
	if err == nil && n.v != nil {
		err = n.v.Close(n.t.Context())
	}
	if err != nil {
		n.t.Fatalf("stop: %v", err)
	}
	n.v, n.node = nil, nil
}

// request returns the response, or nil if the broker closes the connection or is silent for a minute.
func (n *wholeNode) request(req kmsg.Request) kmsg.Response {
	n.t.Helper()
	_ = n.conn.SetDeadline(time.Now().Add(time.Minute))
	resp, err := world.RawClient(n.conn).Request(req)
	if errors.Is(err, rawkafka.ErrMalformed) {
		n.t.Fatal(err)
	}
	if err != nil {
		_ = n.conn.Close()
	}
	return resp
}

// awaitCheckpoint keeps committing until a checkpoint that started after the call is in effect, or the volume has
// failed.
func (n *wholeNode) awaitCheckpoint(store objects.Store) {
	n.t.Helper()
	after := n.v.Position()
	for range 10 {
		if disk.WriteFileSynced(n.v.FS(), wholeNodeDir+"/.filler", []byte("x")) != nil {
			return
		}
		<-time.After(wholeNodeCheckpointAge)
		if n.v.Err() != nil || readCheckpoint(n.t, store).Covered > after {
			return
		}
	}
	n.t.Fatalf("no checkpoint was made:\n%s", n.log)
}

func (n *wholeNode) logged(text string) bool { return strings.Contains(n.log.String(), text) }
