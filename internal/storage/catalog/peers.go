package catalog

import (
	"maps"
	"slices"
	"strconv"

	"ottla/internal/base/configkey"
	"ottla/internal/storage/partition"
)

// Peer is a broker of the cluster, with the keys that were set explicitly at its startup.
type Peer struct {
	ID       int32
	Settings map[string]string
}

// DefaultsOf returns the defaults of topics on a broker, by the name of the broker key. They include the changes that
// were made while brokers ran.
func (c *Catalog) DefaultsOf(p Peer) map[string]string {
	out := make(map[string]string, len(topicKeyByBroker))
	for name, k := range topicKeyByBroker {
		out[name] = c.inheritedBy(p, k)
	}
	return out
}

// inheritedBy is like inherited, for any broker. k must have Defaults.
func (c *Catalog) inheritedBy(p Peer, k *configkey.Key) string {
	b := c.brokers.Load()
	for _, layer := range []map[string]string{b.byNode[strconv.Itoa(int(p.ID))], b.general} {
		if v, found := layer[k.Defaults[0]]; found {
			return v
		}
	}
	for _, n := range k.Defaults {
		if v, found := p.Settings[n]; found && (v != "" || k.Type == configkey.List) {
			return scale(v, n)
		}
	}
	return k.Default
}

// removalKeys are the topic keys that decide which records are removed.
var removalKeys = configkey.Topic.Removing(configkey.ByPolicy, configkey.ByLimit)

// removal is a broker's defaults for removalKeys.
type removal struct {
	values    map[string]string
	noCleaner bool
	held      bool
}

func (r removal) equal(other removal) bool {
	return r.noCleaner == other.noCleaner && r.held == other.held && maps.Equal(r.values, other.values)
}

// SetPeers restricts retention and compaction to the records that the settings of all given brokers would remove too.
// Call it before each pass, because it does not follow later changes to their settings. It is cheap unless the
// restriction changes. The caller must not change peers afterwards.
func (c *Catalog) SetPeers(peers []Peer) {
	c.live.Lock()
	defer c.live.Unlock()
	c.live.peers = peers
	own := removal{values: map[string]string{}}
	for _, name := range removalKeys {
		own.values[name], _ = c.inherited(configkey.Topic.Find(name))
	}
	var others []removal
	for _, p := range peers {
		r := removal{
			values:    map[string]string{},
			noCleaner: p.Settings["log.cleaner.enable"] == "false",
			held:      p.Settings[HoldKey] == "true",
		}
		for _, name := range removalKeys {
			r.values[name] = c.inheritedBy(p, configkey.Topic.Find(name))
		}
		if !r.equal(own) && !slices.ContainsFunc(others, r.equal) {
			others = append(others, r)
		}
	}
	if !slices.EqualFunc(c.live.removals, others, removal.equal) {
		c.live.removals = others
		c.applyToAllLocked()
	}
}

// ApplyPeers changes the inherited values in the description of a topic to those that all brokers of the last SetPeers
// permit. A copy of the topic needs them, because it cannot query a broker that is stopped.
func (c *Catalog) ApplyPeers(entries []ConfigEntry) {
	for i := range entries {
		e := &entries[i]
		if e.Source == SourceTopic || e.Pinned || !slices.Contains(removalKeys, e.Name) {
			continue
		}
		safest := configkey.Safer(e.Name, c.safestDefault(e.Name), e.Value)
		if safest != e.Value {
			e.Value = safest
			e.Source = SourceDefaultBroker
			e.Default = false
		}
	}
}

// restrict changes the settings of a topic so that they remove nothing that a broker with these defaults would keep.
func (r removal) restrict(s *partition.Settings, overrides map[string]string) {
	value := func(name string) string {
		if v, found := overrides[name]; found {
			return v
		}
		return r.values[name]
	}
	// higher returns -1, which means no limit, if either value is negative or cannot be read.
	higher := func(own int64, name string) int64 {
		peerLimit, err := strconv.ParseInt(value(name), 10, 64)
		if err != nil || peerLimit < 0 || own < 0 {
			return -1
		}
		return max(own, peerLimit)
	}
	s.HoldRemoval = s.HoldRemoval || r.held
	policy := configkey.SplitList(value("cleanup.policy"))
	log := s.Log
	log.RetentionMillis = higher(log.RetentionMillis, "retention.ms")
	log.RetentionBytes = higher(log.RetentionBytes, "retention.bytes")
	if !slices.Contains(policy, "delete") {
		log.RetentionMillis = -1
		log.RetentionBytes = -1
	}
	tombstones := higher(log.DeleteRetentionMillis, "delete.retention.ms")
	lag := higher(log.MinCompactionMillis, "min.compaction.lag.ms")
	if r.noCleaner || !slices.Contains(policy, "compact") || min(tombstones, lag) < 0 {
		s.HoldCompaction = true
	} else {
		log.DeleteRetentionMillis = tombstones
		log.MinCompactionMillis = lag
	}
}
