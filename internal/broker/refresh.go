package broker

import (
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

// A frozen or lost machine closes no connections, so its clients wait for their own timeouts, long after the takeover.
// The other brokers therefore prompt each of their connections once to refresh its metadata. They neither close a
// connection nor reject a batch for that, because a producer could then lose, double or reorder records.
//
//   - A Fetch gets NOT_LEADER_OR_FOLLOWER for one partition of each topic. The consumer requests Metadata, and repeats
//     the fetch at the same offset.
//   - A successful Produce response gets the fields of KIP-951, which list the silent broker with port 0. Kafka sends
//     them only with an error, but librdkafka reads them always. It takes the port for a new address, closes its dead
//     connection, and requests Metadata. Any later response that names the broker restores the address.
//
// From 2.10, librdkafka also looks for a new coordinator when Metadata omits the old one. Other clients are left
// alone. Their producers would need an error, and sarama's consumer moves only the partition that has failed. A prompt
// delays franz-go's consumer as often as it helps.

const (
	// promptSpread is the time over which the prompts start, so that clients do not all connect to the new leaders at
	// the same moment.
	promptSpread = time.Second
	// promptWindow is how long after a takeover connections are prompted. By then, librdkafka has timed out.
	promptWindow = time.Minute
)

// silentOwner is a broker that has lost its volumes, and does not respond.
type silentOwner struct {
	id    int32
	noted time.Time
}

// NoteSilentOwner has the current connections prompted to refresh their metadata, because the volumes of the given
// broker were taken over and it does not respond. Calls must not be concurrent.
func (b *Broker) NoteSilentOwner(id int32) {
	now := time.Now()
	owners := []silentOwner{{id: id, noted: now}}
	if earlier := b.silentOwners.Load(); earlier != nil {
		for _, o := range *earlier {
			if o.id != id && now.Sub(o.noted) < promptWindow {
				owners = append(owners, o)
			}
		}
	}
	b.silentOwners.Store(&owners)
}

// takePrompt returns the silent brokers if the connection is due for a prompt, and counts that as given. It must be
// called within Handle.
func (b *Broker) takePrompt(s *wire.Session, now time.Time, gains func(*wire.Session) bool) []silentOwner {
	owners := b.silentOwners.Load()
	if owners == nil {
		return nil
	}
	latest := (*owners)[0]
	front := frontSessionOf(s)
	const steps = 16
	delay := time.Duration(s.ID%steps) * promptSpread / steps
	age := now.Sub(latest.noted)
	due := front.informed.Before(latest.noted) && age >= delay && age < promptWindow
	if !due || !gains(s) || len(b.closedEndpoints(s, *owners)) == 0 {
		return nil
	}
	front.informed = now
	return *owners
}

// closedEndpoints returns an address with port 0 for each of the brokers that is offline now. A client may have a
// healthy connection to one that has returned.
func (b *Broker) closedEndpoints(s *wire.Session, owners []silentOwner) (endpoints []node) {
	for _, o := range owners {
		other, _ := b.layout().Broker(o.id)
		host, _, err := net.SplitHostPort(other.Listeners[listenerOf(s)])
		if other.Offline && err == nil {
			endpoints = append(endpoints, node{id: o.id, host: host})
		}
	}
	return endpoints
}

// isLibrdkafka reports whether a client has named librdkafka or one of its bindings as its software.
func isLibrdkafka(s *wire.Session) bool {
	return strings.Contains(s.SoftwareName, "rdkafka") || strings.HasPrefix(s.SoftwareName, "confluent-kafka-")
}

func gainsFromFetchError(s *wire.Session) bool {
	return isLibrdkafka(s) || s.SoftwareName == "apache-kafka-java"
}

// promptRefresh fails one partition of each topic if a prompt is due. It spares a consumer with a rack, whose group
// rebalances when it sees the racks of replicas change (KIP-881).
func (f *fetch) promptRefresh(req *kmsg.FetchRequest, now time.Time) {
	if req.Rack != "" || len(f.parts) == 0 || f.b.takePrompt(f.session, now, gainsFromFetchError) == nil {
		return
	}
	prompted := map[string]bool{}
	for i := range f.parts {
		part := &f.parts[i]
		if part.p == nil || prompted[part.resolvedName] {
			continue
		}
		prompted[part.resolvedName] = true
		part.code = codeNotLeaderOrFollower // It names no leader, which would save the client the refresh.
		part.p = nil
		part.home = nil
		f.failed = true
	}
}

// promptRefresh adds the silent brokers to the response if a prompt is due. librdkafka sends one partition in each
// request, and reads the endpoints only if that partition names its leader.
//
// It spares a transactional producer, which can hang if Metadata omits a coordinator that it has recently used
// (https://github.com/confluentinc/librdkafka/issues/5511).
func (p *produceReply) promptRefresh(req *kmsg.ProduceRequest, now time.Time) {
	if p.version < produceLeaderMin || req.TransactionID != nil || len(p.parts) != 1 || p.parts[0].code != codeNone {
		return
	}
	p.silent = p.b.takePrompt(p.session, now, isLibrdkafka)
}
