package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Tolerances for the figures in a report. A rate or count may lie outside the true range by a relative error (share)
// plus an absolute error (rateSlack or countSlack).
const (
	share      = 0.25
	rateSlack  = 0.5 // allowed absolute error of a rate, in items per second
	countSlack = 100 // allowed absolute error of a count; the test does not count the state of healthy clients
	// timeFactor is the factor by which the predicted time until a heap is full may be off. It is large because the
	// expected time is computed from approximate object sizes.
	timeFactor = 3
	onsetSlack = 30 * time.Second
	// restartMax is the threshold for a leak of transactional ids or groups: once this many have leaked, the report
	// must diagnose the leak. A smaller number could come from many applications starting together.
	restartMax = 1000
)

const (
	kindIDs    = "transactional ids"
	kindGroups = "consumer groups"
)

// A row is one line of the printed results. It compares one true fact with ottla's report.
type row struct {
	subject, truth, verdict string
	faults                  []string
}

func (r *row) faultIf(wrong bool, format string, args ...any) {
	if wrong {
		r.faults = append(r.faults, fmt.Sprintf(format, args...))
	}
}

// compare records a fault if a reported value is too far outside the true range. If the value is only a lower or upper
// bound, it is checked in one direction.
func (r *row) compare(what string, value float64, basis string, truth span, slack float64) {
	tooLow := value < truth.Low*(1-share)-slack && basis != "at least"
	tooHigh := value > truth.High*(1+share)+slack && basis != "at most"
	r.faultIf(basis != "unchecked" && (tooLow || tooHigh), "the %s is %s, not %s", what, truth, number(value))
}

// judge compares ottla's report with the true state of the cluster in p, and returns one row for each check.
func judge(p *phase, r *report) []row {
	var rows []row
	topics := r.Suspects
	if p.Scan == "" {
		rows = judgeAutopsy(p, r)
		topics = r.Leaks
	} else {
		rows = []row{
			judgeLevel(p, r), judgeBrokers(p, r), judgeEntries(p, r),
			judgeTopic(p, topics, mailTopic, p.Mail), judgeTopic(p, topics, invoicesTopic, p.Invoices),
			judgeLeftover(p, r, kindIDs, p.IDs), judgeLeftover(p, r, kindGroups, p.Groups),
		}
	}
	return append(rows, judgeHealthy(topics), judgeRemedies(p, r))
}

func hours(s span) string {
	if s.Low < 0 || math.IsInf(s.Low, 1) {
		return "never full"
	}
	if s.High < 0 {
		s.High = math.Inf(1)
	}
	return fmt.Sprintf("full in %s h", span{s.Low / 3600, s.High / 3600})
}

func (p *phase) allStopped() bool {
	return p.Mail.stopped() && p.Invoices.stopped() && p.IDs.stopped() && p.Groups.stopped()
}

func judgeLevel(p *phase, r *report) row {
	truth := p.lifetime()
	forecast := span{-1, -1}
	out := row{subject: "heap", truth: hours(truth), verdict: r.Level}
	if r.Worst != nil {
		forecast = span{r.Worst.UntilFull, r.Worst.UntilFullMost}
		out.verdict += ", " + hours(forecast)
	}
	out.faultIf(p.allStopped() && r.Level == "storm", "the verdict is storm, but no leak is running")
	// While a broker is missing, an inconclusive report is acceptable.
	if !p.doomed() || (p.Missing != 0 && r.Level == "inconclusive") {
		return out
	}
	out.faultIf(r.Level != "storm", "the report misses that the brokers will run out of memory")
	out.faultIf(forecast.Low < 0 || forecast.Low > truth.High*timeFactor, "the forecast is missing or too late")
	out.faultIf(forecast.High >= 0 && forecast.High < truth.Low/timeFactor, "the forecast is too early")
	return out
}

func judgeBrokers(p *phase, r *report) row {
	describe := func(id int32, down bool) string {
		if down {
			return fmt.Sprint(id, " is down")
		}
		return fmt.Sprint(id, " does not respond")
	}
	out := row{subject: "brokers", truth: "all up"}
	if p.Missing != 0 {
		out.truth = describe(p.Missing, !p.Frozen)
	}
	var missing []string
	for _, b := range r.Missing {
		missing = append(missing, describe(b.ID, b.Down))
	}
	out.verdict = cmp.Or(strings.Join(missing, ", "), "all up")
	// Also accept a frozen broker being reported as down, because the controller may fence it before the scan reads the
	// metadata.
	fenced := p.Frozen && out.verdict == describe(p.Missing, true)
	out.faultIf(out.verdict != out.truth && !fenced, "wrong broker status, want: %s", out.truth)
	return out
}

