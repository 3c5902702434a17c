package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// The configuration keys that decide how long an entry lives, and how many there may be.
const (
	KeyProducerExpiration      = "producer.id.expiration.ms"
	KeyTransactionalExpiration = "transactional.id.expiration.ms"
	KeyProducerCheck           = "producer.id.expiration.check.interval.ms"
	KeyRedpandaProducers       = "max_concurrent_producer_ids"
	KeyRedpandaExpiration      = "transactional_id_expiration_ms"
)

const (
	// CheckInterval is how often brokers look for idle producers by default. Before 3.4, it is a constant. An entry
	// outlives its time by at most this.
	CheckInterval = 10 * time.Minute
	// LifeMax keeps nonsense in configurations from overflowing times.
	LifeMax = evidence.DurationMax
)

// StateLife is how long a producer's entry lives on this version, and by which rule.
type StateLife struct {
	Seconds float64 `json:"seconds"`
	// Longest is how long it lives on the older ones of the versions that it may be, where nothing decides which it is.
	Longest float64 `json:"longest_seconds,omitempty"`
	Key     string  `json:"key"`     // the configuration key that sets it
	Dynamic bool    `json:"dynamic"` // whether that key can be changed without a restart
	Rule    string  `json:"rule"`    // in words
	Source  string  `json:"source"`
	// Assumed is set if the setting was neither read, given nor measured.
	Assumed bool `json:"assumed,omitempty"`
	// Measured is set if the listed entries show the expiration. It then lies between Least and Seconds.
	Measured bool `json:"measured,omitempty"`
	// Least is the expiration that the listed entries prove at least. It is set only with Assumed or Measured.
	Least float64 `json:"least_seconds,omitempty"`
	// CheckSeconds is the interval at which brokers remove expired entries. It is 0 if that was neither read nor given.
	CheckSeconds float64 `json:"check_seconds,omitempty"`
	// TrimmingHelps: below 2.4, deleting records frees their producers.
	TrimmingHelps bool `json:"trimming_helps"`
	// Bounded is set where the broker's memory does not grow with entries (Ottla), or it bounds by forgetting (Redpanda).
	Bounded string `json:"bounded,omitempty"`
}

// Life is what the rules need beyond what is shown.
type Life struct {
	StateLife
	Read       bool  // the configuration was read
	Given      bool  // the administrator specified the expiration
	EntriesMax int64 // what a broker remembers at most, where it forgets the rest (Redpanda); 0: no limit, or it is not known
	// KeptWithRecords says that an idle entry also stays until its records are deleted (Ottla), so that no date follows from Seconds.
	KeptWithRecords bool
}

// LifeOf goes down the ladder. Configurations that were read decide over the version: a broker that names
// producer.id.expiration.ms has the rule of 3.4 (KIP-854), one that was asked and does not name it has an older one.
func LifeOf(c *evidence.Cluster, brokers []evidence.Broker, given evidence.Given) Life {
	switch c.Vendor {
	case evidence.VendorRedpanda:
		return redpandaLife(brokers, given)
	case evidence.VendorAutoMQ:
		kafka := *c
		kafka.Vendor = evidence.VendorKafka
		l := LifeOf(&kafka, brokers, given)
		l.Rule += "; AutoMQ keeps producers like the Kafka version that it is based on"
		return l
	case evidence.VendorOttla:
		l := kafkaLife(Releases{least: newest, Most: newest}, brokers, given, KeyProducerExpiration, calc.Day)
		l.Bounded = "Ottla caches producer state in a fixed memory budget and keeps the rest on disk, so memory does not grow with producers"
		l.Rule = "removed when idle for " + KeyProducerExpiration + " (by the broker's clock) and its records are deleted"
		l.KeptWithRecords = true
		return l
	case evidence.VendorWarpStream:
		return Life{StateLife: StateLife{
			Seconds: calc.Day.Seconds(), Key: KeyProducerExpiration, Source: "assumed, because WarpStream does not report it",
			Rule:    "unknown for WarpStream; Kafka's default of 1 day is assumed",
			Assumed: true,
		}}
	}
	v := ReleasesOf(c, given)
	dynamicKey, asked := valueOf(brokers, KeyProducerExpiration), valueOf(brokers, KeyTransactionalExpiration)
	switch {
	case dynamicKey.Found && !(v.given && v.AllBelow(3, 4)):
		return kafkaLife(v, brokers, given, KeyProducerExpiration, calc.Day)
	case v.AllBelow(3, 4), asked.Found && (v.SomeBelow(3, 4) || !v.least.known()):
		return kafkaLife(v, brokers, given, KeyTransactionalExpiration, calc.Week)
	}
	return kafkaLife(v, brokers, given, KeyProducerExpiration, calc.Day)
}

