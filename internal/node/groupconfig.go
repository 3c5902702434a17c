package node

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/configkey"
	"ottla/internal/coordination/group"
	"ottla/internal/coordination/share"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
)

// groupMetadataBytesMax limits the protocol metadata and the assignment of one member. Kafka's only limit is the size
// of a message. Kafka Streams with thousands of tasks needs some hundred KiB.
const groupMetadataBytesMax = 1 << 20

// groupSetting is a numeric group configuration, with this broker's default and bounds.
type groupSetting struct {
	name         string
	defaultValue int64
	low, high    int64
}

// newGroupSetting returns the setting whose default and bounds are the given broker keys.
func newGroupSetting(c *config.Config, defaultKey, lowKey, highKey string) groupSetting {
	return groupSetting{
		name:         strings.TrimPrefix(defaultKey, "group."),
		defaultValue: c.Int(defaultKey),
		low:          c.Int(lowKey),
		high:         c.Int(highKey),
	}
}

func lockDurationSetting(c *config.Config) groupSetting {
	return newGroupSetting(c, "group.share.record.lock.duration.ms",
		"group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms")
}

// parse returns the number in text, or the default. The bounds may have changed since the text was stored, so the
// nearest allowed value applies, as in Kafka.
func (s groupSetting) parse(text string) int64 {
	if text != "" { // An error would be allocated for each request.
		if n, err := strconv.ParseInt(text, 10, 32); err == nil {
			return min(max(n, s.low), s.high)
		}
	}
	return s.defaultValue
}

func (s groupSetting) count(overrides map[string]string) int { return int(s.parse(overrides[s.name])) }

func (s groupSetting) millis(overrides map[string]string) time.Duration {
	return time.Duration(s.count(overrides)) * time.Millisecond
}

// SetGroupConfig sets a configuration key of a group on a single broker.
func (n *Node) SetGroupConfig(groupID, key, value string) error {
	errs := n.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{{
		Type:    catalog.ResourceGroup,
		Name:    groupID,
		Changes: []catalog.ConfigChange{{Name: key, Op: catalog.OpSet, Value: &value}},
	}}, false)
	if errs[0] != nil {
		return fmt.Errorf("group %s: %w", groupID, errs[0])
	}
	return nil
}

// latestCatalog returns the front's catalog if that is ahead of the home's. A client's change is confirmed when the
// fronts have it, which can be one commit before a home has stored it.
func (h *home) latestCatalog() *catalog.Catalog {
	if h.mode == modeCluster && h.front.catalog.Revision() > h.catalog.Revision() {
		return h.front.catalog
	}
	return h.catalog
}

// configOfGroups returns a function that returns the current settings for the membership of a group.
func (h *home) configOfGroups() func(groupID string) *group.Config {
	session := newGroupSetting(h.config, "group.consumer.session.timeout.ms",
		"group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms")
	heartbeat := newGroupSetting(h.config, "group.consumer.heartbeat.interval.ms",
		"group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms")
	assignment := groupSetting{name: "consumer.assignment.interval.ms", high: math.MaxInt32}
	shareSession := newGroupSetting(h.config, "group.share.session.timeout.ms",
		"group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms")
	shareHeartbeat := newGroupSetting(h.config, "group.share.heartbeat.interval.ms",
		"group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms")
	shareAssignment := newGroupSetting(h.config, "group.share.assignment.interval.ms",
		"group.share.min.assignment.interval.ms", "group.share.max.assignment.interval.ms")
	general := h.groupConfig()
	streamsConfig := configOfStreams(h.config)
	staticStreamsInterval := h.config.Text(streamsAssignmentInterval)
	general.Streams = streamsConfig(nil, staticStreamsInterval)
	return func(groupID string) *group.Config {
		latest := h.latestCatalog()
		overrides := latest.GroupOverrides(groupID)
		dynamic := shareAssignment
		dynamic.defaultValue = dynamic.parse(latest.BrokerValue(shareAssignmentInterval))
		streamsInterval := latest.BrokerValue(streamsAssignmentInterval)
		if overrides == nil && dynamic == shareAssignment && streamsInterval == staticStreamsInterval {
			return general // Groups without settings of their own share one value, which saves an allocation.
		}
		own := *general
		own.Streams = streamsConfig(overrides, streamsInterval)
		own.ConsumerSessionTimeout = session.millis(overrides)
		own.ConsumerHeartbeatInterval = heartbeat.millis(overrides)
		own.ConsumerAssignmentInterval = assignment.millis(overrides)
		own.ShareSessionTimeout = shareSession.millis(overrides)
		own.ShareHeartbeatInterval = shareHeartbeat.millis(overrides)
		own.ShareAssignmentInterval = dynamic.millis(overrides)
		return &own
	}
}