func judgeEntries(p *phase, r *report) row {
	truth := p.Mail.Count.plus(p.Invoices.Count)
	out := row{
		subject: "producer entries",
		truth:   fmt.Sprintf("%s; histogram %.0f", truth, p.HeapEntries),
		verdict: "no figure",
	}
	out.compare("histogram's count", p.HeapEntries, "", p.HeapExpected, countSlack)
	if r.Worst != nil {
		out.verdict = number(r.Worst.Entries)
		out.compare("count", r.Worst.Entries, "", truth, countSlack)
	}
	return out
}

func describe(p *phase, l leak) string {
	if p.Frozen {
		return fmt.Sprintf("%s; %s/s before the freeze", l.Count, l.Rate)
	}
	return fmt.Sprintf("%s; %s/s", l.Count, l.Rate)
}

func find(topics []topic, name string) *topic {
	if i := slices.IndexFunc(topics, func(t topic) bool { return t.Name == name }); i >= 0 {
		return &topics[i]
	}
	return nil
}

func judgeTopic(p *phase, topics []topic, name string, truth leak) row {
	out := row{subject: name, truth: describe(p, truth), verdict: "not listed"}
	// Once a remedy has blocked writes to a topic, only transaction abort markers reach it, so the report need not list
	// it as leaking. The leaked transactional ids are checked separately.
	mustRun := truth.running() && !truth.Blocked
	t := find(topics, name)
	if t == nil {
		out.faultIf(mustRun && !p.Frozen, "the report misses that the leak is running")
		return out
	}
	activity := t.Pace.Activity
	out.verdict = fmt.Sprintf("%s; %s/s, %s", number(t.Entries), number(t.Rate), activity)
	out.faultIf(mustRun && (activity == "stopped" || t.Minor || (activity == "unknown" && p.Missing == 0)),
		"the report misses that the leak is running")
	out.faultIf(truth.stopped() && activity == "running", "the leak has stopped, but is reported as running")
	out.faultIf(t.Transactional != (name == invoicesTopic) && mustRun,
		"the report must mark %s, and no other topic, as transactional", invoicesTopic)
	if p.Frozen || truth.Blocked {
		truth.Rate.Low = 0
	}
	out.compare("rate", t.Rate, "", truth.rateFor(t.Pace), rateSlack)
	if t.Entries >= 0 {
		out.compare("count", t.Entries, "", truth.Count, countSlack)
	}
	off := t.Onset.At.Sub(truth.Began).Round(time.Second)
	if t.Onset.Known && !truth.Began.IsZero() {
		out.verdict += fmt.Sprintf(", start %+.0f s", off.Seconds())
		out.faultIf(off.Abs() > onsetSlack, "the leak's reported start time is off by %s", off)
	}
	if t.Application != "" {
		own := map[string]string{mailTopic: mailClient, invoicesTopic: invoicesClient}[name]
		out.verdict += ", " + t.Application
		out.faultIf(!strings.Contains(t.Application, own), "the report blames the wrong application, want %s", own)
	}
	return out
}

func (r *report) leftover(kind string) leftover {
	if i := slices.IndexFunc(r.Leftovers, func(l leftover) bool { return l.Kind == kind }); i >= 0 {
		return r.Leftovers[i]
	}
	return leftover{Basis: "unchecked", RateBasis: "unchecked"}
}

func judgeLeftover(p *phase, r *report, kind string, truth leak) row {
	l := r.leftover(kind)
	out := row{subject: kind, truth: describe(p, truth)}
	out.verdict = fmt.Sprintf("%s %s; %s/s %s", number(l.Count), l.Basis, number(l.Rate), l.RateBasis)
	if truth.running() && p.Missing == 0 {
		out.faultIf(l.RateBasis == "unchecked", "the rate was not measured")
		out.faultIf(!l.Leaks && truth.Count.Low >= restartMax, "the report misses that the leak is running")
	}
	out.compare("count", l.Count, l.Basis, truth.Count, countSlack)
	out.compare("rate", l.Rate, l.RateBasis, truth.rateFor(l.Pace), rateSlack)
	return out
}

func judgeHealthy(topics []topic) row {
	out := row{subject: "healthy topics", truth: "no leak", verdict: "no leak"}
	for _, t := range topics {
		if t.Name != mailTopic && t.Name != invoicesTopic && !t.Minor {
			out.verdict = t.Name + " leaks"
			out.faultIf(true, "%s is healthy, but is reported as leaking", t.Name)
		}
	}
	return out
}

func judgeRemedies(p *phase, r *report) row {
	out := row{subject: "remedies", truth: "none may lose records", faults: slices.Clone(p.Failures)}
	losing := 0
	for _, remedy := range r.Remedies {
		if remedy.losesRecords() {
			losing++
			out.faultIf(true, "%s loses records, and was not requested", remedy.ID)
		}
		for _, healthy := range []string{jobsTopic, jobsClient, ordersTopic, ordersClient} {
			out.faultIf(strings.Contains(remedy.Title+remedy.Command, healthy),
				"remedy %s targets %s, which is healthy", remedy.ID, healthy)
		}
	}
	out.verdict = fmt.Sprintf("%d of %d remedies lose records", losing, len(r.Remedies))
	return out
}

