package configkey

import (
	"math"
	"regexp"
	"strconv"

	"ottla/internal/base/versions"
)

// The table has every topic key of Kafka 2.8 to 4.4, and the key "protected". Every value that Kafka accepts is stored
// and reported back, even one without an effect here, unless it promises something that this broker does not do. Tools
// send all settings of a topic in one request, so rejecting a harmless one would cost the topic its retention and its
// cleanup policy too.

const (
	hourMillis   = 3600 * 1000
	minuteMillis = 60 * 1000
	maxLong      = "9223372036854775807"
)

// removingTopicKeys are the topic keys that can remove records. A protected topic checks them in this order, and the
// first three decide whether the later ones have an effect.
var removingTopicKeys = []Key{
	{
		Name: "cleanup.policy", Type: List, Default: "delete", Choices: []string{"compact", "delete"},
		Removes: ByPolicy, MustAgree: true, Since: versions.V0_1,
		Doc: "delete removes old segments according to retention.ms and retention.bytes. compact keeps the latest record for each key. The two policies can be combined. With an empty list, no records are removed.",
	},
	{
		Name: "retention.ms", Type: Long, Default: "604800000", Min: -1,
		Removes: ByLimit, MustAgree: true, Since: versions.V0_1,
		Doc: "A segment is removed when its newest record is older than this. -1 means no limit.",
	},
	{
		Name: "retention.bytes", Type: Long, Default: "-1", Min: math.MinInt64,
		Removes: ByLimit, MustAgree: true, Since: versions.V0_1,
		Doc: "Size of a partition above which its oldest segments are removed. A negative value means no limit.",
	},
	{
		Name: "delete.retention.ms", Type: Long, Default: "86400000",
		Removes: ByLimit, MustAgree: true, Since: versions.V0_1,
		Doc: "How long a compacted topic keeps a tombstone (a record with a null value) after compacting its key.",
	},
	{
		Name: "min.compaction.lag.ms", Type: Long, Default: "0",
		Removes: ByLimit, MustAgree: true, Since: versions.V0_1,
		Doc: "Minimum time before a record can be compacted.",
	},
	{
		Name: "max.compaction.lag.ms", Type: Long, Default: maxLong, Min: 1,
		Removes: ByCleaning, MustAgree: true, Since: versions.V0_1,
		Doc: "Maximum time before a record is compacted, even if min.cleanable.dirty.ratio is not reached.",
	},
	{
		Name: "min.cleanable.dirty.ratio", Type: Double, Default: "0.5", Max: 1,
		Removes: ByCleaning, Since: versions.V0_1,
		Doc: "A log is compacted when the fraction of its bytes that are not yet compacted exceeds this ratio.",
	},
	{
		Name: "segment.ms", Type: Long, Default: "604800000", Min: 1,
		Removes: ByRolling, Since: versions.V0_1,
		Doc: "The log rolls to a new segment when the current one's first record is this old, even if the segment is not full.",
	},
	{
		Name: "segment.bytes", Type: Int, Default: "1073741824", Min: 1 << 20,
		Removes: ByRolling, Since: versions.V0_1,
		Doc: "Segment size at which the log rolls to a new segment.",
	},
	{
		Name: "segment.index.bytes", Type: Int, Default: "10485760", Min: 4,
		Removes: ByRolling, Since: versions.V0_1,
		Doc: "Index size at which the log rolls to a new segment.",
	},
	{
		Name: "internal.segment.bytes", Type: Int, Default: "1073741824", Min: 1, Unlisted: true,
		Removes: ByRolling, Since: versions.V0_4,
		Doc: "Takes precedence over segment.bytes, and may be smaller than 1 MiB. It is meant for tests.",
	},
	{
		Name: "segment.jitter.ms", Type: Long, Default: "0",
		Removes: ByJitter, Since: versions.V0_1,
		Doc: "Maximum random time subtracted from segment.ms, so that segments do not all roll at the same time.",
	},
	{
		Name: "message.timestamp.type", Type: String, Default: "CreateTime",
		Choices: []string{"CreateTime", "LogAppendTime"},
		Removes: ByTimestamp, MustAgree: true, Since: versions.V0_1,
		Doc: "Whether record timestamps are set by the producer (CreateTime) or by the broker (LogAppendTime).",
	},
	{
		Name: "remote.storage.enable", Type: Boolean, Default: "false",
		NeedsStore: "a broker without a store has no tiered storage, so all records would stay on its disk",
		Removes:    ByTiering, Since: versions.V0_4,
		Doc: "Must be false without a store. With a store it has no effect, because all records are in the store.",
	},
}

