package login

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
)

// TestFairSemaphore checks that networks are served round-robin, and that a cancelled waiter uses no slot.
func TestFairSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sem := newFairSemaphore(1)
		if err := sem.acquire(t.Context(), netip.Addr{}); err != nil {
			t.Fatal(err)
		}
		var got []string
		wait := func(ctx context.Context, name, from string) {
			go func() {
				if err := sem.acquire(ctx, netip.MustParseAddr(from)); err != nil {
					got = append(got, fmt.Sprint(name, " ", errors.Is(err, context.Canceled)))
					return
				}
				got = append(got, name)
				sem.release()
			}()
			synctest.Wait()
		}
		for i := range 3 {
			wait(t.Context(), fmt.Sprint("attacker ", i), "192.0.2.1")
		}
		ctx, cancel := context.WithCancel(t.Context())
		wait(ctx, "gone", "192.0.2.9")
		wait(t.Context(), "app", "::ffff:192.0.2.2")
		wait(t.Context(), "app 2", "192.0.2.2")
		wait(t.Context(), "subnet", "2001:db8::1")
		wait(t.Context(), "subnet 2", "2001:db8::2")
		cancel()
		synctest.Wait()
		sem.release()
		synctest.Wait()
		if want := []string{"gone true", "attacker 0", "app", "subnet", "attacker 1", "app 2", "subnet 2", "attacker 2"}; !slices.Equal(got, want) {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		if sem.free != 1 || len(sem.waiting)+len(sem.next) != 0 {
			t.Errorf("left: %+v", sem.waiting)
		}
	})
}

// TestCancelledWaiterReleasesSlot checks that a slot is not lost if it is granted to a waiter that was just cancelled.
func TestCancelledWaiterReleasesSlot(t *testing.T) {
	sem := newFairSemaphore(0)
	mine := make(chan struct{})
	close(mine)
	sem.leave(netip.Prefix{}, mine)
	if sem.free != 1 {
		t.Error("the slot was lost")
	}
}
