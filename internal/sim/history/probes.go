package history

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/volume"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// This file checks that a cluster serves soon after its faults, and that its volumes are balanced.

// historyVolumes is the largest number of volumes.
const historyVolumes = 6

// probesFeature is not drawn by itself. All features of volumes need it.
const probesFeature = "probes"

// volumeState is the state of the features of volumes.
type volumeState struct {
	observed    *world.Cluster // whose store feeds checkpoints
	checkpoints chan int32     // the broker that writes one
	startup     time.Duration  // how long the brokers took to respond after the last faults, or -1 if there were none
	stopping    bool           // a broker had yet to exit when the last faults ended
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
	site             *world.Cluster
	topic            [16]byte
	partition, epoch int32
}

type seenLeader struct {
	id int32
	at time.Time
}

func init() {
	addFeature(historyFeature{
		name:  probesFeature,
		share: -1,
		order: -85,
		needs: []string{"cluster"},
		start: func(h *simHistory, _ *rand.Rand) {
			h.volumes.checkpoints = make(chan int32)
			h.wideTopic()
			h.observeStore()
		},
		watch: (*simHistory).observeStore,
		endFaults: func(h *simHistory) {
			h.volumes.stopping = slices.ContainsFunc(h.C.IDs(), func(id int32) bool {
				return h.C.IsRunning(id) && h.C.Process(id).Stopping.Err() != nil
			})
		},
		recover: (*simHistory).measureStartup,
		quiet:   (*simHistory).checkRecovery,
		finish: func(h *simHistory) {
			h.awaitBalance()
			h.tally.add("compacted records", h.Compacted)
			h.tally.add("expired records", h.Expired)
		},
	})
}

// wideTopic returns a topic that has a partition in each volume. The first call creates it.
func (h *simHistory) wideTopic() *ledger.Topic {
	if t := h.topicNamed("clicks"); t != nil {
		return t
	}
	return h.addTopic(&ledger.Topic{Name: "clicks", Partitions: historyVolumes, Reserved: true})
}

func (h *simHistory) observeStore() {
	if h.volumes.observed == h.C {
		return
	}
	h.volumes.observed = h.C
	h.C.ObserveStore(func(r world.StoreRequest) {
		switch {
		case r.Op == "delete":
			h.tally.add("swept log objects", strings.Count(r.Name, "log/"))
		case r.Op == "create" && strings.Contains(r.Name, "base/"):
			select {
			case h.volumes.checkpoints <- r.Broker:
			default:
			}
		}
	})
}

// internalPartitions returns the number of partitions that a setting gives to an internal topic.
func (h *simHistory) internalPartitions(key string) int32 {
	return int32(h.C.ConfigOf(1, h.C.O.Single, nil).Int(key))
}

// newProbes returns a probe for each partition of the wide topic, and for each coordinator. They all write. The caller
// must close them.
func (h *simHistory) newProbes() (all volumeProbes) {
	wide := h.wideTopic()
	if !h.Exists(wide) {
		return nil
	}
	add := func(k *ledger.Client, to world.Route, use func() error) {
		k.Timeout = 3 * time.Second
		all = append(all, volumeProbe{k: k, to: to, use: use})
	}
	for i := range int32(historyVolumes) {
		k := h.Client()
		p := ledger.Place{Topic: wide, Index: i}
		add(k, p.Route(), func() error {
			if k.Pid >= 0 {
				return k.Write(p, 1)
			}
			if err := k.Init(); err != nil {
				return err
			}
			return k.Write(p, 1)
		})
	}
	groups := h.internalPartitions("offsets.topic.num.partitions")
	for i := range groups {
		k := h.Client()
		group := ledger.NameInShard("probe-", i, groups)
		add(k, world.ToGroup(group), func() error {
			return h.advanceOffset(k, group, ledger.Place{Topic: wide, Index: 0})
		})
	}
	transactions := h.internalPartitions("transaction.state.log.num.partitions")
	for i := range transactions {
		k := h.Transactional(ledger.NameInShard("probe-", i, transactions), 1)
		add(k, world.ToTransaction(*k.ID), k.Init)
	}
	return all
}

// advanceOffset checks the offset of a group, and commits another.
func (h *simHistory) advanceOffset(k *ledger.Client, group string, p ledger.Place) error {
	if _, err := h.AuditValue(k, h.OffsetOf(group, p), false); err != nil {
		return err
	}
	offset := h.anyOffset(p, randomFor(uint64(h.Now().UnixNano()), group))
	return storeOffset(k, group, p, offset)
}

