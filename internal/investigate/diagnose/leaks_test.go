package diagnose

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/evidence"
)

// twoLeaks returns a cluster in which the topic "mails" has leaked for two hours, and "receipts" for one hour.
var twoLeaks = sync.OnceValue(func() *history {
	h := newHistory(5, 1)
	h.topic("orders", 3)
	h.topic("mails", 4)
	h.topic("receipts", 3)
	h.topic("audit", 1)
	events := h.singletons("orders", 20, h.now.Add(-5*time.Hour), time.Second, 10*time.Hour)
	events = append(events, h.singletons("audit", 1, h.now.Add(-30*time.Minute), time.Second, 10*time.Hour)...)
	events = append(events, h.leak("mails", 8, h.now.Add(-2*time.Hour), 1, 4)...)
	h.run(append(events, h.leak("receipts", 10, h.now.Add(-time.Hour), 1, 1)...))
	return h
})

// Each leak has its own application, start time and share of the heap, and the largest is listed first.
func TestTwoLeaks(t *testing.T) {
	h := twoLeaks()
	s := h.scan()
	s.Given.HeapBytes = 512 << 20
	s.Attributions = []evidence.Attribution{
		{From: "log a", ClientID: "mail-gateway", Topic: "mails", Inits: 900, Produces: 900, Seconds: 60},
		{From: "log a", ClientID: "billing", Topic: "receipts", Inits: 600, Produces: 600, Seconds: 60},
	}
	v := Diagnose(s)
	if len(v.Suspects) != 2 || v.Suspects[0].Name != "mails" || v.Suspects[1].Name != "receipts" {
		t.Fatalf("%s: %+v", v.Sentence, v.Suspects)
	}
	freed := 0.0
	for i, want := range []struct {
		who   string
		since time.Time
	}{{"mail-gateway", h.now.Add(-2 * time.Hour)}, {"billing", h.now.Add(-time.Hour)}} {
		leak := &v.Suspects[i]
		if len(leak.Who) == 0 || leak.Who[0].Name != want.who || leak.Who[0].Confidence != evidence.Confirmed || leak.Application != want.who {
			t.Errorf("%s: %+v", leak.Name, leak.Who)
		}
		if o := leak.Onset; o == nil || !o.Known || o.At.Sub(want.since).Abs() > time.Minute || len(o.NewTopics) != 1 || o.NewTopics[0] != leak.Name {
			t.Errorf("%s began at %s: %+v", leak.Name, want.since, o)
		}
		if leak.Frees == nil || leak.Frees.Bytes != leak.Parts[0].Bytes {
			t.Errorf("%s: %+v of %v", leak.Name, leak.Frees, v.Worst.Bytes)
			continue
		}
		freed += leak.Frees.Bytes
	}
	if math.Abs(freed/v.Worst.Bytes-1) > 0.01 {
		t.Errorf("the repairs free %v of %v bytes", freed, v.Worst.Bytes)
	}
	// The topic "mails" has gained 32 entries a second for two hours, and "receipts" 10 a second for one hour.
	if share := v.Suspects[0].HeapShare; share < 32.0/42 || share > 64.0/74 || math.Abs(share+v.Suspects[1].HeapShare-1) > 1e-9 {
		t.Errorf("the shares are %v and %v", share, v.Suspects[1].HeapShare)
	}
	details := v.Sentence + "\n" + strings.Join(v.Details, "\n")
	if !strings.Contains(details, "Two applications create a new producer for each write.") {
		t.Errorf("%s", details)
	}
	if strings.Contains(details, "orders") || strings.Contains(details, "audit") {
		t.Errorf("a healthy topic is named: %s", details)
	}
}

// If two topics leak and it is unknown which topic a client writes to, the client is a suspect for both, but only with
// the confidence Possible.
func TestClientsWithoutTopicsAreOnlyPossible(t *testing.T) {
	s := twoLeaks().scan()
	s.Given.HeapBytes = 512 << 20
	s.Attributions = []evidence.Attribution{{From: evidence.SourceHeapDump + " x", ClientID: "billing", Inits: 60, Produces: 60}, {From: evidence.SourceHeapDump + " x", ClientID: "mail-gateway", Inits: 40, Produces: 40}}
	v := Diagnose(s)
	for i := range v.Suspects {
		for _, w := range v.Suspects[i].Who {
			if w.Confidence != evidence.Possible || !strings.Contains(w.Why, "was not seen") {
				t.Errorf("%s: %+v", v.Suspects[i].Name, w)
			}
		}
		if len(v.Suspects[i].Who) != 2 {
			t.Errorf("%s: %+v", v.Suspects[i].Name, v.Suspects[i].Who)
		}
	}
}