func kafkaLife(v Releases, brokers []evidence.Broker, given evidence.Given, key string, byDefault time.Duration) Life {
	l := Life{StateLife: StateLife{Seconds: byDefault.Seconds(), Key: key, Dynamic: key == KeyProducerExpiration}}
	switch value := SettingOf(brokers, given, key); {
	case value.given:
		l.Given = true
		l.Seconds, l.Source = value.Number/1000, "given: "+key
	case value.Found:
		l.Read = true
		l.Seconds, l.Source = value.Number/1000, fmt.Sprintf("%s: %s of %s (%s)", evidence.SourceConfigs, key, phrase.Broker(value.broker), value.source)
	default:
		l.Assumed = true
		l.Source = fmt.Sprintf("default of %s in Kafka %s; the configuration was not read", key, v)
		key = fmt.Sprintf("%s, by default %s (the configuration was not read)", key, phrase.Duration(l.Expiration()))
	}
	switch {
	case l.Dynamic:
		// The key is internal, so a broker reports it only if it is set.
		if check := SettingOf(brokers, given, KeyProducerCheck); check.Found && !(check.given && l.Read) {
			l.CheckSeconds = check.Number / 1000
			if slices.ContainsFunc(brokers, hasDefaultCheck) {
				l.CheckSeconds = max(l.CheckSeconds, CheckInterval.Seconds())
			}
		}
		every := phrase.Duration(l.Check())
		if l.AssumesCheck() {
			every += " by default"
		}
		l.Rule = "Kafka 3.4 and later: removed when idle for " + key + ", checked every " + every +
			"; deleting records frees nothing"
		if l.Assumed && (v.SomeBelow(3, 4) || !v.least.known()) {
			older := calc.Week
			if value := SettingOf(brokers, given, KeyTransactionalExpiration); value.Found {
				older = evidence.Duration(value.Number / 1000)
			}
			l.Longest = older.Seconds()
			l.Rule += "; before 3.4: " + phrase.Duration(older) + ", set by " + KeyTransactionalExpiration
		}
	case v.AllBelow(2, 4):
		l.TrimmingHelps = true
		l.Rule = "Kafka 0.11 to 2.3: removed when the producer's last record is deleted, or when idle for " + key
	default:
		l.Rule = "Kafka 2.4 to 3.3: removed when idle for " + key + ", checked every 10 minutes; deleting records frees nothing (KAFKA-7190)"
	}
	if place := PlaceOf(brokers).Name; place == placeConfluent || place == placeEventHubs { // brokers of their own
		l.Rule += "; " + place + " is assumed to behave like Kafka (not checked)"
	}
	return l
}

// redpandaLife: idle producers are forgotten after a time, and the longest idle ones beyond a limit. Redpanda does not tell either over
// Kafka's protocol. Without being asked for there is no limit before 26.1.3 (then 100,000 on each core); it counts by core since 23.3, by partition before.
func redpandaLife(brokers []evidence.Broker, given evidence.Given) Life {
	l := Life{StateLife: StateLife{
		Seconds: calc.Week.Seconds(), Key: KeyRedpandaExpiration, Dynamic: true,
		Rule:   "Redpanda: removed when idle for " + KeyRedpandaExpiration + ", or when the number of producers exceeds " + KeyRedpandaProducers,
		Source: "default of " + KeyRedpandaExpiration + "; the configuration was not read",
	}}
	for _, key := range []string{KeyRedpandaExpiration, KeyTransactionalExpiration} {
		if v := valueOf(brokers, key); v.Found {
			l.Read = true
			l.Seconds, l.Key, l.Source = v.Number/1000, key, evidence.SourceConfigs+": "+key
			break
		}
	}
	if v := SettingOf(brokers, given, KeyRedpandaExpiration); v.given && !l.Read {
		l.Given = true
		l.Seconds, l.Source = v.Number/1000, "given: "+KeyRedpandaExpiration
	}
	l.Assumed = !l.Read && !l.Given
	if l.Assumed {
		l.Rule += fmt.Sprintf("; by default %s (the configuration was not read)", phrase.Duration(l.Expiration()))
	}
	switch v := SettingOf(brokers, given, KeyRedpandaProducers); {
	case v.Found && v.Number < 1e15:
		l.EntriesMax = int64(v.Number)
		l.Bounded = "Redpanda evicts the longest idle producers above the limit " + KeyRedpandaProducers + ". Memory is bounded, but " + redpandaForgets
	case v.Found:
		l.Rule += ", which is not set" // its default was the largest number
	default:
		l.Rule += "; that limit is unknown, and unset by default before 26.1.3 (rpk cluster config get " + KeyRedpandaProducers + ")"
	}
	l.Rule += "; Redpanda's entry size was not measured, so Kafka's is assumed"
	return l
}

