package judge

import (
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// sourceFacts says of each source what the verdict lacks without it, and what would usually allow it.
var sourceFacts = []struct{ name, matters, permission string }{
	{evidence.SourceAPIVersions, "the Kafka version is unknown, so the remedies and the producer expiration assume the newest", ""},
	{evidence.SourceMetadata, "the topics and replicas are unknown", "DESCRIBE on the topics"},
	{evidence.SourceConfigs, "the producer expiration is assumed to be the default", "DESCRIBE_CONFIGS on Cluster"},
	{evidence.SourceOffsets, "the number of producers has no known upper bound, so expensive requests are skipped", "DESCRIBE on the topics"},
	{evidence.SourceCounter, "the cluster's rate of new producers is unknown, and so is the share of them that write to the suspect topics", "IDEMPOTENT_WRITE on Cluster"},
	{evidence.SourceTails, "the rate of new producers in each topic is unknown", "READ on the topics"},
	{evidence.SourceHistory, "a leak that pauses can be missed, and forecasts assume a constant rate", "READ on the topics"},
	{evidence.SourceSets, "producer entries are estimated from rates, not counted", "READ on the topics"},
	{evidence.SourceTransactions, "the producers' transactional ids are unknown", "DESCRIBE on the transactional ids"},
	{evidence.SourceCoordinators, "the transactional ids and consumer groups are not counted", "DESCRIBE and READ on __transaction_state and __consumer_offsets"},
	{evidence.SourceACLs, "the principals that may write to the suspect topics are unknown", "DESCRIBE on Cluster"},
	{evidence.SourceFingerprint, "record headers and schemas cannot be used to identify the application", "READ on the topics"},
	{evidence.SourceGroups, "consumer group members cannot be used to locate the application", "DESCRIBE on the groups"},
	{evidence.SourceMetrics, "the size and usage of the heap are unknown", "a metrics URL (--metrics) or --heap"},
	{evidence.SourceLogs, "", // see clientsLacked
		"request logs of the brokers (--logs)"},
}

// sourcesForLeaks are needed only if a topic leaks.
var sourcesForLeaks = []string{
	evidence.SourceSets, evidence.SourceTransactions, evidence.SourceACLs, evidence.SourceFingerprint,
	evidence.SourceGroups, evidence.SourceMetrics, evidence.SourceLogs,
}

// Blind is what could not be seen, and what would allow it.
type Blind struct {
	Source     string         `json:"source"`
	State      evidence.State `json:"state"`
	Why        string         `json:"why"`
	Permission string         `json:"permission,omitempty"`
	Matters    string         `json:"matters"` // what the verdict lacks without it
}

// Blind lists what could not be seen. What was not needed is left out: a source that was skipped where nothing leaks.
func (f *Findings) Blind() []Blind {
	var out []Blind
	for _, facts := range sourceFacts {
		s := f.Scan.Source(facts.name)
		b := Blind{Source: facts.name, State: evidence.Skipped, Why: "not requested", Permission: facts.permission, Matters: facts.matters}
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
		if slices.Contains(sourcesForLeaks, facts.name) && len(f.Ranked) == 0 && (b.State == evidence.Skipped || b.State == evidence.Unsupported) {
			continue
		}
		if facts.name == evidence.SourceLogs {
			if b.Matters = f.clientsLacked(b.State); b.Matters == "" {
				continue
			}
		}
		out = append(out, b)
	}
	if ids := f.MissingIDs(true); len(ids) > 0 {
		out = append(out, Blind{Source: evidence.SourceMetadata, State: evidence.Partly, Why: phrase.Brokers(ids, "is", "are") + " down", Matters: "the figures for a broker that is down come from the other replicas"})
	}
	if ids := f.MissingIDs(false); len(ids) > 0 {
		out = append(out, Blind{Source: evidence.SourceMetadata, State: evidence.Partly, Why: phrase.Brokers(ids, "did", "did") + " not respond", Matters: "partitions whose leader did not respond were not read"})
	}
	return out
}

// lacks says less than matters where a part of a source was seen, or something else told the same.
func (f *Findings) lacks(source string, state evidence.State, matters string) string {
	switch {
	case source == evidence.SourceTails && state == evidence.Partly && len(f.Ranked) > 0:
		return "the topics that were not read may leak too"
	case source == evidence.SourceHistory && len(f.Histories) > 0:
		return "the curves are less precise, and a leak that pauses can be missed in records that were not read"
	case source == evidence.SourceSets && state == evidence.Partly:
		return "some producer entries are estimated from rates, not counted"
	case source == evidence.SourceConfigs && (f.Life.Given || f.Life.Measured):
		return "defaults are assumed for the settings that were neither given nor measured"
	case source == evidence.SourceMetrics && f.Scan.Given.HeapBytes > 0:
		return "the rest of the heap is estimated"
	}
	return matters
}

// clientsLacked returns the report's note on which client details are unknown because request logs are missing or
// incomplete. It returns "" if other evidence supplied them.
func (f *Findings) clientsLacked(logs evidence.State) string {
	named := 0
	clientsKnown := 0
	for _, t := range f.Ranked {
		who := f.who(t)
		sure := func(w suspect.Suspect) bool { return w.Identifies() && w.Confidence != evidence.Possible }
		if slices.ContainsFunc(who, sure) {
			named++
		}
		sureClient := func(w suspect.Suspect) bool {
			return sure(w) && (w.What == suspect.ClientID || w.What == "address" || w.What == suspect.AddressSet)
		}
		if slices.ContainsFunc(who, sureClient) {
			clientsKnown++
		}
	}
	switch all := len(f.Ranked); {
	case all == 0 || named == 0:
		return "the client ids and addresses of the producers are unknown"
	case clientsKnown == all && logs == evidence.Skipped:
		return ""
	case clientsKnown == all:
		return "clients that appear only in the unread part of the logs are unknown"
	case named == all:
		return "the applications are known, but not the client ids and addresses of their producers"
	}
	return "the client ids and addresses of some producers are unknown"
}
