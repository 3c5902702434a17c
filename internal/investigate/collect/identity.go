package collect

import (
	"maps"
	"slices"
)

// identityTopicsMax bounds an Identity, because a fleet keeps one for each cluster.
const identityTopicsMax = 32

// An Identity helps to recognise a cluster that has several addresses.
type Identity struct {
	// Key is the same at all addresses of a cluster. Different clusters can share it too, because container images and
	// deployment templates come with a fixed cluster id.
	Key string

	topicIDs map[string]string // by name
}

// Compare reports whether the topics show that two identities with the same Key are of the same cluster, or of
// different ones. Topic ids are random. Both results are false if the accounts see no common topic that has one.
func (a Identity) Compare(b Identity) (same, different bool) {
	for name, id := range a.topicIDs {
		other, common := b.topicIDs[name]
		if other == id {
			return true, false // Any other topic was recreated.
		}
		different = different || common
	}
	return false, different
}

// identity needs the topics to have been read.
func (s *session) identity() Identity {
	all := map[string]string{}
	for i := range s.scan.Topics {
		if t := &s.scan.Topics[i]; t.ID != "" {
			all[t.Name] = t.ID
		}
	}
	names := slices.Sorted(maps.Keys(all))
	sample := map[string]string{}
	for _, name := range names[:min(len(names), identityTopicsMax)] {
		sample[name] = all[name]
	}
	return Identity{Key: s.clusterKey(), topicIDs: sample}
}

// clusterKey returns the cluster's id. Without one, the advertised addresses are all that two names have in common.
func (s *session) clusterKey() string {
	if id := s.scan.Cluster.ID; id != "" {
		return "id " + id
	}
	var addresses []string
	for i := range s.scan.Brokers {
		addresses = append(addresses, addressOf(&s.scan.Brokers[i]))
	}
	return "address " + slices.Min(addresses) // learnBrokers has found at least one
}
