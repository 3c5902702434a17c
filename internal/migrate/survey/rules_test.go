package survey

import (
	"fmt"
	"testing"
)

func TestChangelogsMoveWithTheirGroup(t *testing.T) {
	all := []string{"in", "app-sums-changelog", "app-out", "app.x-sums-changelog", "apple-sums-changelog", "ap-x-changelog"}
	got := Together(WithChangelogs([]Group{{Name: "app", Topics: []string{"in"}}}, all), []string{"in"})
	if want := "[{[app] [app-sums-changelog in] [app-sums-changelog]}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestTogether(t *testing.T) {
	got := Together([]Group{
		{Name: "g", Topics: []string{"a", "x"}}, {Name: "h", Topics: []string{"b", "x"}}, {Name: "alone", Topics: []string{"c"}},
		{Name: "i", Topics: []string{"d", "e"}}, {Name: "other", Topics: []string{"y", "z"}},
	}, []string{"e", "d", "c", "b", "a"})
	if want := "[{[g h] [a b x] [x]} {[i] [d e] []}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
