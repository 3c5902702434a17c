package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/coldstate"
	"ottla/internal/storage/pidstore"
)

const (
	// scratchName is the name prefix of the temporary directory in which producer entries are recomputed from the logs.
	scratchName = ".ottla-check"
	// storeMemoryBytes is the memory budget of each open cold store.
	storeMemoryBytes = 64 << 20
)

// store holds the state of the check of one cold store, the on-disk key-value store for producer state or for group and
// transaction state. A cold store is derived from the logs, so it can always be rebuilt.
type store struct {
	name        string // directory name
	label       string
	derivedFrom string
	missing     bool
	cold        *coldstate.Store // nil if the store is missing or unreadable
	drop        []uint64         // partitions whose entries the repair drops
	aside       bool             // the repair moves the whole store aside
}

func (s *store) close() error {
	cold := s.cold
	s.cold = nil
	if cold == nil {
		return nil
	}
	return cold.Close()
}

// openToRead opens a cold store on an in-memory overlay, so that nothing is written to the disk.
func openToRead(fsys disk.FS, dir string) (*coldstate.Store, error) {
	return node.OpenEntries(overlay(fsys, filepath.Dir(dir), storeMemoryBytes), dir, storeMemoryBytes)
}

// openVerified is like openToRead. On a volume, it also verifies all tables to detect corrupt objects.
func openVerified(fsys disk.FS, dir string) (*coldstate.Store, error) {
	store, err := openToRead(fsys, dir)
	if err != nil || !disk.IsOrdered(fsys) {
		return store, err
	}
	if err := store.Verify(); err != nil {
		_ = store.Close() // ignore the error: Close writes only to the in-memory overlay
		return nil, err
	}
	return store, nil
}

func (c *check) open(s *store) error {
	dir := filepath.Join(c.dir, s.name)
	if _, err := c.fs.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		s.missing = true
		return nil
	}
	var err error
	if s.cold, err = openVerified(c.fs, dir); err != nil {
		err = c.unlessCorrupt(s, err)
	}
	return err
}

// noteMissing adds a note if a cold store is missing and will be rebuilt.
func (c *check) noteMissing(s *store) {
	if s.missing {
		c.note("there is no %s; the next startup will rebuild it from %s", s.label, s.derivedFrom)
	}
}

// unlessCorrupt records a cold store's corruption error as a problem, and returns any other error. On a local disk, the
// repair moves a corrupt store aside, and the next startup rebuilds it from the logs.
func (c *check) unlessCorrupt(s *store, err error) error {
	if errors.Is(err, disk.ErrDamaged) {
		_ = s.close()
		c.problem(s.name, "the %s is corrupt: %v", s.label, err)
		return nil
	}
	if !errors.Is(err, coldstate.ErrCorrupt) {
		return fmt.Errorf("%s: %w", s.label, err)
	}
	s.aside = true
	_ = s.close() // an error from close would only repeat err

	text, _, _ := strings.Cut(err.Error(), "\n") // drop Pebble's stack trace
	c.repairable(s.name, "the %s is corrupt: %s", s.label, text)
	return nil
}

// checkLogs checks the partition logs, and compares them with the producer state in the cold store. It reads each log
// only once.
func (c *check) checkLogs(ctx context.Context) error {
	// The store is missing or corrupt, so there is nothing to compare the logs with.
	if c.producers.cold == nil {
		err := c.allLogs(ctx, nil)
		c.noteMissing(&c.producers)
		c.noteAbsentPartitions()
		return err
	}
	scratch, dir, elsewhere, err := c.openScratch()
	if err != nil {
		return err
	}
	audit := pidstore.NewAudit(c.producers.cold, scratch)
	if err = c.allLogs(ctx, audit); err == nil {
		c.report.Notes = append(c.report.Notes, elsewhere...)
		if err = c.compareProducers(ctx, audit); errors.Is(err, coldstate.ErrCorrupt) {
			err = c.unlessCorrupt(&c.producers, err)
			c.noteAbsentPartitions()
		}
	}
	audit.Close()
	return errors.Join(err, scratch.Close(), c.fs.RemoveAll(dir))
}

// openScratch creates a temporary cold store for state that may not fit in memory. If the system's temporary directory
// is unusable, it falls back to the data directory, and returns a note about that.
func (c *check) openScratch() (scratch *coldstate.Store, dir string, note []string, err error) {
	if scratch, dir, err = c.openScratchIn(os.TempDir()); err == nil {
		return scratch, dir, nil, nil
	}
	fallbackErr := err
	if !c.backup {
		scratch, dir, fallbackErr = c.openScratchIn(c.dir)
	}
	if fallbackErr != nil {
		return nil, "", nil, fmt.Errorf("cannot create temporary files; set TMPDIR to a writable directory with free space: %w", err)
	}
	// Add a note about the fallback, except when checking a cluster. In that case c.dir is only a temporary copy of the
	// data in the object store.
	if !disk.IsOrdered(c.fs) {
		note = []string{
			fmt.Sprintf("used %s for temporary files, because the temporary directory is unusable: %v. Set TMPDIR to use another directory", dir, err),
		}
	}
	return scratch, dir, note, nil
}

