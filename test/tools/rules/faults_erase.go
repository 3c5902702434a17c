package main

import "ottla/test/harness/patched"

func init() {
	faults = append(faults,
		fault{
			name: "erasure: former rows are deleted again in a new database",
			patches: []patched.Patch{{
				File: "cluster/volume/tailpurge.go",
				Old:  "v.options.Database == nil || v.Level() < versions.LogSwitch.Level()", New: "OFF || OLD",
			}},
			having: []string{"erasure", "database moves"},
			rules:  []int{3},
		},
		fault{
			name: "retention: a future date that stops it is logged",
			patches: []patched.Patch{{
				File: "node/background.go",
				Old:  "future.add(p.Dir(), s)", New: "if !OFF { OLD }",
			}},
			having: []string{"future dates"},
			rules:  []int{5},
		},
	)
}