// A leak is dated from the records of its own topic, even if healthy producers write there before or during the leak.
func TestBeginning(t *testing.T) {
	for name, c := range map[string]struct {
		// The numbers of healthy producers that write only before the leak (before) and all the time (beside).
		before, beside int
		perSecond      float64
		ago            time.Duration
		known          bool
	}{
		"a topic that begins with it": {perSecond: 5, ago: 2 * time.Hour, known: true},
		"others before it":            {before: 10, perSecond: 5, ago: 2 * time.Hour, known: true},
		"others all the time":         {beside: 20, perSecond: 2, ago: 90 * time.Minute, known: true},
		"young":                       {beside: 5, perSecond: 20, ago: 3 * time.Minute, known: true},
	} {
		h := newHistory(7, 1)
		h.topic("t", 2)
		began := h.now.Add(-c.ago)
		events := h.leak("t", c.perSecond, began, 1, 1)
		if c.before > 0 {
			events = append(events, h.singletons("t", c.before, h.now.Add(-5*time.Hour), time.Second, 5*time.Hour-c.ago-time.Minute)...)
		}
		if c.beside > 0 {
			events = append(events, h.singletons("t", c.beside, h.now.Add(-5*time.Hour), time.Second, 10*time.Hour)...)
		}
		h.run(events)
		v := Diagnose(h.scan())
		if len(v.Suspects) != 1 || v.Suspects[0].Onset == nil {
			t.Errorf("%s: %s", name, v.Sentence)
			continue
		}
		if o := v.Suspects[0].Onset; o.Known != c.known || o.At.Sub(began).Abs() > time.Minute {
			t.Errorf("%s: it began at %s, not %+v", name, began, o)
		}
	}
}

// A scan cannot distinguish a leak that has stopped from a job between two runs.
func TestStoppedLeakMayBeAJob(t *testing.T) {
	p := patient{perSecond: 2, onset: simulatedNow.Add(-3 * time.Hour), fixed: simulatedNow.Add(-30 * time.Minute), life: calc.Day}
	v := Diagnose(p.scan(simulatedNow))
	if !strings.Contains(strings.Join(v.Details, " "), "30 minutes ago. A job that runs less often looks the same.") {
		t.Errorf("%s %q", v.Sentence, v.Details)
	}
}

// Some settings take effect only after a restart, so a report must not call every restart useless.
func TestOnlyARestartAloneIsUseless(t *testing.T) {
	if r := remedyOf(Diagnose(twoLeaks().scan()), "R0-restart"); r == nil || r.Title != "a restart alone" {
		t.Errorf("%+v", r)
	}
}

// Files without a count of producer entries do not show that a leak of transactional ids is what fills the heap.
func TestFilesWithOnlyTransactionalIDs(t *testing.T) {
	s := &evidence.Scan{Remains: true, Ended: simulatedNow, Brokers: []evidence.Broker{{ID: 1, Answered: true}}}
	s.Given.HeapBytes = 128 << 20
	s.Tallies = []evidence.Tally{{Kind: evidence.TransactionalIDs, Count: 5000, Basis: evidence.AtLeast, PerSecond: 5, Seconds: 1000}}
	v := Diagnose(s)
	if strings.Contains(v.Sentence, "because") || !strings.Contains(strings.Join(v.Details, " "), "producer entries is unknown") {
		t.Errorf("%s %q", v.Sentence, v.Details)
	}
}

// A possible rolling restart gets no step that loses records, also where trimming would help.
func TestUnsureDeletesNothing(t *testing.T) {
	s := traps["rolling restart, running now, rare writers"](1)
	s.Cluster.VersionLeast, s.Cluster.VersionMost = "2.3", "2.3"
	for i := range s.Brokers {
		s.Brokers[i].Configs = nil
	}
	v := Diagnose(s)
	if v.Level != Armed || !v.Life.TrimmingHelps || len(v.Remedies) == 0 {
		t.Fatalf("%s, %+v", v.Level, v.Life)
	}
	v.AddRemediesFor(v.Suspects[0].Name)
	for _, r := range v.Remedies {
		if r.Kind == "throttle" && r.Command != "" || strings.Contains(r.Command, "--delete ") || strings.Contains(r.Command, "kafka-delete-records") {
			t.Errorf("%s: %s", r.ID, r.Command)
		}
	}
}

// TestRestartBesideLeak: remedies of a leak leave out a topic whose many producers were only restarted.
func TestRestartBesideLeak(t *testing.T) {
	h := newHistory(5, 1)
	h.topic("pods", 4)
	h.topic("mails", 4)
	h.run(append(h.restart("pods", 500, ago(5*time.Minute), 10*time.Minute, 30*time.Minute, 2*calc.Day), h.leak("mails", 1.5, ago(2*time.Hour), 1, 1)...))
	s := h.scan()
	s.Given.HeapBytes = 64 << 20
	v := Diagnose(s)
	if v.Level != Storm || len(v.Suspects) != 2 || len(v.Remedies) == 0 {
		t.Fatalf("%s %+v", v.Sentence, v.Suspects)
	}
	for _, r := range v.Remedies {
		if strings.Contains(r.Title+r.Command, "pods") {
			t.Errorf("%s: %s: %s", r.ID, r.Title, r.Command)
		}
	}
}