// redpandaForgets is what a producer meets that was forgotten to make room.
const redpandaForgets = "an evicted producer's retry may be stored twice, and before 24.2 its next batch is rejected as out of order"

type Configured struct {
	Found  bool
	Number float64
	broker int32
	source string
	given  bool // by the administrator, and not read from a broker
}

// valueOf is the largest positive value of a key on any broker: brokers may disagree, and the worst counts.
func valueOf(brokers []evidence.Broker, key string) Configured {
	var out Configured
	for i := range brokers {
		v := brokers[i].Configs[key]
		n := calc.NumberOf(v.Value)
		if key != KeyRedpandaProducers {
			n = min(n, float64(LifeMax.Milliseconds()))
		}
		if n > out.Number {
			out = Configured{Found: true, Number: n, broker: brokers[i].ID, source: v.Source}
		}
	}
	return out
}

// of is how long the entries of one topic live: below 2.4 they go with the topic's data.
func (l *Life) of(t *evidence.Topic) time.Duration {
	if l.TrimmingHelps && t != nil && t.Configs["cleanup.policy"].Value != "compact" {
		if ms := calc.NumberOf(t.Configs["retention.ms"].Value); ms > 0 {
			return min(l.Expiration(), evidence.Duration(ms/1000))
		}
	}
	return l.Expiration()
}

// Expiration returns the idle time after which an entry is removed.
func (l StateLife) Expiration() time.Duration { return evidence.Duration(l.Seconds) }

// LongestExpiration is like Expiration, for the version with the longest one among those that the brokers may run.
func (l StateLife) LongestExpiration() time.Duration {
	return evidence.Duration(max(l.Seconds, l.Longest))
}

// Stay is the longest that an entry stays on the heap: its life and the wait for the next check.
func (l StateLife) Stay() time.Duration { return l.Expiration() + l.Check() }

// StayOf is how long an entry stays on the heap: its life and the wait for the next check.
func (l *Life) StayOf(t *evidence.Topic) time.Duration { return l.of(t) + l.Check() }

// Check returns the interval at which brokers remove expired entries.
func (l StateLife) Check() time.Duration {
	return cmp.Or(evidence.Duration(l.CheckSeconds), CheckInterval)
}

// AssumesCheck reports whether Check returns a default that stands in for an unread setting.
func (l *Life) AssumesCheck() bool {
	return l.Key == KeyProducerExpiration && !l.Read && l.CheckSeconds == 0
}

// Replaced has the producer expirations that a dynamic value may have replaced. Both are 0 if no broker can have one.
type Replaced struct {
	// AtStart is the longest with which a broker may load its partitions, before it applies the dynamic value.
	AtStart time.Duration
	// Longest is the longest that may have applied before the change.
	Longest time.Duration
}

// ReplacedExpirations returns the expirations that the one in l may have replaced. A value that was given or measured
// may be a dynamic one that has replaced the default.
func ReplacedExpirations(brokers []evidence.Broker, l StateLife) (r Replaced) {
	if l.Key == KeyProducerExpiration && !valueOf(brokers, l.Key).Found {
		return Replaced{AtStart: calc.Day, Longest: calc.Day}
	}
	orDefault := func(ms string) time.Duration {
		return cmp.Or(min(evidence.Duration(max(calc.NumberOf(ms), 0)/1000), LifeMax), calc.Day)
	}
	for i := range brokers {
		if v := brokers[i].Configs[KeyProducerExpiration]; strings.HasPrefix(v.Source, "dynamic") {
			r.AtStart = max(r.AtStart, orDefault(v.File))
			r.Longest = max(r.Longest, r.AtStart, orDefault(v.Cluster), calc.Day)
		}
	}
	return r
}

// Words returns the expiration as a part of a sentence. A measured one is a range.
func (l StateLife) Words() string {
	least := phrase.Duration(evidence.Duration(l.Least))
	most := phrase.Duration(l.Expiration())
	switch {
	case !l.Measured:
		return most
	case least == most:
		return "about " + most
	case l.Least == 0:
		return "at most " + most
	}
	return "between " + least + " and " + most
}
