package broker

import (
	"context"
	"math"

	"ottla/internal/wire"
)

// Frame limits, in bytes. Every API but Produce gets only what its largest honest
// request needs: 4 MiB name more than 80,000 partitions, or hold what one member of a group
// says of itself.
const (
	frameProduceBytesMax = math.MaxInt32 // holds records: socket.request.max.bytes alone bounds it
	frameTopicsBytesMax  = 4 << 20
	frameSmallBytesMax   = 64 << 10
)

// api is one row of what the broker serves.
type api struct {
	key           int16
	name          string // Kafka's
	min, max      int16  // versions; those of Kafka 4.3
	frameBytesMax int32
	handle        func(*Broker, context.Context, *wire.Request) wire.Reply
	needs         need
	route         route
}

// route specifies which broker of a cluster executes a request.
type route uint8

const (
	local           route = iota // the broker that receives it
	forwarded                    // the controller, because the request changes the catalog
	partlyForwarded              // the broker that receives it, whose handler may forward a request of the same API
)

// need says without what an API is not served.
type need uint8

const (
	needsNothing      need = iota
	needsGroups            // a coordinator of groups
	needsTransactions      // a coordinator of transactions, and one of groups
	needsLogins            // what keeps users
)

// apiTable is the one list of APIs, by ascending key. Produce 0 to 2 are advertised
// and refused (see 00_produce.go). Of Kafka's others, those of share groups and streams groups are
// not served, nor those of a quorum that can change.
var apiTable = []api{
	{0, "Produce", 0, 13, frameProduceBytesMax, (*Broker).handleProduce, needsNothing, local},
	{1, "Fetch", 4, 18, frameTopicsBytesMax, (*Broker).handleFetch, needsNothing, local},
	{2, "ListOffsets", 1, 11, frameTopicsBytesMax, (*Broker).handleListOffsets, needsNothing, local},
	{3, "Metadata", 0, 13, frameTopicsBytesMax, (*Broker).handleMetadata, needsNothing, partlyForwarded},
	{8, "OffsetCommit", 2, 10, frameTopicsBytesMax, (*Broker).handleOffsetCommit, needsGroups, local},
	{9, "OffsetFetch", 1, 10, frameTopicsBytesMax, (*Broker).handleOffsetFetch, needsGroups, local},
	{10, "FindCoordinator", 0, 6, frameSmallBytesMax, (*Broker).handleFindCoordinator, needsNothing, partlyForwarded},
	{11, "JoinGroup", 0, 9, frameTopicsBytesMax, (*Broker).handleJoinGroup, needsGroups, local},
	{12, "Heartbeat", 0, 4, frameSmallBytesMax, (*Broker).handleHeartbeat, needsGroups, local},
	{13, "LeaveGroup", 0, 5, frameTopicsBytesMax, (*Broker).handleLeaveGroup, needsGroups, local},
	{14, "SyncGroup", 0, 5, frameTopicsBytesMax, (*Broker).handleSyncGroup, needsGroups, local},
	{15, "DescribeGroups", 0, 6, frameTopicsBytesMax, (*Broker).handleDescribeGroups, needsGroups, local},
	{16, "ListGroups", 0, 5, frameSmallBytesMax, (*Broker).handleListGroups, needsGroups, local},
	{17, "SaslHandshake", 0, 1, frameSmallBytesMax, (*Broker).handleSaslHandshake, needsNothing, local},
	{18, "ApiVersions", 0, 4, frameSmallBytesMax, (*Broker).handleApiVersions, needsNothing, local},
	{19, "CreateTopics", 2, 7, frameTopicsBytesMax, (*Broker).handleCreateTopics, needsNothing, forwarded},
	{20, "DeleteTopics", 1, 6, frameTopicsBytesMax, (*Broker).handleDeleteTopics, needsNothing, forwarded},
	{21, "DeleteRecords", 0, 2, frameTopicsBytesMax, (*Broker).handleDeleteRecords, needsNothing, local},
	{22, "InitProducerId", 0, 5, frameSmallBytesMax, (*Broker).handleInitProducerId, needsNothing, partlyForwarded},
	{23, "OffsetForLeaderEpoch", 2, 4, frameTopicsBytesMax, (*Broker).handleOffsetForLeaderEpoch, needsNothing, local},
	{24, "AddPartitionsToTxn", 0, 5, frameTopicsBytesMax, (*Broker).handleAddPartitionsToTxn, needsTransactions, local},
	{25, "AddOffsetsToTxn", 0, 4, frameSmallBytesMax, (*Broker).handleAddOffsetsToTxn, needsTransactions, local},
	{26, "EndTxn", 0, 5, frameSmallBytesMax, (*Broker).handleEndTxn, needsTransactions, local},
	{27, "WriteTxnMarkers", 1, 2, frameTopicsBytesMax, (*Broker).handleWriteTxnMarkers, needsTransactions, local},
	{28, "TxnOffsetCommit", 0, 5, frameTopicsBytesMax, (*Broker).handleTxnOffsetCommit, needsTransactions, local},
	{29, "DescribeAcls", 1, 3, frameSmallBytesMax, (*Broker).handleDescribeACLs, needsNothing, local},
	{30, "CreateAcls", 1, 3, frameTopicsBytesMax, (*Broker).handleCreateACLs, needsNothing, forwarded},
	{31, "DeleteAcls", 1, 3, frameTopicsBytesMax, (*Broker).handleDeleteACLs, needsNothing, forwarded},
	{32, "DescribeConfigs", 1, 4, frameTopicsBytesMax, (*Broker).handleDescribeConfigs, needsNothing, local},
	{33, "AlterConfigs", 0, 2, frameTopicsBytesMax, (*Broker).handleAlterConfigs, needsNothing, forwarded},
	{34, "AlterReplicaLogDirs", 1, 2, frameTopicsBytesMax, (*Broker).handleAlterReplicaLogDirs, needsNothing, local},
	{35, "DescribeLogDirs", 1, 5, frameTopicsBytesMax, (*Broker).handleDescribeLogDirs, needsNothing, local},
	{36, "SaslAuthenticate", 0, 2, frameSmallBytesMax, (*Broker).handleSaslAuthenticate, needsNothing, local},
	{37, "CreatePartitions", 0, 3, frameTopicsBytesMax, (*Broker).handleCreatePartitions, needsNothing, forwarded},
	{38, "CreateDelegationToken", 1, 3, frameSmallBytesMax, (*Broker).handleCreateDelegationToken, needsNothing, local},
	{39, "RenewDelegationToken", 1, 2, frameSmallBytesMax, (*Broker).handleRenewDelegationToken, needsNothing, local},
	{40, "ExpireDelegationToken", 1, 2, frameSmallBytesMax, (*Broker).handleExpireDelegationToken, needsNothing, local},
	{41, "DescribeDelegationToken", 1, 3, frameSmallBytesMax, (*Broker).handleDescribeDelegationToken, needsNothing, local},
	{42, "DeleteGroups", 0, 2, frameTopicsBytesMax, (*Broker).handleDeleteGroups, needsGroups, local},
	{43, "ElectLeaders", 0, 2, frameTopicsBytesMax, (*Broker).handleElectLeaders, needsNothing, local},
	{44, "IncrementalAlterConfigs", 0, 1, frameTopicsBytesMax, (*Broker).handleIncrementalAlterConfigs, needsNothing, forwarded},
	{45, "AlterPartitionReassignments", 0, 1, frameTopicsBytesMax, (*Broker).handleAlterPartitionReassignments, needsNothing, forwarded},
	{46, "ListPartitionReassignments", 0, 0, frameTopicsBytesMax, (*Broker).handleListPartitionReassignments, needsNothing, local},
	{47, "OffsetDelete", 0, 0, frameTopicsBytesMax, (*Broker).handleOffsetDelete, needsGroups, local},
	{48, "DescribeClientQuotas", 0, 1, frameSmallBytesMax, (*Broker).handleDescribeClientQuotas, needsNothing, local},
	{49, "AlterClientQuotas", 0, 1, frameTopicsBytesMax, (*Broker).handleAlterClientQuotas, needsNothing, forwarded},
	{50, "DescribeUserScramCredentials", 0, 0, frameSmallBytesMax, (*Broker).handleDescribeUserScramCredentials, needsLogins, local},
	{51, "AlterUserScramCredentials", 0, 0, frameSmallBytesMax, (*Broker).handleAlterUserScramCredentials, needsLogins, forwarded},
	{55, "DescribeQuorum", 0, 2, frameSmallBytesMax, (*Broker).handleDescribeQuorum, needsNothing, local},
	{57, "UpdateFeatures", 0, 2, frameSmallBytesMax, (*Broker).handleUpdateFeatures, needsNothing, forwarded},
	{60, "DescribeCluster", 0, 2, frameSmallBytesMax, (*Broker).handleDescribeCluster, needsNothing, partlyForwarded},
	{61, "DescribeProducers", 0, 0, frameTopicsBytesMax, (*Broker).handleDescribeProducers, needsNothing, local},
	{65, "DescribeTransactions", 0, 0, frameTopicsBytesMax, (*Broker).handleDescribeTransactions, needsNothing, local},
	{66, "ListTransactions", 0, 2, frameSmallBytesMax, (*Broker).handleListTransactions, needsNothing, local},
	{68, "ConsumerGroupHeartbeat", 0, 1, frameTopicsBytesMax, (*Broker).handleConsumerGroupHeartbeat, needsGroups, local},
	{69, "ConsumerGroupDescribe", 0, 1, frameTopicsBytesMax, (*Broker).handleConsumerGroupDescribe, needsGroups, local},
	{71, "GetTelemetrySubscriptions", 0, 0, frameSmallBytesMax, (*Broker).handleGetTelemetrySubscriptions, needsNothing, local},
	{72, "PushTelemetry", 0, 0, frameTopicsBytesMax, (*Broker).handlePushTelemetry, needsNothing, local},
	{74, "ListConfigResources", 0, 1, frameSmallBytesMax, (*Broker).handleListConfigResources, needsNothing, local},
	{75, "DescribeTopicPartitions", 0, 0, frameTopicsBytesMax, (*Broker).handleDescribeTopicPartitions, needsNothing, local},
}
