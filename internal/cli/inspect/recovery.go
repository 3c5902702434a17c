package inspect

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"

	"ottla/internal/storage/catalog"
	"ottla/internal/storage/logcheck"
	"ottla/internal/storage/seglog"
)

const (
	// recoveryBytesMax limits the memory for the simulated recovery's writes, which are the journal's data and some
	// small files.
	recoveryBytesMax = 1 << 30
	// recoveryFilesMax limits the open files during the simulated recovery.
	recoveryFilesMax = 128
)

// simulateRecovery creates c.recovered, a view of the data directory that keeps all writes in memory. After an unclean
// shutdown, it runs the broker's own log recovery on that view, so that later checks do not report damage that the next
// startup would repair.
func (c *check) simulateRecovery(ctx context.Context) error {
	c.recovered = overlay(c.fs, c.dir, recoveryBytesMax)
	if c.report.Clean {
		c.checkUnusedJournal()
		return nil
	}
	c.note("the last run did not stop cleanly; the next startup will recover the logs from their checkpoints")
	if n, err := logcheck.JournalRecords(c.fs, c.dir); err == nil && n > 0 {
		c.note("the journal holds %d commits that the next startup will replay into the partitions. That is normal after a kill or a power loss", n)
	}
	ids := map[string][16]byte{}
	for p, t := range partitions(c.view.Topics) {
		ids[p.Dir] = t.ID
	}
	topicID := func(log string) (id [16]byte, owned bool) {
		id, owned = ids[log]
		return id, owned
	}
	// Each error that the store logs while it opens becomes a problem.
	var lost bytes.Buffer
	logs, err := seglog.OpenStore(seglog.Options{
		FS:           c.recovered,
		Dir:          c.dir,
		OpenFilesMax: recoveryFilesMax,
		FreeBytesMin: -1,
		JournalBytes: -1,
		TopicID:      topicID,
		Logger: slog.New(slog.NewTextHandler(&lost, &slog.HandlerOptions{
			Level:       slog.LevelError,
			ReplaceAttr: textOnly,
		})),
	})
	for line := range strings.Lines(lost.String()) {
		c.problem(c.dir, "%s", strings.TrimSpace(line))
	}
	if err != nil {
		c.problem(c.dir, "the next startup will fail to open the logs: %v", err)
		return nil
	}
	for p, t := range partitions(c.view.Topics) {
		if c.exists(p) && ctx.Err() == nil {
			c.recoverLog(logs, t, p)
		}
	}
	return logs.Close()
}

// textOnly drops the time and the level from a log line, so that the output is reproducible.
func textOnly(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
		return slog.Attr{}
	}
	return a
}

func (c *check) recoverLog(logs *seglog.Store, t catalog.TopicView, p catalog.PartitionView) {
	o := seglog.OpenOptions{Name: p.Dir, TopicID: t.ID, Config: seglog.DefaultConfig(), Unclean: true}
	if c.producers.cold != nil {
		// Treat an unreadable checkpoint as missing. Recovery then just starts at an earlier offset.
		at, found, err := c.producers.cold.Checkpoint(p.Num)
		o.HasCheckpoint = found && err == nil
		o.Checkpoint = seglog.Position{Offset: at.Offset, SegmentBase: at.SegmentBase, Position: at.Position}
	}
	if _, err := logs.OpenLog(o); err != nil {
		c.problem(p.Dir, "the next startup will fail to open this partition: %v", err)
	}
}

// checkTruncation reports the data that the next startup will truncate from a log. A torn write at the end of the log
// is reported as a note. If the truncated bytes include intact batches, the file is corrupt and recovery will discard
// those batches, so this case is reported as a problem.
func (c *check) checkTruncation(p catalog.PartitionView) error {
	if c.report.Clean {
		return nil
	}
	cut, err := logcheck.FindTruncation(c.fs, c.recovered, filepath.Join(c.dir, p.Dir))
	if err != nil || cut.Bytes == 0 {
		return err
	}
	name := filepath.Join(p.Dir, cut.File)
	// A negative Readable means that no intact batch follows. That is a torn write, unless a flipped bit explains it.
	if cut.Readable < 0 && cut.Flipped {
		c.problem(name, "the batch at position %d has a flipped bit; the next startup will truncate the log there and discard %d bytes. Back up %s before you start the broker", cut.Position, cut.Bytes, p.Dir)
		return nil
	}
	if cut.Readable < 0 {
		c.torn = append(c.torn, fmt.Sprintf("%s (%d bytes)", name, cut.Bytes))
		return nil
	}
	c.problem(name, "corrupt at position %d; the next startup will truncate the log there and discard %d bytes, including intact records from offset %d on. Back up %s before you start the broker",
		cut.Position, cut.Bytes, cut.Readable, p.Dir)
	return nil
}
