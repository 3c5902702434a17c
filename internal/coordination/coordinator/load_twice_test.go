package coordinator

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/coordination/group"
)

// TestLoadedOnce checks that a partition of __consumer_offsets is loaded only once, even if it is requested repeatedly
// while loading. A second load would recreate its groups, and lose the members that joined between the two loads.
func TestLoadedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := mustOpen(t, disk.NewMem(), worldOptions{partitions: 1})
		for w.heartbeat("g", "m", 1) == kerr.CoordinatorLoadInProgress.Code {
			w.c.host.EnterAll(t.Context())
		}
		mustJoin(t, w, "g")
		r := ask[*kmsg.JoinGroupResponse](w, "g", joinRequest("g", ""))
		// The second member's join starts a rebalance, which waits for the first member.
		f := w.c.Group(joinRequest("g", r.MemberID), "g", group.Client{})
		w.c.host.EnterAll(t.Context())
		answer, err := f.Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		joined := answer.(*kmsg.JoinGroupResponse)
		if code := w.heartbeat("g", joined.MemberID, joined.Generation); joined.ErrorCode != 0 || code != 0 && code != kerr.RebalanceInProgress.Code {
			t.Errorf("the join got %d, and the first heartbeat after it %d", joined.ErrorCode, code)
		}
		if err := w.close(); err != nil {
			t.Error(err)
		}
	})
}
