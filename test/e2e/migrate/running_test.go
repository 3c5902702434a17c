//go:build e2e

package migrate

import (
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"
	"sync"

	"ottla/test/harness"
	"ottla/test/harness/e2e"
	"ottla/test/kit/relay"
)

const (
	runningTopic = "running"
	// rebootstrapped is what Java's client logs when ApiVersions returns REBOOTSTRAP_REQUIRED.
	rebootstrapped = "Rebootstrap requested by server due to cluster metadata mismatch"
)

// keepRunning checks Java clients that send the expected cluster id and node id (KIP-1242), and are not restarted when
// the address of their broker starts to lead to another one.
func keepRunning(t *trial) {
	runThroughTakeovers(t)
	runThroughCutOver(t)
}

func runThroughTakeovers(t *trial) {
	cluster := &harness.Cluster{Binary: t.Binary, Dir: t.Dir, Store: t.File("store")}
	t.Cleanup(func() { _ = cluster.Close() }) // A crash fails the next round.
	add := func(settings ...string) *harness.Broker {
		b, err := cluster.Add(t.Ctx, slices.Concat(fewShards, settings)...)
		t.Must(err)
		return b
	}
	bootstrap := t.newAlias()
	advertised := t.newAlias()
	first := add("advertised.listeners=PLAINTEXT://" + advertised.address)
	bootstrap.leadTo(first.Address)
	advertised.leadTo(first.Address)
	t.connect(first.Address).create(runningTopic, 1)
	app := t.startRunning("takeover", bootstrap.address, "assign", "classic", "consumer")
	app.round()

	second := add()
	bootstrap.leadTo(second.Address)
	advertised.leadTo(second.Address)
	app.send()
	app.await(rebootstrapped)
	t.Logf("the clients refuse a broker with another node id at their leader's address")
	first.Kill()
	app.awaitRecord()
	t.Logf("they continue when that broker has taken over")

	third := add()
	bootstrap.leadTo(third.Address)
	second.Kill()
	app.round()
	t.Logf("they continue after a takeover by a broker at a new address")
	app.Kill()
}

func runThroughCutOver(t *trial) {
	bootstrap := t.newAlias()
	advertised := t.newAlias()
	var controller string
	t.Must(harness.FreeAddresses(&controller))
	kafka := t.launchKafka("kafka", harness.KafkaOptions{
		Controller: controller,
		Settings:   []string{"advertised.listeners=PLAINTEXT://" + advertised.address + ",CONTROLLER://" + controller},
	})
	bootstrap.leadTo(kafka.Address)
	advertised.leadTo(kafka.Address)
	source := t.connectKafka(kafka)
	target := t.startOttla("target")
	source.create(runningTopic, 1)
	app := t.startRunning("cut-over", bootstrap.address, "assign")
	app.round()
	target.migrate("start", "--from", kafka.Address, "--topics", runningTopic)
	awaitCopy(source, target.side, runningTopic)
	target.migrate("finish", "--topics", runningTopic)

	advertised.leadTo(target.broker.Address)
	app.send()
	t.Await("the producer to refuse Ottla", func() error {
		_, found := app.Find("[Producer clientId=producer-1] " + rebootstrapped)
		return e2e.Unless(found, "it has not logged that")
	})
	ends := target.ends(runningTopic)
	t.Require(ends[0] == 1, "the topic ends at %v, but no client may write while it expects Kafka's cluster id", ends)
	t.Logf("the clients refuse Ottla at the address of Kafka's broker, while their bootstrap address leads to Kafka")

	bootstrap.leadTo(target.broker.Address)
	app.awaitRecord()
	kafka.Kill()
	app.round()
	t.Logf("they continue at the same offsets when their bootstrap address leads to Ottla")
}

// running is a process of Running.java.
type running struct {
	*harness.Process
	t         *trial
	input     io.Writer
	consumers []string
	sent      int
}

func (t *trial) startRunning(name, bootstrap string, consumers ...string) *running {
	jars, err := harness.KafkaClassPath(t.Ctx, harness.KafkaVersion)
	t.Must(err)
	args := []string{"-Dlog4j2.level=INFO", "-cp", jars, "test/e2e/migrate/Running.java", bootstrap, runningTopic}
	cmd := exec.CommandContext(t.Ctx, "java", slices.Concat(smallJVM, args, consumers)...)
	input, err := cmd.StdinPipe()
	t.Must(err)
	p, err := harness.StartProcess(cmd, t.File(name+".log"))
	t.Must(err)
	t.Cleanup(p.Kill)
	return &running{Process: p, t: t, input: input, consumers: consumers}
}

func (r *running) await(text string) {
	ctx, cancel := context.WithTimeout(r.t.Ctx, waitMax)
	defer cancel()
	_, err := r.Await(ctx, text)
	r.t.Must(err)
}

// send starts to produce a record whose value is the offset that it must get.
func (r *running) send() {
	_, err := fmt.Fprintln(r.input, r.sent)
	r.t.Must(err)
	r.sent++
}

// awaitRecord waits until the last record is acknowledged, and all consumers have read it.
func (r *running) awaitRecord() {
	for _, client := range append([]string{"producer"}, r.consumers...) {
		r.await(fmt.Sprintf("%s has %d at %[2]d.", client, r.sent-1))
	}
}

func (r *running) round() {
	r.send()
	r.awaitRecord()
}

// alias is an address that can be made to lead to another broker, like a name in DNS or a load balancer.
type alias struct {
	t       *trial
	address string

	mu     sync.Mutex
	target string
	ctx    context.Context // cancelled when the target changes
	cancel context.CancelFunc
}

func (t *trial) newAlias() *alias {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	t.Must(err)
	t.Cleanup(func() { _ = listener.Close() })
	a := &alias{t: t, address: listener.Addr().String()}
	a.ctx, a.cancel = context.WithCancel(t.Ctx)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go a.serve(client)
		}
	}()
	return a
}

// leadTo sets the target, and closes the connections to the previous one.
func (a *alias) leadTo(target string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cancel()
	a.target = target
	a.ctx, a.cancel = context.WithCancel(a.t.Ctx)
}

func (a *alias) serve(client net.Conn) {
	defer client.Close()
	a.mu.Lock()
	ctx := a.ctx
	target := a.target
	a.mu.Unlock()
	if server, err := net.Dial("tcp", target); err == nil {
		relay.Join(ctx, client, server)
	}
}
