package inspect

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
)

// checkCatalogEnd reports a catalog that has lost its newest changes, and a hold of removal.
func (c *check) checkCatalogEnd() error {
	if c.view.RemovalHeld() {
		c.note("removal is held: retention, compaction and expiry are suspended. Start the broker, review the settings, and then run `%s`", node.LiftHoldCommand)
	}
	if disk.IsOrdered(c.fs) { // Inspect has rejected an invalid end, and the store verifies that no commit is missing.
		return nil
	}
	end, err := catalog.ReadEnd(c.fs, c.dir)
	if err != nil {
		return err
	}
	c.catalogShort = end.Short
	switch {
	case c.report.Clean && !end.Intact():
		c.problem(catalog.LogName, "the broker will not start: after a clean stop, the file %s", node.CatalogLoss(end, c.dir))
	case end.InvalidBytes > 0 && !end.Short:
		c.note("the catalog ends in an incomplete write of %d bytes; the next startup will truncate it", end.InvalidBytes)
	case end.InvalidBytes > 0 && end.Reached == end.Revision+1: // The file may have been copied during its last write.
		c.note("the catalog ends in an incomplete write of %d bytes; the next startup will truncate it, and hold removal, because that change had been acknowledged", end.InvalidBytes)
	case end.Short:
		c.problem(catalog.LogName, "the next startup will hold removal: the file %s", node.CatalogLoss(end, c.dir))
	case end.MarkInvalid && c.report.Clean:
		c.note("%s is corrupt, so it is unknown whether the catalog has its newest changes; the next startup will replace it", catalog.EndName)
	}
	return nil
}

// catalogInDoubt reports whether the catalog may lack changes that the operator has yet to review.
func (c *check) catalogInDoubt() bool { return c.view.RemovalHeld() || c.catalogShort }

// AcceptCatalog makes a broker start on the catalog of a data directory as it is, with all removal held. It returns a
// note that states the loss.
func AcceptCatalog(fsys disk.FS, dir string) (note string, err error) {
	lock, err := lockExisting(fsys, filepath.Join(dir, node.LockName), true)
	if errors.Is(err, disk.ErrLocked) {
		return "", inUse(dir)
	} else if err != nil {
		return "", err
	}
	defer lock.Close()
	end, err := node.AcceptCatalog(fsys, dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("%s has no %s to accept; copy it from a backup first", dir, catalog.LogName)
	case err != nil:
		return "", fmt.Errorf("failed to accept the catalog: %w", node.WithCatalogAdvice(err, dir))
	case end.Intact():
		return fmt.Sprintf("accepted %s at revision %d. If it is an older copy, repeat the later changes", catalog.LogName, end.Revision), nil
	}
	return fmt.Sprintf("accepted %s, which %v. Repeat the lost changes, especially removals of users and ACLs", catalog.LogName, end), nil
}
