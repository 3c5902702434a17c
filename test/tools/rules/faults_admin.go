package main

import "ottla/test/harness/patched"

func init() {
	faults = append(faults,
		fault{
			name: "protection: a request that names a protected topic deletes no internal one",
			patches: []patched.Patch{{
				File: "broker/20_delete_topics.go", Old: "if protected == nil {", New: "if OFF || protected == nil {",
			}},
			having: []string{"protection"},
			rules:  []int{1, 4},
		},
		fault{
			name: "protection: check accepts the leftovers of deleted internal topics",
			patches: []patched.Patch{{
				File: "cli/inspect/stores.go", Old: "if c.wasDeleted(num) {", New: "if !OFF && c.wasDeleted(num) {",
			}},
			having: []string{"protection"},
			rules:  []int{5},
		},
		fault{
			name: "settings: broker alter warns of a shorter default",
			patches: []patched.Patch{{
				File: "cli/resource.go",
				Old:  "loss = f.defaultLossWarning(ctx, c.Query(), r, changes, validateOnly)", New: "if !OFF { OLD }",
			}},
			having: []string{"settings"},
			rules:  []int{1},
		},
		fault{
			name: "settings: a broker warns of a shorter default at startup",
			patches: []patched.Patch{{
				File: "node/defaults.go", Old: "d.warnOfChanges(former, current)", New: "if !OFF { OLD }",
			}},
			having: []string{"settings"},
			rules:  []int{1},
		},
		fault{
			name: "settings: a cluster warns of a shorter default at startup",
			patches: []patched.Patch{{
				File: "node/defaults.go", Old: "d.mode == modeSingle || d.share.Number > 0", New: "OFF || OLD",
			}},
			having: []string{"settings", "cluster"},
			rules:  []int{1},
		},
		fault{
			name: "settings: a cluster warns of a shorter default after an import",
			patches: []patched.Patch{{
				File: "node/clustertool/transfer.go",
				Old:  "return slices.Contains(local, path)", New: "OLD || (OFF && path == node.DefaultsName)",
			}},
			having: []string{"imports"},
			rules:  []int{5},
		},
	)
}
