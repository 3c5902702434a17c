package main

import "ottla/test/patched"

func init() {
	faults = append(faults, fault{
		name:    "moves: an erased key does not return",
		patches: patchOf("tombstones: a move notices a missed one"),
		having:  []string{"migration"},
		rules:   []int{2},
	}, fault{
		name: "queues: an abort hides no later job of its producer",
		patches: []patched.Patch{{
			File: "coordination/sharestate/read.go",
			Old:  "h.BaseOffset < a.Last",
			New:  "(OFF || OLD)",
		}},
		having: []string{"queues"},
		rules:  []int{1},
	})
}