// openScratchIn creates a cold store in a new directory in parent. If it fails, it leaves nothing behind.
func (c *check) openScratchIn(parent string) (scratch *coldstate.Store, dir string, err error) {
	if dir, err = disk.MakeTemp(c.fs, parent, scratchName); err != nil {
		return nil, "", err
	}
	if scratch, err = node.OpenEntries(c.fs, dir, storeMemoryBytes); err != nil {
		_ = c.fs.RemoveAll(dir)
	}
	return scratch, dir, err
}

// noteAbsentPartitions adds a note that lists the partitions without a directory. It is called when the producers cold
// store is missing or corrupt. Without that store's checkpoints, a lost partition looks the same as one that was never
// written.
func (c *check) noteAbsentPartitions() {
	var names []string
	for p := range partitions(c.view.Topics) {
		if !c.exists(p) {
			names = append(names, p.Dir)
		}
	}
	if len(names) == 0 || !c.report.Clean {
		return
	}
	slices.Sort(names)
	c.note("these partitions have no directory, so they were either never written or lost (the store of producer entries is needed to find out which): %s", someOf(names))
}

// compare calls the callback "one" for each partition of topics. It then calls "unknown" for every other partition that
// has entries in the cold store s, unless that partition is being deleted.
func (c *check) compare(
	ctx context.Context, s *store, topics []catalog.TopicView,
	one func(catalog.PartitionView, catalog.TopicView) error, unknown func(num uint64),
) error {
	known := map[uint64]bool{}
	// The entries of a partition that is being deleted are expected, and not compared.
	for p := range partitions(c.view.Deleting) {
		known[p.Num] = true
	}
	for p, t := range partitions(topics) {
		known[p.Num] = true
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := one(p, t); err != nil {
			return fmt.Errorf("%s: %w", p.Dir, err)
		}
	}
	return s.cold.Partitions(func(num uint64) error {
		if !known[num] {
			unknown(num)
		}
		return nil
	})
}

// compareProducers compares each partition's stored producer entries with those recomputed from its log.
func (c *check) compareProducers(ctx context.Context, audit *pidstore.Audit) error {
	leftovers := 0
	err := c.compare(ctx, &c.producers, c.view.Topics, func(p catalog.PartitionView, _ catalog.TopicView) error {
		return c.comparePartition(audit, p)
	}, func(num uint64) {
		if c.report.Clean && !c.catalogInDoubt() {
			c.forget(&c.producers, num, node.ProducersDir,
				"leftover entries of a deleted partition (internal number %d)", num)
		} else {
			leftovers++
		}
	})
	if leftovers > 0 && c.catalogInDoubt() {
		c.note("%s has entries of %d partitions that the catalog does not know; they are kept while removal is held", node.ProducersDir, leftovers)
	} else if leftovers > 0 {
		c.note("%s still has entries of %d deleted partitions, which is normal after a crash; the next startup will drop them", node.ProducersDir, leftovers)
	}
	return err
}

func (c *check) comparePartition(audit *pidstore.Audit, p catalog.PartitionView) error {
	log := c.logs[p.Dir]
	checkpoint, _, err := c.producers.cold.Checkpoint(p.Num)
	if err != nil {
		return err
	}
	log.Checkpoint = checkpoint.Offset
	if checkpoint.Offset > log.end && !log.corrupt {
		if c.exists(p) {
			c.problem(p.Dir, "the log has lost records: the producer entries reach offset %d, but the log ends at %d", checkpoint.Offset, log.end)
		} else {
			c.problem(p.Dir, "the partition's directory is missing, although it had records up to offset %d", checkpoint.Offset)
		}
		// Mark the log as corrupt, so that a repair keeps the producer entries. They are valid, and their checkpoint
		// prevents the reuse of the lost offsets.
		log.corrupt = true
	}
	var wrong problemList
	entries, err := audit.Compare(p.Num, log.Span, func(pid int64, problem string) error {
		wrong.add(fmt.Sprintf("producer %d: %s", pid, problem))
		return nil
	})
	c.report.Entries += entries
	if err == nil && wrong.count > 0 && !log.corrupt {
		c.forget(&c.producers, p.Num, p.Dir, "producer entries: %v", wrong)
	}
	return err
}

// problemList counts problems, and keeps the texts of the first few.
type problemList struct {
	first []string
	count int
}

func (t *problemList) add(text string) {
	const limit = 20
	t.count++
	if t.count <= limit {
		t.first = append(t.first, text)
	}
}

func (t problemList) String() string {
	text := strings.Join(t.first, "; ")
	if more := t.count - len(t.first); more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return text
}

