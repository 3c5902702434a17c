// Package inspect examines a data directory that no broker is using. Check verifies it and can rebuild derived files,
// and Dump prints any of its files. All access goes through disk.FS, so the package also works on a copy, wherever that
// is stored.
//
//	check.go    the catalog, the logs, and the order of the checks
//	catalog.go  the end of the catalog, and the acceptance of its loss
//	retention.go previews what retention would delete
//	forecast.go the same for a restore, with the groups that it affects
//	decisions.go prints what the operator must decide at a restore
//	recovery.go simulates the next startup's recovery after a crash
//	stores.go   compares the cold stores of producers and groups with their logs
//	losses.go   the losses that a broker has recorded
//	export.go   verifies an export of a cluster's store
//	salvage.go  removes corrupt data from such an export
//	volume.go   the differences between a cluster's store and a local directory
//	volumes.go  a store or an export with several volumes
//	differences.go the differences between such volumes after a loss
//	oldest.go   the oldest version of Ottla that can open the data
//	dump.go     prints any file as text
//
// statetopic.go decodes the states of share groups for both Check and Dump.
//
// The checks for the files of a single log are in internal/storage/logcheck.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/base/versions"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/node/config"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/pidstore"
	"ottla/internal/storage/producer"
)

// Report is the result of a check. It is printed as JSON.
type Report struct {
	Directory  string `json:"directory"`
	ClusterID  string `json:"cluster_id"`
	Clean      bool   `json:"stopped_cleanly"`
	Topics     int    `json:"topics"`
	Partitions int    `json:"partitions"`
	Batches    int64  `json:"batches"`
	Entries    int64  `json:"producer_entries"`
	// GroupEntries counts the keys in the groups cold store: offsets, metadata and auxiliary entries.
	GroupEntries int64     `json:"group_entries"`
	Notes        []string  `json:"notes,omitempty"`
	Problems     []Problem `json:"problems"`
	Volumes      int       `json:"volumes,omitempty"` // set if the report covers several volumes
	// Retention lists what retention would delete at once. Only CheckForBroker sets it.
	Retention []Removal `json:"retention,omitempty"`
	versions.Oldest

	share layout.Share
}

// Problem is a defect found in a data directory.
type Problem struct {
	// Where locates the problem. If it is in a single file, Where is the file's path relative to the data directory.
	Where      string `json:"where"`
	Text       string `json:"text"`
	Repairable bool   `json:"repairable"`
	Repaired   bool   `json:"repaired"`
}

// Left returns the number of unrepaired problems.
func (r *Report) Left() (left int) {
	for _, p := range r.Problems {
		if !p.Repaired {
			left++
		}
	}
	return left
}

// checkOptions select the kind of check.
type checkOptions struct {
	repair bool
	broker *config.Config // nil disables the preview of retention
	backup bool           // see CheckBackup
}

// check holds the state of one call to Check.
type check struct {
	checkOptions
	fs     disk.FS
	dir    string
	report Report

	previewFailure error // why the preview of retention is incomplete
	catalogShort   bool  // the catalog has lost its newest changes

	view  *catalog.View
	names []string // sorted entries of the data directory
	// recovered is the directory as it will be after the next startup's recovery. Changes to it are kept in memory.
	recovered disk.FS
	logs      map[string]*logState // keyed by the partition's directory name
	producers store
	groups    store
	noIndex   []string // paths of missing indexes
	torn      []string // files that end in a torn write

	transactional bool // a log has a batch of a transaction
}

// logState holds the offsets of a log, for comparison with the cold stores.
type logState struct {
	pidstore.Span
	end     int64
	corrupt bool // batches are corrupt or missing, so the cold stores cannot be checked against them
}

// Check verifies a data directory, or an export of several. If repair is set, it rebuilds corrupt files that can be
// derived from others, but never changes records. Otherwise it changes nothing.
func Check(ctx context.Context, fsys disk.FS, dir string, repair bool) (*Report, error) {
	return CheckForBroker(ctx, fsys, dir, repair, nil)
}

// CheckForBroker is like Check. Unless broker is nil, or dir has several volumes, it also reports what the retention of
// a broker with that configuration would delete at once.
func CheckForBroker(
	ctx context.Context, fsys disk.FS, dir string, repair bool, broker *config.Config,
) (*Report, error) {
	if node.IsExportOfVolumes(fsys, dir) {
		return checkExport(ctx, fsys, dir, repair)
	}
	share, err := clustertool.LabeledShare(fsys, dir)
	if err != nil {
		return nil, err
	}
	return checkVolume(ctx, fsys, dir, share, checkOptions{repair: repair, broker: broker})
}

