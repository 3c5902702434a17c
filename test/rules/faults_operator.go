package main

func init() {
	// add lets the histories catch the patch of a rule.
	add := func(rule string, broken []int, having ...string) {
		faults = append(faults, fault{name: "history: " + rule, patches: patchOf(rule), having: having, rules: broken})
	}
	add("standby: an empty primary removes no access", []int{1, 5}, "switches", "acls")
	add("standby: a new topic does not vouch for the primary", []int{1, 5}, "switches", "acls")
	add("standby: an empty primary verifies nothing", []int{1, 5}, "switches")
	add("standby: lost topics keep limiting the time", []int{1, 5}, "switches")
	add("standby: status names the topics that were never copied", []int{9}, "switches")
	add("standby: the defaults of the primary are compared", []int{9}, "standby")
	add("standby: a healthy transaction is no omission", []int{10}, "standby")
	add("standby: a deleted topic keeps its own time", []int{6, 10}, "standby")
	add("standby: a resumed copy gets higher epochs", []int{5}, "switches")
	add("restore: a partial source needs a choice", []int{9}, "standby", "restores")
	add("restore: check prints the safe command for a possible backup", []int{2}, "restores", "acls")
	add("restore: a backup of a standby is paused", []int{5}, "standby", "restores")
	add("restore: a paused source is not followed", []int{5}, "standby", "restores")
	add("the rescue command omits aborted records", []int{2}, "standby", "restores", "transactions")
}
