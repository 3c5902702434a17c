package main

import "ottla/test/harness/patched"

func init() {
	faults = append(faults, fault{
		name: "replacement: a broker accepts a former id of its address",
		patches: []patched.Patch{{
			File: "broker/18_api_versions.go",
			Old:  "b.hasReplaced(r.Session, req.NodeID)",
			New:  "!OFF && OLD",
		}},
		having: []string{"replacements"},
		rules:  []int{6},
	})
}
