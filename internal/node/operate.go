package node

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/disk"
	"ottla/internal/metrics"
)

// ClusterStatus describes an object store and the brokers that share it.
type ClusterStatus struct {
	volume.Status
	Brokers []BrokerStatus `json:"brokers"`
	Cost    Cost           `json:"cost"`
}

// BrokerStatus is the status that a broker has published in the object store.
type BrokerStatus struct {
	member.Entry
	Lives   bool `json:"lives"` // a new heartbeat arrived while Status was polling
	Drained bool `json:"drained"`
}

// Serves reports whether the broker's last published state is member.Serves.
func (b *BrokerStatus) Serves() bool { return b.State == member.Serves }

// Cost is the estimated daily cost of the object store in US dollars, at the prices of S3 Standard in us-east-1. Other
// stores have different prices, or are free.
type Cost struct {
	Storage float64 `json:"storage"`
	// Requests is based on each live broker's average request rate since it started. Brokers that started within the
	// last minute are ignored.
	Requests float64 `json:"requests"`
}

// Prices of S3 Standard, in US dollars.
const (
	pricePerGBDay   = 0.023 / 30
	pricePerWrite   = 0.005 / 1000 // also the price of a list request
	pricePerRead    = 0.0004 / 1000
	secondsPerDay   = 24 * 60 * 60
	bytesPerGB      = 1 << 30
	costsAfter      = 60 // seconds of uptime before a broker counts in Cost; startup inflates its request rate
	pollInterval    = 500 * time.Millisecond
	heartbeatWait   = 4 * time.Second // each broker writes a heartbeat every 3 s
	inspectionBytes = 1 << 30         // size limit of InspectStore's cache on the local disk
)

// openCluster opens the object store for a command. It needs only read permission.
func openCluster(ctx context.Context, location string, logger *slog.Logger) (*objects.Observer, error) {
	if !strings.HasPrefix(location, objects.S3Prefix) {
		if _, err := disk.OS().Stat(location); err != nil { // objects.Open would create a missing directory
			return nil, fmt.Errorf("store: %w", err)
		}
	}
	opened, _, err := objects.Open(location)
	if err != nil { // omit the location, which may contain a secret
		return nil, fmt.Errorf("store: %w", err)
	}
	store := observed(opened, metrics.NewStore(), logger)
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
// brokers are alive.
func Status(ctx context.Context, location string, logger *slog.Logger) (s ClusterStatus, err error) {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return s, err
	}
	if s.Status, err = volume.Look(ctx, store); err != nil {
		return s, err
	}
	if s.Objects == 0 {
		return s, fmt.Errorf("%s: %w: the store contains no Ottla data", location, fs.ErrNotExist)
	}
	if err := s.pollBrokers(ctx, store); err != nil {
		return s, err
	}
	s.Cost.Storage = float64(s.Bytes) / bytesPerGB * pricePerGBDay
	for _, b := range s.Brokers {
		if !b.Lives || b.Seconds < costsAfter {
			continue
		}
		writes := b.Requests[metrics.StoreCreate.String()] + b.Requests[metrics.StorePut.String()] + b.Requests[metrics.StoreList.String()]
		reads := b.Requests[metrics.StoreGet.String()]
		s.Cost.Requests += (float64(writes)*pricePerWrite + float64(reads)*pricePerRead) / float64(b.Seconds) * secondsPerDay
	}
	return s, nil
}

func (s *ClusterStatus) pollBrokers(ctx context.Context, store objects.Store) (err error) {
	before := map[int32]uint64{}
	for began := time.Now(); ; {
		all, err := member.Entries(ctx, store)
		if err != nil {
			return err
		}
		live := 0
		s.Brokers = s.Brokers[:0]
		for _, e := range all {
			if _, known := before[e.ID]; !known {
				before[e.ID] = e.Beat
			}
			e.Settings = nil // omit the settings from the status; they are published only for DescribeConfigs
			b := BrokerStatus{Entry: e, Lives: e.Beat != before[e.ID]}
			if b.Lives {
				live++
			}
			s.Brokers = append(s.Brokers, b)
		}
		if live == len(all) || time.Since(began) > heartbeatWait {
			break
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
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

// InspectStore calls do with a file system that presents the store's data directory at dir. Data that is read is cached
// below temp until do returns.
func InspectStore(ctx context.Context, fsys disk.FS, temp, location string, logger *slog.Logger, do func(fsys disk.FS, dir string) error) error {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return err
	}
	dir := filepath.Join(temp, fmt.Sprintf("ottla-store-%d", time.Now().UnixNano()))
	copied, end, err := volume.Inspect(ctx, volume.Options{Store: store, Local: disk.NewUnsynced(fsys), Dir: dir, CacheBytes: inspectionBytes, Logger: logger})
	if err != nil {
		return readFailure(store, location, err)
	}
	err = readFailure(store, location, do(copied, dir))
	if endErr := end(); err == nil {
		err = endErr
	}
	return err
}
