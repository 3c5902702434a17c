package versions

// This file lists each field of the structures that are stored as JSON. A version ignores the fields that it does not
// know, and drops them when it writes the structure again, so no format number protects them. The tests compare the
// table with the source, and with docs/internals/formats.

// structure is a stored type, a function that declares one, or a constant that is a key in a stored map.
type structure struct {
	name   string // the directory below internal, and the name in Go
	page   string // in docs/internals/formats
	fields []fields
}

// fields are some fields of a structure that one version has added. From 0.7 on, they have either guard or harmless.
type fields struct {
	since    Version
	names    string  // in JSON, separated by spaces
	guard    Feature // ottla check requires it while an earlier version would do harm without the fields
	harmless string  // why an earlier version may open the data
}

const (
	earlierTime    = "without it, the check for missed tombstones counts from an earlier time"
	stricterImport = "without it, an import refuses the export"
	keptTable      = "version 0.6 keeps the table, and a later one notices which copies it has ended"
	keptRecord     = "an earlier version keeps the record, and ignores it"
	keptFile       = "an earlier version keeps the file, and a later one uses it again"
	comparesLogs   = "without it, a restore soon after a resume is still noticed if it has lost copied records"
	ownList        = "an earlier version makes its own list, in which a long wait is an omission"
	ignoresBucket  = "an earlier version ignores the check of the bucket, and a later one starts it again"
	refusesResume  = "without it, a resume is refused"
	missesCopy     = "without it, a copy of the database is not noticed"
	keptText       = "without it, the text gives the code"
	warnsAgain     = "without it, a warning is repeated"
)