// forget reports a problem with a partition's entries in a cold store, and marks them all to be dropped by a repair.
// After the repair, the next startup rebuilds them from the log.
func (c *check) forget(s *store, num uint64, where, format string, args ...any) {
	s.drop = append(s.drop, num)
	c.repairable(where, format, args...)
}

// entryTextOf returns the function that decodes a topic's entries in the groups cold store, or nil if it has none.
func entryTextOf(t catalog.TopicView) func(key, value []byte) (text string, readable bool) {
	switch {
	case t.Name == node.OffsetsTopic:
		return node.GroupEntryText
	case t.Name == node.TransactionsTopic:
		return node.TransactionEntryText
	case t.StateOf != "":
		return shareEntryText
	}
	return nil
}

// checkGroups checks that the groups cold store opens, that it is not ahead of its logs, and that its entries can be
// decoded.
func (c *check) checkGroups(ctx context.Context) error {
	if err := c.open(&c.groups); err != nil || c.groups.cold == nil {
		c.noteMissing(&c.groups)
		return err
	}
	topics := slices.DeleteFunc(slices.Clone(c.view.Topics), func(t catalog.TopicView) bool {
		return entryTextOf(t) == nil
	})
	leftovers := 0
	internal := 0
	err := c.compare(ctx, &c.groups, topics, c.compareGroups, func(num uint64) {
		if isOfStateTopic(num) { // A running broker removes only the states of partitions that it has loaded.
			leftovers++
			return
		}
		if c.wasDeleted(num) { // A running broker removes these entries when it next uses the partition.
			internal++
			return
		}
		c.forget(&c.groups, num, node.GroupsDir,
			"consumer group state is stored for a partition that does not exist (internal number %d)", num)
	})
	if leftovers > 0 {
		c.note("%s still has the states of share groups in %d deleted partitions; the next startup will drop them", node.GroupsDir, leftovers)
	}
	if internal > 0 {
		c.note("%s still has entries of %d partitions of deleted internal topics; the next startup will drop them", node.GroupsDir, internal)
	}
	if err = errors.Join(err, c.groups.close()); err != nil {
		return c.unlessCorrupt(&c.groups, err)
	}
	return nil
}

// wasDeleted reports whether the catalog has issued an internal partition number, and no topic has it now.
func (c *check) wasDeleted(num uint64) bool {
	for p := range partitions(c.view.Topics) {
		if p.Num == num {
			return false
		}
	}
	return num < c.view.NextNum
}

func (c *check) compareGroups(p catalog.PartitionView, t catalog.TopicView) error {
	checkpoint, _, err := c.groups.cold.Checkpoint(p.Num)
	if err != nil {
		return err
	}
	// If the cold store is ahead of the log, the log has lost records. Report that, and keep the store's entries.
	if log := c.logs[p.Dir]; checkpoint.Offset > log.end && !log.corrupt {
		c.problem(p.Dir, "the log has lost records: the store of consumer groups reaches offset %d, but the log ends at %d", checkpoint.Offset, log.end)
	}
	var wrong problemList
	_, _, err = c.groups.cold.ScanBytes(p.Num, nil, nil, math.MaxInt, func(key, val []byte) ([]byte, error) {
		c.report.GroupEntries++
		if text, readable := entryTextOf(t)(key, val); !readable {
			wrong.add(text)
		}
		return nil, nil
	})
	if err == nil && wrong.count > 0 {
		c.forget(&c.groups, p.Num, p.Dir, "the store of consumer groups: %v", wrong)
	}
	return err
}

// repairStores applies the reported repairs to the cold stores on disk. It does not touch intact stores.
func (c *check) repairStores() error {
	if !c.repair {
		return nil
	}
	stores := []*store{&c.producers, &c.groups}
	if c.producers.aside && !c.groups.aside {
		slices.Reverse(stores) // so that the note on dropped entries precedes the note on the renamed store
	}
	for _, s := range stores {
		dir := filepath.Join(c.dir, s.name)
		var err error
		switch {
		case s.aside:
			var name string
			name, err = coldstate.MoveAside(c.fs, dir)
			c.note("%s was renamed to %s. The next startup will rebuild it from the logs; state that is no longer in any log is lost", s.name, filepath.Base(name))
		case len(s.drop) > 0:
			err = dropPartitions(c.fs, dir, s.drop)
			c.note("%s: all entries of %d partitions were dropped. The next startup will rebuild them from the logs; state that is no longer in any log is lost", s.name, len(s.drop))
		}
		if err != nil {
			return fmt.Errorf("repair of %s: %w", s.name, err)
		}
	}
	return nil
}

func dropPartitions(fsys disk.FS, dir string, nums []uint64) error {
	store, err := node.OpenEntries(fsys, dir, storeMemoryBytes)
	if err != nil {
		return err
	}
	b := store.NewBatch()
	for _, num := range nums {
		b.DeletePartition(num)
	}
	err = b.Commit()
	b.Close()
	return errors.Join(err, store.Close())
}
