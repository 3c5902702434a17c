package collect

// This file lets a caller run many scans together: see Options.Admit and Options.Pause.

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

const (
	// A wait below a pauseShare-th of the interval is not worth new connections, with their TLS and SASL handshakes.
	pauseShare = 10
	// reconnectTries is the number of addresses that are tried after a pause. A dead one costs seconds.
	reconnectTries = 3
)

var errOtherCluster = errors.New("the address led to another cluster at the second reading")

func addressOf(b *evidence.Broker) string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }

func (s *session) worthPausing(until time.Time) bool {
	return s.o.Pause != nil && until.Sub(s.now()) > s.o.Interval/pauseShare
}

// pause closes all connections, and returns by how much Options.Pause was late. The caller must then call reconnect.
func (s *session) pause(until time.Time) time.Duration {
	s.close()
	s.o.Pause(until)
	return max(s.now().Sub(until), 0)
}

// reconnect creates a new client, and lets it learn the brokers. It is no error if no address responds: the client
// tries again with each request, and the sources report their own failures.
func (s *session) reconnect(ctx context.Context) error {
	if ctx.Err() != nil {
		return nil // No source sends a request now.
	}
	if err := s.newClient(); err != nil {
		return err
	}
	addresses := s.respondingAddresses()
	for _, address := range addresses[:min(len(addresses), reconnectTries)] {
		if err := s.client.UpdateSeedBrokers(address); err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, min(s.o.Timeout, firstTimeout))
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{}
		resp, err := req.RequestWith(limited, s.client)
		cancel()
		if err != nil {
			continue
		}
		// The difference between the counters of two clusters would look like a leak.
		if resp.ClusterID != nil && *resp.ClusterID != s.scan.Cluster.ID {
			return errOtherCluster
		}
		return nil
	}
	return s.client.UpdateSeedBrokers(slices.Concat(addresses, s.o.Bootstrap)...)
}

// respondingAddresses returns the addresses of the brokers that may still be asked, the most reliable first.
func (s *session) respondingAddresses() (addresses []string) {
	for _, id := range s.answering() {
		i := slices.IndexFunc(s.scan.Brokers, func(b evidence.Broker) bool { return b.ID == id })
		addresses = append(addresses, addressOf(&s.scan.Brokers[i]))
	}
	return addresses
}
