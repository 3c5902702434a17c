package clustertool

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/overview"
	"ottla/internal/storage/layout"
)

// ClusterStatus describes an object store and the brokers that share it.
type ClusterStatus struct {
	volume.Status
	Brokers []BrokerStatus `json:"brokers"`
	Cost    Cost           `json:"cost"`
	Volumes []VolumeStatus `json:"volumes"`
	// VolumesWanted is above the length of Volumes while the cluster grows.
	VolumesWanted uint32 `json:"volumes_wanted"`
	// Fitness is nil if it is unknown, because there is no live controller or its version does not assess brokers.
	Fitness *Assessment       `json:"fitness"`
	Erasure *overview.Erasure `json:"erasure"`
	Log     LogStatus         `json:"log"`
	Bucket  *Bucket           `json:"bucket"` // nil for a directory
	// Preference is nil if it is unknown, because there is no live controller or its version ignores racks.
	Preference *Preference `json:"preference"`
}

// Assessment is the controller's judgement of the brokers.
type Assessment struct {
	Unfit       map[int32]string `json:"unfit"`       // why a broker should have no volumes, by id
	Differences []string         `json:"differences"` // one sentence for each setting on which the brokers disagree
}

// VolumeStatus describes one volume.
type VolumeStatus struct {
	layout.Share
	Epoch    int32  `json:"epoch"`
	Position uint64 `json:"position"` // 0 if the volume has no log
	Owner    *int32 `json:"owner"`    // nil if no live broker serves the volume
	Load     *Load  `json:"load"`     // nil if unknown
	// Cost is the daily cost of the volume's requests, which ClusterStatus.Cost includes. It is nil if Load is.
	Cost *float64 `json:"cost"`
	// Damaged reports that the newest log object is corrupt. Other damage is not looked for.
	Damaged bool `json:"damaged,omitempty"`
	// Complete reports that the store has all commits of the volume, so that no database is needed to serve it.
	Complete bool `json:"complete"`
}

// Load is the present load of a volume, measured over Seconds.
type Load struct {
	Seconds           int64   `json:"seconds"`
	BytesPerSecond    float64 `json:"bytes_per_second"` // committed to the store
	RequestsPerSecond float64 `json:"requests_per_second"`
}

// BrokerStatus is the status that a broker has published in the object store.
type BrokerStatus struct {
	member.Entry
	Lives   bool `json:"lives"` // a new heartbeat arrived while Status was polling
	Drained bool `json:"drained"`

	first member.Entry // the first heartbeat of this process that Status has read
}

// Serves reports whether the broker's last published state is member.Serves.
func (b *BrokerStatus) Serves() bool { return b.State == member.Serves }

// Cost is the estimated daily cost of the object store in US dollars.
type Cost struct {
	Storage float64 `json:"storage"`
	// Requests is based on the present request rate of the live brokers. It is meaningful only if Seconds is above 0.
	Requests float64 `json:"requests"`
	// Seconds is the shortest period over which a broker's rate was measured. It is 0 if Requests is unknown.
	Seconds int64  `json:"seconds"`
	Prices  Prices `json:"prices"`
}

const (
	secondsPerDay   = 24 * 60 * 60
	bytesPerGB      = 1 << 30
	pollInterval    = 500 * time.Millisecond
	heartbeatWait   = 4 * time.Second // each broker writes a heartbeat every 3 s
	inspectionBytes = 1 << 30         // size limit of InspectStore's cache on the local disk
)

// openStore opens an existing object store, without a request.
func openStore(location string, logger *slog.Logger) (*objects.Observer, error) {
	if !objects.IsBucket(location) {
		if err := objects.CheckLocation(location); err != nil { // Stat would quote a URL with its signature
			return nil, fmt.Errorf("store: %w", err)
		}
		if _, err := disk.OS().Stat(location); err != nil { // objects.Open would create a missing directory
			return nil, fmt.Errorf("store: %w", err)
		}
	}
	opened, _, err := objects.Open(location)
	if err != nil { // omit the location, which may contain a secret
		return nil, fmt.Errorf("store: %w", err)
	}
	return membership.Observed(opened, metrics.NewStore(), logger), nil
}

// openCluster opens the object store for a command. It needs only read permission.
func openCluster(ctx context.Context, location string, logger *slog.Logger) (*objects.Observer, error) {
	store, err := openStore(location, logger)
	if err != nil {
		return nil, err
	}
	if err := objects.CheckReads(ctx, store); err != nil {
		return nil, fmt.Errorf("store %s: %w", location, err)
	}
	return store, nil
}

// readFailure returns the error that a command should report after reading the store. If reads ran out of retries, that
// failure replaces err, which might wrongly suggest corruption.
func readFailure(store *objects.Observer, location string, err error) error {
	if cause := store.ReadErr(); cause != nil {
		return fmt.Errorf("failed to read the store %s: %w", location, cause)
	}
	return err
}

