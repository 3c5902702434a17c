package layout

import (
	"slices"
	"testing"
)

func TestAnnounce(t *testing.T) {
	unknown, whole := Volume{Whole, None, None}, Volume{Whole, 10, 0}
	even, odd := Volume{Share{0, 2}, 10, 1}, Volume{Share{1, 2}, 11, 1}
	moved, third := Volume{Share{1, 2}, 12, 2}, Volume{Share{3, 6}, 13, 3}
	for name, c := range map[string]struct{ announced, want []Volume }{
		"first owner":        {[]Volume{whole}, []Volume{whole}},
		"only a child":       {[]Volume{odd}, []Volume{unknown, odd}},
		"child not yet open": {[]Volume{whole, even}, []Volume{even, whole}},
		"repeated":           {[]Volume{even, odd, moved, odd}, []Volume{even, moved}},
		"second split":       {[]Volume{whole, even, odd, moved, third}, []Volume{even, moved, even, third, even, moved}},
	} {
		t.Run(name, func(t *testing.T) { announceInEveryOrder(t, nil, c.announced, c.want) })
	}
}

func announceInEveryOrder(t *testing.T, slots, remaining, want []Volume) {
	t.Helper()
	if len(remaining) == 0 && !slices.Equal(slots, want) {
		t.Fatalf("the slots are %v, want %v", slots, want)
	}
	for i, v := range remaining {
		announceInEveryOrder(t, Announce(slices.Clone(slots), v), slices.Concat(remaining[:i], remaining[i+1:]), want)
	}
}
