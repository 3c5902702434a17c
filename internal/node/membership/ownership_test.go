package membership

import (
	"testing"

	"ottla/internal/storage/layout"
)

func TestOnlyALaterRunElsewhereReplacesAnOwner(t *testing.T) {
	for _, c := range []struct {
		name                  string
		number                uint32
		owner, run, formerRun int32
		want                  bool
	}{
		{"a later run elsewhere", 1, 2, 6, 4, true},
		{"an older layout", 1, 2, 4, 3, false},
		{"the same run", 1, 2, 5, 4, false},
		{"an older layout, after a loss of commits", 1, 2, 6, 6, false},
		{"no owner", 1, layout.None, 6, 4, false},
		{"a split by this broker", 1, 1, 6, 4, false},
		{"the entry of the parent", 0, 2, 6, 4, false},
	} {
		x := &ownership{cluster: &Cluster{ID: 1}, number: 1, formerRun: c.formerRun}
		l := &layout.Layout{Slots: []layout.Volume{{}, {Share: layout.Share{Number: c.number}, Owner: c.owner, Run: c.run}}}
		if x.isReplacedIn(l) {
			t.Errorf("%s: replaced before the volume is open", c.name)
		}
		x.lastRun.Store(new(int32(5)))
		if got := x.isReplacedIn(l); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}
