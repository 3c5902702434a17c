package copier

import (
	"testing"
	"time"

	"ottla/internal/protocol/batch"
	"ottla/internal/protocol/migrate"
)

// startStandby copies the offsets 0 and 1 of a topic whose tombstones remain for an hour.
func (r *rig) startStandby() {
	r.configs, r.retention = map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "3600000"}, "3600000"
	r.record = migrate.Record{Selection: migrate.Selection{Standby: true}, Started: time.Now()}
	r.src.add(plain(0, 1), plain(1, 1))
	r.start()
}

func TestMissedTombstones(t *testing.T) {
	gap := func(r *rig) { r.src.add(plain(3, 1)) }
	for name, c := range map[string]struct {
		away   time.Duration
		change func(*rig)
		missed bool
	}{
		"gap":          {2 * time.Hour, gap, true},
		"short outage": {time.Minute, gap, false},
		"no gap":       {2 * time.Hour, func(r *rig) { r.src.add(plain(2, 2)) }, false},
		"gap in a batch": {2 * time.Hour, func(r *rig) {
			r.src.add(must(batch.Parse(batch.AppendEmpty(nil, plain(2, 1).Header()))), plain(3, 1))
		}, true},
		"retention has removed the copied records": {2 * time.Hour, func(r *rig) {
			r.src.batches, r.src.start = nil, 2
			gap(r)
		}, false},
		"setting was lowered": {time.Minute, func(r *rig) { r.retention = "5000"; gap(r) }, true},
		"setting was raised": {time.Minute, func(r *rig) {
			r.record.FormerRetentionMillis, r.record.RetentionRaised = 5000, time.Now()
			gap(r)
		}, true},
	} {
		scenario(t, name, 1, func(r *rig) {
			r.startStandby()
			r.edit(func() { r.src.fetchErr = 6 })
			r.pass(c.away)
			r.edit(func() { c.change(r) })
			r.setState(migrate.Copying)
			r.then(func() { r.src.fetchErr = 0 })
			if p := r.copier.Progress()[0]; p.MissedTombstones != c.missed || (p.End == 2) != c.missed {
				r.t.Fatalf("%+v", p)
			}
			if !c.missed {
				return
			}
			if c.away > time.Hour {
				r.start() // The verdict is not stored yet, and is found again.
				if p := r.copier.Progress()[0]; !p.MissedTombstones || p.End != 2 {
					r.t.Fatalf("after a restart: %+v", p)
				}
			}
			r.record.MissedTombstones = true
			r.setState(migrate.Copying)
			r.pass(2 * retryMax)
			if p := r.copier.Progress()[0]; p.End != 4 || p.Problem != "" {
				r.t.Fatalf("after the verdict was stored: %+v", p)
			}
		})
	}
}

func TestMoveNoticesMissedTombstones(t *testing.T) {
	scenario(t, "move", 1, func(r *rig) {
		r.startStandby()
		r.record.Standby = false
		r.setState(migrate.Copying)
		r.edit(func() { r.src.fetchErr = 6 })
		r.pass(2 * time.Hour)
		r.edit(func() { r.src.add(plain(3, 1)) })
		r.then(func() { r.src.fetchErr = 0 })
		if p := r.copier.Progress()[0]; !p.MissedTombstones || p.End != 2 {
			r.t.Fatalf("the move has passed the gap: %+v", p)
		}
	})
}

func TestRestartCountsFromStoredSafeTime(t *testing.T) {
	for away, missed := range map[time.Duration]bool{10 * time.Second: false, 61 * time.Minute: true} {
		scenario(t, away.String(), 1, func(r *rig) {
			r.startStandby()
			r.pass(2 * time.Hour)
			r.record.TombstonesSafe = r.copier.Progress()[0].TombstonesSafe
			r.setState(migrate.Copying)
			r.edit(func() { r.src.fetchErr = 6 })
			r.start()
			r.pass(away)
			r.edit(func() { r.src.add(plain(3, 1)) })
			r.then(func() { r.src.fetchErr = 0 })
			if p := r.copier.Progress()[0]; p.MissedTombstones != missed || (p.End == 2) != missed {
				r.t.Fatalf("after the restart: %+v", p)
			}
		})
	}
}

func TestIdleTopicMissesNoTombstone(t *testing.T) {
	scenario(t, "idle", 1, func(r *rig) {
		r.startStandby()
		r.pass(61 * time.Minute)
		r.then(func() { r.src.add(plain(3, 1)) })
		if p := r.copier.Progress()[0]; p.MissedTombstones || p.End != 4 {
			r.t.Fatalf("%+v", p)
		}
	})
}

func TestLaggingCopyIsSafeOnlyAsOfItsGoals(t *testing.T) {
	var state tombstones
	for _, step := range []struct{ at, end, stable, safe int64 }{
		{1, 0, 100, 1}, {2, 10, 110, 1}, {3, 100, 200, 1}, {4, 110, 300, 2}, {5, 299, 300, 2}, {6, 300, 300, 6},
	} {
		state.observe(step.end, offsets{0, step.stable, step.stable}, time.Unix(step.at, 0))
		if state.safe.Unix() != step.safe {
			t.Fatalf("%+v: safe is %d", step, state.safe.Unix())
		}
	}
}
