package suspect

import (
	"fmt"
	"strings"
	"testing"

	"ottla/internal/investigate/evidence"
)

func TestApplications(t *testing.T) {
	const healthy = "log broker1.log"
	orders := evidence.Attribution{From: healthy, ClientID: "order-service", Address: "10.0.0.8", Topic: "orders", Inits: 1, Produces: 50_000}
	for _, c := range []struct {
		name string
		seen []evidence.Attribution
		want string // the What, Name and Confidence of each suspect
		why  string // substring of the first suspect's Why
	}{
		{"one client id at three brokers and many addresses", []evidence.Attribution{
			orders, {From: healthy, ClientID: "invoice-mailer", Address: "10.0.0.7", Inits: 900, Produces: 900, Software: "librdkafka 2.16.0"},
			{From: "log broker2.log", ClientID: "invoice-mailer", Address: "10.0.0.9", Inits: 80, Produces: 85}, {From: "log broker3.log", ClientID: "invoice-mailer", Address: "10.0.0.10", Inits: 20, Produces: 15},
		}, "client id invoice-mailer LIKELY", "requested 1,000 producer ids and produced 1,000 times (100 % of all new producers seen), from 10.0.0.7, 10.0.0.9 and 1 more, with librdkafka 2.16.0; found in log broker1.log, log broker2.log and 1 more"},
		{"the default name of a library", []evidence.Attribution{
			orders, {From: healthy, ClientID: "producer-*", ClientIDs: 3100, Principal: "User:ANONYMOUS", Address: "10.0.0.7", Topic: "audit", Inits: 3100, Produces: 3100},
		}, "address 10.0.0.7 CONFIRMED", "Its client id producer-* is the default of the Java client, so a quota on that id would also affect other applications"},
		{"the default name, and a login", []evidence.Attribution{{From: healthy, ClientID: "rdkafka", Principal: "User:mailer", Address: "10.0.0.7", Inits: 10, Produces: 10}}, "principal User:mailer LIKELY", "rdkafka"},
		{"instances of one application that started once", []evidence.Attribution{{From: healthy, ClientID: "pod-*", ClientIDs: 12, Inits: 12, Produces: 9000}}, "", ""},
		{"metrics with a client id for each producer", []evidence.Attribution{{From: "metrics of x", ClientID: "job-*", ClientIDs: 800}, {From: "metrics of x", ClientID: "order-service"}}, "client id job-* LIKELY", "used 800 client ids"},
		{"a few requests of a heap dump", []evidence.Attribution{{From: "heap dump x", ClientID: "a", Early: 2, Produces: 2}}, "client id a POSSIBLE", "right after connecting"},
		{"a full broker that does not respond", []evidence.Attribution{
			{From: "heap dump x", ClientID: "invoice-mailer", Early: 38}, {From: "heap dump x", ClientID: "order-service", Early: 1}, {From: "heap dump x", ClientID: "1", Early: 3},
		}, "client id invoice-mailer POSSIBLE", "sent 38 requests right after connecting (90 % of all such requests;"},
		{"a consumer that keeps reconnecting", []evidence.Attribution{{From: "heap dump x", ClientID: "probe", Early: 38}, {From: "heap dump x", ClientID: "order-service", Produces: 900}}, "", ""},
		{"connections that are never closed", []evidence.Attribution{{From: "heap dump x", Address: "10.0.0.7", Connections: 400}, {From: "heap dump x", Address: "10.0.0.8", Connections: 9}}, "address 10.0.0.7 POSSIBLE", "held 400 connections"},
		{"two that leak, seen in requests alone", []evidence.Attribution{
			{From: healthy, ClientID: "mail-gateway", Inits: 1600, Produces: 1600}, {From: healthy, ClientID: "billing", Inits: 1400, Produces: 1400},
		}, "client id mail-gateway LIKELY; client id billing LIKELY", "53 % of all new producers"},
		{"a client of another topic", []evidence.Attribution{{ClientID: "x", Topic: "orders", Inits: 100}}, "", ""},
		{"no name", []evidence.Attribution{{Inits: 100}}, "", ""},
	} {
		got := Applications(c.seen, "audit")
		var out []string
		for _, s := range got {
			out = append(out, fmt.Sprint(s.What, " ", s.Name, " ", s.Confidence))
		}
		if strings.Join(out, "; ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, out, c.want)
		} else if len(got) > 0 && !strings.Contains(got[0].Why, c.why) {
			t.Errorf("%s: %s\nhas no %q", c.name, got[0].Why, c.why)
		}
	}
}

// Applications must stay fast with the maximum number of clients, because it runs once for each suspect topic. A
// quadratic algorithm would take minutes here.
func TestApplicationsOfManyClients(t *testing.T) {
	var seen []evidence.Attribution
	for i := range evidence.AttributionsMax {
		id := strings.Repeat(string(rune('k'+i%10)), 1+i/10)
		seen = append(seen, evidence.Attribution{ClientID: id + "-1", Inits: 5}, evidence.Attribution{ClientID: id + "-2", Inits: 5})
	}
	for range 20 {
		if n := len(Applications(seen, "audit")); n != evidence.AttributionsMax {
			t.Fatalf("%d applications, want %d", n, evidence.AttributionsMax)
		}
	}
}
