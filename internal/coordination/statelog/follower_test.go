package statelog

import (
	"slices"
	"testing"
	"testing/synctest"
)

// TestFollower checks that items are handled in order, in batches of limited size, and only when they are ready.
func TestFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := make([]chan struct{}, 8)
		for i := range ready {
			ready[i] = make(chan struct{})
		}
		var handled [][]int
		f := newFollower(3, func(i int) <-chan struct{} { return ready[i] }, func(items []int) { handled = append(handled, slices.Clone(items)) })
		for i := range ready {
			f.Push(i)
		}
		go f.Run()                               // started after the pushes, so that it sees all items together
		for _, i := range []int{1, 2, 3, 4, 6} { // these items must wait for item 0
			close(ready[i])
		}
		synctest.Wait()
		if len(handled) > 0 {
			t.Errorf("%v were handled before the first was ready", handled)
		}
		close(ready[0])
		synctest.Wait()
		if want := [][]int{{0, 1, 2}, {3, 4}}; !slices.EqualFunc(handled, want, slices.Equal) {
			t.Errorf("handled %v, want %v", handled, want)
		}
		close(ready[5])
		close(ready[7])
		f.Close()
		if got := slices.Concat(handled...); !slices.Equal(got, []int{0, 1, 2, 3, 4, 5, 6, 7}) {
			t.Errorf("in the end %v", handled)
		}
	})
}