// volumeProbe uses one partition or coordinator.
type volumeProbe struct {
	k     *ledger.Client
	to    world.Route
	use   func() error
	owner int32 // set by isolate
}

// within returns an error unless the probe succeeds within limit. It retries for as long as patience.
func (p volumeProbe) within(patience, limit time.Duration) error {
	started := time.Now()
	p.k.Patience = patience
	if err := p.use(); err != nil || time.Since(started) <= limit {
		return err
	}
	return fmt.Errorf("%v is served only after %v", p.to, time.Since(started))
}

// awaitMove waits until a broker other than p.owner serves the probe.
func (p volumeProbe) awaitMove() error {
	for deadline := time.Now().Add(world.FailoverMax); ; world.Elapse(2 * time.Second) {
		if err := p.within(time.Until(deadline), time.Until(deadline)); err != nil || p.k.Routes[p.to] != p.owner {
			return err
		}
	}
}

type volumeProbes []volumeProbe

func (all volumeProbes) close() {
	for _, p := range all {
		p.k.Close()
	}
}

// probeWithin requires that all probes succeed within limit.
func (h *simHistory) probeWithin(all volumeProbes, what string, limit time.Duration) {
	var probing sync.WaitGroup
	for _, p := range all {
		probing.Go(func() { h.Report(what, p.within(limit+world.RecoveryMax, limit)) })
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
		if took := time.Since(h.rested); took > 3*world.RecoveryMax {
			h.Report("stop", fmt.Errorf("a broker has taken %v to exit and to start again", took))
		}
		h.volumes.startup = 0
	default:
		h.volumes.startup = time.Since(h.rested)
	}
}

// checkRecovery requires that all partitions and coordinators serve within RecoveryMax after the end of the faults.
// The time that the operator has spent on runbooks does not count.
func (h *simHistory) checkRecovery() {
	if h.volumes.startup < 0 || h.C.O.Single {
		return
	}
	probes := h.newProbes()
	started := time.Now()
	defer probes.close()
	defer time.AfterFunc(time.Second, h.startBrokersThatAreDown).Stop()
	what := fmt.Sprintf("%v after the end of all faults", h.volumes.startup)
	h.probeWithin(probes, what, world.RecoveryMax-h.volumes.startup)
	h.tally.raise("longest startup in ms", int(h.volumes.startup.Milliseconds()))
	h.tally.raise("longest recovery in ms", int(time.Since(started).Milliseconds()))
}

type placement struct{ leader, epoch int32 }

var excuseEpochReused = ledger.NewExcuse("a leader epoch is used again after a loss",
	"A loss or a restore may take the commit that had raised the epoch.")

var excuseRenamedLeader = ledger.NewExcuse("a single broker keeps its leader epochs under another id",
	"The broker is still the only leader, and clients reject only metadata with a lower epoch.")