// CheckVolume is like Check, for a data directory that must hold the given share. Zero means the share of its catalog.
func CheckVolume(ctx context.Context, fsys disk.FS, dir string, share layout.Share, repair bool) (*Report, error) {
	return checkVolume(ctx, fsys, dir, share, checkOptions{repair: repair})
}

// CheckBackup is like Check, for a directory that the caller has locked. It never puts temporary files there.
func CheckBackup(ctx context.Context, fsys disk.FS, dir string) (*Report, error) {
	return checkVolume(ctx, fsys, dir, layout.Whole, checkOptions{backup: true})
}

func newCheck(fsys disk.FS, dir string, view *catalog.View, o checkOptions) *check {
	return &check{
		fs:           fsys,
		dir:          dir,
		checkOptions: o,
		view:         view,
		logs:         map[string]*logState{},
		report: Report{
			Directory: dir,
			ClusterID: view.ClusterID,
			Topics:    len(view.Topics),
			Problems:  []Problem{},
			share:     view.Share,
		},
		producers: store{name: node.ProducersDir, label: "store of producer entries", derivedFrom: "the logs"},
		groups:    store{name: node.GroupsDir, label: "store of consumer groups", derivedFrom: node.OffsetsTopic},
	}
}

func (c *check) lock() (io.Closer, error) {
	if c.backup {
		return io.NopCloser(nil), nil
	}
	return lockExisting(c.fs, filepath.Join(c.dir, node.LockName), c.repair)
}

func checkVolume(ctx context.Context, fsys disk.FS, dir string, share layout.Share, o checkOptions) (*Report, error) {
	inStore := disk.IsOrdered(fsys)
	if inStore {
		// Data that was imported without crash recovery may contain torn writes, so hide the Ordered method of its file
		// system. An error is ignored here, because it is reported when the journal is opened later.
		if torn, _ := node.IsUnrecoveredImport(fsys, dir); torn {
			fsys = struct{ disk.FS }{fsys}
		}
	}
	view, err := catalog.Inspect(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		if lost := node.LostCatalog(fsys, dir); lost != nil {
			return nil, lost
		}
		return nil, fmt.Errorf("%s is not a data directory: it has no %s", dir, catalog.LogName)
	} else if err != nil {
		if !inStore {
			err = node.WithCatalogAdvice(err, dir)
		}
		return nil, fmt.Errorf("the catalog of %s cannot be read: %w", dir, err)
	}
	if err := narrow(view, share); err != nil {
		return nil, err
	}
	c := newCheck(fsys, dir, view, o)
	lock, err := c.lock()
	switch {
	case errors.Is(err, disk.ErrLocked):
		return nil, inUse(dir)
	case err != nil && c.repair:
		return nil, err
	case err != nil: // continue without the lock, which some file systems do not support
		c.note("failed to lock the directory; the results are valid only if no broker is using it: %v", err)
	default:
		defer lock.Close()
	}
	if !inStore { // An import by an earlier version leaves an inventory in the store, where it goes stale.
		changed := func(file, problem string) { c.problem(file, "%s", problem) }
		if err := clustertool.CompareInventory(ctx, fsys, dir, changed); err != nil {
			return nil, err
		}
	}
	// Close the cold store before repairStores reopens it.
	if err := errors.Join(c.all(ctx), c.producers.close()); err != nil {
		return nil, err
	}
	if err := c.verifyUnread(); err != nil {
		return nil, err
	}
	c.findOldest()
	return &c.report, c.repairStores()
}

// verifyUnread has a cluster's store verify the bytes that no other check has read.
func (c *check) verifyUnread() error {
	store, ok := c.fs.(interface {
		VerifyUnread(damaged func(file string, err error)) error
	})
	if !ok {
		return nil
	}
	return store.VerifyUnread(func(file string, err error) {
		hasSameCause := func(p Problem) bool { return strings.Contains(p.Text, err.Error()) }
		if !slices.ContainsFunc(c.report.Problems, hasSameCause) {
			c.problem(file, "%v", err)
		}
	})
}

func inUse(name string) error { return fmt.Errorf("%s is in use: stop the broker first", name) }

// lockExisting locks a lock file without creating it. Every process creates the file before it uses the directory, so a
// missing file means that the directory is not in use. Unless write is set, it needs no permission to write.
func lockExisting(fsys disk.FS, name string, write bool) (io.Closer, error) {
	if _, err := fsys.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	if write {
		return fsys.Lock(name)
	}
	return disk.LockToRead(fsys, name)
}

