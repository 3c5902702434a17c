package copier

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// The source removes a tombstone no earlier than delete.retention.ms after it has first compacted it, and it compacts
// only below the last stable offset. So a copy keeps an erased key only if all of the following holds:
//
//   - The copy has older records that the source's retention has not removed.
//   - The source's log continues with a gap.
//   - The copy has not reached any last stable offset that the source had within delete.retention.ms. For a first copy,
//     that time counts from its first records, which no compacted tombstone had erased when they were read.

const (
	// compactionMin is less than the time that a source takes for the two passes that remove a tombstone. Without it, a
	// topic with a delete.retention.ms of 0 could not be copied again.
	compactionMin = time.Second
	// verdictWaitMax limits the wait for the controller to store a verdict. An older one never does.
	verdictWaitMax = time.Minute
)

var errVerdictPending = errors.New("the copy may have missed tombstones, and waits for the controller to store that")

// tombstones is the part of a partition's state that shows whether it may have missed a tombstone.
type tombstones struct {
	// safe is a time before which the source has compacted no tombstone that the copy needs and lacks.
	safe time.Time
	// The source's last stable offset was goal at the time goalAt, unless that is zero.
	goal   int64
	goalAt time.Time
	missed time.Time // when the copy first found that it may have missed one
}

// observe applies the source's offsets as of a time. end is that of the copy.
func (t *tombstones) observe(end int64, source offsets, at time.Time) {
	if !t.goalAt.IsZero() && end >= t.goal {
		t.safe = t.goalAt
		t.goalAt = time.Time{}
	}
	switch {
	case end >= source.stable || end <= source.start:
		t.safe = at
		t.goalAt = time.Time{}
	case t.goalAt.IsZero():
		t.goal = source.stable
		t.goalAt = at
	}
}

// hasGap reports whether compaction has removed a record from the offsets of a delivery.
func (d *delivery) hasGap() bool {
	return d.hasHole() || slices.ContainsFunc(d.batches, func(b batch.Batch) bool {
		h := b.Header()
		return !h.Control() && h.RecordCount <= h.LastOffsetDelta
	})
}

// checkTombstones returns nil if a delivery may be imported. One that may lack a tombstone has to wait until the
// catalog says so, because after a restart nothing would show how far behind the copy was.
func (l *link) checkTombstones(ctx context.Context, d *delivery) error {
	s := d.get()
	if s.record.MissedTombstones {
		return nil
	}
	if missed := s.tombstones.missed; !missed.IsZero() {
		if time.Since(missed) < verdictWaitMax {
			return errVerdictPending
		}
		return nil
	}
	known := []time.Time{s.tombstones.safe, s.record.TombstonesSafe, s.record.CompleteUntil, s.record.Started}
	safe := slices.MaxFunc(known, time.Time.Compare)
	behind := time.Since(safe)
	if d.local.end <= d.source.start || behind < compactionMin || !d.hasGap() {
		return nil
	}
	millis := d.log.Settings().Log.DeleteRetentionMillis
	// The controller stores a former value before it changes the setting, so read the two in the opposite order.
	l.copier.currentPlan()
	if r := d.get().record; r.RetentionRaised.After(safe) {
		millis = min(millis, r.FormerRetentionMillis)
	}
	if behind.Milliseconds() < millis {
		current, found, err := l.deleteRetention(ctx, d.log.Topic())
		if err != nil || !found || behind.Milliseconds() < current {
			return wrap("failed to read delete.retention.ms of the source", err)
		}
	}
	d.change(func(s *state) { s.tombstones.missed = time.Now() })
	return errVerdictPending
}

// retention is a value of delete.retention.ms that was read from the source.
type retention struct {
	millis int64
	found  bool
	read   time.Time
}

// deleteRetention returns the source's setting, which the copy may not have followed yet. If the source denies it,
// found is false, and the manager reports the settings as not copied.
func (l *link) deleteRetention(ctx context.Context, topic string) (millis int64, found bool, err error) {
	const name = "delete.retention.ms"
	if cached, _ := l.retentions.Load(topic); cached != nil {
		if r, ok := cached.(retention); ok && time.Since(r.read) < compactionMin {
			return r.millis, r.found, nil
		}
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := retention{read: time.Now()}
	req.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: l.settings.Rename.Remote(topic),
		ConfigNames: []string{name},
	}}
	resp, err := req.RequestWith(ctx, l.leader())
	if err != nil {
		return 0, false, err
	}
	for _, resource := range resp.Resources {
		if code := resource.ErrorCode; code != 0 && code != kerr.TopicAuthorizationFailed.Code {
			return 0, false, sourceError(code)
		}
		for _, c := range resource.Configs {
			if c.Name == name && c.Value != nil {
				r.millis, err = strconv.ParseInt(*c.Value, 10, 64)
				r.found = err == nil
			}
		}
	}
	l.retentions.Store(topic, r)
	return r.millis, r.found, nil
}
