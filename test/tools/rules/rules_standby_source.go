package main

func init() {
	const manager = "migrate/manager"
	rules = append(rules, rule{
		name:    "standby: an empty primary removes no access",
		file:    manager + "/verdict.go",
		old:     "len(s.lost) > 0",
		patched: "OLD && !OFF",
		pkg:     manager,
		test:    "TestEmptySourceRemovesNoAccess",
		damage:  "has removed the rule",
	}, rule{
		name:    "standby: a new topic does not vouch for the primary",
		file:    manager + "/verdict.go",
		old:     "s.last.Before(since)",
		patched: "OLD && !OFF",
		pkg:     manager,
		test:    "TestEmptySourceRemovesNoAccess",
		damage:  "has removed the rule",
	}, rule{
		name:    "standby: deleting the copies removes no access",
		file:    manager + "/verdict.go",
		old:     "!isDue || len(r.with(migrate.Blocking)) > 0",
		patched: "OLD && !OFF",
		pkg:     manager,
		test:    "TestDeletingTheCopiesRemovesNoAccess",
		damage:  "has removed the rule",
	}, rule{
		name:    "standby: status names the topics that were never copied",
		file:    manager + "/status.go",
		old:     "allLeft.warn(j)",
		patched: "if !OFF { OLD }",
		pkg:     manager,
		test:    "TestStatusOfFormerPrimaryNamesUncopiedTopics",
		damage:  "has no copy.* is missing",
	}, rule{
		name:    "standby: the defaults of the primary are compared",
		file:    manager + "/policy_standby.go",
		old:     "adviseDefaults(ctx, l)",
		patched: "filter(OLD, func(migrate.Difference) bool { return !OFF })",
		pkg:     manager,
		test:    "TestStandbyWarnsOfShorterDefault",
		damage:  "sooner.* is missing",
	})
}
