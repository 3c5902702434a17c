package evidence

// The permissions that remedies need.
const (
	AlterCluster        = "ALTER on Cluster"
	AlterClusterConfigs = "ALTER_CONFIGS on Cluster"
	AlterTopicConfigs   = "ALTER_CONFIGS on Topic"
	DeleteTopic         = "DELETE on Topic"
	DeleteGroup         = "DELETE on Group"
)

// DenialsMax is the maximum length of Scan.Denials.
const DenialsMax = 1000

// A Denial is a permission that the scanning account lacks, according to a broker.
type Denial struct {
	Permission string `json:"permission"`
	// Topic is set for a permission on a topic. A permission on groups is that for names with the Prefix of their
	// tally.
	Topic string `json:"topic,omitempty"`
}
