package inspect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/configkey"
	"ottla/internal/base/disk"
	"ottla/internal/base/versions"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

// This file finds the oldest version that can open some data. Whatever an older version would refuse or misread needs a
// feature in package versions, a rule here, and a case in test/release/formats. Files that an older version ignores or
// rebuilds without harm need none.

// oldest collects the needs of one data directory.
type oldest struct {
	versions.Oldest
	view *catalog.View
}

// oldestOfDirectory returns the oldest version that can open a data directory with the given catalog. It reads the
// names of files and the journal, but no segment.
func oldestOfDirectory(fsys disk.FS, dir string, view *catalog.View) versions.Oldest {
	o := oldest{Oldest: versions.OfCatalog(view.Format), view: view}
	o.catalog()
	o.settings()
	if err := errors.Join(o.copies(), o.files(fsys, dir)); err != nil {
		o.Need(versions.Unknown, err.Error())
	}
	return o.Oldest
}

func (o *oldest) catalog() {
	if o.view.Share.Modulus > 1 {
		o.Require(versions.SeveralVolumes)
	}
	for _, limits := range o.view.Entries(catalog.TableQuotas) {
		o.Require(versions.Quotas)
		if strings.Contains(limits, `.wide"`) { // Version 0.3 would apply the quota to other client ids.
			o.Require(versions.ProducerQuotas)
		}
	}
	if o.view.HasTableChanges {
		o.Require(versions.AccessTables)
	}
	isTransactions := func(t catalog.TopicView) bool { return t.Name == "__transaction_state" }
	if slices.ContainsFunc(o.view.Topics, isTransactions) || slices.ContainsFunc(o.view.Deleting, isTransactions) {
		o.Require(versions.Transactions)
	}
}

func (o *oldest) settings() {
	keys := map[string]bool{}
	add := func(settings map[string]string) {
		for key, value := range settings {
			// The epoch only counts the changes of feature levels, and a lifted hold is the same as none.
			if key != "epoch" && (key != catalog.HoldKey || value != "false") {
				keys[key] = true
			}
		}
	}
	for _, t := range o.view.Topics {
		add(t.Configs)
	}
	for _, settings := range o.view.Brokers {
		add(settings)
	}
	for _, settings := range o.view.Groups {
		add(settings)
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		o.Need(configkey.Since(key), "the setting "+key)
	}
}

// copies adds the options of ottla migrate that an earlier version would drop, because it ignores unknown JSON fields.
func (o *oldest) copies() error {
	if o.view.Share.Number != 0 { // Only volume 0 has the tables, and decides about copies.
		return nil
	}
	sources := o.view.Entries(catalog.TableSources)
	for _, t := range o.view.Topics {
		if t.Import.Record == "" {
			continue
		}
		var record migrate.Record
		var source migrate.Source
		if json.Unmarshal([]byte(t.Import.Record), &record) != nil {
			return fmt.Errorf("the record of the copy of %s is invalid", t.Name)
		}
		if record.State.Ended() {
			continue
		}
		if json.Unmarshal([]byte(sources[record.Source]), &source) != nil { // The error could quote a secret.
			return fmt.Errorf("the source of the copy of %s is invalid", t.Name)
		}
		switch mechanism := source.Connection.Settings["sasl.mechanism"]; {
		case record.Standby:
			o.Require(versions.StandbyCopies)
		case source.Rename != migrate.Rename{} || source.ClusterID == o.view.ClusterID:
			o.Require(versions.BackupCopies)
		case record.Selection != migrate.Selection{}:
			o.Require(versions.CopySelection)
		case mechanism == "OAUTHBEARER":
			o.Require(versions.CopyWithOAuth)
		case mechanism == "AWS_MSK_IAM":
			o.Require(versions.CopyWithIAM)
		}
		o.copyGuards(record, source)
		o.tombstoneCheck(t, record)
	}
	return nil
}

// tombstoneCheck adds the first version that checks a copy for missed tombstones. An earlier one can copy past them
// without writing the record, which then still claims that the copy was checked.
func (o *oldest) tombstoneCheck(t catalog.TopicView, record migrate.Record) {
	// The policy can come from the broker's configuration, but only a compacted topic has a safe time.
	compacted := strings.Contains(t.Configs["cleanup.policy"], "compact") || !record.TombstonesSafe.IsZero()
	if !compacted || !record.TombstonesChecked {
		return
	}
	if record.Standby {
		o.Require(versions.CheckedStandby)
	} else {
		o.Require(versions.CheckedMove)
	}
}

