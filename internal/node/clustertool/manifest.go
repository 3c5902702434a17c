package clustertool

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/base/userfile"
	"ottla/internal/cluster/volume"
	"ottla/internal/node"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// An export of several volumes has a manifest, and a data directory with a label for each volume. The labels tie the
// directories to one export, because volumes from two exports of the same cluster would tear transactions.

const (
	exportFormat = 1
	// manifestBytesMax limits the size of a manifest or a label.
	manifestBytesMax = 1 << 20
)

// exportHead is the part that the manifest and the labels of an export have in common.
type exportHead struct {
	Format int    `json:"format"`
	Export string `json:"export"` // a random id
}

type manifest struct {
	exportHead
	Time    string         `json:"time"` // only for people
	Volumes []layout.Share `json:"volumes"`
	// Behind is set if volume 0 had lost changes of its catalog in the store already, which a repair can restore.
	Behind bool `json:"volume_0_is_behind,omitempty"`
}

var errCatalogBehind = errors.New("the catalog of volume 0 is older; take the catalogs of all volumes from the same export")

type volumeLabel struct {
	exportHead
	layout.Share
}

func writeExportFile(fsys disk.FS, name string, content any) error {
	text, err := json.MarshalIndent(content, "", "  ")
	if err != nil {
		return err
	}
	return disk.WriteFileAtomic(fsys, name, append(text, '\n'))
}

func readExportFile(fsys disk.FS, name string, content any) error {
	text, err := disk.ReadFile(fsys, name, manifestBytesMax)
	if err != nil {
		return err
	}
	invalid := func(cause error) error {
		return fmt.Errorf("%s is invalid; restore the file as the export wrote it: %w", name, cause)
	}
	if text, err = userfile.Text(text); err != nil {
		return invalid(err)
	}
	// Decode the head first, because the other fields of a newer format may not fit content.
	var head exportHead
	if err := userfile.JSON(text, &head); err != nil {
		return invalid(err)
	}
	if head.Format > exportFormat {
		return fmt.Errorf("%s has format %d, which needs a newer version of Ottla", name, head.Format)
	}
	if head.Format < exportFormat || head.Export == "" {
		return invalid(errors.New(`the field "format" or "export" is missing`))
	}
	if err := userfile.JSON(text, content); err != nil {
		return invalid(err)
	}
	return nil
}

// LabeledShare returns the share of a directory in an export of several volumes, and zero for any other directory.
func LabeledShare(fsys disk.FS, dir string) (layout.Share, error) {
	var label volumeLabel
	name := filepath.Join(dir, node.LabelName)
	if !node.HasLabel(fsys, dir) {
		return label.Share, nil
	}
	err := readExportFile(fsys, name, &label)
	if err == nil && label.Number >= label.Modulus {
		err = fmt.Errorf("%s is invalid: there can be no volume %d of %d", name, label.Number, label.Modulus)
	}
	return label.Share, err
}

// ExportedVolumes returns the volumes of an export of several. It returns an error unless the directories are exactly
// those that the export wrote.
func ExportedVolumes(fsys disk.FS, dir string) ([]layout.Share, error) {
	var m manifest
	name := filepath.Join(dir, node.ManifestName)
	if err := readExportFile(fsys, name, &m); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s has volumes but no %s, so the export was interrupted or copied in part; export or copy it again", dir, node.ManifestName)
	} else if err != nil {
		return nil, err
	}
	if _, err := slotsOf(m.Volumes); err != nil {
		return nil, fmt.Errorf("%s is invalid; restore the file as the export wrote it: %w", name, err)
	}
	// checkCatalogs needs volume 0 first.
	slices.SortFunc(m.Volumes, func(a, b layout.Share) int { return int(a.Number) - int(b.Number) })
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}
	for _, s := range m.Volumes {
		at := slices.Index(names, node.VolumeName(s.Number))
		if at < 0 {
			return nil, fmt.Errorf("%s lacks the directory %s; an export is usable only with all its volumes", dir, node.VolumeName(s.Number))
		}
		want := volumeLabel{exportHead: m.exportHead, Share: s}
		if err := checkLabel(fsys, filepath.Join(dir, names[at]), want); err != nil {
			return nil, err
		}
		names = slices.Delete(names, at, at+1)
	}
	for _, other := range names {
		path := filepath.Join(dir, other)
		if strings.HasPrefix(other, node.ExportDirPrefix) && node.HasLabel(fsys, path) {
			return nil, fmt.Errorf("%s is not listed in %s; if it is a duplicate or belongs to another export, move it away", path, node.ManifestName)
		}
	}
	return m.Volumes, checkCatalogs(fsys, dir, m)
}

func checkLabel(fsys disk.FS, dir string, want volumeLabel) error {
	if err := volume.CheckUnmarked(fsys, dir); err != nil {
		return err
	}
	var got volumeLabel
	switch err := readExportFile(fsys, filepath.Join(dir, node.LabelName), &got); {
	case err != nil:
		return fmt.Errorf("failed to identify volume %d: %w", want.Number, err)
	case got.Export != want.Export:
		return fmt.Errorf("%s belongs to another export than %s; volumes of different exports cannot be combined", dir, node.ManifestName)
	case got.Share != want.Share:
		return fmt.Errorf("%s holds volume %d of %d instead of volume %d of %d; put each directory back under its own name",
			dir, got.Number, got.Modulus, want.Number, want.Modulus)
	}
	return nil
}

// checkCatalogs checks that the catalogs of an export fit together, because an operator may have replaced damaged ones.
// The first of the manifest's volumes must be volume 0.
func checkCatalogs(fsys disk.FS, dir string, m manifest) error {
	var controller *catalog.View
	for _, s := range m.Volumes {
		path := filepath.Join(dir, node.VolumeName(s.Number))
		view, err := catalog.Inspect(fsys, path)
		if controller == nil {
			controller = view
		}
		if err == nil {
			err = m.checkCatalog(view, controller, s)
		}
		if err != nil {
			return fmt.Errorf("the catalog of %s cannot be used: %w", path, err)
		}
	}
	return nil
}

// checkCatalog returns an error unless view fits the volume with the share s, and the catalog of volume 0.
func (m manifest) checkCatalog(view, controller *catalog.View, s layout.Share) error {
	if view.ClusterID != controller.ClusterID {
		return errors.New("the cluster id differs from that of volume 0")
	}
	if view.Followed > controller.Followed && !m.Behind {
		return errCatalogBehind
	}
	return CheckShare(view.Share, s)
}
