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

// ClusterStatus is what a store says of itself and of the brokers that share it.
type ClusterStatus struct {
	volume.Status
	Brokers []BrokerStatus `json:"brokers"`
	Cost    Cost           `json:"cost"`
}

// BrokerStatus is what a broker tells of itself.
type BrokerStatus struct {
	member.Entry
	Lives   bool `json:"lives"` // it has told something while it was looked
	Drained bool `json:"drained"`
}

// Serves says that the broker serves clients.
func (b *BrokerStatus) Serves() bool { return b.State == member.Serves }

// Cost is what the store costs a day in US dollars, by the prices of S3 Standard in us-east-1. Others have other prices, or none.
type Cost struct {
	Storage  float64 `json:"storage"`
	Requests float64 `json:"requests"` // on average since the brokers that live have begun, without those that did so within the last minute
}

// Prices of S3 Standard, in US dollars.
const (
	pricePerGBDay   = 0.023 / 30
	pricePerWrite   = 0.005 / 1000 // also for a list
	pricePerRead    = 0.0004 / 1000
	secondsPerDay   = 24 * 60 * 60
	bytesPerGB      = 1 << 30
	costsAfter      = 60 // seconds: a start makes more requests than what follows
	lookAgain       = 500 * time.Millisecond
	livesWithin     = 4 * time.Second // each broker tells something every 3 s
	inspectionBytes = 1 << 30         // of the local copy of what is inspected
)

// openCluster returns a store for commands. It needs only the permission to read.
func openCluster(ctx context.Context, location string, logger *slog.Logger) (*objects.Observer, error) {
	if !strings.HasPrefix(location, objects.S3Prefix) {
		if _, err := disk.OS().Stat(location); err != nil { // or it would be made
			return nil, fmt.Errorf("store: %w", err)
		}
	}
	opened, _, err := objects.Open(location)
	if err != nil { // without the location, in which people write secrets
		return nil, fmt.Errorf("store: %w", err)
	}
	store := observed(opened, metrics.NewStore(), logger)
	if err := objects.CheckReads(ctx, store); err != nil {
		return nil, fmt.Errorf("store %s: %w", location, err)
	}
	return store, nil
}

// readFailure returns the error of a command that reads the store. If reads were given up, that is the cause, and not
// the damage that the command may seem to have found.
func readFailure(store *objects.Observer, location string, err error) error {
	if cause := store.ReadErr(); cause != nil {
		return fmt.Errorf("failed to read the store %s: %w", location, cause)
	}
	return err
}

// Status looks at a store for as long as brokers that live take to say something.
func Status(ctx context.Context, location string, logger *slog.Logger) (s ClusterStatus, err error) {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return s, err
	}
	if s.Status, err = volume.Look(ctx, store); err != nil {
		return s, err
	}
	if s.Objects == 0 {
		return s, fmt.Errorf("%s: %w: it has no data of Ottla", location, fs.ErrNotExist)
	}
	if err := s.lookAtBrokers(ctx, store); err != nil {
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

func (s *ClusterStatus) lookAtBrokers(ctx context.Context, store objects.Store) (err error) {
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
			e.Settings = nil // they are for DescribeConfigs
			b := BrokerStatus{Entry: e, Lives: e.Beat != before[e.ID]}
			if b.Lives {
				live++
			}
			s.Brokers = append(s.Brokers, b)
		}
		if live == len(all) || time.Since(began) > livesWithin {
			break
		}
		select {
		case <-time.After(lookAgain):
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

// Drain has a broker serve no more, or allows it again.
func Drain(ctx context.Context, location string, id int32, undo bool, logger *slog.Logger) error {
	store, err := openCluster(ctx, location, logger)
	if err != nil {
		return err
	}
	if undo { // also of one that is gone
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
	return fmt.Errorf("there is no broker %d: there are %s", id, strings.Join(ids, ", "))
}

// InspectStore calls do with the data directory that a store has, at dir. What is read of it is copied below temp meanwhile.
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
