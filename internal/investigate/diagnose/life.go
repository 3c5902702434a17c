package diagnose

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"ottla/internal/investigate/evidence"
)

// The configuration keys that decide how long an entry lives, and how many there may be.
const (
	keyProducerExpiration      = "producer.id.expiration.ms"
	keyTransactionalExpiration = "transactional.id.expiration.ms"
	keyProducerCheck           = "producer.id.expiration.check.interval.ms"
	keyRedpandaProducers       = "max_concurrent_producer_ids"
	keyRedpandaExpiration      = "transactional_id_expiration_ms"
)

const (
	day  = 24 * time.Hour
	week = 7 * day
	// checkInterval is how often brokers look for idle producers by default. Before 3.4, it is a constant. An entry
	// outlives its time by at most this.
	checkInterval = 10 * time.Minute
	// lifeMax keeps nonsense in configurations from overflowing times.
	lifeMax = evidence.DurationMax
)

// life is what the rules need beyond what is shown.
type life struct {
	StateLife
	read       bool  // the configuration was read
	given      bool  // the administrator specified the expiration
	entriesMax int64 // what a broker remembers at most, where it forgets the rest (Redpanda); 0: no limit, or it is not known
	// keptWithRecords says that an idle entry also stays until its records are deleted (Ottla), so that no date follows from Seconds.
	keptWithRecords bool
}

// lifeOf goes down the ladder. Configurations that were read decide over the version: a broker that names
// producer.id.expiration.ms has the rule of 3.4 (KIP-854), one that was asked and does not name it has an older one.
func lifeOf(c *evidence.Cluster, brokers []evidence.Broker, given evidence.Given) life {
	switch c.Vendor {
	case evidence.VendorRedpanda:
		return redpandaLife(brokers, given)
	case evidence.VendorAutoMQ:
		kafka := *c
		kafka.Vendor = evidence.VendorKafka
		l := lifeOf(&kafka, brokers, given)
		l.Rule += "; AutoMQ keeps producers like the Kafka version that it is based on"
		return l
	case evidence.VendorOttla:
		l := kafkaLife(releases{least: newest, most: newest}, brokers, given, keyProducerExpiration, day)
		l.Bounded = "Ottla caches producer state in a fixed memory budget and keeps the rest on disk, so memory does not grow with producers"
		l.Rule = "removed when idle for " + keyProducerExpiration + " (by the broker's clock) and its records are deleted"
		l.keptWithRecords = true
		return l
	case evidence.VendorWarpStream:
		return life{StateLife: StateLife{
			Seconds: day.Seconds(), Key: keyProducerExpiration, Source: "assumed, because WarpStream does not report it",
			Rule:    "unknown for WarpStream; Kafka's default of 1 day is assumed",
			Assumed: true,
		}}
	}
	v := releasesOf(c, given)
	dynamicKey, asked := valueOf(brokers, keyProducerExpiration), valueOf(brokers, keyTransactionalExpiration)
	switch {
	case dynamicKey.found && !(v.given && v.allBelow(3, 4)):
		return kafkaLife(v, brokers, given, keyProducerExpiration, day)
	case v.allBelow(3, 4), asked.found && (v.someBelow(3, 4) || !v.least.known()):
		return kafkaLife(v, brokers, given, keyTransactionalExpiration, week)
	}
	return kafkaLife(v, brokers, given, keyProducerExpiration, day)
}

func kafkaLife(v releases, brokers []evidence.Broker, given evidence.Given, key string, byDefault time.Duration) life {
	l := life{StateLife: StateLife{Seconds: byDefault.Seconds(), Key: key, Dynamic: key == keyProducerExpiration}}
	switch value := settingOf(brokers, given, key); {
	case value.given:
		l.given = true
		l.Seconds, l.Source = value.number/1000, "given: "+key
	case value.found:
		l.read = true
		l.Seconds, l.Source = value.number/1000, fmt.Sprintf("%s: %s of %s (%s)", evidence.SourceConfigs, key, brokerName(value.broker), value.source)
	default:
		l.Assumed = true
		l.Source = fmt.Sprintf("default of %s in Kafka %s; the configuration was not read", key, v)
		key = fmt.Sprintf("%s, by default %s (the configuration was not read)", key, inWords(l.Expiration()))
	}
	switch {
	case l.Dynamic:
		// The key is internal, so a broker reports it only if it is set.
		if check := settingOf(brokers, given, keyProducerCheck); check.found && !(check.given && l.read) {
			l.CheckSeconds = check.number / 1000
		}
		every := inWords(l.check())
		if l.assumesCheck() {
			every += " by default"
		}
		l.Rule = "Kafka 3.4 and later: removed when idle for " + key + ", checked every " + every +
			"; deleting records frees nothing"
		if l.Assumed && (v.someBelow(3, 4) || !v.least.known()) {
			older := week
			if value := settingOf(brokers, given, keyTransactionalExpiration); value.found {
				older = evidence.Duration(value.number / 1000)
			}
			l.Longest = older.Seconds()
			l.Rule += "; before 3.4: " + inWords(older) + ", set by " + keyTransactionalExpiration
		}
	case v.allBelow(2, 4):
		l.TrimmingHelps = true
		l.Rule = "Kafka 0.11 to 2.3: removed when the producer's last record is deleted, or when idle for " + key
	default:
		l.Rule = "Kafka 2.4 to 3.3: removed when idle for " + key + ", checked every 10 minutes; deleting records frees nothing (KAFKA-7190)"
	}
	if place := placeOf(brokers).name; place == placeConfluent || place == placeEventHubs { // brokers of their own
		l.Rule += "; " + place + " is assumed to behave like Kafka (not checked)"
	}
	return l
}

