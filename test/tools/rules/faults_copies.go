package main

// These faults show only when a copy is made, resumed or claimed after another event.
func init() {
	faults = append(faults, fault{
		name:    "history: copies: a copy without common records is not resumed",
		patches: patchOf("standby: a copy without common records is not resumed"),
		having:  []string{"standby", "restores", "groups", "record deletions"},
		taking:  []string{"restore everything"},
		rules:   []int{1},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: copies: a move remembers a lower retention",
		patches: patchOf("tombstones: a move remembers a lower retention"),
		having:  []string{"migration", "tombstone retention"},
		taking:  []string{"move", "keep tombstones for another time"},
		rules:   []int{2},
		only:    true,
		steps:   8,
	}, fault{
		name:    "history: copies: waiting offsets limit the claimed time",
		patches: patchOf("standby: waiting offsets limit the claimed time"),
		having:  []string{"standby", "groups"},
		taking:  []string{"a quiet time"},
		rules:   []int{5},
		only:    true,
		steps:   6,
	}, fault{
		name:    "history: copies: the skip of schema ids is copied",
		patches: patchOf("rewind 1: the skip is stored before the first new schema"),
		having:  []string{"schemas", "restores", "migration"},
		taking:  []string{"restore everything", "move"},
		rules:   []int{8},
		only:    true,
		steps:   12,
	})
}