// otherTopicKeys are the remaining topic keys, sorted by name.
var otherTopicKeys = []Key{
	{
		Name: "compression.gzip.level", Type: Int, Default: "-1", Min: -1, Max: 9, Check: checkGzipLevel,
		Since: versions.V0_1,
		Doc:   "Level at which the broker compresses if compression.type is gzip.",
	},
	{
		Name: "compression.lz4.level", Type: Int, Default: "9", Min: 1, Max: 17, Since: versions.V0_1,
		Doc: "Level at which the broker compresses if compression.type is lz4.",
	},
	{
		Name: "compression.type", Type: String, Default: "producer",
		Choices:   []string{"uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"},
		MustAgree: true, Since: versions.V0_1,
		Doc: "Compression codec for stored batches. The value producer keeps the codec that the producer used.",
	},
	{
		Name: "compression.zstd.level", Type: Int, Default: "3", Min: -131072, Max: 22, Since: versions.V0_1,
		Doc: "Level at which the broker compresses if compression.type is zstd.",
	},
	{
		Name: "errors.deadletterqueue.group.enable", Type: Boolean, Default: "false", Since: versions.V0_6,
		Doc: "Whether share groups may write dead letters to the topic. If so, every batch is fsynced regardless of flush.messages.",
	},
	{
		Name: "file.delete.delay.ms", Type: Long, Default: "60000", Since: versions.V0_1,
		Doc: "Delay between removing a segment from the log and deleting its files.",
	},
	{
		Name: "flush.messages", Type: Long, Default: "1", Min: 1, Since: versions.V0_1,
		Doc: "Number of records after which the log is fsynced. With 1, each batch is fsynced before it is acknowledged with acks=all or visible to consumers. With a store, and for internal topics, every batch is fsynced regardless of this value.",
	},
	{
		Name: "flush.ms", Type: Long, Default: maxLong, Since: versions.V0_1,
		Doc: "Maximum time before written records are fsynced. Applies only if flush.messages is above 1; otherwise every batch is fsynced immediately.",
	},
	{
		Name: "follower.replication.throttled.replicas", Type: List, Check: checkThrottledReplicas,
		Since: versions.V0_4,
		Doc:   noReplication,
	},
	{
		Name: "index.interval.bytes", Type: Int, Default: "4096", Since: versions.V0_1,
		Doc: "Number of log bytes between two entries of the offset index.",
	},
	{
		Name: "leader.replication.throttled.replicas", Type: List, Check: checkThrottledReplicas,
		Since: versions.V0_4,
		Doc:   noReplication,
	},
	{
		Name: "local.retention.bytes", Type: Long, Default: "-2", Min: -2, Since: versions.V0_4,
		Doc: noTiers,
	},
	{
		Name: "local.retention.ms", Type: Long, Default: "-2", Min: -2, Since: versions.V0_4,
		Doc: noTiers,
	},
	{
		Name: "max.decompressed.message.bytes", Type: Int, Default: "2147483639", Min: 1, Max: 2147483639,
		MustAgree: true, Since: versions.V0_6,
		Doc: "Maximum size of each record of a compressed batch, after decompression. It applies only when the batch is produced. The whole batch may decompress to 64 MiB or max.message.bytes, whichever is larger, and to at most 1 GiB.",
	},
	{
		Name: "max.message.bytes", Type: Int, Default: "1048588",
		MustAgree: true, Since: versions.V0_1,
		Doc: "Maximum size of a record batch, after compression.",
	},
	{
		Name: "message.downconversion.enable", Type: Boolean, Default: "true", Unlisted: true, Since: versions.V0_4,
		Doc: oneFormat,
	},
	{
		Name: "message.format.version", Type: String, Default: "3.0-IV1", Unlisted: true,
		Check: checkFormatVersion, Since: versions.V0_4,
		Doc: oneFormat,
	},
	{
		Name: "message.timestamp.after.max.ms", Type: Long, Default: "3600000",
		MustAgree: true, Since: versions.V0_1,
		Doc: "How far the timestamp of a record may be ahead of the broker's clock, if message.timestamp.type is CreateTime.",
	},
	{
		Name: "message.timestamp.before.max.ms", Type: Long, Default: maxLong,
		MustAgree: true, Since: versions.V0_1,
		Doc: "How far the timestamp of a record may be behind the broker's clock, if message.timestamp.type is CreateTime.",
	},
	{
		Name: "message.timestamp.difference.max.ms", Type: Long, Default: maxLong, Unlisted: true,
		Since: versions.V0_4,
		Doc:   "Sets both message.timestamp.before.max.ms and message.timestamp.after.max.ms, unless the topic sets a limit with those keys.",
	},
	{
		Name: "min.insync.replicas", Type: Int, Default: "1", Min: 1,
		NeedsStore: "a broker without a store keeps only one copy of each record", Since: versions.V0_1,
		Doc: "Must be 1 without an object store. With one it has no effect, because the store provides the redundancy.",
	},
	{
		Name: "preallocate", Type: Boolean, Default: "false", Since: versions.V0_1,
		Doc: "Has no effect: the files of a segment grow as they are written.",
	},
	{
		Name: "protected", Type: Boolean, Default: "false", Unlisted: true, Since: versions.V0_6,
		Doc: "Whether the broker rejects the deletion of the topic, and settings that remove records sooner. Only Ottla has this key.",
	},
	{
		Name: "remote.copy.lag.bytes", Type: Long, Default: "-1", Min: -1, Since: versions.V0_6,
		Doc: noCopyLag,
	},
	{
		Name: "remote.copy.lag.ms", Type: Long, Default: "0", Min: -1, Since: versions.V0_6,
		Doc: noCopyLag,
	},
	{
		Name: "remote.log.copy.disable", Type: Boolean, Default: "false", Since: versions.V0_4,
		Doc: noTiers,
	},
	{
		Name: "remote.log.delete.on.disable", Type: Boolean, Default: "false", Since: versions.V0_4,
		Doc: noTiers,
	},
	{
		Name: "unclean.leader.election.enable", Type: Boolean, Default: "false", Since: versions.V0_1,
		Doc: "Has no effect: a broker that takes over has every committed record.",
	},
}

