package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// This file checks that a cluster serves soon after its faults, and that its volumes are balanced.

// historyVolumes is the largest number of volumes.
const historyVolumes = 6

const (
	// recoveryMax is how soon after the end of a fault every partition and coordinator must serve.
	recoveryMax = 15 * time.Second
	// failoverMax is how soon the volumes of a broker that remains out of service must be served by others.
	failoverMax = 30 * time.Second
	// bystanderMax is how long a probe may take while another broker fails. bystanderPause is the time between two.
	bystanderMax, bystanderPause = time.Second, 3 * time.Second
	// balanceMax is how long splits and handovers may take after the last fault.
	balanceMax = 90 * time.Second
)

// probesFeature is not drawn by itself. All features of volumes need it.
const probesFeature = "probes"

// volumeState is the state of the features of volumes.
type volumeState struct {
	observed    *simCluster   // whose store feeds checkpoints
	checkpoints chan int32    // the broker that writes one
	startup     time.Duration // how long the brokers took to respond after the last faults, or -1 if there were none
	stopping    bool          // a broker had yet to exit when the last faults ended
	growth      growthState
	known       []knownBroker
	drained     []drainedBroker
	undo        []func()       // see atEnd
	writers     sync.WaitGroup // of a lasting fault; a request may wait for its response until the fault ends

	mu     sync.Mutex
	epochs map[leaderEpoch]seenLeader
	latest map[leaderEpoch]int32 // by partition, with epoch 0
}

// leaderEpoch identifies an epoch of a partition of the wide topic.
type leaderEpoch struct {
	site             *simCluster
	topic            [16]byte
	partition, epoch int32
}

type seenLeader struct {
	id int32
	at time.Time
}

func init() {
	addFeature(historyFeature{
		name: probesFeature, share: -1, order: -85, needs: []string{"cluster"},
		start: func(h *simHistory, _ *rand.Rand) {
			h.volumes.checkpoints = make(chan int32)
			h.wideTopic()
			h.observeStore()
		},
		watch: (*simHistory).observeStore,
		endFaults: func(h *simHistory) {
			h.volumes.stopping = slices.ContainsFunc(h.c.ids(), func(id int32) bool {
				return h.c.isRunning(id) && h.c.process(id).stopping.Err() != nil
			})
		},
		recover: (*simHistory).measureStartup,
		quiet:   (*simHistory).checkRecovery,
		finish: func(h *simHistory) {
			h.awaitBalance()
			h.tally.add("compacted records", h.compacted)
			h.tally.add("expired records", h.expired)
		},
	})
}

// wideTopic returns a topic that has a partition in each volume. The first call creates it.
func (h *simHistory) wideTopic() *ledgerTopic {
	if t := h.topicNamed("clicks"); t != nil {
		return t
	}
	return h.addTopic(&ledgerTopic{name: "clicks", partitions: historyVolumes, reserved: true})
}

func (h *simHistory) observeStore() {
	if h.volumes.observed == h.c {
		return
	}
	h.volumes.observed = h.c
	h.c.observeStore(func(r storeRequest) {
		switch {
		case r.op == "delete":
			h.tally.add("swept log objects", strings.Count(r.name, "log/"))
		case r.op == "create" && strings.Contains(r.name, "base/"):
			select {
			case h.volumes.checkpoints <- r.broker:
			default:
			}
		}
	})
}

// internalPartitions returns the number of partitions that a setting gives to an internal topic.
func (h *simHistory) internalPartitions(key string) int32 {
	return int32(h.c.configOf(1, h.c.o.single, nil).Int(key))
}

// newProbes returns a probe for each partition of the wide topic, and for each coordinator. They all write. The caller
// must close them.
func (h *simHistory) newProbes() (all volumeProbes) {
	wide := h.wideTopic()
	if !h.exists(wide) {
		return nil
	}
	add := func(k *ledgerClient, to simRoute, use func() error) {
		k.timeout = 3 * time.Second
		all = append(all, volumeProbe{k: k, to: to, use: use})
	}
	for i := range int32(historyVolumes) {
		k, p := h.client(), ledgerPlace{wide, i}
		add(k, p.route(), func() error {
			if k.pid >= 0 {
				return k.write(p, 1)
			}
			if err := k.init(); err != nil {
				return err
			}
			return k.write(p, 1)
		})
	}
	groups := h.internalPartitions("offsets.topic.num.partitions")
	for i := range groups {
		k, group := h.client(), nameInShard("probe-", i, groups)
		add(k, toGroup(group), func() error { return h.advanceOffset(k, group, ledgerPlace{wide, 0}) })
	}
	transactions := h.internalPartitions("transaction.state.log.num.partitions")
	for i := range transactions {
		k := h.transactional(nameInShard("probe-", i, transactions), 1)
		add(k, toTransaction(*k.id), k.init)
	}
	return all
}

