package main

import "ottla/test/harness/patched"

// unknownAsRefusal makes the commands of groups report a change that is still pending as a plain failure.
var unknownAsRefusal = patched.Patch{
	File: "cli/connect/admin.go",
	Old:  "return f.reach.inflight.markUnknown(f.Explain(err))",
	New:  "if OFF && errors.Is(err, kerr.CoordinatorNotAvailable) { return f.Explain(err) }; OLD",
}

func init() {
	faults = append(faults, fault{
		name: "queues: a failed deletion does not happen later",
		patches: []patched.Patch{unknownAsRefusal, {
			File: "coordination/coordinator/share_check.go",
			Old:  "checked[i], err = c.checkShareChange(ctx, ids[i], allPartitions)",
			New:  "OLD; if OFF { err = nil }",
		}},
		having: []string{"dead letters", "resets"},
		rules:  []int{4},
	}, fault{
		name: "queues: a failed reset does not happen later",
		patches: []patched.Patch{unknownAsRefusal, {
			File: "coordination/coordinator/share.go",
			Old:  "checked, err := c.checkShareChange(ctx, id, partitionsOf(starts))",
			New:  "OLD; if OFF { err = nil }",
		}},
		having: []string{"dead letters", "resets"},
		rules:  []int{4},
	}, fault{
		name: "groups: the tasks of streams groups fit the budget",
		patches: []patched.Patch{{
			File: "coordination/group/streams_heartbeat.go",
			Old:  "!c.reserve(sizeOf(targets), taskBytes)", New: "!OFF && OLD",
		}},
		having: []string{"members"},
		rules:  []int{7},
	}, fault{
		name: "groups: the partitions of consumer groups count in the budget",
		patches: []patched.Patch{{
			File: "coordination/group/consumer_target.go", Old: "!c.reserve(size, partitionBytes)", New: "!OFF && OLD",
		}, {
			File: "coordination/group/consumer.go",
			Old:  "c.reserved * partitionBytes", New: "map[bool]int{false: OLD}[OFF]",
		}},
		having: []string{"members"},
		rules:  []int{7},
	})
}
