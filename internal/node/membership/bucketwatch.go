package membership

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/phrase"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/protocol/overview"
)

const (
	// bucketCheckInterval is how often a broker reads the bucket's settings.
	bucketCheckInterval = time.Minute
	// bucketSignsInterval is how often it looks whether ordinary responses call for an earlier check.
	bucketSignsInterval = time.Second
	// bucketRetryDelay is the pause before a check that has just lost sight of the settings is repeated.
	bucketRetryDelay = 2 * time.Second
	// bucketEntriesWait limits the reading of the brokers' heartbeats.
	bucketEntriesWait = 10 * time.Second
)

// bucketWatch checks the settings of a cluster's bucket while the broker runs. It is nil for a directory.
type bucketWatch struct {
	store   objects.Store
	bucket  objects.Inspector
	metrics *metrics.Bucket
	logger  *slog.Logger
	state   atomic.Pointer[member.Bucket]

	// Owned by the goroutine of start.
	checked time.Time
	signs   objects.Signs
	logged  member.Bucket
}

// newBucketWatch continues from the heartbeats in the store, so it must be called before the broker replaces its own.
func newBucketWatch(ctx context.Context, store objects.Store, m *metrics.Bucket, logger *slog.Logger) *bucketWatch {
	bucket, ok := objects.InspectorOf(store)
	if !ok {
		return nil
	}
	w := &bucketWatch{store: store, bucket: bucket, metrics: m, logger: logger}
	entries, _ := w.entries(ctx) // Without them, the time of erasure is only unknown for longer.
	state := member.NewestBucket(entries)
	pending := objects.Settings{
		Unchecked: []objects.Unread{{About: objects.AboutAll, Text: "the settings: the broker has just started"}},
	}
	state.Findings = objects.CarryOver(pending.Findings(), state.Findings)
	_, state.Unknown = pending.Keeps()
	w.publish(state)
	return w
}

func (w *bucketWatch) entries(ctx context.Context) ([]member.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, bucketEntriesWait)
	defer cancel()
	return member.Entries(ctx, w.store)
}

// current returns the result of the last check, or nil for a directory.
func (w *bucketWatch) current() *member.Bucket {
	if w == nil {
		return nil
	}
	return w.state.Load()
}

func (w *bucketWatch) start() (stop func()) {
	if w == nil {
		return func() {}
	}
	return inBackground(bucketSignsInterval, w.checkIfDue)
}

func (w *bucketWatch) checkIfDue(ctx context.Context) {
	signs := objects.SignsOf(w.bucket)
	if signs == w.signs && time.Since(w.checked) < bucketCheckInterval {
		return
	}
	w.signs = signs
	settings := w.read(ctx)
	if ctx.Err() != nil {
		return
	}
	w.checked = time.Now()
	state := w.current().After(settings, w.checked)
	if state.NeedsMark(w.checked) {
		state = w.marked(ctx, state)
	}
	w.publish(state)
	w.logChanges(state)
}

// read repeats a check that would make the time of erasure unknown, because single requests fail in any bucket.
func (w *bucketWatch) read(ctx context.Context) objects.Settings {
	settings := objects.ReadSettings(ctx, w.bucket)
	_, unknown := settings.Keeps()
	if unknown == "" || w.current().Unknown != "" || len(settings.Unchecked) == 0 {
		return settings
	}
	timing.Sleep(ctx, bucketRetryDelay)
	return objects.ReadSettings(ctx, w.bucket)
}

// marked adds the cluster's present promise to state. If that is unknown, the next check tries again.
func (w *bucketWatch) marked(ctx context.Context, state member.Bucket) member.Bucket {
	entries, err := w.entries(ctx)
	before := ErasureOf(entries, nil).Before
	if err != nil || before == nil {
		return state
	}
	return state.WithMark(*before, time.Now())
}

func (w *bucketWatch) publish(state member.Bucket) {
	w.state.Store(&state)
	for _, f := range state.Findings {
		for _, s := range []string{objects.Fine, objects.Harmful, objects.Unchecked} {
			w.metrics.SetState(f.Setting, s, f.State == s)
		}
	}
	_, wait := state.ErasedBefore(time.Now())
	w.metrics.SetErasureWait(wait)
}

func (w *bucketWatch) logChanges(state member.Bucket) {
	for _, f := range state.Findings {
		wasHarmful := objects.FindingOf(w.logged.Findings, f.Setting).State == objects.Harmful
		switch {
		case f.State == objects.Harmful && !wasHarmful:
			w.logger.Warn("a setting of the bucket destroys or retains data", "setting", f.Setting, "detail", f.Detail)
		case f.State != objects.Harmful && wasHarmful:
			w.logger.Info("a harmful setting of the bucket is gone", "setting", f.Setting)
		}
	}
	if state.Unknown != "" && w.logged.Unknown == "" {
		w.logger.Warn("the time of erasure is unknown because of the bucket's settings", "reason", state.Unknown)
	}
	w.logged = state
}

// LimitErasure reduces the brokers' promise, which covers only current objects, to what the bucket allows. b is nil for
// a directory.
func LimitErasure(e *overview.Erasure, b *member.Bucket) {
	if b == nil {
		return
	}
	isUnchecked := func(setting string) bool {
		return objects.FindingOf(b.Findings, setting).State == objects.Unchecked
	}
	// The limit also holds while the time is unknown, because the alert compares it with the last known time.
	if b.KeptMillis > 0 {
		e.LimitMillis += (b.Kept() + b.Kept()/member.MarksPerPeriod + bucketCheckInterval).Milliseconds()
	}
	if b.Unknown != "" {
		e.BucketUnchecked = isUnchecked(objects.SettingVersioning) || isUnchecked(objects.SettingSoftDelete)
		e.Before = nil
		e.Overdue = false
		e.Problems = append(e.Problems, b.Unknown)
		return
	}
	if b.KeptMillis == 0 {
		return
	}
	e.BucketKeepsMillis = b.KeptMillis
	e.LockUnchecked = isUnchecked(objects.SettingLock)
	before, wait := b.ErasedBefore(time.Now())
	switch {
	case before.IsZero():
		e.Before = nil
		e.Problems = append(e.Problems, "the bucket keeps deleted objects for "+phrase.SpanInWords(b.Kept().Seconds())+
			", and the brokers have not watched it for that long"+describeErasureWait(wait))
	case e.Before != nil && before.Before(*e.Before):
		e.Before = &before
	}
	e.Overdue = e.Before != nil && time.Since(*e.Before).Milliseconds() > e.LimitMillis
}

func describeErasureWait(wait time.Duration) string {
	if wait <= 0 {
		return ""
	}
	return "; the time will be known in " + phrase.SpanInWords(wait.Seconds())
}