// Status returns the status of the cluster at location. It waits up to heartbeatWait for heartbeats, to find out which
// brokers are alive and to measure their rates. A positive measure extends the measurement by that time.
func Status(
	ctx context.Context, location string, measure time.Duration, logger *slog.Logger,
) (s ClusterStatus, err error) {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return s, err
	}
	earlier, err := readAndWait(ctx, store, measure)
	if err != nil {
		return s, err
	}
	if s.Status, err = volume.Look(ctx, store); err != nil {
		return s, err
	}
	if s.Objects == 0 {
		return s, fmt.Errorf("%s: %w: the store contains no Ottla data", location, fs.ErrNotExist)
	}
	// Read the logs first, so that the heartbeats are newer.
	all, wanted, err := readVolumes(ctx, store)
	if err != nil {
		return s, err
	}
	if err := s.pollBrokers(ctx, store, earlier); err != nil {
		return s, err
	}
	s.VolumesWanted = wanted
	s.Cost.Prices = pricesOf(store)
	for _, v := range all {
		s.Volumes = append(s.Volumes, s.describeVolume(v))
	}
	s.Cost.Storage = s.Cost.Prices.storage(s.Bytes)
	s.measureCost()
	if err := s.describeLog(ctx, store, all); err != nil {
		return s, err
	}
	// These need the owner of volume 0, and the settings that are removed below.
	s.Fitness = s.assessment()
	s.Preference = s.preference()
	var entries []member.Entry
	for i := range s.Brokers {
		// Settings and rows are not part of the status.
		s.Brokers[i].Settings = nil
		s.Brokers[i].Rows = nil
		entries = append(entries, s.Brokers[i].Entry)
	}
	s.Bucket = inspectBucket(ctx, store)
	s.describeErasure(entries)
	return s, nil
}

// readAndWait returns the heartbeats after d has passed since it read them. It does nothing unless d is positive.
func readAndWait(ctx context.Context, store objects.Store, d time.Duration) ([]member.Entry, error) {
	if d <= 0 {
		return nil, nil
	}
	all, err := member.Entries(ctx, store)
	if err == nil && len(all) > 0 && !timing.Sleep(ctx, d) {
		err = ctx.Err()
	}
	return all, err
}

// assessment returns the judgement of the live owner of volume 0, or nil. That of a former controller is outdated.
func (s *ClusterStatus) assessment() *Assessment {
	for _, b := range s.Brokers {
		if s.isController(b.ID) && b.Serves() && b.Fitness != nil {
			a := &Assessment{Unfit: map[int32]string{}, Differences: append([]string{}, b.Differences...)}
			maps.Copy(a.Unfit, b.Unfit)
			a.addHeartbeats(s.Brokers)
			return a
		}
	}
	return nil
}

// isController reports whether the broker with the given id is the live owner of volume 0.
func (s *ClusterStatus) isController(id int32) bool {
	if len(s.Volumes) == 0 {
		return false
	}
	owner := s.Volumes[0].Owner
	return owner != nil && *owner == id
}

// addHeartbeats corrects the judgement with the brokers' own heartbeats. They are newer, and at level 1 they are the
// only evidence of a flaw.
func (a *Assessment) addHeartbeats(brokers []BrokerStatus) {
	for _, b := range brokers {
		switch {
		case !b.Lives && a.Unfit[b.ID] == membership.CutOff:
			delete(a.Unfit, b.ID)
		case b.Lives && a.Unfit[b.ID] == "" && b.Fitness != nil && b.Fitness.Problem != "":
			a.Unfit[b.ID] = b.Fitness.Problem
		}
	}
}

// describeVolume finds the owner of a volume. A broker that reports an earlier epoch than the log has was replaced.
func (s *ClusterStatus) describeVolume(v storedVolume) VolumeStatus {
	out := VolumeStatus{
		Share:    v.Share,
		Epoch:    v.last.Epoch,
		Position: v.last.Position,
		Damaged:  v.damaged,
		Complete: !v.inDatabase() && !v.damaged,
	}
	for _, b := range s.Brokers {
		served := b.Volumes
		if !b.Splits && b.Serves() { // A broker that supports only one volume lists none.
			served = []member.VolumeEntry{{Share: layout.Whole, Epoch: b.Epoch}}
		}
		for _, e := range served {
			if b.Lives && e.Number == v.Number && e.Epoch >= out.Epoch {
				out.Owner = &b.ID
				out.Epoch = e.Epoch
				out.Load, out.Cost = b.measureVolume(e, s.Cost.Prices)
			}
		}
	}
	return out
}

