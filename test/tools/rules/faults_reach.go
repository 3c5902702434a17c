package main

import "ottla/test/harness/patched"

func init() {
	faults = append(faults, fault{
		name:    "moves: an erased key does not return",
		patches: patchOf("tombstones: a move notices a missed one"),
		having:  []string{"migration", "compaction"},
		taking:  []string{"move"},
		rules:   []int{2},
		only:    true,
	}, fault{
		name: "queues: an abort hides no later job of its producer",
		patches: []patched.Patch{{
			File: "coordination/sharestate/read.go",
			Old:  "h.BaseOffset < a.Last",
			New:  "(OFF || OLD)",
		}},
		having: []string{"queues", "transactions"},
		rules:  []int{1},
		only:   true,
	})
}
