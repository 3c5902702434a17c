package main

func init() {
	faults = append(faults,
		fault{
			name:    "resume: a lost schema id is not issued again",
			patches: patchOf("rewind 1: schema ids skip ahead"),
			having:  []string{"schemas", "restores"},
			taking:  []string{"restore everything"},
			rules:   []int{8},
			only:    true,
		},
		fault{
			name:    "resume: a standby without schemas skips the primary's ids",
			patches: patchOf("rewind 1: a switch without the registry's topic skips ids"),
			having:  []string{"schemas", "switches"},
			rules:   []int{8},
			only:    true,
			steps:   10,
		},
		fault{
			name:    "resume: two restores issue no schema id twice",
			patches: patchOf("rewind 1: schema ids do not overtake the clock"),
			having:  []string{"schemas", "restores"},
			taking:  []string{"restore everything"},
			rules:   []int{8},
			only:    true,
		},
		fault{
			name:    "resume: an old backup keeps the offsets of idle groups",
			patches: patchOf("rewind 2: the retention of offsets starts again"),
			having:  []string{"restores", "days", "groups"},
			taking:  []string{"restore everything"},
			rules:   []int{1, 8},
			only:    true,
			steps:   6,
		},
		fault{
			name:    "resume: a forced switch raises an outdated offset",
			patches: patchOf("offsets 2: a copied offset follows the start of the log"),
			having:  []string{"switches", "groups"},
			rules:   []int{8},
			only:    true,
		},
		fault{
			name:    "resume: a standby keeps the offsets of a group that has returned",
			patches: patchOf("offsets 3: an offset that the source has again is not deleted"),
			having:  []string{"standby", "exactly-once", "groups", "protection"},
			taking:  []string{"delete the offsets' topic"},
			rules:   []int{5, 8},
			only:    true,
		},
	)
}
