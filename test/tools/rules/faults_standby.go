package main

import "ottla/test/harness/patched"

func init() {
	const manager = "migrate/manager/"
	add := func(name string, having []string, rules []int, patches ...patched.Patch) {
		faults = append(faults, fault{
			name:    "standby: " + name,
			patches: patches,
			having:  append(having, "standby"),
			rules:   rules,
		})
	}
	patch := func(file, old, replacement string) patched.Patch {
		return patched.Patch{File: file, Old: old, New: replacement}
	}

	add("a topic whose name an old copy has is an omission", nil, []int{5, 6},
		patch(manager+"round.go", `r.omit(migrate.OfTopics, name, "%s", nameInUse(c))`, "if !OFF { OLD }"))
	add("a finish of single topics advises no switch", nil, []int{5},
		patch(manager+"end.go", "o.job.result.SourceInUse = len(switched) == 0", "if OFF { switched = cs }\nOLD"))
	add("offsets arrive while a transaction is open", []string{"exactly-once"}, []int{5, 6},
		patch(manager+"compare_groups.go", "copyRulesOf(s).readsLastCommitted", "(OLD && !OFF)"))
	add("offsets wait for the records before them", nil, []int{5},
		patch(manager+"holdback.go", "case slices.Max(g.ends) == 0:", "case OFF, slices.Max(g.ends) == 0:"))
	add("a missed tombstone is an omission", []string{"compaction"}, []int{2, 5},
		patch("migrate/copier/tombstones.go", "if s.record.MissedTombstones {",
			"if OFF { return nil }\nOLD"))
	add("the ACLs of an application without topics are copied", []string{"acls"}, []int{1, 5},
		patch(manager+"access.go", "in.Expects = m.standbys.expects(clusterID)", "if !OFF { OLD }"))
	add("all settings of groups are copied", []string{"settings"}, []int{1, 5},
		patch(manager+"groupsettings.go", "var p settingsPlan", "if OFF { return nil, nil }\nOLD"))
	add("an unreadable primary verifies nothing", nil, []int{5},
		patch(manager+"follow.go", "m.standbys.storeList(key, true)", `OLD
			if OFF {
				r.verified = map[migrate.Kind]time.Time{}
				for _, kind := range migrate.Kinds { r.verified[kind] = r.began }
				m.standbys.publish(ctx, r, all.running())
			}`))
	add("offsets do not wait for records that a restore has lost", []string{"restores", "exactly-once"}, []int{6},
		patch(manager+"holdback.go", "h.oldest.isAheadOf(s):", "!OFF && OLD"))
	add("nothing is followed from a restored primary", []string{"restores"}, []int{1, 2, 5, 6},
		patch(manager+"lineage.go", "if l.resuming {", "if OFF || l.resuming {"),
		patch(manager+"lineage.go", "func (r reports) showsRestore(c topicCopy) bool {",
			"OLD\nif OFF { return false }"))
}