var structures = []structure{
	{"protocol/migrate.Record", "catalog.md", []fields{
		{since: V0_4, names: "state source source_topic_id started problem source_start source_end contact outcome"},
		{since: V0_4, names: "forced decided ended copied_end aborted_transactions"},
		{since: V0_5, names: "patterns access_tracked"},
		{since: V0_6, names: "complete_until"},
		{since: V0_7, names: "unrestored", guard: SourceLineage},
		{since: V0_7, names: "former_retention_ms retention_raised", guard: TombstoneRetention},
		{since: V0_7, names: "missed_tombstones", guard: TombstoneVerdict},
		{since: V0_8, names: "tombstones_safe", harmless: earlierTime},
		{since: V0_8, names: "tombstones_checked", guard: CheckedMove},
		{since: V0_8, names: "resumed", harmless: comparesLogs},
		{since: V0_9, names: "code", harmless: keptText},
	}},
	{"migrate/access.kindAgreed", "catalog.md", []fields{
		{since: V0_9, names: "agreed", harmless: keptRecord},
	}},
	{"protocol/migrate.Selection", "catalog.md", []fields{
		{since: V0_5, names: "groups no_acls no_quotas"},
		{since: V0_6, names: "standby"},
	}},
	{"protocol/migrate.Source", "catalog.md", []fields{
		{since: V0_4, names: "cluster_id connection bytes_per_second secrets_removed"},
		{since: V0_6, names: "rename"},
		{since: V0_7, names: "restore maybe_backup", guard: RestoreOrigin},
		{since: V0_8, names: "paused", guard: PausedCopies},
	}},
	{"protocol/migrate.Connection", "catalog.md", []fields{
		{since: V0_4, names: "brokers settings secrets"},
		{since: V0_5, names: "expires"},
	}},
	{"protocol/migrate.Rename", "catalog.md", []fields{
		{since: V0_6, names: "from to"},
	}},
	{"migrate/manager.storedStandby", "catalog.md", []fields{
		{since: V0_7, names: "list", harmless: keptTable},
	}},
	{"migrate/manager.standby", "catalog.md", []fields{
		{since: V0_7, names: "scopes released decided", harmless: keptTable},
	}},
	{"migrate/manager.scope", "catalog.md", []fields{
		{since: V0_7, names: "patterns selection", harmless: keptTable},
	}},
	{"migrate/manager.inventory", "catalog.md", []fields{
		{since: V0_7, names: "listed verified omissions unnamed only_here copies newest", harmless: keptTable},
		{since: V0_8, names: "offsets_wait", harmless: ownList},
	}},
	{"protocol/migrate.Difference", "catalog.md", []fields{
		{since: V0_4, names: "kind name reason"},
		{since: V0_5, names: "severity accepted"},
		{since: V0_9, names: "code", harmless: keptText},
	}},
	{"protocol/migrate.Item", "catalog.md", []fields{
		{since: V0_4, names: "kind name reason"},
	}},
	{"security/login.user", "catalog.md", []fields{
		{since: V0_2, names: "super credentials"},
	}},
	{"security/login.Credential", "catalog.md", []fields{
		{since: V0_2, names: "salt iterations stored_key server_key"},
	}},
	{"node/clustertool.inventory", "catalog.md", []fields{
		{since: V0_5, names: "files"},
	}},
	{"node/clustertool.fileSum", "catalog.md", []fields{
		{since: V0_5, names: "bytes crc32c"},
	}},
	{"node.rewindRecord", "directory.md", []fields{
		{since: V0_8, names: "time restored_ids", harmless: keptFile},
	}},
	{"node.failover", "directory.md", []fields{
		{since: V0_7, names: "time timeline markers skip_ids", harmless: keptFile},
	}},
	{"coordination/transactor.AwaitedMarker", "directory.md", []fields{
		{since: V0_7, names: "producer_id first commit decided_ms", harmless: keptFile},
	}},
	{"coordination/transactor.Place", "directory.md", []fields{
		{since: V0_4, names: "topic index number"},
	}},
	{"cluster/volume.Loss", "directory.md", []fields{
		{since: V0_5, names: "volume rows stored"},
		{since: V0_6, names: "complete"},
	}},
	{"node/clustertool.exportHead", "directory.md", []fields{
		{since: V0_4, names: "format export"},
	}},
	{"node/clustertool.manifest", "directory.md", []fields{
		{since: V0_4, names: "time volumes"},
		{since: V0_7, names: "volume_0_is_behind", harmless: stricterImport},
	}},
	{"node.absentKey", "directory.md", []fields{
		{since: V0_8, names: "absent.brokers", harmless: warnsAgain},
	}},
	{"registry.key", "schemas.md", []fields{
		{since: V0_6, names: "keytype subject version magic seq"},
	}},
	{"registry.applyLocked()", "schemas.md", []fields{
		{since: V0_6, names: "id version"},
	}},
	{"registry.decodeValue()", "schemas.md", []fields{
		{since: V0_6, names: "schemaType schema guid references"},
	}},
	{"registry.place", "schemas.md", []fields{
		{since: V0_6, names: "subject version id deleted"},
	}},
	{"registry.content", "schemas.md", []fields{
		{since: V0_6, names: "schemaType references metadata ruleSet schema"},
	}},
	{"registry.settingFields", "schemas.md", []fields{
		{since: V0_6, names: "compatibilityLevel normalize defaultRuleSet overrideRuleSet mode"},
	}},
	{"registry.pinValue", "schemas.md", []fields{
		{since: V0_7, names: "subject id", harmless: keptRecord},
	}},
	{"registry.supplierValue", "schemas.md", []fields{
		{since: V0_7, names: "supplier", harmless: keptRecord},
	}},
	{"registry.rewindValue", "schemas.md", []fields{
		{since: V0_8, names: "rewind", harmless: keptRecord},
	}},
	{"storage/sourcestore.stored", "sources.md", []fields{
		{since: V0_3, names: "format step_seconds ring sources"},
		{since: V0_4, names: "receipts rates"},
	}},
	{"storage/sourcestore.receipt", "sources.md", []fields{
		{since: V0_4, names: "sender sequence"},
	}},
	{"storage/sourcestore.storedRates", "sources.md", []fields{
		{since: V0_4, names: "saved uptime sources"},
	}},
	{"storage/sourcestore.storedPace", "sources.md", []fields{
		{since: V0_4, names: "births by_second ids repeats started last since_start"},
	}},
	{"storage/sourcestore.entry", "sources.md", []fields{
		{since: V0_3, names: "ids births slowed would_slow since topics more_topics living"},
	}},
	{"storage/sourcestore.run", "sources.md", []fields{
		{since: V0_3, names: "first_id position"},
	}},
	{"storage/sourcestore.ringState", "sources.md", []fields{
		{since: V0_3, names: "runs end"},
	}},
	{"storage/sourcestore.window", "sources.md", []fields{
		{since: V0_3, names: "step counts"},
	}},
	{"protocol/sources.Source", "sources.md", []fields{
		{since: V0_3, names: "user client_id address library version"},
	}},
	{"protocol/sources.Topic", "sources.md", []fields{
		{since: V0_3, names: "name births"},
	}},
	{"cluster/volume.head", "store.md", []fields{
		{since: V0_3, names: "format epoch owner fence base covered parts"},
		{since: V0_4, names: "modulus"},
		{since: V0_5, names: "database row"},
		{since: V0_6, names: "missing server void"},
	}},
	{"cluster/volume.base", "store.md", []fields{
		{since: V0_3, names: "format covered dirs files fences"},
		{since: V0_4, names: "modulus children"},
		{since: V0_5, names: "erased"},
	}},
	{"cluster/volume.savedFile", "store.md", []fields{
		{since: V0_3, names: "id name size pieces"},
	}},
	{"cluster/volume.piece", "store.md", []fields{
		{since: V0_3, names: "object at bytes"},
		{since: V0_4, names: "block skip rest list from"},
	}},
	{"cluster/volume.growStep", "store.md", []fields{
		{since: V0_4, names: "format volumes"},
	}},
	{"cluster/volume.tailServer", "store.md", []fields{
		{since: V0_6, names: "table timeline synchronous"},
	}},
	{"cluster/volume.Sequence", "store.md", []fields{
		{since: V0_6, names: "log table"},
	}},
	{"cluster/volume.Traffic", "store.md", []fields{
		{since: V0_4, names: "seconds bytes requests"},
	}},
	{"cluster/logdb.Mark", "store.md", []fields{
		{since: V0_5, names: "number epoch"},
	}},
	{"cluster/member.Entry", "store.md", []fields{
		{since: V0_3, names: "format id process beat state epoch version address listeners rack requests seconds"},
		{since: V0_4, names: "formats level splits volumes copies settings"},
		{since: V0_5, names: "millis fitness erasure database rows unfit differences"},
		{since: V0_6, names: "catalog_format"},
		{since: V0_8, names: "resumes", harmless: refusesResume},
		{since: V0_8, names: "servers", harmless: missesCopy},
		{since: V0_8, names: "bucket", harmless: ignoresBucket},
	}},
	{"cluster/logdb.Instance", "store.md", []fields{
		{since: V0_8, names: "timeline started first last ahead", harmless: missesCopy},
	}},
	{"cluster/member.Bucket", "store.md", []fields{
		{since: V0_8, names: "checked findings unknown kept_ms kept_until marks", harmless: ignoresBucket},
	}},
	{"cluster/member.ErasureMark", "store.md", []fields{
		{since: V0_8, names: "at before", harmless: ignoresBucket},
	}},
	{"cluster/objects.Finding", "store.md", []fields{
		{since: V0_8, names: "setting state detail from_objects", harmless: ignoresBucket},
	}},
	{"cluster/member.VolumeEntry", "store.md", []fields{
		{since: V0_4, names: "epoch run position traffic"},
	}},
	{"cluster/member.Fitness", "store.md", []fields{
		{since: V0_5, names: "problem stuck"},
		{since: V0_6, names: "too_large stuck_bytes stuck_total"},
	}},
	{"cluster/member.Erasure", "store.md", []fields{
		{since: V0_5, names: "before limit_ms problem"},
	}},
	{"cluster/member.Database", "store.md", []fields{
		{since: V0_5, names: "address version synchronous_standby problem lost"},
		{since: V0_6, names: "bypassed"},
		{since: V0_8, names: "hidden_timeline", harmless: "without it, status omits a warning"},
		{since: V0_8, names: "server", harmless: missesCopy},
	}},
	{"cluster/member.identity", "store.md", []fields{
		{since: V0_3, names: "format id process"},
		{since: V0_4, names: "volumes"},
	}},
	{"cluster/member.progress", "store.md", []fields{
		{since: V0_4, names: "epoch position"},
	}},
	{"cluster/member.upgradeRequest", "store.md", []fields{
		{since: V0_4, names: "format epoch"},
	}},
	{"storage/layout.Share", "store.md", []fields{
		{since: V0_4, names: "number modulus"},
	}},
}
