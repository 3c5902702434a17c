package clustertool

import (
	"context"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/overview"
)

// slowBucket is an Azure container whose creates take some time, and that may have one flaw.
type slowBucket struct {
	objects.Store
	upload   time.Duration
	settings objects.Settings
	flaw     string
	creates  atomic.Int32
	cancel   func()
}

func (*slowBucket) Provider() string                            { return "azure" }
func (b *slowBucket) Settings(context.Context) objects.Settings { return b.settings }

func (b *slowBucket) Create(ctx context.Context, name string, data []byte) error {
	if b.creates.Add(1) == 70 && b.flaw == "interrupt" {
		b.cancel()
	}
	if !timing.Sleep(ctx, b.upload) {
		return ctx.Err()
	}
	if b.flaw == "condition" {
		return b.Put(ctx, name, data)
	}
	return b.Store.Create(ctx, name, data)
}

func (b *slowBucket) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if b.flaw == "offset" {
		off = 0
	}
	return b.Store.Get(ctx, name, off, n)
}

func (b *slowBucket) List(ctx context.Context, prefix, after string, limit int) ([]objects.Object, error) {
	if b.flaw == "start" {
		after = ""
	}
	return b.Store.List(ctx, prefix, after, limit)
}

func (b *slowBucket) Delete(ctx context.Context, names []string) error {
	if b.flaw == "delete" {
		return objects.ErrRefused
	}
	return b.Store.Delete(ctx, names)
}

// runProbe probes b, and checks the time that it takes and the objects that remain.
func runProbe(t *testing.T, b *slowBucket) (r ProbeResult) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		b.Store, b.cancel = objects.NewMem(), cancel
		if err := b.Put(ctx, "log/1", []byte("a cluster's")); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		r = probe(ctx, membership.Observed(b, metrics.NewStore(), slog.New(slog.DiscardHandler)))
		if took := time.Since(began); took >= time.Minute {
			t.Errorf("the probe took %s", took)
		}
		list, err := b.Store.List(t.Context(), "", "", 1000)
		if err != nil || len(list) != 1+len(r.Left) || list[len(list)-1].Size != int64(len("a cluster's")) {
			t.Errorf("the store has %v, %v; reported as left: %q", list, err, r.Left)
		}
	})
	return r
}

func TestProbeEstimates(t *testing.T) {
	for upload, commits := range map[time.Duration]float64{50 * time.Millisecond: 10, 250 * time.Millisecond: 4} {
		r := runProbe(t, &slowBucket{upload: upload})
		if r.Verdict != Fit || r.Clients.WaitsPerSecond != commits || r.Clients.PartitionBytesPerSecond != 81920*commits ||
			math.Abs(r.Cost.Requests-0.54*commits) > 1e-6 || r.Cost.Prices.Service != "Azure Blob Storage" {
			t.Errorf("uploads of %s: %+v, %+v, %+v", upload, r, r.Clients, r.Cost)
		}
	}
}

func TestProbeOfFlawedStores(t *testing.T) {
	for flaw, want := range map[string]string{
		"condition": Unfit, "offset": Unfit, "start": Unfit, "expiry": Unfit, "archive": Unfit,
		"delete": Unknown, "interrupt": Unknown, "stall": Unknown,
	} {
		b := &slowBucket{upload: time.Millisecond, flaw: flaw}
		switch flaw {
		case "expiry":
			b.settings.Expiry = "after a day"
		case "archive":
			b.settings.Archive = "after a month"
		case "stall":
			b.upload = time.Hour
		}
		r := runProbe(t, b)
		if r.Verdict != want || r.Problem == "" || r.Clients != nil || (len(r.Left) > 0) != (flaw == "delete") {
			t.Errorf("%s: %+v", flaw, r)
		}
	}
}

func TestUnknownRetentionIsNotExact(t *testing.T) {
	e := &overview.Erasure{}
	b := inspectBucket(t.Context(), &slowBucket{settings: objects.Settings{SoftDelete: time.Hour, SoftDeleteAtLeast: true}})
	membership.LimitErasure(e, b.addBrokers(nil))
	if want := "keeps deleted objects for at least"; !strings.Contains(strings.Join(e.Problems, ""), want) {
		t.Errorf("got %q, want %q", e.Problems, want)
	}
}

// TestBucketLimitsErasure checks that the report promises no more than the bucket allows.
func TestBucketLimitsErasure(t *testing.T) {
	for _, c := range []struct {
		settings objects.Settings
		ending   string
	}{
		{objects.Settings{}, "is gone"},
		{objects.Settings{Unchecked: []objects.Unread{{About: objects.AboutLifecycle, Text: "lifecycle rules: denied"}}}, "is gone"},
		{objects.Settings{Unchecked: []objects.Unread{{About: objects.AboutVersioning, Text: "versioning: denied"}}}, "not known yet"},
		{objects.Settings{Unchecked: []objects.Unread{{About: objects.AboutAll, Text: "no response"}}}, "not known yet"},
		{objects.Settings{Versioning: true}, "not known yet"},
		{objects.Settings{SoftDelete: time.Hour}, "not known yet"},
	} {
		e := &overview.Erasure{Before: new(time.Now())}
		membership.LimitErasure(e, inspectBucket(t.Context(), &slowBucket{settings: c.settings}).addBrokers(nil))
		if !strings.HasSuffix(e.Summary(), c.ending) || (e.Before == nil) != (len(e.Problems) == 1) {
			t.Errorf("%+v: %s; %q", c.settings, e.Summary(), e.Problems)
		}
	}
}

func TestStatusUsesFindingsOfBrokers(t *testing.T) {
	denied := objects.Settings{Unchecked: []objects.Unread{{About: objects.AboutAll, Text: "denied"}}}
	for _, c := range []struct {
		own, brokers objects.Settings
		lives        bool
		expiry       string
		erasureKnown bool
	}{
		{denied, objects.Settings{}, true, objects.Fine, true},
		{denied, objects.Settings{}, false, objects.Unchecked, false},
		{denied, objects.Settings{Announced: "a rule"}, true, objects.Harmful, true},
		{denied, objects.Settings{Expiry: "a rule"}, false, objects.Harmful, false},
		{objects.Settings{}, objects.Settings{Expiry: "a removed rule"}, false, objects.Fine, true},
		{objects.Settings{Versioning: true}, objects.Settings{}, true, objects.Fine, false},
	} {
		entry := member.Entry{
			State:   member.Serves,
			Erasure: &member.Erasure{Before: time.Now()},
			Bucket:  new(member.Bucket{}.After(c.brokers, time.Now())),
		}
		s := ClusterStatus{
			Brokers: []BrokerStatus{{Entry: entry, Lives: c.lives}},
			Bucket:  inspectBucket(t.Context(), &slowBucket{settings: c.own}),
		}
		s.describeErasure([]member.Entry{entry})
		expiry := objects.FindingOf(s.Bucket.Findings, objects.SettingExpiry).State
		if expiry != c.expiry || (s.Erasure.Before != nil) != c.erasureKnown || entry.Erasure.Before.IsZero() == c.erasureKnown {
			t.Errorf("%+v: got %s and %+v", c, expiry, s.Erasure)
		}
	}
}
