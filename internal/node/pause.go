package node

import (
	"errors"
	"io/fs"
	"path/filepath"

	"ottla/internal/migrate/manager"
	"ottla/internal/storage/catalog"
)

// pauseCopies pauses the copies from other clusters if the directory is marked as restored, or the configuration
// requests it. It must precede Catalog.BeginRun, which removes the mark.
func (h *home) pauseCopies() error {
	if h.share.Number > 0 { // The other volumes use the sources of volume 0.
		return nil
	}
	_, err := h.fs.Stat(filepath.Join(h.dir, catalog.RestoredName))
	switch {
	case err == nil, h.config.Bool("migrate.pause.at.startup"):
		return manager.PauseSources(h.catalog)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}
