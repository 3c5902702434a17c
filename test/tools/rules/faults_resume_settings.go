package main

func init() {
	faults = append(faults,
		fault{
			name:    "resume: a broker keeps its settings under another id",
			patches: patchOf("settings follow a single broker's directory"),
			having:  []string{"broker ids"},
			rules:   []int{1},
			only:    true,
		},
		fault{
			name:    "resume: an import keeps the settings of the broker",
			patches: patchOf("settings of a single broker survive an import"),
			having:  []string{"broker ids", "imports"},
			rules:   []int{1, 5},
			only:    true,
		},
		fault{
			name:    "resume: a broker warns of the settings of the one that it replaces",
			patches: patchOf("settings of an absent broker are compared"),
			having:  []string{"imports"},
			rules:   []int{5},
			only:    true,
		},
		fault{
			name:    "resume: a command that raises a default names the pins",
			patches: patchOf("settings: broker alter names the pins below a longer default"),
			having:  []string{"settings", "protection"},
			rules:   []int{5},
			only:    true,
		},
		fault{
			name:    "resume: a restart with a longer default names the pins",
			patches: patchOf("settings: a broker logs the pins below a longer default"),
			having:  []string{"settings", "protection"},
			rules:   []int{5},
			only:    true,
		},
	)
}