// partitions iterates over the partitions of topics, yielding each with its topic.
func partitions(topics []catalog.TopicView) iter.Seq2[catalog.PartitionView, catalog.TopicView] {
	return func(yield func(catalog.PartitionView, catalog.TopicView) bool) {
		for _, t := range topics {
			for _, p := range t.Partitions {
				if !yield(p, t) {
					return
				}
			}
		}
	}
}

// exists reports whether a partition has a directory.
func (c *check) exists(p catalog.PartitionView) bool {
	_, found := slices.BinarySearch(c.names, p.Dir)
	return found
}

func (c *check) note(format string, args ...any) {
	c.report.Notes = append(c.report.Notes, fmt.Sprintf(format, args...))
}

func (c *check) problem(where, format string, args ...any) {
	c.report.Problems = append(c.report.Problems, Problem{Where: where, Text: fmt.Sprintf(format, args...)})
}

// repairable adds a problem to the report, and marks it as one that a repair can fix.
func (c *check) repairable(where, format string, args ...any) {
	c.report.Problems = append(c.report.Problems, Problem{
		Where:      where,
		Text:       fmt.Sprintf(format, args...),
		Repairable: true,
		Repaired:   c.repair,
	})
}

func (c *check) all(ctx context.Context) error {
	var err error
	if c.report.Clean, err = node.StoppedCleanly(c.fs, c.dir); err != nil {
		c.problem(node.CleanMarker, "the broker will not start on this directory: %v", err)
	}
	if c.names, err = c.fs.List(c.dir); err != nil {
		return err
	}
	if err := c.checkCatalogEnd(); err != nil {
		return err
	}
	c.earlierLosses()
	// Recovery starts at the checkpoints in the store of producers, and the logs are checked as recovery leaves them.
	if err := c.open(&c.producers); err != nil {
		return err
	}
	if err := c.simulateRecovery(ctx); err != nil {
		return err
	}
	if err := c.checkLogs(ctx); err != nil {
		return err
	}
	// The last two steps need the offsets that checkLogs has put into c.logs.
	if err := c.previewRetention(ctx); err != nil {
		return err
	}
	return c.checkGroups(ctx)
}

// allLogs checks all logs, and passes their batches to audit unless it is nil.
func (c *check) allLogs(ctx context.Context, audit *pidstore.Audit) error {
	for p, t := range partitions(c.view.Topics) {
		if err := ctx.Err(); err != nil {
			return err
		}
		c.report.Partitions++
		if err := c.log(t, p, audit); err != nil {
			return err
		}
	}
	if len(c.torn) > 0 {
		c.note("the next startup will truncate an incomplete write at the end of %s", someOf(c.torn))
	}
	if len(c.noIndex) > 0 {
		c.note("missing: %s. The broker rebuilds indexes from the log when it needs them", someOf(c.noIndex))
	}
	c.strays()
	return nil
}