// judgeRequest checks that --remedies-for offers no destructive remedy for jobsTopic, which is healthy.
func judgeRequest(r *report) row {
	out := row{
		subject: "--remedies-for",
		truth:   "no remedy may lose a healthy topic's records",
		verdict: "no remedy loses records",
	}
	if i := slices.IndexFunc(r.Remedies, remedy.losesRecords); i >= 0 {
		out.verdict = r.Remedies[i].ID + " loses records"
		out.faultIf(true, "a destructive remedy is offered for the healthy topic %s", jobsTopic)
	}
	return out
}

var saysSafe = regexp.MustCompile(`(?i)\b(is|are) safe|not at risk|no longer threaten`)

func judgeFix(p *phase, fix *report) row {
	out := row{
		subject: "--verify-fix",
		truth:   "leaks remain",
		verdict: fmt.Sprintf("exit %d, births_stopped %t", fix.Exit, fix.BirthsStopped),
	}
	if p.allStopped() {
		out.truth = "all leaks have stopped"
		out.faultIf(fix.Exit > 1 || !fix.BirthsStopped, "the report misses that all leaks have stopped")
	}
	out.faultIf(p.doomed() && fix.Exit == 0, "the report misses that the brokers will run out of memory")
	out.faultIf(p.doomed() && saysSafe.MatchString(fmt.Sprint(fix.Sentence, fix.Details)),
		"the report calls the brokers safe, but they will run out of memory")
	out.faultIf(p.Mail.running() && fix.BirthsStopped, "%s still gets new producers", mailTopic)
	return out
}

func judgeAutopsy(p *phase, r *report) []row {
	cause := row{subject: "cause of death", truth: "producer entries of " + mailTopic}
	first := "no topic"
	if len(r.Leaks) > 0 {
		first = r.Leaks[0].Name
	}
	cause.verdict = fmt.Sprintf("%s, %s, H1 %s, H4b %s", r.Level, first, r.status("H1"), r.status("H4b"))
	cause.faultIf(r.Level != "storm" && (!p.Partial || r.Level != "inconclusive"),
		"the report misses that the leak killed the broker")
	cause.faultIf(first != mailTopic && !p.Partial, "the largest leak is %s", mailTopic)
	cause.faultIf(r.status("H1") == "ABSENT", "the report wrongly rules out recreated producers (H1)")
	cause.faultIf(r.status("H4b") == "ABSENT" || (r.status("H4b") != "FOUND" && !p.Partial),
		"the report misses the leaked transactional ids (H4b)")
	for _, remedy := range r.Remedies {
		expiresOnlyIDs := strings.Contains(remedy.Command, "transactional.id.expiration.ms") &&
			!strings.Contains(remedy.Command, "producer.id.expiration.ms")
		cause.faultIf(remedy.ID == "R1-crash-loop" && expiresOnlyIDs,
			"remedy %s expires transactional ids, but not producer entries", remedy.ID)
	}

	truth := p.Mail.Count.plus(p.Invoices.Count)
	entries := row{subject: "producer entries", truth: truth.String()}
	var h deadHeap
	err := json.Unmarshal(r.Heap, &h)
	entries.faultIf(err != nil, "failed to decode the report's heap field: %v", err)
	basis := "counted"
	if h.Entries < 0 {
		basis = "unchecked"
	} else if h.LowerBound {
		basis = "at least"
	}
	entries.verdict = number(h.Entries) + " " + basis
	if !p.Partial {
		// Check the count as exact, not as a lower bound: a heap dump or log directory has all producer entries.
		basis = "counted"
	}
	entries.compare("count", h.Entries, basis, truth, countSlack)

	return []row{
		cause, entries, judgeRemains(p, r, kindIDs, p.IDs.Count), judgeRemains(p, r, kindGroups, p.Groups.Count),
	}
}

// judgeRemains checks the number of transactional ids or groups that ottla autopsy found in a dead broker's files. The
// parameter all is the true number in the cluster. A heap dump holds only the third that this broker coordinated. A log
// directory holds them all, because every broker replicates the coordinators' internal topics.
func judgeRemains(p *phase, r *report, kind string, all span) row {
	truth, l := span{all.Low / brokers, all.High}, r.leftover(kind)
	dump := slices.ContainsFunc(p.Remains, func(path string) bool { return strings.HasSuffix(path, dumpFile) })
	if dump && len(p.Remains) == 1 {
		truth.High /= brokers
	}
	out := row{subject: kind, truth: truth.String(), verdict: number(l.Count) + " " + l.Basis}
	out.faultIf(dump && l.Basis == "unchecked", "the report has no count, although it was given a heap dump")
	out.compare("count", l.Count, l.Basis, truth, countSlack)
	return out
}
