package member

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/storage/layout"
)

// VolumeEntry describes a volume that a broker serves. It is only advice: the volume's log decides who owns it.
type VolumeEntry struct {
	layout.Share
	Epoch    int32          `json:"epoch"`
	Run      int32          `json:"run"`                // the run number of the volume's catalog
	Position uint64         `json:"position,omitempty"` // the log position of the last commit
	Traffic  volume.Traffic `json:"traffic,omitzero"`
}

// VolumeDir returns the directory for the local copy of a volume, within the broker's local directory.
func VolumeDir(path string, number uint32) string {
	if number == 0 {
		return filepath.Join(path, volumeDir)
	}
	return filepath.Join(path, fmt.Sprintf("%s-%d", volumeDir, number))
}

// isVolumeDir reports whether VolumeDir uses the given name.
func isVolumeDir(name string) bool {
	n, _ := strconv.ParseUint(strings.TrimPrefix(name, volumeDir+"-"), 10, 32) // 0 if there is no number
	return n < volume.CountMax && VolumeDir("", uint32(n)) == name
}

// progress is how far the log of a volume had advanced when this broker last owned it.
type progress struct {
	Epoch    int32  `json:"epoch"`
	Position uint64 `json:"position"`
}

// checkVolume returns the end of a volume's log, or ErrRestored if this broker has seen a later epoch or position.
func (d *directory) checkVolume(
	ctx context.Context, s objects.Store, number uint32, seen progress,
) (volume.Status, error) {
	now, err := volume.LastOf(ctx, s, number)
	if err == nil && (now.Epoch < seen.Epoch || now.Position < seen.Position) {
		log := "its log"
		if number > 0 {
			log = fmt.Sprint("the log of volume ", number)
		}
		err = fmt.Errorf("%w: %s ends at position %d in epoch %d, but this broker wrote position %d in epoch %d; records acknowledged in between are missing. To use the store anyway, delete %s and restart the clients, or export the store and import it, which raises the leader epochs",
			ErrRestored, log, now.Position, now.Epoch, seen.Position, seen.Epoch, filepath.Join(d.path, identityName))
	}
	return now, err
}

// checkOtherVolumes calls checkVolume for the volumes above 0 that earlier processes have owned.
func (d *directory) checkOtherVolumes(ctx context.Context, s objects.Store) error {
	for numbers := range slices.Chunk(slices.Sorted(maps.Keys(d.last.Volumes)), readsMax) {
		errs := make([]error, len(numbers))
		var reads sync.WaitGroup
		for i, n := range numbers {
			reads.Go(func() { _, errs[i] = d.checkVolume(ctx, s, n, d.last.Volumes[n]) })
		}
		reads.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// noteVolumesLocked records the progress of the volumes above 0. It never moves backwards, so that a later start still
// detects a rollback.
func (m *member) noteVolumesLocked(served []VolumeEntry) {
	for _, v := range served {
		seen := m.mu.volumes[v.Number]
		if v.Number > 0 {
			m.mu.volumes[v.Number] = progress{max(seen.Epoch, v.Epoch), max(seen.Position, v.Position)}
		}
	}
}

// startSaving saves the progress that the heartbeats have published: soon after a takeover, at each saveInterval, and
// when stop is called. It has its own goroutine, so that a slow disk delays no heartbeat.
func (m *member) startSaving() (stop func()) {
	saved := m.dir.last.Volumes
	at := time.Now()
	save := func(all bool) {
		m.mu.Lock()
		now := maps.Clone(m.mu.volumes)
		m.mu.Unlock()
		// Positions change with each commit, so only a new epoch is worth a write before the interval has passed.
		isSaved := func(a, b progress) bool { return a == b || (!all && a.Epoch == b.Epoch) }
		if !maps.EqualFunc(saved, now, isSaved) {
			saved = now
			at = time.Now()
			m.updateIdentity(func(i *identity) { i.Volumes = now })
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var saver sync.WaitGroup
	saver.Go(func() { every(ctx, func() { save(time.Since(at) >= saveInterval) }) })
	return func() {
		cancel()
		saver.Wait()
		save(true)
	}
}
