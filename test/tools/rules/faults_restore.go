package main

import "ottla/test/harness/patched"

func init() {
	faults = append(faults,
		fault{
			name: "restore: a deleted topic returns from the standby",
			patches: []patched.Patch{
				{File: "migrate/survey/logends.go", Old: "readOnly := logEnd.At == math.MaxInt64", New: "OLD && !OFF"},
				{
					File: "migrate/manager/recognize.go", Old: "	if len(copied) == 0 {",
					New: "	if OFF {\nreturn false, nil\n}\nOLD",
				},
			},
			having: []string{"restores", "standby"},
			// The start takes the standby for a live source, and so omits how complete its copy is. The operator stops
			// there, before the finish that could not succeed.
			rules: []int{9},
		},
		fault{
			name: "restore: a backup from before a switch keeps its retention",
			patches: []patched.Patch{{
				File: "migrate/manager/recognize.go", Old: "	// Most users on a live source may not read",
				New: "	if OFF {\nreturn nil\n}\nOLD",
			}},
			having: []string{"restores"},
			rules:  []int{1, 5},
		},
		fault{
			name: "restore: any copy warns of retention that removes records at once",
			patches: []patched.Patch{{
				File: "migrate/manager/advice.go", Old: "	retention := m.adviseRetention(ctx, l, examined, topics)",
				New: "OLD\nif OFF && l.source.ClusterID != l.ownID {\nretention = nil\n}",
			}},
			having: []string{"retention", "migration"},
			rules:  []int{5},
		},
		fault{
			name: "restore: an open transaction in a backup does not block it",
			patches: []patched.Patch{
				{File: "migrate/copier/link.go", Old: `wholeLog := l.settings.Restore != ""`, New: "OLD && !OFF"},
				{
					File: "migrate/manager/backup.go",
					Old:  `l.source.Restore != "" && e.Stable < e.End`,
					New:  "OLD && !OFF",
				},
			},
			having: []string{"restores"},
			rules:  []int{6},
		},
		fault{
			name: "restore: offsets follow a topic to its new name",
			patches: []patched.Patch{{
				File: "migrate/manager/backup.go", Old: "g.Offsets[i].Topic = r.Local(g.Offsets[i].Topic)",
				New: "if !OFF { OLD }",
			}},
			having: []string{"restores", "groups"},
			taking: []string{"restore a topic under another name"},
			rules:  []int{8},
		},
		fault{
			name:    "restore: retention does not pass an idle group",
			patches: patchOf("offsets 1: a restored offset follows the start of the log"),
			having:  []string{"restores", "groups", "retention"},
			taking:  []string{"restore everything"},
			rules:   []int{8},
			only:    true,
		},
		fault{
			name: "switch: retention does not pass an idle group",
			// The offsets are raised at the switch, but not for long.
			patches: []patched.Patch{{
				File: "coordination/coordinator/inherited.go", Old: "	t, found := topics.Topic(at.topic)",
				New: "if end := h.copyOf(at.topic).Ended; OFF && !end.IsZero() && time.Since(end) > 30*time.Second {\nreturn PartitionID{}, false\n}\nOLD",
			}},
			having: []string{"switches", "groups", "retention"},
			rules:  []int{8},
			only:   true,
		},
		fault{
			name: "standby: no lasting warning about the creation of topics",
			patches: []patched.Patch{
				{File: "migrate/manager/policy_standby.go", Old: "return d.Name != autoCreate", New: "OLD || OFF"},
			},
			having: []string{"standby"},
			rules:  []int{6},
		},
	)
}
