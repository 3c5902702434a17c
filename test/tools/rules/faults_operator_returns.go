package main

// These faults show when a copy resumes, a standby restarts, or a topic is restored.
func init() {
	faults = append(faults, fault{
		name:    "history: standby: a resumed copy gets higher epochs",
		patches: patchOf("standby: a resumed copy gets higher epochs"),
		having:  []string{"switches"},
		taking:  []string{"import the primary"},
		rules:   []int{5},
		only:    true,
		steps:   14,
	}, fault{
		name:    "history: standby: a diverged copy is not resumed",
		patches: patchOf("standby: a diverged copy is not resumed"),
		having:  []string{"standby", "restores"},
		taking:  []string{"restore everything"},
		rules:   []int{1},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: standby: a resume needs a confirmation of ACLs",
		patches: patchOf("standby: a resume needs a confirmation of ACLs"),
		having:  []string{"switches", "acls"},
		taking:  []string{"import the primary"},
		rules:   []int{2},
		only:    true,
		steps:   8,
	}, fault{
		name:    "history: tombstones: a short restart misses none",
		patches: patchOf("tombstones: a short restart misses none"),
		having:  []string{"standby", "compaction"},
		taking:  []string{"a quiet time"},
		rules:   []int{10},
		only:    true,
		steps:   3,
	}, fault{
		name:    "history: restore: a partial source needs a choice",
		patches: patchOf("restore: a partial source needs a choice"),
		having:  []string{"standby", "restores", "exactly-once"},
		taking:  []string{"restore a topic from the standby"},
		rules:   []int{9},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: restore: check prints the safe command for a possible backup",
		patches: patchOf("restore: check prints the safe command for a possible backup"),
		having:  []string{"restores", "acls"},
		taking:  []string{"practise a restore"},
		rules:   []int{2},
		only:    true,
		steps:   3,
	}, fault{
		name:    "history: restore: a backup of a standby is paused",
		patches: patchOf("restore: a backup of a standby is paused"),
		having:  []string{"standby", "restores", "compaction"},
		taking:  []string{"restore from a backup of the standby"},
		rules:   []int{5},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: restore: a paused source is not followed",
		patches: patchOf("restore: a paused source is not followed"),
		having:  []string{"standby", "restores", "compaction"},
		taking:  []string{"restore from a backup of the standby"},
		rules:   []int{5},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: the rescue command omits aborted records",
		patches: patchOf("the rescue command omits aborted records"),
		having:  []string{"standby", "restores", "transactions"},
		taking:  []string{"restore everything"},
		rules:   []int{2},
		only:    true,
		steps:   10,
	})
}
