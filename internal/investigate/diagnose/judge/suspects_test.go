package judge

import (
	"strings"
	"testing"

	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
)

// namedByRecords returns a scan in which a different application leaks into each topic, with evidence that identifies
// it.
func namedByRecords() *evidence.Scan {
	sender := func(topic, name string, kind evidence.SenderKind, n int64) evidence.Fingerprint {
		return evidence.Fingerprint{Topic: topic, Newborn: 50, Senders: []evidence.Sender{{Header: "ce_source", Kind: kind, Name: name, Producers: n}}}
	}
	return &evidence.Scan{
		Fingerprints: []evidence.Fingerprint{
			sender("mails", "/shop/invoice-mailer", evidence.SenderApplication, 50), sender("audit", "audit-writer", evidence.SenderApplication, 50),
			sender("few", "just-started", evidence.SenderApplication, 2), sender("upstream", "web-shop", evidence.SenderUpstream, 50), sender("class", "com.example.Invoice", evidence.SenderClass, 50),
		},
		ACLs: &evidence.ACLsSeen{ACLs: []evidence.ACL{
			{Principal: "User:audit-writer", Operation: "WRITE", Permission: "ALLOW", Resource: "topic:audit"}, {Principal: "User:other", Operation: "WRITE", Permission: "ALLOW", Resource: "topic:audit"},
		}},
		Groups: &evidence.GroupsSeen{Members: []evidence.GroupMember{
			{Group: "mail", ClientID: "invoice-mailer-*", Address: "10.0.0.7"}, {Group: "bill", ClientID: "bill-7-StreamThread-1-consumer", Address: "10.0.0.9"},
			{Group: "bill-eu", ClientID: "bill-eu-7-StreamThread-1-consumer", Address: "10.0.0.8"},
		}},
		Attributions: []evidence.Attribution{
			{From: "log a", ClientID: "producer-*", ClientIDs: 900, Address: "10.0.0.7", Inits: 900, Produces: 900, Matched: 9, Topics: []evidence.TopicUse{{Topic: "mails", Produces: 900, Matched: 9}, {Topic: "audit", Produces: 3}}},
		},
	}
}

func TestSuspectsFromRecordHeaders(t *testing.T) {
	f := Judge(forecast.Foresee(past.Observe(namedByRecords())))
	for topic, want := range map[string][]string{
		"mails":                   {"address 10.0.0.7 CONFIRMED, consumers of the group mail run at the same address", "application /shop/invoice-mailer LIKELY, consumers of the group mail run at 10.0.0.7"},
		"audit":                   {"application audit-writer CONFIRMED, the principal User:audit-writer may write here"},
		"few":                     {"application just-started POSSIBLE, 2 of 50 new producers"},
		"upstream":                {"application web-shop POSSIBLE, passed on"},
		"class":                   {"class com.example.Invoice POSSIBLE, package"},
		"bill-store-changelog":    {"consumer group bill LIKELY, Kafka Streams"},
		"bill-eu-store-changelog": {"consumer group bill-eu LIKELY, Kafka Streams"},
		"other":                   nil,
	} {
		who := f.who(f.FactsFor(topic))
		for i, w := range who {
			if i < len(want) {
				name, why, _ := strings.Cut(want[i], ", ")
				if got := strings.Join([]string{w.What, w.Name, string(w.Confidence)}, " "); got != name || !strings.Contains(w.Why, why) {
					t.Errorf("%s: %s: %s\nwant %s", topic, got, w.Why, want[i])
				}
			}
			for other, name := range map[string]string{"mails": "invoice-mailer", "audit": "audit-writer"} {
				if other != topic && strings.Contains(w.Name+w.Why, name) {
					t.Errorf("%s: %s of %s is named: %+v", topic, name, other, w)
				}
			}
		}
		if len(who) < len(want) {
			t.Errorf("%s: %+v", topic, who)
		}
	}
}

// If the application is unknown, the report points to a trace header that can identify it.
func TestATraceHeaderLeadsToTheApplication(t *testing.T) {
	for key, want := range map[string]bool{"Traceparent": true, "other": false} {
		f := Judge(forecast.Foresee(past.Observe(&evidence.Scan{Fingerprints: []evidence.Fingerprint{{Topic: "audit", HeaderKeys: map[string]int64{key: 1}}}})))
		who := f.byFingerprint(f.FactsFor("audit"))
		if len(who) != 1 || strings.Contains(who[0].Why, "the trace id in "+key) != want || suspect.ApplicationName(nil, who) != "" {
			t.Errorf("%s: %+v", key, who)
		}
	}
}

// The report's note on missing request logs mentions only the client details that no other evidence supplied.
func TestNoteOnMissingLogs(t *testing.T) {
	f := Judge(forecast.Foresee(past.Observe(namedByRecords())))
	for _, c := range []struct {
		topics []string
		state  evidence.State
		want   string
	}{
		{[]string{"mails"}, evidence.Skipped, ""}, {[]string{"mails"}, evidence.Partly, "only in the unread part of the logs"},
		{[]string{"audit"}, evidence.Skipped, "applications are known, but not the client ids"}, {[]string{"mails", "other"}, evidence.Skipped, "of some producers"},
		{[]string{"other"}, evidence.Skipped, "client ids and addresses of the producers are unknown"}, {nil, evidence.Skipped, "unknown"},
	} {
		f.Ranked = nil
		for _, name := range c.topics {
			f.Ranked = append(f.Ranked, f.FactsFor(name))
		}
		if got := f.clientsLacked(c.state); c.want == "" && got != "" || !strings.Contains(got, c.want) {
			t.Errorf("%v %s: %q, want %q", c.topics, c.state, got, c.want)
		}
	}
}
