package inspect

import (
	"context"
	"errors"
	"fmt"

	"ottla/internal/base/disk"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
)

// volumesWhere is Problem.Where for a difference between volumes.
const volumesWhere = "volumes"

// CompareStore adds the differences between the volumes of a store to its report.
func (r *Report) CompareStore(ctx context.Context, o clustertool.InspectOptions) error {
	found, err := clustertool.CompareStore(ctx, o)
	for _, d := range found.Differences {
		r.Problems = append(r.Problems, Problem{Where: volumesWhere, Text: d.Text})
	}
	if len(found.Differences) > 0 {
		r.Oldest = Unverified
		r.Notes = append(r.Notes,
			"the volumes differ, because one has lost commits. To repair that, "+node.RepairAdvice)
	}
	if err != nil {
		return fmt.Errorf("failed to compare the volumes: %w", err)
	}
	return nil
}

// ExportDifferences returns a note for each difference between the volumes of an export, and then one with the cure.
// They are no problems, because the export is a faithful copy, and only a store can be repaired.
func ExportDifferences(ctx context.Context, fsys disk.FS, dir string) (notes []string) {
	found, err := clustertool.CompareExport(ctx, fsys, dir)
	if err != nil {
		note := fmt.Sprintf("failed to compare the volumes; run `ottla cluster check` after an import: %v", err)
		notes = append(notes, note)
	}
	for _, d := range found.Differences {
		notes = append(notes, d.Text)
	}
	if len(found.Differences) > 0 {
		notes = append(notes, "the volumes differ, because one has lost commits. After the import, and before you start a broker, run `ottla cluster move-log --accept-loss` on the new store")
	}
	return notes
}

// checkRepair reports the evidence of a loss that one volume of a store has.
func (r *Report) checkRepair(v clustertool.Inspected) error {
	if v.Doubtful {
		r.Notes = append(r.Notes, "the database has had a failover, so it may lack the newest commits of a dead broker. If this volume is not served, run `ottla cluster move-log` with the former primary")
	}
	err := node.RefuseUnfinishedLoss(v.FS, v.Dir)
	if errors.Is(err, node.ErrLossUnfinished) {
		r.Problems = append(r.Problems, Problem{Where: node.LossName, Text: err.Error()})
		r.Oldest = Unverified
		return nil
	}
	return err
}
