package setup

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/investigate/evidence"
)

// The keys of a replication throttle: a broker's rate, and the replicas of a topic to which that applies.
const (
	KeyThrottleRate      = "follower.replication.throttled.rate"
	KeyThrottledReplicas = "follower.replication.throttled.replicas"
)

// brokerWith returns a slice that has only the broker with this id, or nil if the cluster does not list it.
func brokerWith(s *evidence.Scan, id int32) []evidence.Broker {
	if i := slices.IndexFunc(s.Brokers, func(b evidence.Broker) bool { return b.ID == id }); i >= 0 {
		return s.Brokers[i : i+1]
	}
	return nil
}

// CheckOf returns the interval at which one broker of version 3.4 or later removes expired entries.
func CheckOf(s *evidence.Scan, id int32) time.Duration {
	broker := brokerWith(s, id)
	if slices.ContainsFunc(broker, hasDefaultCheck) {
		return CheckInterval
	}
	return cmp.Or(evidence.Duration(SettingOf(broker, s.Given, KeyProducerCheck).Number/1000), CheckInterval)
}

// hasDefaultCheck reports whether a broker's settings were read, and lack the interval of the check.
func hasDefaultCheck(b evidence.Broker) bool {
	return b.Configs[KeyProducerExpiration].Value != "" && b.Configs[KeyProducerCheck].Value == ""
}

// ThrottleOf returns the bytes a second to which a broker limits its throttled followers, or 0 if it has no limit.
func ThrottleOf(s *evidence.Scan, id int32) float64 {
	const unlimited = 1e12 // The default is the largest number.
	if rate := SettingOf(brokerWith(s, id), s.Given, KeyThrottleRate).Number; rate < unlimited {
		return rate
	}
	return 0
}

// ThrottlesFollowers reports whether a throttle applies to all followers of t, which may be nil. A list of replicas
// does not count, because it omits those that a reassignment will add.
func ThrottlesFollowers(t *evidence.Topic) bool {
	return t != nil && t.Configs[KeyThrottledReplicas].Value == "*"
}
