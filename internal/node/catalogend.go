package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"

	"ottla/internal/base/disk"
	"ottla/internal/storage/catalog"
)

// acceptCommand returns the command that makes a broker start on the catalog in dir as it is.
func acceptCommand(dir string) string { return "`ottla check --accept-catalog " + dir + "`" }

// CatalogLoss describes a catalog in dir that has lost its end, and what the operator can do.
func CatalogLoss(e catalog.End, dir string) string {
	return fmt.Sprintf("%v. It is corrupt or an older copy, so recent changes are undone: removed users and ACLs may be back, and retention may be shorter. Restore an up-to-date copy, or accept the loss with %s", e, acceptCommand(dir))
}

// WithCatalogAdvice adds the remedy to an error from reading the catalog of a single broker.
func WithCatalogAdvice(err error, dir string) error {
	switch {
	case errors.Is(err, catalog.ErrFlippedBit):
		return fmt.Errorf("%w; or accept the loss of the last change with %s", err, acceptCommand(dir))
	case errors.Is(err, catalog.ErrCorrupt):
		return fmt.Errorf("%w; restore the file from a backup, even an older one, and then run %s", err, acceptCommand(dir))
	}
	return err
}

// verifyCatalogEnd returns an error if the catalog has lost its end since a clean stop, which leaves no torn write. It
// changes nothing, so every further attempt fails too. A volume needs no such check: the store verifies its commits.
func verifyCatalogEnd(fsys disk.FS, dir string, logger *slog.Logger) error {
	if disk.IsOrdered(fsys) {
		return nil
	}
	clean, err := StoppedCleanly(fsys, dir)
	if err != nil {
		return err
	}
	end, err := catalog.ReadEnd(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) { // catalog.Open tells a new directory from one that has lost the file.
		return nil
	}
	if err != nil {
		return WithCatalogAdvice(err, dir)
	}
	switch {
	case clean && !end.Intact():
		return fmt.Errorf("after a clean stop, %s %s", filepath.Join(dir, catalog.LogName), CatalogLoss(end, dir))
	case clean && end.MarkInvalid:
		logger.Warn("the mark of the catalog's end is corrupt, so a loss of its newest changes would go undetected",
			"file", filepath.Join(dir, catalog.EndName))
	case end.InvalidBytes > 0 && !end.Short:
		logger.Info("truncating an incomplete write at the end of catalog.log after an unclean shutdown", "bytes", end.InvalidBytes)
	}
	return nil
}
