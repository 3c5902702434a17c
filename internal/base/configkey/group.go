package configkey

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/versions"
)

const (
	forShareGroups   = " Applies to share groups."
	forStreamsGroups = " Applies to streams groups."
)

// groupKeys are the keys of groups in Kafka 4.4, in the order in which it checks their ranges.
var groupKeys = []Key{
	groupNumber("consumer.heartbeat.interval.ms", versions.V0_1,
		"Heartbeat interval for the group's members. Applies to the consumer group protocol."),
	groupNumber("consumer.session.timeout.ms", versions.V0_1, "Time without a heartbeat after which a member is removed from the group. Applies to the consumer group protocol."),
	{
		Name: "consumer.assignment.interval.ms", Type: Int, Default: "0", Since: versions.V0_1,
		Low:  Bound{"group.consumer.min.assignment.interval.ms", "0"},
		High: Bound{"group.consumer.max.assignment.interval.ms", "15000"},
		Doc:  "Minimum time between two partition assignments. A large group may wait up to a second regardless. Applies to the consumer group protocol.",
	},
	assignorOffload("consumer.assignor.offload.enable"),
	assignorOffload("share.assignor.offload.enable"),
	assignorOffload("streams.assignor.offload.enable"),
	warmupKey("streams.acceptable.recovery.lag", Long, "10000", 0),
	warmupKey("streams.num.warmup.replicas", Int, "2", 0),
	warmupKey("streams.task.offset.interval.ms", Int, "60000", 1),
	groupNumber("share.heartbeat.interval.ms", versions.V0_1,
		"Heartbeat interval for the group's members."+forShareGroups),
	groupNumber("share.session.timeout.ms", versions.V0_1,
		"Time without a heartbeat after which a member is removed."+forShareGroups),
	groupNumber("share.record.lock.duration.ms", versions.V0_1,
		"How long a consumer holds the lock on a record."+forShareGroups),
	groupNumber("share.delivery.count.limit", versions.V0_1,
		"Maximum number of delivery attempts for a record."+forShareGroups),
	groupNumber("share.partition.max.record.locks", versions.V0_1,
		"Maximum number of locked records per partition."+forShareGroups),
	groupNumber("share.assignment.interval.ms", versions.V0_1,
		"Minimum time between two assignments."+forShareGroups),
	groupNumber("streams.heartbeat.interval.ms", versions.V0_1,
		"Heartbeat interval for the group's members."+forStreamsGroups),
	groupNumber("streams.session.timeout.ms", versions.V0_1,
		"Time without a heartbeat after which a member is removed."+forStreamsGroups),
	{
		Name: "streams.num.standby.replicas", Type: Int, Default: "0",
		Defaults: []string{"group.streams.num.standby.replicas"},
		High:     boundOf("group.streams.max.standby.replicas"),
		Since:    versions.V0_1,
		Doc:      "Number of standby replicas for each task." + forStreamsGroups,
	},
	groupNumber("streams.assignment.interval.ms", versions.V0_1,
		"Minimum time between two assignments."+forStreamsGroups),
	{
		Name: "streams.initial.rebalance.delay.ms", Type: Int, Default: "3000",
		Defaults: []string{"group.streams.initial.rebalance.delay.ms"}, Since: versions.V0_1,
		Doc: "Time that the first rebalance of a new group waits for more members." + forStreamsGroups,
	},
	{
		Name: "streams.assignor.name", Type: String, Default: "sticky",
		Defaults: []string{"group.streams.assignors"}, Choices: []string{"sticky"}, Since: versions.V0_6,
		Doc: "The assignor of tasks." + forStreamsGroups,
	},
	{
		Name: "streams.rack.aware.assignment.tags", Type: List, Distinct: true,
		Defaults: []string{"group.streams.rack.aware.assignment.tags"}, Since: versions.V0_6,
		Doc: "The client tags that members should have. The assignor ignores them." + forStreamsGroups,
	},
	{
		Name: "share.auto.offset.reset", Type: String, Default: "latest", Check: checkShareReset,
		Since: versions.V0_1,
		Doc: "Where the group starts to read a partition: earliest, latest, or by_duration: followed by an ISO 8601 duration." +
			forShareGroups,
	},
	{
		Name: "share.isolation.level", Type: String, Default: "read_uncommitted",
		Choices: []string{"read_committed", "read_uncommitted"}, Since: versions.V0_1,
		Doc: "Whether consumers receive records of open and aborted transactions." + forShareGroups,
	},
	{
		Name: "share.renew.acknowledge.enable", Type: Boolean, Default: "true", Since: versions.V0_1,
		Doc: "Whether consumers may renew the lock on a record." + forShareGroups,
	},
	{
		Name: "errors.deadletterqueue.topic.name", Type: String, Check: checkDeadLetterNameLength,
		Since: versions.V0_6,
		Doc: "Topic that receives a dead letter for each record that is rejected or has used up its deliveries. Empty means none." +
			forShareGroups,
	},
	{
		Name: "errors.deadletterqueue.copy.record.enable", Type: Boolean, Default: "false", Since: versions.V0_6,
		Doc: "Whether a dead letter has the key and the value of its record, in addition to the headers that identify it." +
			forShareGroups,
	},
}

