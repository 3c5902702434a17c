package versions

// Feature is something in the stored data that earlier versions would refuse or misread.
//
// Code that needs a feature compares the number that is stored with the feature's, as in
//
//	if level < versions.LogSwitch.Level() {
//
// The value of a Feature itself is never stored.
type Feature uint8

// The features. The table below describes them.
const (
	FirstCatalog Feature = iota
	AccessTables
	Transactions
	JournalFormat3
	Quotas
	Stores
	ShareGroups
	Copies
	SeveralVolumes
	PackChecksums
	PieceLists
	ProducerQuotas
	DatabaseLog
	MergedSegments
	AcceptedLoss
	RestoredMark
	CopySelection
	CopyWithOAuth
	CopyWithIAM
	Kafka44
	LogSwitch
	RemovalHold
	CatalogEnd
	StandbyCopies
	BackupCopies
	TombstoneVerdict
	TombstoneRetention
	SourceLineage
	RestoreOrigin
	CheckedStandby
	PausedCopies
	CheckedMove
)

// The highest numbers in the table. A new store gets LevelMax.
const (
	CatalogMax = 4
	LevelMax   = 3
)

// features is the table of features, from the oldest to the newest. The numbers are stored, and must never change. A
// feature without any has no guard, so only Oldest keeps an earlier version away from its data.
var features = [...]struct {
	since   Version
	catalog uint32 // the lowest format of a catalog that uses the feature
	level   int    // the lowest level of a store that may use it
	header  int    // the format in the headers of a store's log objects, if that is not the level
	reason  string // for Oldest.Reason
}{
	FirstCatalog: {since: V0_1, catalog: 1},

	AccessTables:   {since: V0_2, reason: "users, ACLs or quotas, even if removed"},
	Transactions:   {since: V0_2, reason: "transactions"},
	JournalFormat3: {since: V0_2, reason: "the journal of an unclean stop"},

	Quotas: {since: V0_3, reason: "quotas"},
	Stores: {since: V0_3, level: 1, reason: "a store"},

	ShareGroups:    {since: V0_4, catalog: 2, reason: "share groups"},
	Copies:         {since: V0_4, catalog: 3, reason: "a topic that ottla migrate has copied"},
	SeveralVolumes: {since: V0_4, level: 2, reason: "several volumes"},
	PackChecksums:  {since: V0_4, level: 2, reason: "checksums in packs"},
	PieceLists:     {since: V0_4, level: 2, reason: "lists of pieces outside checkpoints"},
	ProducerQuotas: {since: V0_4, reason: "a quota on new producers"},

	DatabaseLog:    {since: V0_5, level: 2, header: 3, reason: "a log in PostgreSQL"},
	MergedSegments: {since: V0_5, reason: "merged segments"},
	AcceptedLoss:   {since: V0_5, reason: "an unfinished move-log --accept-loss"},
	RestoredMark:   {since: V0_5, reason: "an export or restore that no broker has started on"},
	CopySelection:  {since: V0_5, reason: "a running copy that omits groups, ACLs or quotas"},
	CopyWithOAuth:  {since: V0_5, reason: "a running copy that logs in with OAUTHBEARER"},
	CopyWithIAM:    {since: V0_5, reason: "a running copy that logs in with AWS_MSK_IAM"},

	Kafka44:       {since: V0_6, catalog: 4, reason: "a dead-letter topic, a streams group or a protected topic"},
	LogSwitch:     {since: V0_6, level: 3, header: 4, reason: "a log that switches between database and store"},
	RemovalHold:   {since: V0_6, reason: "a hold on removal"},
	CatalogEnd:    {since: V0_6, reason: "a catalog that has lost its last change"},
	StandbyCopies: {since: V0_6, reason: "a standby copy"},
	BackupCopies:  {since: V0_6, reason: "a running copy from a backup"},

	TombstoneVerdict:   {since: V0_7, reason: "a running copy that may have missed tombstones"},
	TombstoneRetention: {since: V0_7, reason: "a running copy whose source has raised delete.retention.ms"},
	SourceLineage:      {since: V0_7, reason: "a standby that checks whether its source was restored"},
	RestoreOrigin:      {since: V0_7, reason: "a running copy from a standby, or a backup with another cluster id"},
	CheckedStandby:     {since: V0_7, reason: "a standby of a compacted topic that is checked for tombstones"},

	PausedCopies: {since: V0_8, reason: "a paused copy"},
	CheckedMove:  {since: V0_8, reason: "a running copy of a compacted topic that is checked for missed tombstones"},
}

// Since returns the first version that has the feature.
func (f Feature) Since() Version { return features[f].since }

// Catalog returns the lowest format of a catalog that uses the feature, or 0 if any format will do.
func (f Feature) Catalog() uint32 { return features[f].catalog }

// Level returns the lowest level of a store that may use the feature, or 0 if any level will do.
func (f Feature) Level() int { return features[f].level }

// Header returns the format with which the feature marks the log objects of a store, or 0 if it marks none.
func (f Feature) Header() int { return features[f].header }

// Catalog returns the highest format of the catalog that v reads.
func (v Version) Catalog() (format uint32) {
	for _, f := range features {
		if !v.Before(f.since) {
			format = max(format, f.catalog)
		}
	}
	return format
}

// Level returns the highest store level that v supports, or 0 if it has no clusters.
func (v Version) Level() (level int) {
	for _, f := range features {
		if !v.Before(f.since) {
			level = max(level, f.level)
		}
	}
	return level
}

// OfCatalog returns the oldest version that reads a format of the catalog, with the feature that needs the format.
func OfCatalog(format uint32) Oldest {
	for _, f := range features {
		if f.catalog >= format {
			return Oldest{f.since, f.reason}
		}
	}
	return Oldest{Version: Unknown}
}

// OfLevel returns the oldest version that supports a store level, or Unknown if none does.
func OfLevel(level int) Version {
	for _, f := range features {
		if f.level >= level {
			return f.since
		}
	}
	return Unknown
}

// NewestStored returns the last version that has added a stored format or a stored key of topics or groups.
func NewestStored() Version { return features[len(features)-1].since }
