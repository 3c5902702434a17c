package inspect

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/storage/catalog"
	"ottla/internal/storage/seglog"
)

// Removal is the range of offsets that the first check of retention would delete from a partition.
type Removal struct {
	Partition      string `json:"partition"`
	FirstOffset    int64  `json:"first_offset"`
	LastOffset     int64  `json:"last_offset"`
	All            bool   `json:"all"` // no record would remain
	RetentionMs    int64  `json:"retention_ms"`
	RetentionBytes int64  `json:"retention_bytes"`
}

func (r Removal) text() string {
	text := fmt.Sprintf("offsets %d to %d of %s", r.FirstOffset, r.LastOffset, r.Partition)
	if r.All {
		text += " (all its records)"
	}
	return text
}

// previewRetention reports what retention would delete now, if no hold prevented it. It runs the broker's own code, on
// a view that keeps all changes in memory.
func (c *check) previewRetention(ctx context.Context) error {
	if c.broker == nil {
		return nil
	}
	configOf, err := c.view.LogConfigs(int32(c.broker.Int("node.id")), c.broker.Static())
	if err != nil {
		return err
	}
	logs, err := c.openLogsInMemory()
	if err != nil {
		c.note("failed to find out what retention would delete: %v", err)
		c.previewFailure = err
		return nil
	}
	var compacted, unknown []string
	for _, t := range c.view.Topics {
		if t.StateOf != "" || t.Import.ReadOnly { // No setting applies to these.
			continue
		}
		config := configOf(t)
		before := len(c.report.Retention)
		if config.Compact && !catalog.IsInternal(t.Name) {
			compacted = append(compacted, t.Name)
		}
		for _, p := range t.Partitions {
			state := c.logs[p.Dir] // nil in a forecast
			isEmpty := c.isUnwritten(p) || (state != nil && state.end <= state.Start)
			keepsAll := config.RetentionMillis < 0 && config.RetentionBytes < 0
			if ctx.Err() != nil || isEmpty || keepsAll {
				continue
			}
			if err := c.retain(logs, t, p, config); err != nil {
				unknown = append(unknown, p.Dir)
				c.previewFailure = fmt.Errorf("%s: %w", p.Dir, err)
			}
		}
		c.noteRemovals(t.Name, c.report.Retention[before:])
	}
	if len(unknown) > 0 {
		c.note("failed to find out what retention would delete from %s", someOf(unknown))
	}
	inDoubt := c.catalogInDoubt()
	if inDoubt && len(unknown)+len(c.report.Retention) == 0 {
		c.note("retention would delete nothing now")
	}
	if inDoubt && len(compacted) > 0 {
		c.note("compaction would keep only the newest record of each key in %s", someOf(compacted))
	}
	if inDoubt || len(c.report.Retention) > 0 {
		c.note("for topics without their own retention, this assumes the broker's defaults, unless --config or --set gives its settings")
	}
	return errors.Join(ctx.Err(), logs.Close())
}

// openLogsInMemory opens the recovered logs on a view that keeps all changes in memory.
func (c *check) openLogsInMemory() (*seglog.Store, error) {
	return seglog.OpenStore(seglog.Options{
		FS:           overlay(c.recovered, c.dir, recoveryBytesMax),
		Dir:          c.dir,
		OpenFilesMax: recoveryFilesMax,
		FreeBytesMin: -1,
		JournalBytes: -1,
	})
}

func (c *check) openLog(
	logs *seglog.Store, t catalog.TopicView, p catalog.PartitionView, config *seglog.Config,
) (*seglog.Log, error) {
	return logs.OpenLog(seglog.OpenOptions{
		Name:        p.Dir,
		TopicID:     t.ID,
		Config:      config,
		EpochBase:   t.Import.EpochBase,
		LeaderEpoch: t.Import.EpochBase + c.view.Run,
	})
}

// retain applies retention to one partition, and adds the result to the report.
func (c *check) retain(logs *seglog.Store, t catalog.TopicView, p catalog.PartitionView, config *seglog.Config) error {
	l, err := c.openLog(logs, t, p, config)
	if err != nil {
		return err
	}
	start := l.Start()
	now := time.Now()
	if _, err := l.Retain(now); err != nil {
		return err
	}
	if _, err := l.RetainInside(now); err != nil {
		return err
	}
	if l.Start() > start {
		c.report.Retention = append(c.report.Retention, Removal{
			Partition:      p.Dir,
			FirstOffset:    start,
			LastOffset:     l.Start() - 1,
			All:            l.Start() == l.End(),
			RetentionMs:    config.RetentionMillis,
			RetentionBytes: config.RetentionBytes,
		})
	}
	return nil
}

// noteRemovals adds one note for the removals from a topic.
func (c *check) noteRemovals(topic string, removals []Removal) {
	if len(removals) == 0 {
		return
	}
	var ranges []string
	for _, r := range removals {
		ranges = append(ranges, r.text())
	}
	c.note("retention would delete at once from %s, with retention.ms=%d and retention.bytes=%d: %s",
		topic, removals[0].RetentionMs, removals[0].RetentionBytes, someOf(ranges))
}
