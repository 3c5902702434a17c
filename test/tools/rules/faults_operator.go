package main

func init() {
	faults = append(faults, fault{
		name:    "history: standby: an empty primary removes no access",
		patches: patchOf("standby: an empty primary removes no access"),
		having:  []string{"switches", "acls"},
		rules:   []int{1, 5},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: standby: a new topic does not vouch for the primary",
		patches: patchOf("standby: a new topic does not vouch for the primary"),
		having:  []string{"switches", "acls"},
		taking:  []string{"the primary dies"},
		rules:   []int{1, 5},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: standby: an empty primary verifies nothing",
		patches: patchOf("standby: an empty primary verifies nothing"),
		having:  []string{"switches"},
		rules:   []int{1, 5},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: standby: lost topics keep limiting the time",
		patches: patchOf("standby: lost topics keep limiting the time"),
		having:  []string{"switches"},
		rules:   []int{1, 5},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: standby: status names the topics that were never copied",
		patches: patchOf("standby: status names the topics that were never copied"),
		having:  []string{"switches"},
		taking:  []string{"the region fails slowly"},
		rules:   []int{9},
		only:    true,
		steps:   4,
	}, fault{
		name:    "history: standby: the defaults of the primary are compared",
		patches: patchOf("standby: the defaults of the primary are compared"),
		having:  []string{"standby"},
		rules:   []int{9},
		only:    true,
		steps:   2,
	}, fault{
		name:    "history: standby: a healthy transaction is no omission",
		patches: patchOf("standby: a healthy transaction is no omission"),
		having:  []string{"standby", "groups"},
		taking:  []string{"a quiet time"},
		rules:   []int{10},
		only:    true,
		steps:   6,
	}, fault{
		name:    "history: standby: a deleted topic keeps its own time",
		patches: patchOf("standby: a deleted topic keeps its own time"),
		having:  []string{"standby", "compaction"},
		taking:  []string{"a quiet time"},
		rules:   []int{6, 10},
		only:    true,
		steps:   4,
	})
}
