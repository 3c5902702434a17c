package advice

import (
	"fmt"
	"slices"

	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// unnamed returns the largest running leak of producers whose application is unknown, or nil.
func (t *treatment) unnamed() *leaker {
	// Skip leaks that already have suspects from a broker log, even if no suspect stands out. The remedy would only
	// advise reading the request log, which would add nothing.
	logged := func(w suspect.Suspect) bool { return w.Source == evidence.SourceLogs && w.Identifies() }
	for _, l := range t.active() {
		named := l.application != "" || l.prefix != "" || l.client != "" || l.principal != "" || l.address != ""
		hasLoggedSuspect := l.topic != nil && slices.ContainsFunc(l.topic.Who, logged)
		if !named && !hasLoggedSuspect && l.kind != evidence.ConsumerGroups {
			return &l
		}
	}
	return nil
}

// who returns the remedies that find the leaking applications. Those that need no access to Kafka come first.
func (t *treatment) who() []Remedy {
	l := t.unnamed()
	out := t.findProcesses(l)
	if l == nil {
		return out
	}
	ask := t.askBrokers(l)
	// Kafka's way loads a broker and needs permissions, so a search replaces it in the short report.
	search := slices.IndexFunc(out, func(r Remedy) bool { return r.Leak == l.name })
	if search >= 0 && t.isKafka() {
		out[search].Effect += " If nothing is found, --remedies shows how to ask a broker."
		ask[0].Priority = ""
	}
	return append(out, ask...)
}

// askBrokers returns the remedy that has a broker identify the application of a leak, or nil if the vendor has no way.
func (t *treatment) askBrokers(l *leaker) []Remedy {
	r := Remedy{
		ID:       "R0-who",
		Kind:     KindWho,
		Priority: Next,
		Leak:     l.name,
		Title:    "Find out who creates the producers.",
		Why:      "Kafka's protocol does not reveal who created a producer. The client's requests reveal its client id, principal and address.",
	}
	if l.topic != nil {
		r.Title = "Find out who writes to " + l.name + "."
	}
	switch vendor := t.Scan.Cluster.Vendor; {
	case vendor == evidence.VendorOttla:
		r.Command = "ottla producers top" + t.connection()
		r.Why = ""
	case !t.Source.Present:
		r.Title += " Run this on the machine of a broker that still runs."
		r.Command = lines(findAnyBroker(), "jcmd "+brokerPID+" GC.heap_dump -all /tmp/kafka.hprof",
			"ottla autopsy /tmp/kafka.hprof")
		r.Risk = "The broker pauses for some seconds per GiB, and the dump is as large as its heap."
		r.Undo = "rm /tmp/kafka.hprof"
	case vendor == evidence.VendorRedpanda:
		r.Command = "rpk cluster connections list"
		r.Why = "Recent versions of rpk also list connections that were just closed."
	case !t.isKafka():
		return nil
	case t.place.Name == setup.PlaceMSK:
		r.Title += " Have Amazon MSK deliver the authorizer log."
		r.Command = t.look() + " --logs authorizer.log"
		r.Why = "MSK provides no request log. Whether its authorizer log includes allowed requests is untested."
	case t.place.Provided():
		r.Title += " Ask " + t.place.Name + " for a minute of the request log."
		r.Command = t.look() + " --logs kafka-request.log"
	default:
		t.logRequests(&r, t.leaderOf(l.topic))
	}
	return []Remedy{r}
}

// logRequests gives a remedy the commands that turn a broker's request log on, and read it.
func (t *treatment) logRequests(r *Remedy, broker int32) {
	// Kafka's start scripts use LOG_DIR as the directory for the broker's own log files.
	read := t.look() + ` --logs "${LOG_DIR:-/opt/kafka/logs}/kafka-request.log"`
	r.Title += fmt.Sprintf(" Run this on the machine of broker %d.", broker)
	r.Risk = "A busy broker writes several hundred megabytes of log."
	r.Why += " In a container, the log goes to the container's output."
	if t.Version.AllBelow(2, 4) {
		level := func(from, to string) string {
			const key = "log4j.logger.kafka.request.logger="
			const file = `"${KAFKA_HOME:-/opt/kafka}/config/log4j.properties"`
			return "sed -i 's/^" + key + from + "/" + key + to + "/' " + file
		}
		r.Effect = "Restart the broker after the sed command, or set the log level with JMX (kafka:type=kafka.Log4jController)."
		r.Command = lines(level("WARN", "DEBUG"), read)
		r.Undo = level("DEBUG", "WARN")
		return
	}
	entity := fmt.Sprintf("--entity-type broker-loggers --entity-name %d", broker)
	on, off := t.alter(entity, "kafka.request.logger", "DEBUG", "WARN")
	r.Title += " This takes two minutes."
	r.Command = lines(on, "sleep 60", off, read)
	r.Undo = off
}

// leaderOf returns the responding broker that leads the most partitions of a topic, or else any responding broker.
func (t *treatment) leaderOf(topic *judge.Topic) (best int32) {
	leads := map[int32]int{}
	for i := range t.Scan.Partitions {
		if p := &t.Scan.Partitions[i]; topic != nil && p.Topic == topic.Name && p.Leader >= 0 && len(p.Replicas) > 0 {
			leads[p.Leader]++
		}
	}
	most := -1
	for i := range t.Scan.Brokers {
		if id := t.Scan.Brokers[i].ID; leads[id] > most && !t.unreachable(id) {
			best = id
			most = leads[id]
		}
	}
	return best
}
