package harness

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// producerIDBlock is the number of producer ids that a broker reserves at a time.
	producerIDBlock = 1000
	// allocators is the number of connections that request producer ids. Each request waits for a commit.
	allocators = 16
)

//go:embed SetNode.java
var setNode []byte

var brokerEpoch = regexp.MustCompile(`registered broker 1 with broker epoch (\d+)`)

// SkipProducerIDs advances the cluster's counter of producer ids to next, past those of a backdated log. k must be
// broker 1 in its first run. A broker keeps the block that it has until it restarts.
func (k *Kafka) SkipProducerIDs(ctx context.Context, next int64) error {
	if k.hasZooKeeper() {
		return k.setLastBlock(ctx, next)
	}
	log, err := os.ReadFile(k.file("logs/server.log"))
	if err != nil {
		return err
	}
	match := brokerEpoch.FindSubmatch(log)
	if match == nil {
		return fmt.Errorf("the log in %s lacks the epoch of broker 1", k.Dir)
	}
	epoch, err := strconv.ParseInt(string(match[1]), 10, 64)
	if err != nil {
		return err
	}
	results := make(chan error)
	for range allocators {
		go func() { results <- k.allocateIDs(ctx, epoch, next) }()
	}
	for range allocators {
		err = errors.Join(err, <-results)
	}
	return err
}

// setLastBlock records in ZooKeeper that the ids below next are taken.
func (k *Kafka) setLastBlock(ctx context.Context, next int64) error {
	program := k.file("SetNode.java")
	if err := os.WriteFile(program, setNode, 0o644); err != nil {
		return err
	}
	block := fmt.Sprintf(`{"version":1,"broker":1,"block_start":"%d","block_end":"%d"}`,
		next-producerIDBlock, next-1)
	args := slices.Concat(briefJVM, k.Java, []string{
		program, k.Controller, "/latest_producer_id_block", block,
	})
	if out, err := exec.CommandContext(ctx, "java", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("failed to advance the producer ids in ZooKeeper: %w\n%s", err, out)
	}
	return nil
}

// allocateIDs requests blocks of producer ids from the controller, as the broker would, until it reaches next.
func (k *Kafka) allocateIDs(ctx context.Context, epoch, next int64) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(k.Controller))
	if err != nil {
		return err
	}
	defer client.Close()
	for allocated := int64(0); allocated < next; {
		request := kmsg.AllocateProducerIDsRequest{BrokerID: 1, BrokerEpoch: epoch}
		response, err := request.RequestWith(ctx, client.SeedBrokers()[0])
		if err == nil {
			err = kerr.ErrorForCode(response.ErrorCode)
		}
		if err != nil {
			return fmt.Errorf("failed to allocate producer ids: %w", err)
		}
		allocated = response.ProducerIDStart + int64(response.ProducerIDLen)
	}
	return nil
}
