package console

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// One user's backlog of page requests delays only that user, and all slots are released afterwards.
func TestSlotsOfWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, release, served := newSlots("pages", true, 3, 2), make(chan struct{}), make(chan string, 10)
		hold := func(user string) {
			go s.run(t.Context(), user, func() error { served <- user; <-release; return nil }) //nolint:errcheck // served shows the result
			synctest.Wait()
		}
		for _, user := range []string{"a", "a", "a", "a", "b"} {
			hold(user)
		}
		if got := <-served + <-served + <-served; got != "aab" || len(served) > 0 {
			t.Errorf("served %q and %d more", got, len(served))
		}
		for user, want := range map[string]string{"a": "2 concurrent pages for one user", "c": "3 concurrent pages for all users"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := s.run(ctx, user, func() error { return nil }); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", user, err)
			}
			cancel()
		}
		close(release)
		synctest.Wait()
		if len(served) != 2 || len(s.all) > 0 || len(s.mu.users) > 0 {
			t.Errorf("%d waiting requests were served, %d slots are taken, %d users are kept", len(served), len(s.all), len(s.mu.users))
		}
	})
}
