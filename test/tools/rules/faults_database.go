package main

import (
	"slices"

	"ottla/test/harness/patched"
)

// continueInDoubt lets a volume continue after a failover without a synchronous standby.
var continueInDoubt = patched.Patch{
	File: "cluster/volume/tailfailover.go",
	Old:  "d == SeriousDoubt && h.Modulus > 1",
	New:  "OLD && !OFF",
}

// ignoreDifferences lets a volume continue although its comparison with the others meets the condition.
func ignoreDifferences(condition string) patched.Patch {
	return patched.Patch{
		File: "node/failover.go",
		Old:  "for _, d := range compared.Differences {",
		New:  "OLD\nif OFF && " + condition + " {\ncontinue\n}",
	}
}

// forkCatalogs lets a failover leave catalogs that differ, as version 0.6 did. That alone breaks no rule, because the
// commands find and repair such a store.
var forkCatalogs = []patched.Patch{continueInDoubt, ignoreDifferences(`d.Text[:11] == "the catalog"`)}

func init() {
	failovers := []string{"failovers"}
	faults = append(faults, []fault{
		{
			name: "database: a volume that has lost a marker does not continue", having: failovers, rules: []int{2},
			patches: []patched.Patch{continueInDoubt, ignoreDifferences("true")},
		},
		{
			name: "database: check finds catalogs that differ", having: failovers, rules: []int{5},
			patches: append(slices.Clip(forkCatalogs),
				patched.Patch{
					File: "cli/clustercmd/inspect.go",
					Old:  "err == nil && report.Volumes > 1",
					New:  "OLD && !OFF",
				}),
		},
		{
			name: "database: accept-loss repairs catalogs that differ", having: failovers, rules: []int{6},
			patches: append(slices.Clip(forkCatalogs), patched.Patch{
				File: "node/clustertool/acceptloss.go",
				Old:  "needed || len(m.plan.Differences) > 0",
				// Version 0.6 repaired only after a proven loss, and not for a doubtful tail either.
				New: "(!OFF && (OLD)) || len(m.plan.Lost) > 0 || m.plan.Level < versions.LogSwitch.Level()",
			}),
		},
		{
			name: "database: an export says that its volumes differ", having: failovers, rules: []int{5},
			patches: append(slices.Clip(forkCatalogs), patched.Patch{
				File: "cli/inspect/differences.go",
				Old:  "found, err := clustertool.CompareExport(ctx, fsys, dir)",
				New:  "if OFF {\nreturn nil\n}\nOLD",
			}),
		},
		{
			name: "database: the wrong standby leaves a trace", having: failovers, rules: []int{1},
			patches: []patched.Patch{{
				File: "cluster/volume/tailfailover.go", Old: "case s.Synchronous:",
				New: "case s.Synchronous && OFF:\nreturn NoDoubt\nOLD",
			}},
		},
		{
			name: "database: a transaction whose abort may be lost cannot commit", having: failovers, rules: []int{2},
			patches: []patched.Patch{
				{
					File: "coordination/transactor/requests.go",
					Old:  "commit && c.mayIncludeAborted(l.state)",
					New:  "OLD && !OFF",
				},
			},
		},
		{
			name:   "database: a topic that is created again has lost no marker",
			having: []string{"database", "transactions", "topic deletions"}, rules: []int{5},
			patches: []patched.Patch{
				{File: "coordination/transactor/compare.go", Old: "forgotten || err != nil", New: "!OFF && OLD"},
			},
		},
		{
			// Mostly the producer's next batch is out of order, which breaks rule 6 before an audit finds the loss.
			name:   "database: a commit that is too large for a row waits for its bundle",
			having: []string{"database", "uploads"}, taking: []string{"upload"}, rules: []int{1, 6},
			patches: []patched.Patch{
				{File: "cluster/volume/tail.go", Old: "return v.awaitBundles(t)", New: "if OFF {\nreturn nil\n}\nOLD"},
			},
		},
	}...)
}
