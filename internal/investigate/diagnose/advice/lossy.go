package advice

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

const (
	idDeleteTopic = "R1-delete-topic"
	// remedyPartitionsMax is the maximum number of partitions listed in a suggested kafka-delete-records.sh command.
	remedyPartitionsMax = 200
	// trimKeeps determines how much of a partition is left by the remedy that deletes old records. It is a fraction of
	// the records whose producers have not yet expired.
	trimKeeps = 0.1
	// markerBytes is the size of the batch that ends a transaction. With a lower max.message.bytes, a transaction stays
	// open until its coordinator restarts, even after the limit is raised again.
	markerBytes = "78"

	keepsIDs = "The coordinators keep the transactional ids, and the application keeps creating new ones."
)

// Destructive returns the destructive remedies for a topic, such as blocking or deleting it. If the topic has no
// confirmed leak, it instead returns an explanation of why they are withheld.
func Destructive(f *judge.Findings, topic string) []Remedy {
	t := newTreatment(f)
	var out []Remedy
	why := t.whyWithheld(topic)
	if why == "" {
		// whyWithheld has found that the topic is a confirmed leak, so the index is valid.
		l := &t.leakers[slices.IndexFunc(t.leakers, func(l leaker) bool { return l.topic != nil && l.name == topic })]
		out = slices.Concat(t.block(l), t.trim(l), t.deleteTopic(l))
		for i := range out {
			out[i].LosesRecords = true
			if l.kind == evidence.TransactionalIDs {
				out[i].Effect = phrase.Prose(out[i].Effect, "This does not stop the leak.", keepsIDs)
			}
		}
	} else {
		out = []Remedy{
			{ID: "R0-withheld", Kind: kindThrottle, Title: "Do not block or delete " + topic + ".", Effect: why},
		}
	}
	for i := range out {
		out[i].Priority = Requested
		out[i].Leak = topic
	}
	markDenied(f.Scan, out)
	return out
}

// whyWithheld returns the reason to withhold the remedies that lose a topic's records, or "" if there is none.
func (t *treatment) whyWithheld(topic string) string {
	i := slices.IndexFunc(t.Suspects, func(c judge.Topic) bool { return c.Name == topic })
	switch {
	case i < 0 && !slices.ContainsFunc(t.Scan.Partitions, func(p evidence.Partition) bool { return p.Topic == topic }):
		return "No topic with that name was found. Check its spelling."
	case i < 0:
		return "The evidence does not confirm a leak in this topic."
	case t.topicNamed(topic).Internal:
		return "The cluster itself needs this topic."
	case t.Scan.Cluster.Vendor == evidence.VendorOttla:
		return "A leak does not put Ottla's memory at risk. A quota slows it without losing records."
	case t.Suspects[i].Minor, t.Suspects[i].Harmless:
		return "Its producers are too few to matter to the heap."
	case t.Suspects[i].Maybe:
		return "Its new producers may come from a restart of a healthy application. Scan again later."
	case t.Suspects[i].Confidence == evidence.Confirmed:
		return ""
	case t.Suspects[i].Pace.Activity == past.Stopped:
		return "Its leak has stopped. A shorter expiration frees its entries without losing records."
	}
	return "Its leak is not confirmed. The scan must see new producers in both of its samples, and a broker must count the topic's entries."
}

// block returns a remedy that stops the leak's writes, or nil if none applies. It uses a deny ACL if the application's
// principal is known and the topic already has ACLs. Otherwise it blocks all writes to the topic.
func (t *treatment) block(l *leaker) []Remedy {
	if !t.isKafka() || t.place.Provided() || l.stopped {
		return nil
	}
	r := Remedy{
		Kind:   kindThrottle,
		Effect: t.spares(forecast.SumParts(l.parts, evidence.ProducerEntries).BytesPerSecond),
	}
	// Suggest a deny ACL only if the topic already has ACLs. With allow.everyone.if.no.acl.found, adding the first one
	// would shut out every client that no ACL allows.
	ruled := t.Scan.ACLs != nil && !t.Scan.ACLs.NoAuthorizer &&
		slices.ContainsFunc(t.Scan.ACLs.ACLs, func(a evidence.ACL) bool { return judge.Covers(&a, l.name) })
	switch {
	case ruled && strings.HasPrefix(l.principal, "User:"):
		rule := " --deny-principal" + value(l.principal) + " --operation Write --topic" + value(l.name)
		r.ID = "R2-deny"
		r.Title = fmt.Sprintf("Forbid %s to write to %s. LOSES RECORDS.", l.principal, l.name)
		if part, _ := l.coveredBy([]entity{{principal: l.principal}}); part < 1 {
			r.Effect = phrase.Prose("The ACL covers "+phrase.Percent(part)+" of the leak.",
				t.spares(part*forecast.SumParts(l.parts, evidence.ProducerEntries).BytesPerSecond))
		}
		r.Risk = "The application gets TOPIC_AUTHORIZATION_FAILED. Its records are lost unless it keeps them."
		r.Command = t.kafka("kafka-acls.sh", "--add"+rule)
		r.Undo = t.kafka("kafka-acls.sh", "--remove --force"+rule)
		r.Check = t.kafka("kafka-acls.sh", "--list --topic"+value(l.name)) + " | grep DENY"
	case l.kind == evidence.TransactionalIDs:
		return nil // Blocked transactions would abort, and each abort marker still creates a producer entry.
	case t.Version.SomeBelow(2, 6):
		return nil // Lowering max.message.bytes could stop a lagging replica permanently (KAFKA-9617).
	default:
		r.ID = "R2-refuse"
		r.Title = "Block all writes to " + l.name + ". LOSES RECORDS, also those of healthy applications."
		r.Risk = "Every application that writes there gets MESSAGE_TOO_LARGE. Its records are lost unless it keeps them."
		r.Why = "Records with at most 10 bytes of key, value and headers are still accepted."
		r = t.setTopic(l.name, "max.message.bytes", markerBytes, r)
	}
	r.Check = lines(r.Check, t.look())
	return []Remedy{r}
}

