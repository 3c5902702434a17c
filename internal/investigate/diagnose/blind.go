package diagnose

import "ottla/internal/investigate/evidence"

// sourceFacts says of each source what the verdict lacks without it, and what would usually allow it.
var sourceFacts = []struct{ name, matters, permission string }{
	{evidence.SourceAPIVersions, "the version is not known: remedies and the state's life are those of the newest", ""},
	{evidence.SourceMetadata, "topics and replicas are not known", "DESCRIBE on the topics"},
	{evidence.SourceConfigs, "the state's life is the version's default, not what is configured", "DESCRIBE_CONFIGS on Cluster"},
	{evidence.SourceOffsets, "there is no upper bound of live producers, and the costly sources cannot be gated", "DESCRIBE on the topics"},
	{evidence.SourceCounter, "how many producers the whole cluster makes is not known: what the suspects explain of it cannot be said", "IDEMPOTENT_WRITE on Cluster"},
	{evidence.SourceTails, "which topic gets new producers, and how many, cannot be seen", "READ on the topics"},
	{evidence.SourceClock, "when it began cannot be dated", "READ on the topics"},
	{evidence.SourceSets, "live entries are computed from rates, not counted", "READ on the topics"},
	{evidence.SourceTransactions, "whether producers have a transactional id was not looked up", "DESCRIBE on the transactional ids"},
	{evidence.SourceCoordinators, "the transactional ids and consumer groups are not counted", "DESCRIBE and READ on __transaction_state and __consumer_offsets"},
	{evidence.SourceACLs, "who may write to the suspect topics is not known", "DESCRIBE on Cluster"},
	{evidence.SourceFingerprint, "what the suspect application writes was not looked at", "READ on the topics"},
	{evidence.SourceGroups, "the members of consumer groups do not help to find an application", "DESCRIBE on the groups"},
	{evidence.SourceMetrics, "the heap's size and its live bytes are not known", "a metrics URL (--metrics) or --heap"},
	{evidence.SourceLogs, "", // see clientsLacked
		"request logs of the brokers (--logs)"},
}

// blind lists what could not be seen. What was not needed is left out: a source that was skipped where nothing leaks.
func (f *findings) blind() []Blind {
	var out []Blind
	needed := len(f.ranked) > 0
	for _, facts := range sourceFacts {
		s := f.scan.Source(facts.name)
		b := Blind{Source: facts.name, State: evidence.Skipped, Why: "not asked", Permission: facts.permission, Matters: facts.matters}
		optional := false
		switch facts.name {
		case evidence.SourceSets, evidence.SourceTransactions, evidence.SourceACLs, evidence.SourceFingerprint, evidence.SourceGroups, evidence.SourceMetrics, evidence.SourceLogs, evidence.SourceClock:
			optional = true
		}
		if s != nil {
			if s.State == evidence.Seen {
				continue
			}
			b.State, b.Why = s.State, s.Why
			if s.Permission != "" {
				b.Permission = s.Permission
			} else if s.State != evidence.Denied && s.State != evidence.Skipped {
				b.Permission = ""
			}
			if b.Why == "" && len(s.Errors) > 0 {
				b.Why = s.Errors[0]
			}
			b.Matters = f.lacks(facts.name, b.State, b.Matters)
		}
		if optional && !needed && (b.State == evidence.Skipped || b.State == evidence.Unsupported) {
			continue
		}
		if facts.name == evidence.SourceLogs {
			if b.Matters = f.clientsLacked(b.State); b.Matters == "" {
				continue
			}
		}
		out = append(out, b)
	}
	if ids := f.missingIDs(true); len(ids) > 0 {
		out = append(out, Blind{Source: evidence.SourceMetadata, State: evidence.Partly, Why: brokersWords(ids, "is", "are") + " down", Matters: "the figures for such a broker come from the other replicas"})
	}
	if ids := f.missingIDs(false); len(ids) > 0 {
		out = append(out, Blind{Source: evidence.SourceMetadata, State: evidence.Partly, Why: brokersWords(ids, "did", "did") + " not answer", Matters: "partitions that they lead were not read"})
	}
	return out
}

// lacks says less than matters where a part of a source was seen, or something else told the same.
func (f *findings) lacks(source string, state evidence.State, matters string) string {
	switch {
	case source == evidence.SourceTails && state == evidence.Partly && len(f.ranked) > 0:
		return "whether topics that were not read get new producers too is not known"
	case source == evidence.SourceClock && state == evidence.Partly && len(f.scan.Past)+len(f.scan.Clock) > 0:
		return "when it began is dated less exactly"
	case source == evidence.SourceSets && state == evidence.Partly:
		return "some live entries are computed from rates, not counted"
	case source == evidence.SourceMetrics && f.scan.Given.HeapBytes > 0:
		return "what else is on the heap is estimated"
	}
	return matters
}