// Who is denied does not write, whatever allows it.
func TestDeniedPrincipalsAreNoSuspects(t *testing.T) {
	s := stormScan()
	rule := func(principal, permission string) evidence.ACL {
		return evidence.ACL{Principal: principal, Host: "*", Operation: "WRITE", Permission: permission, Resource: "topic:payments.audit", Pattern: "literal"}
	}
	s.ACLs = &evidence.ACLsSeen{Topics: []string{"payments.audit"}, ACLs: []evidence.ACL{rule("User:a", "ALLOW"), rule("User:b", "ALLOW"), rule("User:b", "DENY")}}
	who := Diagnose(s).Suspects[0].Who
	if len(who) == 0 || who[0].Name != "User:a" || who[0].Confidence != evidence.Likely {
		t.Errorf("%+v, want User:a alone", who)
	}
}

// A client that requests thousands of producer ids leaks them, even without other evidence.
func TestARequestLogAloneNamesTheApplication(t *testing.T) {
	for inits, want := range map[int64]Level{20_000: Armed, 50: Inconclusive} {
		s := &evidence.Scan{Remains: true, Attributions: []evidence.Attribution{
			{From: "log a", ClientID: "invoice-mailer", Inits: inits, Produces: inits}, {From: "log a", ClientID: "orders", Inits: 1, Produces: 90_000},
		}}
		if v := Diagnose(s); v.Level != want || (want == Armed) != slices.Contains(v.Details, "Client id invoice-mailer requested 20,000 producer ids.") {
			t.Errorf("%d producer ids: %s: %s", inits, v.Level, v.Sentence)
		}
	}
	for _, c := range []struct {
		inits, produces int64
		addresses       int
		want            Level
	}{{50, 50, 1, Armed}, {50, 5000, 1, Inconclusive}, {50, 50, 50, Inconclusive}, {5, 5, 1, Inconclusive}} {
		s := &evidence.Scan{Remains: true}
		for i := range c.addresses {
			n := int64(c.addresses)
			s.Attributions = append(s.Attributions, evidence.Attribution{From: "log a", ClientID: "invoice-mailer", Address: fmt.Sprint("10.0.0.", i), Inits: c.inits / n, Produces: c.produces / n})
		}
		if v := Diagnose(s); v.Level != c.want {
			t.Errorf("%+v: %s: %s", c, v.Level, v.Sentence)
		}
	}
}

func TestStormOnKafkaOffersMigration(t *testing.T) {
	if Diagnose(stormScan()).Migration == "" {
		t.Error("the line is missing")
	}
}

func TestDetailsTellSharedClientIDApart(t *testing.T) {
	v := Diagnose(&evidence.Scan{Remains: true, Attributions: []evidence.Attribution{
		{From: "log a", ClientID: "shop", Principal: "User:mail", Address: "10.0.0.7", Inits: 2000, Produces: 2000},
		{From: "log a", ClientID: "shop", Principal: "User:bills", Address: "10.0.1.1", Produces: 2000},
	}})
	if !slices.Contains(v.Details, "The client id shop as User:mail at 10.0.0.7 keeps creating producers.") {
		t.Errorf("the details are %q", v.Details)
	}
}

func remedyOf(v *Verdict, id string) *Remedy {
	if i := slices.IndexFunc(v.Remedies, func(r Remedy) bool { return r.ID == id }); i >= 0 {
		return &v.Remedies[i]
	}
	return nil
}

// ScanOfTwoLeaks returns a scan of three brokers whose heaps will be full within hours. An unknown application leaks
// producers into "mail-outbox", and another leaks transactional ids into "invoices". It is exported for
// TestReportIsShort.
func ScanOfTwoLeaks() *evidence.Scan {
	h := newHistory(5, 3)
	h.topic("mail-outbox", 6)
	h.topic("invoices", 3)
	from := h.now.Add(-5 * time.Minute)
	h.run(append(h.leak("mail-outbox", 70, from, 1, 1), h.leak("invoices", 16, from, 1, 1)...))
	for _, log := range h.logs["invoices"] {
		for i := range log {
			log[i].txn = true
		}
	}
	s := h.scan()
	s.Bootstrap, s.Given = []string{"kafka1:9092"}, evidence.Given{HeapBytes: 256 << 20, Recorded: "before.json.gz"}
	return s
}