// redpandaLife: idle producers are forgotten after a time, and the longest idle ones beyond a limit. Redpanda does not tell either over
// Kafka's protocol. Without being asked for there is no limit before 26.1.3 (then 100,000 on each core); it counts by core since 23.3, by partition before.
func redpandaLife(brokers []evidence.Broker, given evidence.Given) life {
	l := life{StateLife: StateLife{
		Seconds: week.Seconds(), Key: keyRedpandaExpiration, Dynamic: true,
		Rule:   "Redpanda: removed when idle for " + keyRedpandaExpiration + ", or when the number of producers exceeds " + keyRedpandaProducers,
		Source: "default of " + keyRedpandaExpiration + "; the configuration was not read",
	}}
	for _, key := range []string{keyRedpandaExpiration, keyTransactionalExpiration} {
		if v := valueOf(brokers, key); v.found {
			l.read = true
			l.Seconds, l.Key, l.Source = v.number/1000, key, evidence.SourceConfigs+": "+key
			break
		}
	}
	if v := settingOf(brokers, given, keyRedpandaExpiration); v.given && !l.read {
		l.given = true
		l.Seconds, l.Source = v.number/1000, "given: "+keyRedpandaExpiration
	}
	l.Assumed = !l.read && !l.given
	if l.Assumed {
		l.Rule += fmt.Sprintf("; by default %s (the configuration was not read)", inWords(l.Expiration()))
	}
	switch v := settingOf(brokers, given, keyRedpandaProducers); {
	case v.found && v.number < 1e15:
		l.entriesMax = int64(v.number)
		l.Bounded = "Redpanda evicts the longest idle producers above the limit " + keyRedpandaProducers + ". Memory is bounded, but " + redpandaForgets
	case v.found:
		l.Rule += ", which is not set" // its default was the largest number
	default:
		l.Rule += "; that limit is unknown, and unset by default before 26.1.3 (rpk cluster config get " + keyRedpandaProducers + ")"
	}
	l.Rule += "; Redpanda's entry size was not measured, so Kafka's is assumed"
	return l
}

// redpandaForgets is what a producer meets that was forgotten to make room.
const redpandaForgets = "an evicted producer's retry may be stored twice, and before 24.2 its next batch is rejected as out of order"

type configured struct {
	found  bool
	number float64
	broker int32
	source string
	given  bool // by the administrator, and not read from a broker
}

// valueOf is the largest positive value of a key on any broker: brokers may disagree, and the worst counts.
func valueOf(brokers []evidence.Broker, key string) configured {
	var out configured
	for i := range brokers {
		v := brokers[i].Configs[key]
		n := numberOf(v.Value)
		if key != keyRedpandaProducers {
			n = min(n, float64(lifeMax.Milliseconds()))
		}
		if n > out.number {
			out = configured{found: true, number: n, broker: brokers[i].ID, source: v.Source}
		}
	}
	return out
}

// of is how long the entries of one topic live: below 2.4 they go with the topic's data.
func (l *life) of(t *evidence.Topic) time.Duration {
	if l.TrimmingHelps && t != nil && t.Configs["cleanup.policy"].Value != "compact" {
		if ms := numberOf(t.Configs["retention.ms"].Value); ms > 0 {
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
func (l StateLife) Stay() time.Duration { return l.Expiration() + l.check() }

// stay is how long an entry stays on the heap: its life and the wait for the next check.
func (l *life) stay(t *evidence.Topic) time.Duration { return l.of(t) + l.check() }

// check returns the interval at which brokers remove expired entries.
func (l StateLife) check() time.Duration {
	return cmp.Or(evidence.Duration(l.CheckSeconds), checkInterval)
}

// assumesCheck reports whether check returns a default that stands in for an unread setting.
func (l *life) assumesCheck() bool {
	return l.Key == keyProducerExpiration && !l.read && l.CheckSeconds == 0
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
	if l.Key == keyProducerExpiration && !valueOf(brokers, l.Key).found {
		return Replaced{AtStart: day, Longest: day}
	}
	orDefault := func(ms string) time.Duration {
		return cmp.Or(min(evidence.Duration(max(numberOf(ms), 0)/1000), lifeMax), day)
	}
	for i := range brokers {
		if v := brokers[i].Configs[keyProducerExpiration]; strings.HasPrefix(v.Source, "dynamic") {
			r.AtStart = max(r.AtStart, orDefault(v.File))
			r.Longest = max(r.Longest, r.AtStart, orDefault(v.Cluster), day)
		}
	}
	return r
}
