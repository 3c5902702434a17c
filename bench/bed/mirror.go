package bed

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"ottla/test/harness"
)

// mirrorTuning makes MirrorMaker 2 copy a backlog quickly: a task for each core, large batches and polls, pipelined
// requests, and none of the work that the translation of offsets needs.
var mirrorTuning = []string{
	fmt.Sprint("tasks.max=", runtime.NumCPU()),
	"kafka.consumer.isolation.level=read_committed", "kafka.consumer.max.poll.records=5000",
	"kafka.consumer.receive.buffer.bytes=-1",
	"ottla.producer.batch.size=500000", "ottla.producer.linger.ms=20", "ottla.producer.max.request.size=8388608",
	"ottla.producer.send.buffer.bytes=-1", "ottla.producer.enable.idempotence=true",
	"ottla.producer.max.in.flight.requests.per.connection=5",
	"emit.offset-syncs.enabled=false", "emit.checkpoints.enabled=false", "emit.heartbeats.enabled=false",
}

// Mirror starts a MirrorMaker 2 that copies a topic from source to this broker until the broker is killed.
func (k *Broker) Mirror(ctx context.Context, source *Broker, topic string) error {
	command, err := harness.MirrorMaker(ctx)
	if err != nil {
		return err
	}
	file := k.Data + ".mirror.properties"
	lines := slices.Concat(mirrorTuning, []string{
		"clusters=kafka,ottla", "kafka.bootstrap.servers=" + source.Addr, "ottla.bootstrap.servers=" + k.Addr,
		"kafka->ottla.enabled=true", "topics=" + topic, "sync.topic.acls.enabled=false",
		"replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy",
	})
	kinds := []string{
		"", "config.storage.", "offset.storage.", "status.storage.", "checkpoints.topic.", "heartbeats.topic.",
	}
	for _, kind := range kinds {
		lines = append(lines, kind+"replication.factor=1")
	}
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return err
	}
	k.mirror, err = harness.StartProcess(exec.Command(command[0], append(command[1:], file)...), k.Data+".mirror.log")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	// MirrorMaker ignores a setting with a wrong prefix, so the log must show that its clients are tuned.
	for _, text := range []string{"batch.size = 500000", "max.poll.records = 5000"} {
		if _, err := k.mirror.Await(ctx, text); err != nil {
			return err
		}
	}
	return nil
}