// copyGuards adds the warnings and precautions of a running copy. An earlier version would ignore them, and erase them
// with its next write.
func (o *oldest) copyGuards(record migrate.Record, source migrate.Source) {
	if record.MissedTombstones {
		o.Require(versions.TombstoneVerdict)
	}
	if !record.RetentionRaised.IsZero() {
		o.Require(versions.TombstoneRetention)
	}
	if !record.Unrestored.IsZero() {
		o.Require(versions.SourceLineage)
	}
	// Version 0.6 recognizes a backup by the id of this cluster.
	recognized := source.Restore == migrate.FromBackup && source.ClusterID == o.view.ClusterID
	if source.MaybeBackup || (source.Restore != "" && !recognized) {
		o.Require(versions.RestoreOrigin)
	}
	if source.Paused {
		o.Require(versions.PausedCopies)
	}
}

func (o *oldest) files(fsys disk.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	// Earlier versions would serve these directories without the steps that the files demand.
	if slices.Contains(names, node.LossName) {
		o.Require(versions.AcceptedLoss)
	}
	if slices.Contains(names, catalog.RestoredName) {
		o.Require(versions.RestoredMark)
	}
	for p := range partitions(o.view.Topics) {
		_, exists := slices.BinarySearch(names, p.Dir)
		if !exists || !o.Version.Before(versions.MergedSegments.Since()) {
			continue
		}
		files, err := fsys.List(filepath.Join(dir, p.Dir))
		if err != nil {
			return err
		}
		// Earlier versions would keep the expired records of such a segment until its newest one expires.
		if slices.ContainsFunc(files, func(name string) bool { return strings.HasSuffix(name, logfile.MergedSuffix) }) {
			o.Require(versions.MergedSegments)
		}
	}
	if !o.Version.Before(versions.JournalFormat3.Since()) || disk.IsOrdered(fsys) {
		return nil
	}
	records, _, err := journal.Read(fsys, dir)
	if slices.ContainsFunc(records, func(r journal.Record) bool { return r.Version > 2 }) {
		o.Require(versions.JournalFormat3)
	}
	return err
}

// OldestOfLevel returns the oldest version that can open a store at a level, whatever its volumes hold.
func OldestOfLevel(level int, inDatabase bool) (o versions.Oldest) {
	o.Need(versions.OfLevel(max(level, versions.Stores.Level())), fmt.Sprint("store level ", level))
	if inDatabase {
		o.Require(versions.DatabaseLog)
	}
	return o
}

// OldestOfStore returns the oldest version that can open a store. It reads as much of each volume as a takeover does,
// and its catalog.
func OldestOfStore(ctx context.Context, options clustertool.InspectOptions) (o versions.Oldest, err error) {
	err = clustertool.InspectStore(ctx, options, func(v clustertool.Inspected) error {
		view, err := catalog.Inspect(v.FS, v.Dir)
		if err != nil {
			return err
		}
		level := OldestOfLevel(v.Level, v.InDatabase)
		o.Need(level.Version, level.Reason)
		files := oldestOfDirectory(v.FS, v.Dir, view)
		o.Need(files.Version, files.Reason)
		return nil
	})
	return o, err
}

// CheckStored is like CheckVolume, for a volume in a store.
func CheckStored(ctx context.Context, v clustertool.Inspected) (*Report, error) {
	r, err := CheckVolume(ctx, v.FS, v.Dir, v.Share, false)
	if err != nil {
		return nil, err
	}
	files := r.Oldest
	r.Oldest = OldestOfLevel(v.Level, v.InDatabase)
	r.Need(files.Version, files.Reason)
	return r, r.checkRepair(v)
}

// Unverified is the result for data of which a check could not read a part, or has found a part to be wrong.
var Unverified = versions.Oldest{Version: versions.Unknown, Reason: "not all data could be verified"}

// findOldest completes the report, after the other checks.
func (c *check) findOldest() {
	if c.report.Left() > 0 {
		c.report.Oldest = Unverified
		return
	}
	c.report.Oldest = oldestOfDirectory(c.fs, c.dir, c.view)
	if c.transactional { // The topic __transaction_state may have been deleted.
		c.report.Require(versions.Transactions)
	}
	if c.catalogShort { // Earlier versions would remove records by the outdated settings, instead of holding removal.
		c.report.Require(versions.CatalogEnd)
	}
}
