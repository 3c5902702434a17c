package volume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestScaledBudget(t *testing.T) {
	for _, c := range []struct {
		budget                         *Budget
		volumes, waiting, tail, nearby int64
	}{
		{NewScaledBudget(1), 1, 128 << 20, 64 << 20, 48 << 20},
		{NewScaledBudget(0), 8, 64 << 20, 64 << 20, 48 << 20},
		{NewScaledBudget(0.125), 1, 32 << 20, 32 << 20, 6 << 20},
		{NewScaledBudget(0.125), 8, 4 << 20, 8 << 20, 4 << 20},
	} {
		c.budget.count.Store(c.volumes)
		v := &Volume{options: Options{Budget: c.budget}}
		if v.waitingLimit() != c.waiting || v.tailLimit() != c.tail || v.nearbyLimit() != c.nearby {
			t.Errorf("%+v: got %d, %d and %d", c, v.waitingLimit(), v.tailLimit(), v.nearbyLimit())
		}
	}
}

func TestUploadsShareTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewScaledBudget(0.125)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var releases []func()
		for range packsMax {
			// Half a pack takes a whole buffer.
			if release, err := b.reserveUpload(ctx, packBytes/2); err == nil {
				releases = append(releases, release)
			}
		}
		if len(releases) != 2 {
			t.Fatalf("%d packs are in memory, want 2", len(releases))
		}
		releases[0]()
		if _, err := b.reserveUpload(t.Context(), packBytes); err != nil {
			t.Fatal(err)
		}
	})
}
