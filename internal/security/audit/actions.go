package audit

import "slices"

// Action is a kind of event. Its name is a published interface.
type Action struct {
	name    string
	message string // of an event with the result OK
	class   class
}

// class specifies which events of an action are listed, and which are only counted.
type class uint8

const (
	notable class = iota // each success is listed
	routine              // repetitions are counted
	login                // like routine, but a failure is a warning
	denial               // like routine, but the message is that of a failure
)

var actions []*Action

func define(name, message string, c class) *Action {
	actions = append(actions, &Action{name, message, c})
	return actions[len(actions)-1]
}

// Actions returns all actions. docs/reference/audit.md lists them.
func Actions() []*Action { return slices.Clone(actions) }

// String returns the name of the action.
func (a *Action) String() string { return a.name }

// Logins and denials.
var (
	LoginSASL        = define("login.sasl", "logged in", login)
	LoginRenew       = define("login.renew", "logged in again", login)
	LoginCertificate = define("login.certificate", "logged in", login)
	LoginConsole     = define("login.console", "logged in", login)
	LoginRegistry    = define("login.registry", "logged in", login)
	LoginMetrics     = define("login.metrics", "logged in", login)
	AccessDeny       = define("access.deny", "access denied: no ACL allows the operation, or an ACL denies it", denial)
)

// Changes through Kafka's APIs.
var (
	TopicCreate        = define("topic.create", "topics created", notable)
	TopicAutoCreate    = define("topic.autocreate", "created topic on first use", notable)
	TopicDelete        = define("topic.delete", "topics deleted", notable)
	TopicGrow          = define("topic.grow", "partitions added", notable)
	TopicReassign      = define("topic.reassign", "replicas changed", notable)
	TopicConfigure     = define("topic.configure", "configuration changed", notable)
	TopicProtect       = define("topic.protect", "configuration changed", notable)
	TopicUnprotect     = define("topic.unprotect", "configuration changed", notable)
	RecordsDelete      = define("records.delete", "records deleted", notable)
	BrokerConfigure    = define("broker.configure", "configuration changed", notable)
	CertificateReload  = define("certificate.reload", "certificates reloaded", notable)
	FeatureUpdate      = define("feature.update", "feature level set", notable)
	GroupConfigure     = define("group.configure", "configuration changed", notable)
	GroupDelete        = define("group.delete", "groups deleted", notable)
	GroupEvict         = define("group.evict", "group members removed", notable)
	OffsetsReset       = define("offsets.reset", "offsets reset", notable)
	OffsetsCommit      = define("offsets.commit", "offsets committed from outside the group", routine)
	OffsetsDelete      = define("offsets.delete", "committed offsets deleted", notable)
	BeforeReset        = define("offsets.before-reset", "offsets before a reset", notable)
	BeforeDeletion     = define("offsets.before-deletion", "offsets before a deletion", notable)
	OffsetsExpire      = define("offsets.expire", "offsets expired with unread records", notable)
	ShareOffsetsReset  = define("share.reset", "offsets reset", notable)
	ShareOffsetsDelete = define("share.delete", "start offsets deleted", notable)
	TransactionFence   = define("transaction.fence", "producer fenced", notable)
	TransactionAbort   = define("transaction.abort", "abort markers written", notable)
	TransactionCommit  = define("transaction.commit", "commit markers written", notable)
	ACLCreate          = define("acl.create", "ACLs added", notable)
	ACLDelete          = define("acl.delete", "ACLs removed", notable)
	QuotaSet           = define("quota.set", "quotas changed", notable)
	QuotaDelete        = define("quota.delete", "quotas changed", notable)
	UserBootstrap      = define("user.bootstrap", "created the first user as a super user", notable)
	UserCreate         = define("user.create", "user passwords changed", notable)
	UserDelete         = define("user.delete", "user passwords changed", notable)
	PasswordSet        = define("password.set", "user passwords changed", notable)
	PasswordDelete     = define("password.delete", "user passwords changed", notable)
)

