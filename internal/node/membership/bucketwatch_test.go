package membership

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/protocol/overview"
)

// watchedBucket is a bucket with one broker, whose promise the test sets.
type watchedBucket struct {
	objects.Store
	t        *testing.T
	settings objects.Settings
	failures int // how many of the next checks fail
	watch    *bucketWatch
}

func (*watchedBucket) Provider() string { return "google" }

func (b *watchedBucket) Settings(context.Context) objects.Settings {
	if b.failures > 0 {
		b.failures--
		return objects.Settings{Unchecked: []objects.Unread{{About: objects.AboutAll, Text: "no response"}}}
	}
	return b.settings
}

func (b *watchedBucket) restart() {
	b.watch = newBucketWatch(b.t.Context(), b, metrics.NewStore().Bucket, slog.New(slog.DiscardHandler))
}

// run checks the bucket every hour while the brokers promise before, and returns what they report at the end.
func (b *watchedBucket) run(hours int, before time.Time) *overview.Erasure {
	e := member.Entry{Format: 1, ID: 1, State: member.Serves, Erasure: &member.Erasure{Before: before}}
	beat := func() {
		e.Bucket = b.watch.current()
		text, _ := json.Marshal(e)
		if err := b.Put(b.t.Context(), "b/1", text); err != nil {
			b.t.Fatal(err)
		}
	}
	for range hours {
		<-time.After(time.Hour)
		beat()
		b.watch.checkIfDue(b.t.Context())
	}
	beat()
	out := ErasureOf([]member.Entry{e}, nil)
	LimitErasure(out, b.watch.current())
	return out
}

func TestErasureAllowsForBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &watchedBucket{Store: objects.NewMem(), t: t}
		want := func(step string, e *overview.Erasure, before time.Time) {
			t.Helper()
			known := e.Before != nil
			if known == before.IsZero() || (known && !e.Before.Equal(before)) || known == (len(e.Problems) > 0) {
				t.Errorf("%s: got %+v, want %v", step, e, before)
			}
		}
		var unknown time.Time
		first := time.Now().Add(-100 * time.Hour)
		second := first.Add(time.Hour)
		third := second.Add(time.Hour)
		b.restart()
		want("before a check", b.run(0, first), unknown)
		want("a plain bucket", b.run(1, first), first)

		b.settings = objects.Settings{SoftDelete: 24 * time.Hour}
		want("within the first period", b.run(24, first), unknown)
		want("after it", b.run(1, first), first)
		// These records were removed long ago, but their objects are deleted only now.
		want("a late round", b.run(23, second), first)
		b.restart()
		want("after a restart", b.run(5, second), second)

		b.settings = objects.Settings{Unchecked: []objects.Unread{{About: objects.AboutAll, Text: "no response"}}}
		want("a failed check", b.run(1, second), unknown)
		if f := objects.FindingOf(b.watch.current().Findings, objects.SettingSoftDelete); f.State != objects.Harmful {
			t.Errorf("a failed check has left %+v", f)
		}
		b.settings = objects.Settings{SoftDelete: 24 * time.Hour}
		want("the next check", b.run(100, second), second)
		if n := len(b.watch.current().Marks); n > member.MarksPerPeriod+2 {
			t.Errorf("the heartbeat has %d marks", n)
		}

		b.settings = objects.Settings{}
		want("soft delete was just turned off", b.run(23, third), second)
		want("its objects are gone", b.run(2, third), third)
		b.settings = objects.Settings{Versioning: true}
		want("versioning without a rule", b.run(50, third), unknown)
		b.settings.VersionsKept = 48 * time.Hour
		want("a new rule", b.run(48, third), unknown)
		want("the rule has worked", b.run(1, third), third)
	})
}

func TestFailedCheckOfBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &watchedBucket{Store: objects.NewMem(), t: t, settings: objects.Settings{SoftDelete: time.Hour}}
		b.restart()
		before := time.Now()
		limit := b.run(3, before).LimitMillis
		b.failures = 1
		if e := b.run(1, before); e.Before == nil {
			t.Errorf("after one failed request: got %+v, want a time", e)
		}
		b.failures = 2
		if e := b.run(1, before); e.Before != nil || e.LimitMillis != limit {
			t.Errorf("after a lasting failure: got %+v, want no time, and the limit %d", e, limit)
		}
	})
}
