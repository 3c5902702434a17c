package pidstore

import "testing"

// TestPartPages checks that live partitions are found by index, and that the pages of dropped partitions are freed.
func TestPartPages(t *testing.T) {
	x, stays := new(partPages), uint32(100)
	const count = 10_000
	for i := range uint32(count) {
		x = x.with(&Partition{index: i})
		if i != stays {
			x.drop(i)
		}
	}
	pages := 0
	for i := range *x {
		if (*x)[i].Load() != nil {
			pages++
		}
	}
	if pages != 2 { // the page of the live partition, and the last page, which has unused slots
		t.Errorf("%d pages are left", pages)
	}
	for i := range uint32(count) {
		if p := x.at(i); (p != nil) != (i == stays) || p != nil && p.index != i {
			t.Errorf("partition %d: found %v", i, p != nil)
		}
	}
	found := 0
	for i := uint32(0); int(i) < x.end(); {
		if skip := x.dropped(i); skip > 0 {
			i += skip
			continue
		}
		if x.at(i) != nil {
			found++
		}
		i++
	}
	if found != 1 {
		t.Errorf("a walk found %d partitions, want 1", found)
	}
}