// trim returns a remedy that deletes old records. Before Kafka 2.4, that also removes their producers' entries. Kafka
// cannot trim a compacted topic.
func (t *treatment) trim(l *leaker) []Remedy {
	type offset struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Offset    int64  `json:"offset"`
	}
	var list []offset
	for i := range t.Scan.Partitions {
		// Ignore the records before the offset p.Since, because their producers have already expired.
		if p := &t.Scan.Partitions[i]; p.Topic == l.name && p.Start >= 0 && p.End > p.Start {
			list = append(list, offset{p.Topic, p.Index, p.End - int64(float64(p.End-max(p.Start, p.Since))*trimKeeps)})
		}
	}
	if !t.Life.TrimmingHelps || list == nil {
		return nil
	}
	policy := t.topicNamed(l.name).Configs["cleanup.policy"].Value
	if strings.TrimSpace(policy) == "compact" {
		return nil
	}
	listed := list[:min(len(list), remedyPartitionsMax)]
	held := forecast.SumParts(l.parts, evidence.ProducerEntries).Bytes
	bytes := held * (1 - trimKeeps) * float64(len(listed)) / float64(len(list))
	r := Remedy{
		ID:    "R1-trim",
		Kind:  kindFree,
		Frees: t.relief(bytes, time.Minute),
		Title: "Delete all but the newest records of " + l.name + ". LOSES RECORDS.",
		Command: lines("printf '%s\\n' "+quoteJSON(map[string]any{"version": 1, "partitions": listed})+" > trim.json",
			t.kafka("kafka-delete-records.sh", "--offset-json-file trim.json")),
		Risk:  "Consumers lose the records that they have not read. Compare the offsets with `ottla group describe GROUP` first.",
		Undo:  comments("The records cannot be restored."),
		Check: t.follow(),
		Why:   "Before Kafka 2.4, an entry is removed when its producer's last record is deleted.",
	}
	r.Effect = r.Frees.Words()
	if len(listed) < len(list) {
		r.Effect = phrase.Prose(r.Effect, fmt.Sprintf("The list omits %d partitions.", len(list)-len(listed)))
	}
	return []Remedy{r}
}

// deleteTopic returns a remedy that deletes the topic. It works on every version, and is the only way to free entries
// that are dated in the future.
func (t *treatment) deleteTopic(l *leaker) []Remedy {
	partitions := 0
	replicas := 1
	for i := range t.Scan.Partitions {
		if p := &t.Scan.Partitions[i]; p.Topic == l.name {
			partitions++
			replicas = max(replicas, len(p.Replicas))
		}
	}
	r := Remedy{
		ID:      idDeleteTopic,
		Kind:    kindFree,
		Title:   "Delete the topic " + l.name + ", as a last resort. LOSES RECORDS, all of them.",
		Frees:   t.relief(forecast.SumParts(l.parts, evidence.ProducerEntries).Bytes, time.Minute),
		Risk:    "If topics are created on demand, the application creates it again with default settings.",
		Command: t.topics("--delete --topic" + value(topicPattern(l.name))),
		Check:   t.topics("--list"),
	}
	create := t.topics(fmt.Sprintf("--create --topic%s --partitions %d --replication-factor %d",
		value(l.name), max(partitions, 1), replicas))
	option := " --config "
	if t.Scan.Cluster.Vendor == evidence.VendorRedpanda {
		r.Command = "rpk topic delete" + value(l.name)
		r.Check = "rpk topic list"
		create = fmt.Sprintf("rpk topic create%s -p %d -r %d", value(l.name), max(partitions, 1), replicas)
		option = " -c "
	}
	configs := t.topicNamed(l.name).Configs
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		// Only the topic's own settings are lost with it. The others come from the brokers again.
		if configs[key].Source == "dynamic-topic" {
			create += option + phrase.ShellWordASCII(key+"="+configs[key].Value)
		}
	}
	r.Effect = r.Frees.Words()
	r.Undo = comments("The records cannot be restored. This creates the topic again, empty:") + create
	if !setup.HasReadConfigs(new(t.topicNamed(l.name))) {
		r.Risk += " The topic's settings were not read, so note them first."
	}
	r.Check = comments("The topic is no longer in this list:") + r.Check
	return []Remedy{r}
}
