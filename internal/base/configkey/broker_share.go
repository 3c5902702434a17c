package configkey

import (
	"slices"

	"ottla/internal/base/versions"
)

// shareKeys are the keys of share groups. Kafka's keys for its share coordinator, persister and custom assignors do not
// apply to Ottla.
var shareKeys = slices.Concat(
	[]Key{
		{
			Name:    "share.state.memory.bytes",
			Type:    Long,
			Default: "67108864",
			Min:     1 << 20,
			Max:     1 << 40,
			Section: SectionShareGroups,
			Doc:     "The memory limit for the delivery state of the partitions that share groups are reading. At the limit, members get no new records until others are acknowledged. Idle state is kept on disk. In a cluster, the limit is divided by the number of volumes, and each gets at least 1 MiB.",
		},
		shareKey("max.size", number{"200", 1, 1000}, "The maximum number of members of a share group."),
		shareKey("max.share.sessions", number{"2000", 1, 0}, "The maximum number of share sessions of a broker. A member has one with each broker that it reads from. It must be at least group.share.max.size."),
		{
			Name:      "errors.deadletterqueue.topic.name.prefix",
			Type:      String,
			Default:   "dlq.",
			Nullable:  true,
			Kafka:     true,
			MustAgree: true,
			Dynamic:   true,
			Since:     versions.V0_7,
			Section:   SectionShareGroups,
			Doc:       "The text with which the name of a share group's dead-letter topic must start. An empty value allows any name. It can be changed while the broker runs.",
		},
		{
			Name:      "errors.deadletterqueue.auto.create.topics.enable",
			Type:      Boolean,
			Default:   "false",
			Kafka:     true,
			MustAgree: true,
			Dynamic:   true,
			Since:     versions.V0_7,
			Section:   SectionShareGroups,
			Doc:       "Whether the broker creates a missing dead-letter topic when it has the first dead letter for it. It can be changed while the broker runs.",
		},
	},
	boundedShareKeys(Key{
		Name:    "record.lock.duration.ms",
		Default: "30000",
		Min:     1000,
		Max:     3600_000,
		Doc:     "How long a member may hold a record without acknowledging it. The record is then delivered again.",
	}, number{"15000", 1000, 30_000}, number{"60000", 30_000, 3600_000}),
	boundedShareKeys(Key{
		Name:      "delivery.count.limit",
		Default:   "5",
		Min:       2,
		Max:       10,
		MustAgree: true,
		Doc:       "The maximum number of deliveries of a record to one share group.",
	}, number{"2", 2, 5}, number{"10", 5, 25}),
	boundedShareKeys(Key{
		Name:    "partition.max.record.locks",
		Default: "2000",
		Min:     100,
		Max:     10_000,
		Doc:     "The maximum number of records that a share group has in flight on one partition, counted from its oldest unfinished record.",
	}, number{"100", 100, 2000}, number{"4000", 2000, 10_000}),
	boundedShareKeys(Key{
		Name:    "session.timeout.ms",
		Default: "45000",
		Min:     1,
		Doc:     "A member that sends no heartbeat for this long is removed from its share group.",
	}, number{"45000", 1, 0}, number{"60000", 1, 0}),
	boundedShareKeys(Key{
		Name:    "heartbeat.interval.ms",
		Default: "5000",
		Min:     1,
		Doc:     "The heartbeat interval for the members of share groups.",
	}, number{"5000", 1, 0}, number{"15000", 1, 0}),
	boundedShareKeys(Key{
		Name:    "assignment.interval.ms",
		Default: "1000",
		Dynamic: true,
		Since:   versions.V0_4,
		Doc:     "The minimum time between two assignments of a share group.",
	}, number{"0", 0, 0}, number{"15000", 0, 0}),
)

// number holds the Default, Min and Max of a Key.
type number struct {
	def      string
	min, max int64
}

func shareKey(name string, n number, doc string) Key {
	return groupKey("share.", SectionShareGroups, name, n, doc)
}

func boundedShareKeys(k Key, low, high number) []Key {
	return boundedGroupKeys("share.", SectionShareGroups, k, low, high)
}

// groupKey returns a numeric broker key for a type of group. kind is that type, with a dot.
func groupKey(kind string, section Section, name string, n number, doc string) Key {
	return Key{
		Name:    "group." + kind + name,
		Type:    Int,
		Default: n.def,
		Min:     n.min,
		Max:     n.max,
		Kafka:   true,
		Lenient: true,
		Section: section,
		Doc:     doc,
	}
}

// boundedGroupKeys returns the broker keys for the default of a group configuration, and for its two bounds. k has the
// name without a prefix, the default, the range, the effects and the documentation of the first.
func boundedGroupKeys(kind string, section Section, k Key, low, high number) []Key {
	value := groupKey(kind, section, k.Name, number{k.Default, k.Min, k.Max}, k.Doc+overriddenBy(kind+k.Name))
	value.MustAgree = k.MustAgree
	value.Dynamic = k.Dynamic
	value.Since = k.Since
	allowed := " value allowed for " + value.Name + " and for the group configuration " + kind + k.Name + "."
	return []Key{
		value,
		groupKey(kind, section, "min."+k.Name, low, "The lowest"+allowed),
		groupKey(kind, section, "max."+k.Name, high, "The highest"+allowed),
	}
}
