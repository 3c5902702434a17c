package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/volume"
	"ottla/internal/coordination/transactor"
	"ottla/internal/storage/logfile"
)

// This file has the node's part in the takeover of a dead owner's volume after a failover of the database.

const (
	// compareCacheBytes limits the cache of each volume that CompareAfterFailover reads.
	compareCacheBytes = 256 << 20
	// FailoverName is the file that holds a volume's last failover. A marker takes at most 400 bytes of it.
	FailoverName     = ".ottla-failover"
	failoverBytesMax = 256 << 20
)

// failover is a takeover after which a volume has continued, although it may lack commits.
type failover struct {
	Time time.Time `json:"time"`
	// Timeline is that of the former primary.
	Timeline string `json:"timeline,omitempty"`
	// Markers were in flight at that time. The volume may have acknowledged them before, so it cannot rely on their
	// coordinators to send them again, or to do so before the producers' next batches arrive.
	Markers []transactor.AwaitedMarker `json:"markers,omitempty"`
	// SkipIDs is set in volume 0 until it has skipped the producer ids that a lost reservation may have covered.
	SkipIDs bool `json:"skip_ids,omitempty"`
}

func (f failover) write(fsys disk.FS, dir string) error {
	text, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return disk.WriteFileAtomic(fsys, filepath.Join(dir, FailoverName), text)
}

// readFailover returns the zero value if the volume in dir has had none.
func readFailover(fsys disk.FS, dir string) (last failover, err error) {
	name := filepath.Join(dir, FailoverName)
	text, err := disk.ReadFile(fsys, name, failoverBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return last, nil
	}
	if err != nil {
		return last, err
	}
	if err := json.Unmarshal(text, &last); err != nil {
		return failover{}, fmt.Errorf("%w: %s: %w", disk.ErrDamaged, name, err)
	}
	return last, nil
}

// AbandonedTimeline returns the timeline of the last primary whose rows the volume in dir has done without, or "".
func AbandonedTimeline(fsys disk.FS, dir string) (string, error) {
	last, err := readFailover(fsys, dir)
	return last.Timeline, err
}

// ListPossibleLoss implements volume.Options.ListLoss.
func ListPossibleLoss(fsys disk.FS, dir, text string, _ volume.Doubt) error {
	return logfile.AddLoss(fsys, dir, time.Now(), false, text)
}

// CompareAfterFailover implements volume.Options.Compare. If another volume is the one that lacks commits, its own
// takeover stops it.
func CompareAfterFailover(ctx context.Context, o volume.Options) (volume.Finding, error) {
	// Even a single volume is read, because Record needs its markers in flight.
	compared, err := compareVolumes(ctx, volume.Options{
		Store:        o.Store,
		Database:     o.Database,
		Local:        o.Local,
		Dir:          o.Dir,
		Logger:       o.Logger,
		CacheBytes:   min(o.CacheBytes, compareCacheBytes),
		FreeBytesMin: o.FreeBytesMin,
	}, 1)
	found := volume.Finding{Record: func(fsys disk.FS, dir, timeline string) error {
		f := failover{
			Time:     time.Now(),
			Timeline: timeline,
			Markers:  compared.awaited[o.Number],
			SkipIDs:  o.Number == 0,
		}
		return f.write(fsys, dir)
	}}
	for _, d := range compared.Differences {
		if d.Behind == o.Number || d.Behind == AnyVolume {
			found.Difference = d.Text
			break
		}
	}
	return found, err
}

// finishFailover does the work that the last failover has left. It must precede the
// coordinators, which read the markers from the logs, and issue producer ids.
func (h *home) finishFailover(ctx context.Context) error {
	last, err := readFailover(h.fs, h.dir)
	if err != nil || (len(last.Markers) == 0 && !last.SkipIDs) {
		return err
	}
	if last.SkipIDs && h.ids != nil {
		if err := h.ids.SkipPast(h.ids.Limit()); err != nil {
			return fmt.Errorf("failed to skip the producer ids that a failover of the database may have lost: %w", err)
		}
	}
	if err := transactor.AppendAwaited(ctx, last.Markers, h.transactionTarget); err != nil {
		return fmt.Errorf("failed to end the transactions that a failover of the database has interrupted: %w", err)
	}
	// The work is crossed out only now, so that the next owner repeats it after a crash.
	last.Markers = nil
	last.SkipIDs = false
	return last.write(h.fs, h.dir)
}