// advanceOffset checks the offset of a group, and commits another.
func (h *simHistory) advanceOffset(k *ledgerClient, group string, p ledgerPlace) error {
	if _, err := h.auditValue(k, h.offsetOf(group, p), false); err != nil {
		return err
	}
	offset := h.anyOffset(p, randomFor(uint64(h.now().UnixNano()), group))
	return k.storeOffset(group, p, offset)
}

// volumeProbe uses one partition or coordinator.
type volumeProbe struct {
	k     *ledgerClient
	to    simRoute
	use   func() error
	owner int32 // set by isolate
}

// within returns an error unless the probe succeeds within limit. It retries for as long as patience.
func (p volumeProbe) within(patience, limit time.Duration) error {
	started := time.Now()
	p.k.patience = patience
	if err := p.use(); err != nil || time.Since(started) <= limit {
		return err
	}
	return fmt.Errorf("%v is served only after %v", p.to, time.Since(started))
}

// awaitMove waits until a broker other than p.owner serves the probe.
func (p volumeProbe) awaitMove() error {
	for deadline := time.Now().Add(failoverMax); ; elapse(2 * time.Second) {
		if err := p.within(time.Until(deadline), time.Until(deadline)); err != nil || p.k.routes[p.to] != p.owner {
			return err
		}
	}
}

type volumeProbes []volumeProbe

func (all volumeProbes) close() {
	for _, p := range all {
		p.k.close()
	}
}

// probeWithin requires that all probes succeed within limit.
func (h *simHistory) probeWithin(all volumeProbes, what string, limit time.Duration) {
	var probing sync.WaitGroup
	for _, p := range all {
		probing.Go(func() { h.report(what, p.within(limit+recoveryMax, limit)) })
	}
	probing.Wait()
}

// measureStartup runs just after awaitBrokers. The wait for a broker that has yet to exit does not count, and neither
// does that for a database, which may need the operator.
func (h *simHistory) measureStartup() {
	switch {
	case !h.faulty:
		h.volumes.startup = -1
	case !h.lacksDatabase():
		h.volumes.startup = 0
	case h.volumes.stopping:
		if took := time.Since(h.rested); took > 3*recoveryMax {
			h.report("stop", fmt.Errorf("a broker has taken %v to exit and to start again", took))
		}
		h.volumes.startup = 0
	default:
		h.volumes.startup = time.Since(h.rested)
	}
}

// checkRecovery requires that all partitions and coordinators serve within recoveryMax after the end of the faults.
// The time that the operator has spent on runbooks does not count.
func (h *simHistory) checkRecovery() {
	if h.volumes.startup < 0 || h.c.o.single {
		return
	}
	probes, started := h.newProbes(), time.Now()
	defer probes.close()
	defer time.AfterFunc(time.Second, h.startBrokersThatAreDown).Stop()
	what := fmt.Sprintf("%v after the end of all faults", h.volumes.startup)
	h.probeWithin(probes, what, recoveryMax-h.volumes.startup)
	h.tally.raise("longest startup in ms", int(h.volumes.startup.Milliseconds()))
	h.tally.raise("longest recovery in ms", int(time.Since(started).Milliseconds()))
}

type placement struct{ leader, epoch int32 }

