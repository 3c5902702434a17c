package inspect

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// checkExport checks an export of several volumes.
func checkExport(ctx context.Context, fsys disk.FS, dir string, repair bool) (*Report, error) {
	shares, err := clustertool.ExportedVolumes(fsys, dir)
	if err != nil {
		return nil, err
	}
	sum := &Report{Directory: dir, Problems: []Problem{}}
	for _, s := range shares {
		part, err := CheckVolume(ctx, fsys, filepath.Join(dir, node.VolumeName(s.Number)), s, repair)
		if err != nil {
			return nil, fmt.Errorf("volume %d: %w", s.Number, err)
		}
		sum.Add(part)
	}
	sum.Notes = append(sum.Notes, ExportDifferences(ctx, fsys, dir)...)
	return sum, nil
}

// Add adds the report of one volume to that of a cluster. Volume 0 must be added first.
func (r *Report) Add(part *Report) {
	// The report of the only volume is that of the cluster.
	if part.share.Modulus <= 1 {
		*r = *part
		return
	}
	r.Volumes++
	// Every volume lists all topics, so they are counted once.
	if r.Volumes == 1 {
		r.ClusterID = part.ClusterID
		r.Topics = part.Topics
		r.Clean = true
	}
	r.Clean = r.Clean && part.Clean
	r.Need(part.Version, part.Reason)
	r.Partitions += part.Partitions
	r.Batches += part.Batches
	r.Entries += part.Entries
	r.GroupEntries += part.GroupEntries
	name := node.VolumeName(part.share.Number)
	for _, note := range part.Notes {
		r.Notes = append(r.Notes, name+": "+note)
	}
	for _, p := range part.Problems {
		if p.Where == part.Directory {
			p.Where = ""
		}
		p.Where = filepath.Join(name, p.Where)
		r.Problems = append(r.Problems, p)
	}
}

// narrow restricts a view to the partitions of a share, or of view.Share if share is zero. The others count as
// deleted: a split leaves their files and keys behind, and the next owner removes them.
func narrow(view *catalog.View, share layout.Share) error {
	share = cmp.Or(share, view.Share)
	if err := clustertool.CheckShare(view.Share, share); err != nil {
		return err
	}
	view.Share = share
	for i, t := range view.Topics {
		own := func(p catalog.PartitionView) bool { return share.Has(p.Num) }
		foreign := func(p catalog.PartitionView) bool { return !own(p) }
		view.Topics[i].Partitions = slices.DeleteFunc(slices.Clone(t.Partitions), foreign)
		t.Partitions = slices.DeleteFunc(t.Partitions, own)
		if len(t.Partitions) > 0 {
			view.Deleting = append(view.Deleting, t)
		}
	}
	return nil
}

// VolumeOf returns the number of the volume that has a file of a partition, going by the catalog and the modulus of v.
func VolumeOf(v clustertool.Inspected, file string) (number uint32, found bool) {
	dir, _, _ := strings.Cut(filepath.ToSlash(filepath.Clean(file)), "/")
	if view, err := catalog.Inspect(v.FS, v.Dir); err == nil {
		for p := range partitions(view.Topics) {
			if p.Dir == dir {
				return layout.Slot(p.Num, v.Share.Modulus), true
			}
		}
	}
	return 0, false
}
