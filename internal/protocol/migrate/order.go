package migrate

import (
	"cmp"
	"slices"
)

// ByUrgency returns the topics in the order for a list that may be cut short: first those that need attention, then
// those that lag, and ended copies last.
func ByUrgency(topics []Topic) []Topic {
	return slices.SortedFunc(slices.Values(topics), func(a, b Topic) int {
		return cmp.Or(cmp.Compare(b.urgency(), a.urgency()), cmp.Compare(a.Name, b.Name))
	})
}

func (t *Topic) urgency() int {
	switch {
	case t.State == Stopped, t.State == Blocked:
		return 4
	case t.Problem != "", t.WrittenToSource != nil && *t.WrittenToSource > 0:
		return 3
	case t.State.Ended():
		return 0
	case t.Lag == nil || *t.Lag > 0:
		return 2
	}
	return 1
}