// placementAt returns a broker's view of a topic. It returns an error if the broker lags behind an epoch that any
// broker has reported, and reports an epoch that has two leaders. It is safe for concurrent use.
func (h *simHistory) placementAt(k *ledgerClient, t *ledgerTopic, id int32) (all []placement, err error) {
	resp, err := k.at(id, metadataRequest(t.name))
	if resp == nil { // The error of a partition shows in its leader.
		return nil, err
	}
	m, v := resp.(*kmsg.MetadataResponse), &h.volumes
	if len(m.Topics[0].Partitions) < historyVolumes {
		return nil, fmt.Errorf("broker %d lacks partitions of %s", id, t.name)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.epochs == nil {
		v.epochs, v.latest = map[leaderEpoch]seenLeader{}, map[leaderEpoch]int32{}
	}
	err = nil
	for _, p := range m.Topics[0].Partitions {
		all = append(all, placement{k.c.idIn(m, p.Leader), p.LeaderEpoch})
		if p.Leader < 0 {
			continue
		}
		partition := leaderEpoch{site: k.c, topic: m.Topics[0].TopicID, partition: p.Partition}
		epoch := partition
		epoch.epoch = p.LeaderEpoch
		other, known := v.epochs[epoch]
		if known && other.id != p.Leader && !h.isDisruptedSince(other.at) {
			h.report("metadata", ruleClaim.broken("partition %d of %s has the leaders %d and %d in epoch %d",
				p.Partition, t.name, other.id, p.Leader, p.LeaderEpoch))
		}
		v.epochs[epoch] = seenLeader{p.Leader, h.now()}
		if p.LeaderEpoch < v.latest[partition] {
			err = fmt.Errorf("broker %d has epoch %d for partition %d, after %d",
				id, p.LeaderEpoch, p.Partition, v.latest[partition])
		}
		v.latest[partition] = max(v.latest[partition], p.LeaderEpoch)
	}
	return all, err
}

func (l *ledger) isDisruptedSince(t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.disrupted.After(t)
}

// mustPlacementAt returns a broker's view of the wide topic, even if it lags.
func (h *simHistory) mustPlacementAt(id int32) []placement {
	k := h.client()
	defer k.close()
	all, err := h.placementAt(k, h.wideTopic(), id)
	if all == nil {
		h.report(fmt.Sprint("metadata of broker ", id), err)
	}
	return all
}

// wantedVolumes returns the number of volumes that the primary has or grows to. It does not depend on a broker.
func (h *simHistory) wantedVolumes() (uint32, error) {
	chain, err := volume.Growth(h.t.Context(), h.c.store, nil)
	if err != nil {
		return 0, err
	}
	return chain[len(chain)-1], nil
}

// grownTo returns nil if all splits are complete.
func grownTo(store objects.Store, volumes uint32) error {
	for n := range volumes {
		last, err := volume.LastOf(context.Background(), store, n)
		if err != nil || last.Modulus != volumes || last.Vacant {
			return errors.Join(err, fmt.Errorf("volume %d of %d: %+v", n, volumes, last))
		}
	}
	return nil
}

var errNoStripes = errors.New("the volumes are not in stripes")

// checkBalance takes the owner of each volume.
func checkBalance(brokers, owners []int32) error {
	counts := map[int32]int{}
	for _, id := range slices.Concat(brokers, owners) {
		counts[id]++
	}
	if sorted := slices.Sorted(maps.Values(counts)); sorted[len(sorted)-1]-sorted[0] > 1 {
		return fmt.Errorf("the volumes have the owners %v", owners)
	}
	// Equal numbers are not final: once no broker rests, the controller also separates neighbouring volumes. owners may
	// start with any volume.
	for first := range owners {
		rotated, k := slices.Concat(owners[first:], owners[:first]), min(len(brokers), len(owners))
		if slices.Equal(rotated[k:], rotated[:len(rotated)-k]) {
			return nil
		}
	}
	return fmt.Errorf("%w: %v", errNoStripes, owners)
}

// remembersReplaced reports whether the store still lists a broker that another has replaced. While a broker is away,
// the controller moves volumes only to even out their numbers.
func (h *simHistory) remembersReplaced() bool {
	entries, err := member.Entries(h.t.Context(), h.c.store.Clone()) // The clone has no faults.
	return err == nil && len(entries) > len(h.c.ids())
}

// longestRest returns how long a broker may receive no volumes. That doubles each time that it is unfit or fails.
func (h *simHistory) longestRest() (rest time.Duration) {
	for _, id := range h.c.ids() {
		setbacks := len(h.c.logged(fmt.Sprintf(`[%d] level=WARN msg="this broker is unfit`, id))) +
			len(h.c.logged(fmt.Sprintf(`[%d] level=ERROR msg="failed to serve a volume`, id)))
		if setbacks > 1 {
			rest = max(rest, 30*time.Second<<min(setbacks-1, 6))
		}
	}
	return rest
}

// awaitBalance waits until all volumes are split and spread, and all brokers have reported the same owners, with the
// highest epochs, for several seconds. It takes that long until they have all noticed the end of a drain.
func (h *simHistory) awaitBalance() {
	if !h.hasPeers() || !h.exists(h.wideTopic()) {
		return
	}
	volumes, err := h.wantedVolumes()
	if err != nil {
		h.report("count the volumes", err)
		return
	}
	k := h.client()
	defer k.close()
	k.patience = balanceMax + h.longestRest()
	var agreed []placement
	var since time.Time
	stripesDue := time.Now().Add(k.patience - balanceMax/3)
	h.report("balance", k.retry(func() error {
		h.startBrokersThatAreDown()
		for _, id := range h.c.ids() {
			now, err := h.placementAt(k, h.wideTopic(), id)
			if err == nil {
				err = checkBalance(h.c.ids(), leadersOf(now[:min(volumes, historyVolumes)]))
			}
			if errors.Is(err, errNoStripes) && time.Now().After(stripesDue) && h.remembersReplaced() {
				err = nil
			}
			if err != nil || !slices.Equal(now, agreed) {
				agreed, since = now, time.Now()
				return cmp.Or(err, fmt.Errorf("broker %d has other leaders: %v", id, now))
			}
		}
		if time.Since(since) < 4*time.Second {
			return errors.New("the leaders keep changing")
		}
		return grownTo(h.c.store, volumes)
	}))
}

func leadersOf(all []placement) (leaders []int32) {
	for _, p := range all {
		leaders = append(leaders, p.leader)
	}
	return leaders
}
