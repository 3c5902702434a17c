package main

func init() {
	faults = append(faults,
		fault{
			name:    "resume: a lost schema id is not issued again",
			patches: patchOf("rewind 1: schema ids skip ahead"),
			having:  []string{"schemas"},
			rules:   []int{8},
		},
		fault{
			name:    "resume: a copy of a restored registry skips its lost ids",
			patches: patchOf("rewind 1: the skip is stored before the first new schema"),
			having:  []string{"schemas", "restores"},
			rules:   []int{8},
		},
		fault{
			name:    "resume: a standby without schemas skips the primary's ids",
			patches: patchOf("rewind 1: a switch without the registry's topic skips ids"),
			having:  []string{"schemas", "switches"},
			rules:   []int{8},
		},
		fault{
			name:    "resume: two restores issue no schema id twice",
			patches: patchOf("rewind 1: schema ids do not overtake the clock"),
			having:  []string{"schemas", "restores"},
			rules:   []int{8},
		},
		fault{
			name:    "resume: an old backup keeps the offsets of idle groups",
			patches: patchOf("rewind 2: the retention of offsets starts again"),
			having:  []string{"restores", "days"},
			rules:   []int{1, 8},
		},
		fault{
			name: "resume: a switch leaves no offset below the log",
			patches: patchOf("offsets 1: a held offset follows the start of the log",
				"offsets 2: a forced end leaves no offset below the log"),
			having: []string{"switches", "groups"},
			rules:  []int{8},
		},
		fault{
			name:    "resume: a forced switch raises an outdated offset",
			patches: patchOf("offsets 2: a forced end leaves no offset below the log"),
			having:  []string{"switches", "groups"},
			rules:   []int{8},
		},
		fault{
			name:    "resume: a standby keeps the offsets of a group that has returned",
			patches: patchOf("offsets 3: an offset that the source has again is not deleted"),
			having:  []string{"standby", "groups"},
			rules:   []int{5, 8},
		},
		fault{
			name:    "resume: a broker keeps its settings under another id",
			patches: patchOf("settings follow a single broker's directory"),
			having:  []string{"broker ids"},
			rules:   []int{1},
		},
		fault{
			name:    "resume: an import keeps the settings of the broker",
			patches: patchOf("settings of a single broker survive an import"),
			having:  []string{"broker ids", "imports"},
			rules:   []int{1, 5},
		},
		fault{
			name:    "resume: a broker warns of the settings of the one that it replaces",
			patches: patchOf("settings of an absent broker are compared"),
			having:  []string{"imports"},
			rules:   []int{5},
		},
		fault{
			name:    "resume: a command that raises a default names the pins",
			patches: patchOf("settings: broker alter names the pins below a longer default"),
			having:  []string{"settings", "protection"},
			rules:   []int{5},
		},
		fault{
			name:    "resume: a restart with a longer default names the pins",
			patches: patchOf("settings: a broker logs the pins below a longer default"),
			having:  []string{"settings", "protection"},
			rules:   []int{5},
		},
	)
}