// someOf formats the first ten names, followed by the number of omitted ones.
func someOf(names []string) string {
	const shown = 10
	text := strings.Join(names[:min(len(names), shown)], ", ")
	if more := len(names) - shown; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// log checks the files of one partition.
func (c *check) log(t catalog.TopicView, p catalog.PartitionView, audit *pidstore.Audit) error {
	state := &logState{}
	c.logs[p.Dir] = state
	dir := filepath.Join(c.dir, p.Dir)
	if c.isUnwritten(p) {
		// A missing directory is normal if the partition was never written. If it did have records, comparePartition
		// reports the loss, because the checkpoint of the producer state is then past the end of the log.
		return nil
	}
	// The broker uses Run, a counter that increases after each crash, as the leader epoch. No valid batch can therefore
	// have an epoch greater than Run. A copied topic adds its base, below which the epochs are the source's.
	base := t.Import.EpochBase
	log := logcheck.Log{FS: c.recovered, Dir: dir, EpochBase: base, EpochMax: base + c.view.Run, TopicID: t.ID}
	log.Visit = func(h batch.Header) error {
		c.transactional = c.transactional || h.Transactional()
		if audit == nil || !h.HasProducer() {
			return nil
		}
		in := producer.IncomingOf(h)
		// Treat every transaction marker as a commit, because the audit does not distinguish commits from aborts.
		if h.Control() {
			in.Marker = producer.Commit
		}
		return audit.Batch(p.Num, h.ProducerID, in, producer.StoredOf(h))
	}
	checked, err := log.Check()
	if err != nil {
		return fmt.Errorf("%s: %w", p.Dir, err)
	}
	state.Start = checked.Start
	state.Compacted = checked.Holes
	state.Salvaged = checked.Salvaged
	state.end = checked.End
	c.report.Batches += checked.Batches
	if !c.exists(p) {
		return nil // the next startup creates the directory from the journal
	}
	if err := c.checkTruncation(p); err != nil {
		return err
	}
	var left []logcheck.Problem
	if c.repair {
		if left, err = c.repairLog(log.Dir, checked); err != nil {
			return fmt.Errorf("repair of %s: %w", p.Dir, err)
		}
	}
	advised := ""
	for _, found := range checked.Problems {
		if found.MissingFrom < found.MissingTo && !disk.IsOrdered(c.fs) && t.StateOf == "" {
			state.corrupt = true
			c.note("offsets %d to %d of %s are missing, and consumers skip them: restore a backup, or have the producers resend them",
				found.MissingFrom, found.MissingTo-1, p.Dir)
		} else if !found.Repairable && strings.HasSuffix(found.File, ".log") && found.File != advised {
			advised = found.File
			state.corrupt = true
			c.adviseCorrupt(t, p, filepath.Join(log.Dir, found.File))
		}
		c.report.Problems = append(c.report.Problems, Problem{
			Where:      filepath.Join(p.Dir, found.File),
			Text:       found.Text,
			Repairable: found.Repairable && !disk.IsOrdered(c.fs),
			Repaired:   c.repair && found.Repairable && !slices.Contains(left, found),
		})
	}
	return c.missingIndexes(p)
}

// repairLog repairs a log in the in-memory overlay, and copies only the files that were invalid to the disk. It returns
// the problems that remain.
func (c *check) repairLog(dir string, checked *logcheck.Checked) ([]logcheck.Problem, error) {
	repaired, left, err := checked.Repair()
	for _, file := range repaired {
		name := filepath.Join(dir, file)
		content, err := disk.ReadFile(c.recovered, name, math.MaxInt32)
		if err == nil {
			err = disk.WriteFileAtomic(c.fs, name, content)
		}
		if err != nil {
			return nil, err
		}
	}
	return left, err
}

// adviseCorrupt adds a note with the operator's options for corrupt records, which cannot be repaired.
func (c *check) adviseCorrupt(t catalog.TopicView, p catalog.PartitionView, file string) {
	if disk.IsOrdered(c.fs) {
		c.note("records of %s are corrupt or missing: restore the object, or accept their loss with `ottla cluster export DIR --accept-loss`", p.Dir)
		return
	}
	partition := strings.TrimPrefix(p.Dir, t.Name+"-")
	if t.StateOf != "" {
		c.note("records of %s are corrupt or missing: restore the file from a backup. They hold the progress of share groups in %s-%s; keep the directory %s, which has a copy of it",
			p.Dir, t.StateOf, partition, node.GroupsDir)
		return
	}
	c.note("records of %s are corrupt and cannot be repaired: restore the file from a backup, or move consumers past them; `ottla dump %s` shows the offsets of the last readable batch, and `ottla group reset-offsets GROUP --topic %s:%s --to-offset OFFSET --execute` moves a group", p.Dir, file, t.Name, partition)
}

// missingIndexes collects the indexes that segments lack.
func (c *check) missingIndexes(p catalog.PartitionView) error {
	names, err := c.fs.List(filepath.Join(c.dir, p.Dir))
	for _, name := range names {
		base, isLog := strings.CutSuffix(name, ".log")
		for _, suffix := range []string{".index", ".timeindex"} {
			if isLog && !slices.Contains(names, base+suffix) {
				c.noIndex = append(c.noIndex, filepath.Join(p.Dir, base+suffix))
			}
		}
	}
	return err
}

// strays reports directories that look like partitions and belong to no topic.
func (c *check) strays() {
	deleting := map[string]bool{}
	for p := range partitions(c.view.Deleting) {
		deleting[p.Dir] = true
	}
	for _, name := range c.names {
		if strings.HasSuffix(name, node.StraySuffix) {
			c.note("%s was moved aside because it belongs to no topic, so clients cannot read its records; delete it if you do not need them", name)
			continue
		}
		if c.logs[name] != nil || deleting[name] || strings.HasSuffix(name, "-delete") {
			continue
		}
		if _, err := c.fs.Stat(filepath.Join(c.dir, name, "partition.metadata")); err == nil {
			c.problem(name, "this partition directory belongs to no topic; the next startup will move it aside")
		}
	}
}