// placementAt returns a broker's view of a topic. It returns an error if the broker lags behind an epoch that any
// broker has reported, and reports an epoch that has two leaders. It is safe for concurrent use.
func (h *simHistory) placementAt(k *ledger.Client, t *ledger.Topic, id int32) (all []placement, err error) {
	resp, err := k.At(id, world.MetadataRequest(t.Name))
	if resp == nil { // The error of a partition shows in its leader.
		return nil, err
	}
	m := resp.(*kmsg.MetadataResponse)
	v := &h.volumes
	if len(m.Topics[0].Partitions) < historyVolumes {
		return nil, fmt.Errorf("broker %d lacks partitions of %s", id, t.Name)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.epochs == nil {
		v.epochs = map[leaderEpoch]seenLeader{}
		v.latest = map[leaderEpoch]int32{}
	}
	err = nil
	for _, p := range m.Topics[0].Partitions {
		all = append(all, placement{k.C.IDIn(m, p.Leader), p.LeaderEpoch})
		if p.Leader < 0 {
			continue
		}
		partition := leaderEpoch{site: k.C, topic: m.Topics[0].TopicID, partition: p.Partition}
		epoch := partition
		epoch.epoch = p.LeaderEpoch
		other, known := v.epochs[epoch]
		if known && other.id != p.Leader {
			h.judgeSecondLeader(k.C, t, p, other)
		}
		v.epochs[epoch] = seenLeader{p.Leader, h.Now()}
		if p.LeaderEpoch < v.latest[partition] {
			err = fmt.Errorf("broker %d has epoch %d for partition %d, after %d",
				id, p.LeaderEpoch, p.Partition, v.latest[partition])
		}
		v.latest[partition] = max(v.latest[partition], p.LeaderEpoch)
	}
	return all, err
}

// mustPlacementAt returns a broker's view of the wide topic, even if it lags.
func (h *simHistory) mustPlacementAt(id int32) []placement {
	k := h.Client()
	defer k.Close()
	all, err := h.placementAt(k, h.wideTopic(), id)
	if all == nil {
		h.Report(fmt.Sprint("metadata of broker ", id), err)
	}
	return all
}

// wantedVolumes returns the number of volumes that the primary has or grows to. It does not depend on a broker.
func (h *simHistory) wantedVolumes() (uint32, error) {
	chain, err := volume.Growth(h.t.Context(), h.C.Store, nil)
	if err != nil {
		return 0, err
	}
	return chain[len(chain)-1], nil
}

// remembersReplaced reports whether the store still lists a broker that another has replaced. While a broker is away,
// the controller moves volumes only to even out their numbers.
func (h *simHistory) remembersReplaced() bool {
	entries, err := member.Entries(h.t.Context(), h.C.Store.Clone()) // The clone has no faults.
	return err == nil && len(entries) > len(h.C.IDs())
}

// longestRest returns how long a broker may receive no volumes. That doubles each time that it is unfit or fails.
func (h *simHistory) longestRest() (rest time.Duration) {
	for _, id := range h.C.IDs() {
		setbacks := len(h.C.Logged(fmt.Sprintf(`[%d] level=WARN msg="this broker is unfit`, id))) +
			len(h.C.Logged(fmt.Sprintf(`[%d] level=ERROR msg="failed to serve a volume`, id)))
		if setbacks > 1 {
			rest = max(rest, 30*time.Second<<min(setbacks-1, 6))
		}
	}
	return rest
}

var excuseNoStripes = ledger.NewExcuse("neighbouring volumes share a broker after a replacement",
	"The manual promises only equal numbers of volumes: docs/reference/cluster.md#placement-of-volumes. At other times the test asks for more.")

var excuseRestingBroker = ledger.NewExcuse("a broker that has failed repeatedly gets volumes later",
	"Its pause doubles with each setback, so that volumes do not keep moving: docs/reference/cluster.md#unfit-brokers.")

// awaitBalance waits until all volumes are split and spread, and all brokers have reported the same owners, with the
// highest epochs, for several seconds. It takes that long until they have all noticed the end of a drain.
func (h *simHistory) awaitBalance() {
	if !h.hasPeers() || !h.Exists(h.wideTopic()) {
		return
	}
	volumes, err := h.wantedVolumes()
	if err != nil {
		h.Report("count the volumes", err)
		return
	}
	k := h.Client()
	defer k.Close()
	k.Patience = world.BalanceMax + h.longestRest()
	began := time.Now()
	var agreed []placement
	var since time.Time
	stripesDue := time.Now().Add(k.Patience - world.BalanceMax/3)
	h.Report("balance", k.Retry(func() error {
		h.startBrokersThatAreDown()
		for _, id := range h.C.IDs() {
			now, err := h.placementAt(k, h.wideTopic(), id)
			if err == nil {
				err = world.CheckBalance(h.C.IDs(), leadersOf(now[:min(volumes, historyVolumes)]))
			}
			if errors.Is(err, world.ErrNoStripes) && time.Now().After(stripesDue) && h.remembersReplaced() {
				excuseNoStripes.Use()
				err = nil
			}
			if err != nil || !slices.Equal(now, agreed) {
				agreed = now
				since = time.Now()
				return cmp.Or(err, fmt.Errorf("broker %d has other leaders: %v", id, now))
			}
		}
		if time.Since(since) < 4*time.Second {
			return errors.New("the leaders keep changing")
		}
		return world.GrownTo(h.C.Store, volumes)
	}))
	if time.Since(began) > world.BalanceMax {
		excuseRestingBroker.Use()
	}
}

// judgeSecondLeader reports that the epoch of a partition has had another leader, unless that has an excuse.
func (h *simHistory) judgeSecondLeader(
	site *world.Cluster, t *ledger.Topic, p kmsg.MetadataResponseTopicPartition, other seenLeader,
) {
	switch {
	case h.IsDisruptedSince(other.at):
		excuseEpochReused.Use()
	case site.O.Single:
		excuseRenamedLeader.Use()
	default:
		h.Report("metadata", ledger.RuleClaim.Broken("partition %d of %s has the leaders %d and %d in epoch %d",
			p.Partition, t.Name, other.id, p.Leader, p.LeaderEpoch))
	}
}

func leadersOf(all []placement) (leaders []int32) {
	for _, p := range all {
		leaders = append(leaders, p.leader)
	}
	return leaders
}
