package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/bench/bed"
	"ottla/internal/base/timing"
	"ottla/test/harness"
	"ottla/test/kit/relay"
)

const (
	// storeLineDelay is negligible beside the delays of the store. The lines exist only to be cut.
	storeLineDelay = 100 * time.Microsecond
	queryPause     = 500 * time.Millisecond
	// groupNamesMax is how many names findGroups tries. A third of them have their coordinator on each broker.
	groupNamesMax = 100
	// With these options, JVMs that start take less processor time from the other systems.
	quickCompiler   = "-XX:TieredStopAtLevel=1"
	fewCoordinators = "offsets.topic.num.partitions=3"
)

// failingSystem is a cluster in which one broker fails. Brokers are identified by their index in addresses.
type failingSystem struct {
	system
	storeLines []*relay.Line // from each broker of Ottla to the store
	round      int
	victim     int
	broken     bool // the victim has failed, and was not started again
}

// start starts the brokers, and creates a topic for each library, with one partition for each broker.
func (s *failingSystem) start(ctx context.Context) (err error) {
	if s.name == onKafka {
		err = s.startKafka(ctx, append(bed.KafkaJVM(), quickCompiler), fewCoordinators)
	} else {
		err = s.startOttla(ctx)
	}
	if err != nil {
		return err
	}
	return each(ctx, libraries, func(ctx context.Context, topic string) error {
		return s.createTopic(ctx, topic, clusterBrokers)
	})
}

// startOttla gives each broker the address of its store. The environment of this process may lead to another system's.
func (s *failingSystem) startOttla(ctx context.Context) error {
	for range clusterBrokers {
		line := &relay.Line{Target: s.store.Address(), Delay: storeLineDelay}
		address, err := harness.FreeAddress()
		if err != nil {
			return err
		}
		if err := line.Listen(address.String()); err != nil {
			return err
		}
		s.storeLines = append(s.storeLines, line)
		s.cluster.Env = s.store.EnvThrough(line.Address())
		if _, err := s.addBroker(ctx, joinAtOnce, fmt.Sprint("store.volumes=", clusterBrokers)); err != nil {
			return err
		}
	}
	s.addresses = s.cluster.Addresses()
	return nil
}

// close stops the servers that the rig does not own.
func (s *failingSystem) close() {
	for _, k := range s.kafkas {
		k.Kill()
	}
	for _, line := range s.storeLines {
		line.Close()
	}
}

func (s *failingSystem) victimProcess() *harness.Process {
	if s.name == onKafka {
		return s.kafkas[s.victim].Process
	}
	return s.cluster.Brokers[s.victim].Process
}

func (s *failingSystem) kill(context.Context) error {
	s.victimProcess().Kill()
	return nil
}

func (s *failingSystem) freeze(context.Context) error {
	return s.victimProcess().Signal(syscall.SIGSTOP)
}

func (s *failingSystem) cutStore(context.Context) error {
	s.storeLines[s.victim].Close()
	return nil
}

// restart returns when the victim leads partitions again, so that the pauses include both moves.
func (s *failingSystem) restart(ctx context.Context) error {
	stop := s.victimProcess().Stop
	if s.name == onKafka {
		stop = s.kafkas[s.victim].Stop
	}
	if err := stop(ctx); err != nil {
		return err
	}
	_, err := s.heal(ctx)
	return err
}

// heal replaces the process of a victim that has failed, and calls awaitBalance.
func (s *failingSystem) heal(ctx context.Context) (placement, error) {
	if s.broken {
		if err := s.relaunch(ctx); err != nil {
			return placement{}, err
		}
		if err := s.victimProcess().AwaitMetadata(ctx, s.addresses[s.victim]); err != nil {
			return placement{}, err
		}
		s.broken = false
	}
	return s.awaitBalance(ctx)
}

func (s *failingSystem) relaunch(ctx context.Context) error {
	if s.name == onKafka {
		return s.kafkas[s.victim].Launch(ctx)
	}
	line := s.storeLines[s.victim]
	line.Close()
	if err := line.Listen(line.Address()); err != nil {
		return err
	}
	return s.cluster.Relaunch(s.victim)
}

// placement is the layout of a cluster in which each broker leads one partition of each library's topic.
type placement struct {
	controller int
	partitions map[leadership]int32
}

type leadership struct {
	topic  string
	broker int
}

// awaitBalance waits until the brokers lead equal shares, and Kafka's replicas are in sync.
func (s *failingSystem) awaitBalance(ctx context.Context) (p placement, err error) {
	err = s.query(ctx, func(c *conn) error {
		if s.name == onKafka { // By itself, Kafka returns partitions to a broker only every five minutes.
			elect := kmsg.NewPtrElectLeadersRequest()
			elect.Version = 1
			if _, err := call[*kmsg.ElectLeadersResponse](c, elect); err != nil {
				return err
			}
		}
		metadata, err := call[*kmsg.MetadataResponse](c, &kmsg.MetadataRequest{Version: 8})
		if err == nil {
			p, err = s.placementOf(metadata)
		}
		return err
	})
	return p, err
}

func (s *failingSystem) placementOf(metadata *kmsg.MetadataResponse) (placement, error) {
	brokers := map[int32]int{}
	for _, b := range metadata.Brokers {
		brokers[b.NodeID] = s.brokerAt(b.Host, b.Port)
	}
	p := placement{partitions: map[leadership]int32{}}
	if s.name != onKafka { // Kafka reports a random broker, but its controller is in the first.
		p.controller = brokers[metadata.ControllerID]
	}
	for _, t := range metadata.Topics {
		for _, part := range t.Partitions {
			if s.name == onKafka && (len(part.ISR) < clusterBrokers || part.Leader != part.Replicas[0]) {
				return p, fmt.Errorf("%s-%d lacks a replica or its preferred leader", *t.Topic, part.Partition)
			}
			if leader, found := brokers[part.Leader]; found && slices.Contains(libraries, *t.Topic) {
				p.partitions[leadership{*t.Topic, leader}] = part.Partition
			}
		}
	}
	if len(p.partitions) != len(libraries)*clusterBrokers {
		return p, fmt.Errorf("the partitions are spread unevenly: %v", p.partitions)
	}
	return p, nil
}

func (s *failingSystem) brokerAt(host string, port int32) int {
	return slices.Index(s.addresses, net.JoinHostPort(host, fmt.Sprint(port)))
}

// findGroups returns the name of a group that a healthy broker coordinates, and of one that the victim coordinates.
func (s *failingSystem) findGroups(ctx context.Context, prefix string) (healthy, failing string, err error) {
	err = s.query(ctx, func(c *conn) error {
		for i := range groupNamesMax {
			req := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: fmt.Sprint(prefix, "-", i)}
			resp, err := call[*kmsg.FindCoordinatorResponse](c, req)
			if err := cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
				return err
			}
			if s.brokerAt(resp.Host, resp.Port) == s.victim {
				failing = req.CoordinatorKey
			} else {
				healthy = req.CoordinatorKey
			}
			if healthy != "" && failing != "" {
				return nil
			}
		}
		return fmt.Errorf("the broker that is to fail coordinates all or none of %d groups", groupNamesMax)
	})
	return healthy, failing, err
}

// query calls try with a connection to a broker until it succeeds, for at most silenceMax.
func (s *failingSystem) query(ctx context.Context, try func(*conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	for {
		if err := withConn(ctx, s.addresses, try); err == nil || !timing.Sleep(ctx, queryPause) {
			return err
		}
	}
}
