package configkey

import (
	"slices"

	"ottla/internal/base/versions"
)

// streamsKeys are the keys of streams groups.
var streamsKeys = slices.Concat(
	boundedStreamsKeys(Key{
		Name:    "session.timeout.ms",
		Default: "45000",
		Min:     1,
		Doc:     "A member that sends no heartbeat for this long is removed from its streams group.",
	}, number{"45000", 1, 0}, number{"60000", 1, 0}),
	boundedStreamsKeys(Key{
		Name:    "heartbeat.interval.ms",
		Default: "5000",
		Min:     1,
		Doc:     "The heartbeat interval for the members of streams groups.",
	}, number{"5000", 1, 0}, number{"15000", 1, 0}),
	boundedStreamsKeys(Key{
		Name:    "assignment.interval.ms",
		Default: "1000",
		Dynamic: true,
		Since:   versions.V0_7,
		Doc:     "The minimum time between two assignments of a streams group.",
	}, number{"0", 0, 0}, number{"15000", 0, 0}),
	[]Key{
		streamsKey("initial.rebalance.delay.ms", number{"3000", 0, 0},
			"How long an empty streams group waits for more members before it assigns tasks."+
				overriddenBy("streams.initial.rebalance.delay.ms")),
		streamsKey("num.standby.replicas", number{"0", 0, 0},
			"The number of standby tasks for each task with state."+overriddenBy("streams.num.standby.replicas")),
		streamsKey("max.standby.replicas", number{"2", 0, 0}, "The highest value allowed for group.streams.num.standby.replicas and for the group configuration streams.num.standby.replicas."),
		{
			Name:         "group.streams.max.size",
			Type:         Int,
			Default:      "10000",
			Min:          1,
			Kafka:        true,
			Lenient:      true,
			Section:      SectionStreamsGroups,
			KafkaDefault: "2147483647",
			Why:          "Ottla limits the memory that one group uses",
			Doc:          "The maximum number of members of a streams group. Each stream thread is a member.",
		},
		{
			Name:    "group.streams.assignors",
			Type:    List,
			Default: "sticky",
			Choices: []string{"sticky"},
			Kafka:   true,
			Section: SectionStreamsGroups,
			Doc:     "The assignor of streams groups. Java classes are not supported.",
		},
		{
			Name:     "group.streams.rack.aware.assignment.tags",
			Type:     List,
			Nullable: true,
			Kafka:    true,
			Section:  SectionStreamsGroups,
			Doc: "The client tags that members of streams groups should have. A member that lacks one logs a warning. As in Kafka, the assignor ignores them." +
				overriddenBy("streams.rack.aware.assignment.tags"),
		},
		{Name: "group.streams.topology.description.plugin.class", Type: String, Nullable: true,
			Kafka: true, Section: SectionStreamsGroups,
			Doc: "Must be empty, because Ottla cannot run the Java class that would store the descriptions of topologies."},
	},
)

func overriddenBy(key string) string { return " The group configuration " + key + " overrides it." }

func streamsKey(name string, n number, doc string) Key {
	return groupKey("streams.", SectionStreamsGroups, name, n, doc)
}

func boundedStreamsKeys(k Key, low, high number) []Key {
	return boundedGroupKeys("streams.", SectionStreamsGroups, k, low, high)
}
