package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/logfile"
	"ottla/test/harness"
)

const (
	historyTopic  = "history"
	week          = 7 * 24 * time.Hour
	weeklyRecords = 2
	// volumeDir is the path of the local copy, in memory, through which the history is written.
	volumeDir = "/volume"
)

// pastLoad is a topic with one segment for each partition and week.
type pastLoad struct {
	*rig
	objects objects.Store
	first   time.Time // the start of the first week
}

func (h *pastLoad) millis(w int) int64 { return h.first.Add(time.Duration(w) * week).UnixMilli() }

// generate fills the store. A single broker creates the topic and recovers the last week, so that its producer state
// is at the end of each log. After the import, the older weeks are written directly to the volume.
func (h *pastLoad) generate(ctx context.Context) error {
	o := harness.Options{
		Binary: h.ottla,
		Data:   filepath.Join(h.dir, "local", "single"),
		Log:    filepath.Join(h.dir, "single.log"),
	}
	err := withSingleBroker(ctx, o, func(c *kadm.Client) error {
		_, err := c.CreateTopic(ctx, int32(h.partitions), 1,
			map[string]*string{"retention.ms": new("-1")}, historyTopic)
		return err
	})
	if err == nil {
		err = h.writeWeeks(disk.OS(), o.Data, h.weeks-1, h.weeks)
	}
	if err == nil {
		err = withSingleBroker(ctx, o, func(*kadm.Client) error { return nil })
	}
	if err == nil {
		_, err = h.command(ctx, "cluster", "import", o.Data, "--store", h.store.Location)
	}
	if err != nil {
		return err
	}
	err = h.checkpoint(ctx, func(fsys disk.FS) error { return h.writeWeeks(fsys, volumeDir, 0, h.weeks-1) })
	if err != nil {
		return err
	}
	return h.moveLog(ctx)
}

// withSingleBroker starts a broker, calls use when all partitions are loaded, and stops the broker.
func withSingleBroker(ctx context.Context, o harness.Options, use func(*kadm.Client) error) error {
	b, err := harness.Start(ctx, o)
	if err != nil {
		return err
	}
	defer b.Kill()
	if _, err := b.Await(ctx, loadedText); err != nil {
		return err
	}
	c, err := kadm.NewOptClient(kgo.SeedBrokers(b.Address))
	if err != nil {
		return err
	}
	defer c.Close()
	return errors.Join(use(c), b.Stop(ctx))
}

// writeWeeks writes the segments of the weeks [from, to) to each partition, and the files that describe a whole log.
func (h *pastLoad) writeWeeks(fsys disk.FS, dir string, from, to int) error {
	files := map[string][]byte{
		logfile.EpochFileName: logfile.EncodeEpochs([]logfile.EpochStart{{}}),
		logfile.StartFileName: logfile.EncodeStart(logfile.StartFile{Recovery: int64(h.weeks-1) * weeklyRecords}),
	}
	for w := from; w < to; w++ {
		base := int64(w * weeklyRecords)
		records := make([]batch.Record, weeklyRecords)
		for i := range records {
			records[i] = batch.Record{Timestamp: h.millis(w) + int64(i), Value: make([]byte, 75)}
		}
		header := batch.Header{BaseOffset: base, ProducerID: -1, ProducerEpoch: -1, BaseSequence: batch.NoSequence}
		data, err := batch.Build(nil, header, batch.CodecNone, records)
		if err != nil {
			return err
		}
		last := logfile.TimeEntry{Timestamp: records[weeklyRecords-1].Timestamp, Rel: weeklyRecords - 1}
		files[logfile.SegmentName(base, logfile.LogSuffix)] = data
		files[logfile.SegmentName(base, logfile.IndexSuffix)] = nil
		files[logfile.SegmentName(base, logfile.TimeIndexSuffix)] = logfile.EncodeTimes([]logfile.TimeEntry{last})
	}
	for i := range h.partitions {
		partition := filepath.Join(dir, fmt.Sprint(historyTopic, "-", i))
		if err := fsys.MkdirAll(partition); err != nil {
			return err
		}
		for name, data := range files {
			f, err := fsys.Create(filepath.Join(partition, name))
			if err != nil {
				return err
			}
			_, err = f.WriteAt(data, 0)
			if err := errors.Join(err, f.Close()); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkpoint takes the volume over, calls change unless it is nil, and writes a checkpoint, whose size it prints. No
// broker may be running.
func (h *pastLoad) checkpoint(ctx context.Context, change func(disk.FS) error) error {
	v, err := h.openVolume(ctx, volume.Options{
		Store:           h.objects,
		Local:           disk.NewMem(),
		Dir:             volumeDir,
		CheckpointBytes: -1,
	})
	if err != nil {
		return err
	}
	if change != nil {
		err = change(v.Background())
	}
	if err == nil {
		err = v.PrepareSplit(ctx)
	}
	names, listErr := v.FS().List(filepath.Join(volumeDir, historyTopic+"-0"))
	if err := errors.Join(err, listErr, v.Close(ctx)); err != nil {
		return err
	}
	own, err := h.objects.List(ctx, fmt.Sprint("base/", v.Epoch(), "/"), "", 1)
	if err != nil || len(own) == 0 {
		return errors.Join(errors.New("failed to list the checkpoint"), err)
	}
	fmt.Printf("%d partitions, with %d files in the first; a checkpoint takes %.2f MB\n",
		h.partitions, len(names), float64(own[0].Size)/1e6)
	return nil
}