// Copies from another cluster.
var (
	MigrateCheck          = define("migrate.check", "migrate request completed", notable)
	MigrateStart          = define("migrate.start", "migrate request completed", notable)
	MigrateFinish         = define("migrate.finish", "migrate request completed", notable)
	MigrateAbort          = define("migrate.abort", "migrate request completed", notable)
	MigrateForget         = define("migrate.forget", "migrate request completed", notable)
	MigrateTopicCreate    = define("migrate.topic.create", "the standby has started to copy a new topic", notable)
	MigrateTopicGrow      = define("migrate.topic.grow", "partitions added, as on the source", notable)
	MigrateTopicConfigure = define("migrate.topic.configure", settingsCopied, notable)
	MigrateGroupConfigure = define("migrate.group.configure", settingsCopied, notable)
	MigrateACLCreate      = define("migrate.acl.create", "ACLs copied from the source", notable)
	MigrateACLDelete      = define("migrate.acl.delete", "copied ACLs removed, as on the source", notable)
	MigrateQuota          = define("migrate.quota", "quotas copied from the source", notable)
)

// Commands that work on a cluster's store.
var (
	ClusterDrain          = define("cluster.drain", clusterCommand, notable)
	ClusterUndrain        = define("cluster.undrain", clusterCommand, notable)
	ClusterGrow           = define("cluster.grow", clusterCommand, notable)
	ClusterUpgrade        = define("cluster.upgrade", clusterCommand, notable)
	ClusterMoveLog        = define("cluster.move-log", clusterCommand, notable)
	ClusterAcceptLoss     = define("cluster.accept-loss", clusterCommand, notable)
	ClusterForgetDatabase = define("cluster.forget-database", clusterCommand, notable)
	ClusterImport         = define("cluster.import", clusterCommand, notable)
	ClusterExport         = define("cluster.export", clusterCommand, notable)
)

// Changes of the schema registry.
var (
	SchemaRegister     = define("registry.register", registryChange, notable)
	SchemaDelete       = define("registry.version.delete", registryChange, notable)
	SchemaPurge        = define("registry.version.purge", registryChange, notable)
	SubjectDelete      = define("registry.subject.delete", registryChange, notable)
	SubjectPurge       = define("registry.subject.purge", registryChange, notable)
	SchemaConfigSet    = define("registry.config.set", registryChange, notable)
	SchemaConfigDelete = define("registry.config.delete", registryChange, notable)
	SchemaModeSet      = define("registry.mode.set", registryChange, notable)
	SchemaModeDelete   = define("registry.mode.delete", registryChange, notable)
)

// Actions in the console.
var (
	ConsoleLogout         = define("console.logout", "logged out", notable)
	ConsoleInvestigate    = define("console.investigate", "investigation started in the console", notable)
	ConsoleBrowse         = define("console.records.browse", consoleRead, notable)
	ConsoleSearch         = define("console.records.search", consoleRead, notable)
	ConsoleFollow         = define("console.records.follow", consoleRead, notable)
	ConsoleDownload       = define("console.records.download", consoleRead, notable)
	ConsoleCount          = define("console.records.count", consoleRead, notable)
	ConsoleRecordRead     = define("console.record.read", consoleRead, notable)
	ConsoleRecordDownload = define("console.record.download", consoleRead, notable)
	ConsoleSend           = define("console.record.send", consoleChange, notable)
	ConsoleEdit           = define("console.record.edit", consoleChange, notable)
	ConsoleResend         = define("console.record.resend", consoleChange, notable)
	ConsoleForward        = define("console.records.forward", consoleChange, notable)
	ConsoleTopicCreate    = define("console.topic.create", consoleChange, notable)
	ConsoleTopicConfigure = define("console.topic.configure", consoleChange, notable)
	ConsoleTopicGrow      = define("console.topic.grow", consoleChange, notable)
	ConsoleTopicEmpty     = define("console.topic.empty", consoleChange, notable)
	ConsoleTopicDelete    = define("console.topic.delete", consoleChange, notable)
	ConsoleGroupReset     = define("console.group.reset", consoleChange, notable)
	ConsoleGroupDelete    = define("console.group.delete", consoleChange, notable)
	ConsoleOffsetsDelete  = define("console.offsets.delete", consoleChange, notable)
	ConsoleUserCreate     = define("console.user.create", consoleChange, notable)
	ConsoleUserPassword   = define("console.user.password", consoleChange, notable)
	ConsoleUserDelete     = define("console.user.delete", consoleChange, notable)
	ConsoleACLCreate      = define("console.acl.create", consoleChange, notable)
	ConsoleACLDelete      = define("console.acl.delete", consoleChange, notable)
	ConsoleQuotaSet       = define("console.quota.set", consoleChange, notable)
	ConsoleQuotaDelete    = define("console.quota.delete", consoleChange, notable)
)

const (
	clusterCommand = "cluster command completed"
	settingsCopied = "settings copied from the source"
	registryChange = "schema registry changed"
	consoleRead    = "records read in the console"
	consoleChange  = "change made in the console"
)
