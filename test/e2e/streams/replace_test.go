//go:build e2e

package streams

import (
	"fmt"
	"os"
	"os/exec"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/harness"
)

// replace replaces a broker twice in a row, and then restarts it. Before each replacement, some producers read the
// metadata, so they expect two different former ids at its address when they write at the end.
func replace(t *trial) {
	const topic, partitions, each, replacements = "replace", "6", 12, 2
	c := &harness.Cluster{Binary: t.Binary, Dir: t.Dir, Store: t.File("store")}
	t.Cleanup(func() { _ = c.Close() }) // closeBrokers reports crashes.
	for range 2 {
		_, err := c.Add(t.Ctx, "store.volumes=2")
		t.Must(err)
	}
	address := c.Brokers[0].Address
	t.CombinedOutput(t.Binary, "topic", "create", topic, "-p", partitions, "-b", address)
	t.awaitLeaders(c, topic)

	args := t.java("info", "test/e2e/streams/IdleProducers.java", address, topic, partitions)
	cmd := exec.Command(args[0], args[1:]...)
	commands, err := cmd.StdinPipe()
	t.Must(err)
	producers := t.StartProcess("producers.log", cmd)
	for round := 1; round <= replacements; round++ {
		_, err = fmt.Fprintln(commands, each)
		t.Must(err)
		t.awaitLine(producers, fmt.Sprintf("idle producers: %d.", round*each))
		c.Brokers[1].Kill()
		t.Must(os.RemoveAll(c.Brokers[1].Data))
		t.relaunch(c, topic)
		t.Logf("%d producers are idle; replaced the broker at %s", round*each, c.Brokers[1].Address)
	}
	t.relaunch(c, topic)

	t.Must(commands.Close())
	t.expect("IdleProducers", t.awaitLine(producers, "result: "), "result: 0 of")
	// The client survives some rebootstraps by chance.
	if line, found := producers.Find("Rebootstrap requested"); found {
		t.Fatalf("a producer was sent back to its bootstrap address: %s", line.Text)
	}
	t.closeBrokers(c)
}

// relaunch restarts the second broker, and waits until it has a volume again.
func (t *trial) relaunch(c *harness.Cluster, topic string) {
	t.Must(c.Relaunch(1))
	t.awaitLine(c.Brokers[1].Process, "msg=ready")
	t.awaitLeaders(c, topic)
}

// awaitLeaders waits until each broker lists all brokers once, and as leaders. Unlike harness.AwaitSpread, it ignores
// the status entries of replaced brokers.
func (t *trial) awaitLeaders(c *harness.Cluster, topic string) {
	for _, address := range c.Addresses() {
		t.Await("a leader on each broker", func() error {
			ctx, cancel := t.Step()
			defer cancel()
			client, err := kgo.NewClient(kgo.SeedBrokers(address))
			if err != nil {
				return err
			}
			defer client.Close()
			request := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
			metadata, err := request.RequestWith(ctx, client.SeedBrokers()[0])
			if err != nil {
				return err
			}
			leaders := map[int32]bool{}
			for _, p := range metadata.Topics[0].Partitions {
				leaders[p.Leader] = true
			}
			if leaders[-1] || len(leaders) != len(c.Brokers) || len(metadata.Brokers) != len(c.Brokers) {
				return fmt.Errorf("%s lists %d brokers, and the leaders %v", address, len(metadata.Brokers), leaders)
			}
			return nil
		})
	}
}

func (t *trial) awaitLine(p *harness.Process, text string) string {
	ctx, cancel := t.Step()
	defer cancel()
	line, err := p.Await(ctx, text)
	t.Must(err)
	return line.Text
}