// groupNumber returns a key whose default, lowest value and bounds are those of the broker keys with the same meaning.
func groupNumber(name string, since versions.Version, doc string) Key {
	kind, rest, _ := strings.Cut(name, ".")
	b := Broker.Find("group." + name)
	return Key{
		Name:     name,
		Type:     b.Type,
		Default:  b.Default,
		Min:      b.Min,
		Since:    since,
		Doc:      doc,
		Defaults: []string{b.Name},
		Low:      boundOf("group." + kind + ".min." + rest),
		High:     boundOf("group." + kind + ".max." + rest),
	}
}

func boundOf(brokerKey string) Bound { return Bound{brokerKey, Broker.Find(brokerKey).Default} }

func assignorOffload(name string) Key {
	return Key{
		Name:     name,
		Type:     Boolean,
		Default:  "true",
		Defaults: []string{"group." + name},
		Unlisted: true,
		Since:    versions.V0_6,
		Doc:      noThreadPools,
	}
}

func warmupKey(name string, typ Type, def string, minValue int64) Key {
	return Key{
		Name:     name,
		Type:     typ,
		Default:  def,
		Min:      minValue,
		Defaults: []string{"group." + name},
		Unlisted: true,
		Since:    versions.V0_6,
		Doc:      "Has no effect: as in Kafka, no warm-up task is assigned.",
	}
}

// TopicNameBytesMax is Kafka's limit on the name of a topic.
const TopicNameBytesMax = 249

func checkDeadLetterNameLength(value string) (reason string) {
	if len(value) > TopicNameBytesMax {
		return fmt.Sprintf("A topic name has at most %d characters", TopicNameBytesMax)
	}
	return ""
}

// durationForm matches the texts that java.time.Duration.parse accepts.
var durationForm = regexp.MustCompile(
	`(?i)^([-+]?)P(?:([-+]?[0-9]+)D)?(T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+)(?:[.,]([0-9]{0,9}))?S)?)?$`)

const durationBytesMax = 128

// checkShareReset is ShareGroupAutoOffsetResetStrategy.Validator.
func checkShareReset(value string) string {
	if value == "earliest" || value == "latest" {
		return ""
	}
	if _, ok := ResetAge(value); ok {
		return ""
	}
	return "Invalid value `" + value + "` for configuration share.auto.offset.reset. The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."
}

// ResetAge parses a value of share.auto.offset.reset of the form "by_duration:" and an ISO 8601 duration. The duration
// must not be negative, and its seconds must fit 63 bits. The result is capped at the range of time.Duration.
func ResetAge(value string) (age time.Duration, ok bool) {
	text, found := strings.CutPrefix(value, "by_duration:")
	if !found || len(text) > durationBytesMax {
		return 0, false
	}
	p := durationForm.FindStringSubmatch(text)
	if p == nil || strings.EqualFold(p[3], "T") || (p[2] == "" && p[3] == "") {
		return 0, false
	}
	total := 0.0
	for i, unit := range map[int]float64{2: 86400, 4: 3600, 5: 60, 6: 1} {
		if p[i] == "" {
			continue
		}
		n, err := strconv.ParseInt(p[i], 10, 64)
		if err != nil {
			return 0, false
		}
		total += float64(n) * unit
	}
	fraction, _ := strconv.ParseFloat("0."+p[7]+"0", 64) // p[7] has only digits.
	if strings.HasPrefix(p[6], "-") {
		fraction = -fraction
	}
	total += fraction
	if p[1] == "-" {
		total = -total
	}
	const secondsMax = math.MaxInt64 / time.Second
	seconds := min(max(total, 0), float64(secondsMax))
	return time.Duration(seconds * float64(time.Second)), total >= 0 && total < math.MaxInt64
}