// The documentation of keys without an effect.
const (
	noReplication = "Has no effect: brokers do not replicate to each other."
	noTiers       = "Has no effect: only retention.ms and retention.bytes control retention. With a store, store.cache.bytes limits the local copy."
	noCopyLag     = "Has no effect: there is no tiered storage. With a store, records are uploaded as they are written."
	noThreadPools = "Has no effect: the broker does not use thread pools."
	oneFormat     = "Has no effect: records are stored and served in the format of Kafka 0.11 and later."
)

func checkGzipLevel(value string) string {
	n, _ := strconv.Atoi(value) // Type.Parse has accepted it.
	if n != -1 && (n < 1 || n > 9) {
		return "Value must be between 1 and 9 or equal to -1"
	}
	return ""
}

var (
	throttledReplicas = regexp.MustCompile(`^(\*|\d+:\d+(,\d+:\d+)*)?$`)
	kafkaVersion      = regexp.MustCompile(`^(0\.(8|9|10|11)|1\.[01]|2\.[0-8]|3\.\d)(\.\d+){0,2}(-IV\d)?$`)
)

func checkThrottledReplicas(value string) string {
	if !throttledReplicas.MatchString(value) {
		return "Value must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],..."
	}
	return ""
}

func checkFormatVersion(value string) string {
	if !kafkaVersion.MatchString(value) {
		return "Value must be a version of Kafka before 4.0, such as 2.8 or 3.0-IV1"
	}
	return ""
}