// pollBrokers reads heartbeats until each broker has written enough of them for a rate, or heartbeatWait has passed.
// Rates start at the earlier heartbeats, if there are any.
func (s *ClusterStatus) pollBrokers(ctx context.Context, store objects.Store, earlier []member.Entry) (err error) {
	before := map[int32]uint64{}
	first := map[int32]member.Entry{}
	for _, e := range earlier {
		first[e.ID] = e
	}
	for began := time.Now(); ; {
		all, err := member.Entries(ctx, store)
		if err != nil {
			return err
		}
		measured := 0
		s.Brokers = s.Brokers[:0]
		for _, e := range all {
			if _, known := before[e.ID]; !known {
				before[e.ID] = e.Beat
			}
			// The counters of a restarted broker start again, and so does its measurement.
			if f, known := first[e.ID]; !known || f.Process != e.Process {
				first[e.ID] = e
			}
			b := BrokerStatus{Entry: e, Lives: e.Beat != before[e.ID], first: first[e.ID]}
			if b.Lives && b.period() > 0 {
				measured++
			}
			s.Brokers = append(s.Brokers, b)
		}
		if measured == len(all) || time.Since(began) > heartbeatWait {
			break
		}
		if !timing.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	for i := range s.Brokers {
		if s.Brokers[i].Drained, err = member.IsDrained(ctx, store, s.Brokers[i].ID); err != nil {
			return err
		}
	}
	return nil
}

// Drain asks a broker to stop serving. With undo, it allows the broker to serve again.
func Drain(ctx context.Context, location string, id int32, undo bool, logger *slog.Logger) error {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return err
	}
	if undo { // allowed even if the broker no longer exists
		return member.Undrain(ctx, store, id)
	}
	all, err := member.Entries(ctx, store)
	if err != nil {
		return err
	}
	var ids []string
	for _, e := range all {
		if e.ID == id {
			return member.Drain(ctx, store, id)
		}
		ids = append(ids, strconv.Itoa(int(e.ID)))
	}
	return fmt.Errorf("there is no broker %d; the cluster's brokers are: %s", id, strings.Join(ids, ", "))
}

// InspectOptions are the arguments of InspectStore.
type InspectOptions struct {
	FS       disk.FS
	Temp     string   // the directory in FS below which data is cached
	Location string   // the bucket URL or directory of the object store
	Volume   *uint32  // nil means all volumes
	Database Database // required if the store has one
	Logger   *slog.Logger
}

// Inspected is the data directory of a volume in an object store.
type Inspected struct {
	FS    disk.FS
	Dir   string
	Share layout.Share
	// Level is the store level of the volume, and InDatabase reports whether its log names a database.
	Level      int
	InDatabase bool
	// Doubtful reports that the database has had a failover since it acknowledged the volume's rows.
	Doubtful bool
}

// InspectStore calls do for each volume in turn, also if it has failed for an earlier one. The volumes are not those
// of one moment.
func InspectStore(ctx context.Context, o InspectOptions, do func(Inspected) error) error {
	store, err := openCluster(ctx, o.Location, o.Logger)
	if err != nil {
		return err
	}
	r, err := newRowReader(ctx, store, o.Database, false)
	if err != nil {
		return readFailure(store, o.Location, err)
	}
	all, _, err := r.readVolumes(ctx)
	if err == nil {
		err = r.verifyTails(ctx, all)
	}
	if err != nil {
		return readFailure(store, o.Location, err)
	}
	chosen := slices.DeleteFunc(slices.Clone(all), func(v storedVolume) bool {
		return o.Volume != nil && v.Number != *o.Volume
	})
	if len(chosen) == 0 {
		return fmt.Errorf("%s has no volume %d; `ottla cluster status` lists its volumes", o.Location, *o.Volume)
	}
	dir, err := disk.MakeTemp(o.FS, o.Temp, "ottla-store")
	if err != nil {
		return fmt.Errorf("cannot create temporary files; set TMPDIR to a writable directory with free space: %w", err)
	}
	defer func() { _ = o.FS.RemoveAll(dir) }() // at most the empty directory is left
	from := volume.Options{
		Store:      store,
		Local:      disk.NewUnsynced(o.FS),
		Dir:        dir,
		CacheBytes: inspectionBytes,
		Logger:     o.Logger,
	}
	for _, v := range chosen {
		err = errors.Join(err, v.read(all, from, func(from volume.Options) error {
			copied, end, err := volume.Inspect(ctx, from)
			if err != nil {
				return err
			}
			source := v.source(all)
			inspected := Inspected{
				FS:         copied,
				Dir:        dir,
				Share:      v.Share,
				Level:      source.last.Level,
				InDatabase: source.inDatabase(),
				Doubtful:   source.tail.Doubtful(),
			}
			return errors.Join(do(inspected), end())
		}))
		if (err != nil && ctx.Err() != nil) || store.ReadErr() != nil {
			break // The other volumes would fail in the same way.
		}
	}
	return readFailure(store, o.Location, err)
}
