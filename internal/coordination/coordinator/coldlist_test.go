package coordinator

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// TestListOfManyGroups checks that each group is listed once, whether or not it has metadata records. The listing spans
// several pages of the cold store, and must need far fewer reads than there are groups.
func TestListOfManyGroups(t *testing.T) {
	inWorld(t, worldOptions{}, func(t *testing.T, w *world) {
		const groups = 2 * scanChunk
		want := map[string]string{}
		for i := range groups {
			id := fmt.Sprintf("g%0*d", 1+i%5, i)
			if i%10 < 3 {
				member, _ := mustJoin(t, w, id)
				if code := w.leave(id, member); code != 0 {
					t.Fatalf("leaving %s: code %d", id, code)
				}
			}
			mustCommit(t, w, simple(id, "t0", 0, 1))
			want[id] = "Empty classic"
		}
		wantNothingLive(t, w)
		before := reads(t, w.m.Groups.Cold.Reads)
		got := w.listed(t)
		if n := reads(t, w.m.Groups.Cold.Reads) - before; n > groups/4 {
			t.Errorf("%v reads for %d groups", n, groups)
		}
		if len(got) != len(want) {
			t.Errorf("%d groups are listed, want %d", len(got), len(want))
		}
		for id, state := range want {
			if got[id] != state {
				t.Errorf("%s is %q, want %q", id, got[id], state)
			}
		}
	})
}

func reads(t *testing.T, c prometheus.Counter) float64 {
	t.Helper()
	var m dto.Metric
	if err := c.Write(&m); err != nil {
		t.Fatal(err)
	}
	return m.GetCounter().GetValue()
}