// configOfStreams returns a function that returns the settings of a streams group. interval is the broker's current
// group.streams.assignment.interval.ms.
func configOfStreams(c *config.Config) func(overrides map[string]string, interval string) group.StreamsConfig {
	session := newGroupSetting(c, "group.streams.session.timeout.ms",
		"group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms")
	heartbeat := newGroupSetting(c, "group.streams.heartbeat.interval.ms",
		"group.streams.min.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms")
	assignment := newGroupSetting(c, "group.streams.assignment.interval.ms",
		"group.streams.min.assignment.interval.ms", "group.streams.max.assignment.interval.ms")
	delay := groupSetting{
		name:         "streams.initial.rebalance.delay.ms",
		defaultValue: c.Int("group.streams.initial.rebalance.delay.ms"),
		high:         math.MaxInt32,
	}
	standbys := groupSetting{
		name:         "streams.num.standby.replicas",
		defaultValue: c.Int("group.streams.num.standby.replicas"),
		high:         c.Int("group.streams.max.standby.replicas"),
	}
	members := int(c.Int("group.streams.max.size"))
	tags := c.List("group.streams.rack.aware.assignment.tags")
	return func(overrides map[string]string, interval string) group.StreamsConfig {
		dynamic := assignment
		dynamic.defaultValue = dynamic.parse(interval)
		s := group.StreamsConfig{
			SessionTimeout:        session.millis(overrides),
			HeartbeatInterval:     heartbeat.millis(overrides),
			AssignmentInterval:    dynamic.millis(overrides),
			InitialRebalanceDelay: delay.millis(overrides),
			MembersMax:            members,
			Standbys:              standbys.count(overrides),
			RackTags:              tags,
		}
		if list, found := overrides["streams.rack.aware.assignment.tags"]; found {
			s.RackTags = strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
		}
		return s
	}
}

// groupConfig returns the static settings of all groups.
func (h *home) groupConfig() *group.Config {
	millis := h.config.Millis
	return &group.Config{
		InitialRebalanceDelay:     millis("group.initial.rebalance.delay.ms"),
		SessionTimeoutMin:         millis("group.min.session.timeout.ms"),
		SessionTimeoutMax:         millis("group.max.session.timeout.ms"),
		MembersMax:                int(h.config.Int("group.max.size")),
		MetadataBytesMax:          groupMetadataBytesMax,
		ConsumerSessionTimeout:    millis("group.consumer.session.timeout.ms"),
		ConsumerHeartbeatInterval: millis("group.consumer.heartbeat.interval.ms"),
		ConsumerMembersMax:        int(h.config.Int("group.consumer.max.size")),
		ConsumerAssignors:         h.config.List("group.consumer.assignors"),
		MigrationPolicy:           h.config.Text("group.consumer.migration.policy"),
		ShareSessionTimeout:       millis("group.share.session.timeout.ms"),
		ShareHeartbeatInterval:    millis("group.share.heartbeat.interval.ms"),
		ShareAssignmentInterval:   millis(shareAssignmentInterval),
		ShareMembersMax:           int(h.config.Int("group.share.max.size")),
	}
}

// configOfQueues returns a function that returns the current settings for the deliveries of a share group.
func (h *home) configOfQueues() func(groupID string) share.Config {
	duration := lockDurationSetting(h.config)
	deliveries := newGroupSetting(h.config, "group.share.delivery.count.limit",
		"group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit")
	locks := newGroupSetting(h.config, "group.share.partition.max.record.locks",
		"group.share.min.partition.max.record.locks", "group.share.max.partition.max.record.locks")
	return func(groupID string) share.Config {
		overrides := h.latestCatalog().GroupOverrides(groupID)
		c := share.Config{
			LockDuration:  duration.millis(overrides),
			DeliveriesMax: deliveries.count(overrides),
			LocksMax:      locks.count(overrides),
			Renew:         overrides["share.renew.acknowledge.enable"] != "false",
			ReadCommitted: overrides["share.isolation.level"] == "read_committed",
			DeadLetters:   overrides[catalog.DeadLetterTopicKey] != "",
		}
		if reset := overrides["share.auto.offset.reset"]; reset == "earliest" {
			c.Reset = share.ResetEarliest
		} else if age, ok := configkey.ResetAge(reset); ok {
			c.Reset = share.ResetByDuration
			c.ResetAge = age
		}
		return c
	}
}
