package advice

import (
	"fmt"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// futureTopicsMax is the maximum number of topics that get a remedy for future timestamps.
const futureTopicsMax = 5

// prevent returns the remedies that keep a leak from returning unnoticed.
func (t *treatment) prevent() []Remedy {
	rules := "kafka"
	if vendor := t.Scan.Cluster.Vendor; vendor == evidence.VendorRedpanda || vendor == evidence.VendorOttla {
		rules = string(vendor)
	}
	return append(t.rejectFuture(), Remedy{
		ID:      "R4-alerts",
		Kind:    kindPrevent,
		Title:   "Watch the cluster, to get an alert next time.",
		Command: "ottla investigate watch" + t.connection() + t.brokerConfigs(),
		Undo:    comments("Press Ctrl-C to stop watching."),
		Check:   "curl -s http://127.0.0.1:9465/metrics | grep ottla_investigate",
		Why: "This command exports Prometheus metrics. Rules for the brokers' own metrics are in deploy/prometheus/" +
			rules + ".rules.yml.",
	}, Remedy{
		ID:    "R4-gate",
		Kind:  kindPrevent,
		Title: "Fail an application's build if its tests leak producers.",
		Command: "ottla gate --max-producers 5 -- sh -c " +
			unknown("TEST", "the command that runs the integration test"),
		Why: "The tests run against a temporary broker, whose address is in KAFKA_BOOTSTRAP_SERVERS. Ottla's repository has steps for GitHub Actions and GitLab in deploy/ci-gate.",
	})
}

// rejectFuture returns remedies that keep records with future timestamps out of topics. The producers of such records
// do not expire until that time has passed.
func (t *treatment) rejectFuture() (out []Remedy) {
	if !t.present("H5") || !t.isKafka() {
		return nil
	}
	var topics []string
	for i := range t.Scan.Sets {
		if t.Scan.Sets[i].Future > 0 && len(topics) < futureTopicsMax {
			topics = calc.AppendUnique(topics, t.Scan.Sets[i].Topic)
		}
	}
	for i := range t.Scan.Tails {
		tail := &t.Scan.Tails[i]
		future, _ := tail.FutureEntries()
		if future > tail.LogAppendTime && len(topics) < futureTopicsMax {
			topics = calc.AppendUnique(topics, tail.Topic)
		}
	}
	key := "message.timestamp.after.max.ms"
	number := "3600000"
	risk := "A record dated more than an hour ahead is rejected with INVALID_TIMESTAMP."
	if !t.Version.Known() || t.Version.SomeBelow(3, 6) || t.place.Name == setup.PlaceMSKServerless {
		key = "message.timestamp.type"
		number = "LogAppendTime"
		risk = "Consumers see the broker's time instead of the application's."
	}
	dated := t.datedLeaks()
	for _, topic := range topics {
		// No expiration limits a leak that is dated in the future, so this remedy cannot wait.
		priority := nextIf(len(t.leakers) == 0 || slices.Contains(dated, topic))
		out = append(out, t.setTopic(topic, key, number, Remedy{
			ID:       "R4-future",
			Kind:     kindPrevent,
			Priority: priority,
			Leak:     topic,
			Risk:     risk,
			Title:    "Keep future timestamps out of " + topic + ".",
			Effect:   "Existing entries stay until their date has passed.",
			Why:      "An entry's age is the broker's clock minus the timestamp of its last record.",
		}))
	}
	return out
}

// useless returns the measures that an operator might try but that do not help, each with the reason. Their titles must
// fit the sentence "... does not help."
func (t *treatment) useless() (out []Remedy) {
	add := func(id string, short bool, title, why string) {
		out = append(out, Remedy{
			ID:       id,
			Kind:     KindUseless,
			Priority: nextIf(short && t.pressing()),
			Title:    title,
			Why:      why,
		})
	}
	entries := t.leaking(evidence.ProducerEntries) != nil
	if t.isKafka() {
		add("R0-restart", true, "a restart alone", "A broker loads the same state from disk again.")
	}
	if entries && ((t.isKafka() && !t.Life.TrimmingHelps) || t.Scan.Cluster.Vendor == evidence.VendorRedpanda) {
		add("R0-trim", true, "lowering retention",
			"An entry stays until it has been idle for "+t.Life.Key+", even if its records are deleted.")
	}
	if !t.isKafka() {
		return out
	}
	if entries && t.Scan.Cluster.Vendor == evidence.VendorAutoMQ {
		add("R0-move", true, "moving partitions", "A partition's producer entries move with it.")
	} else if entries {
		add("R0-move", true, "moving partitions",
			"A new replica replays the whole log, and loads even expired producers for up to 10 minutes.")
	}
	for _, l := range t.active() {
		if addresses, _ := l.creatingAddresses(); len(addresses) > 1 && len(l.fastAddresses()) == 0 {
			add("R0-connections", false, "a connection quota against the leak of "+l.name,
				fmt.Sprintf("None of its %d addresses creates more than one producer a second.", len(addresses)))
		}
	}
	add("R0-heap", false, "only adding heap", "A larger heap buys time, but the leak fills it too.")
	for i := range t.leakers {
		if l := &t.leakers[i]; l.topic != nil && l.kind == evidence.TransactionalIDs {
			add("R0-block", false, "blocking or deleting "+l.name, keepsIDs)
		}
	}
	for _, x := range t.expiries() {
		if x.least >= x.now {
			add("R0-expiration", false, "a shorter expiration",
				fmt.Sprintf("%s is already %s. A lower value is not safe.", x.key, phrase.Duration(x.now)))
		}
	}
	add("R0-client", false, "the repair alone",
		"The repair stops the growth, but the existing state remains until it expires.")
	return out
}
