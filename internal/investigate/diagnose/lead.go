package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

const (
	// leadWordsMax limits the words above the table of leaks, including the level.
	leadWordsMax = 50
	// leadBytesMax is about four lines of a terminal. Line breaks can waste a fifth.
	leadBytesMax = 300
)

// A Lead is the text above the table of leaks. The fields of Verdict have all of its facts.
type Lead struct {
	Cause string
	// Outlook has the most urgent fact. Whether that can wait ends it, or starts Caution.
	Outlook string
	// Caution has the lesser danger, and what the outlook assumes.
	Caution string
	// Displaced has the parts of the headline that these lines omit. It belongs below the table.
	Displaced string
}

func (l *Lead) fits() bool {
	text := phrase.Prose(l.Cause, l.Outlook, l.Caution)
	return len(strings.Fields(text)) < leadWordsMax && len(text) <= leadBytesMax
}

// Lead returns the first lines of the report on a running cluster. It returns nil for any other verdict.
func (v *Verdict) Lead() *Lead {
	d := v.diagnosis
	if d == nil || !d.Source.Present {
		return nil
	}
	l := d.lead(v)
	named := *l
	named.Cause = d.onlyLeakWords()
	named.Displaced = phrase.Prose(l.Cause, l.Displaced)
	if d.Level != Healthy && named.Cause != "" && named.fits() {
		return &named
	}
	return l
}

// onlyLeakWords gives the topic, the rate and the start of a leak. It returns "" unless that leak is the only one, is
// certain, and runs at a measured rate.
func (d *diagnosis) onlyLeakWords() string {
	topics := slices.DeleteFunc(slices.Clone(d.Suspects), func(t Topic) bool { return t.Minor })
	if len(topics) != 1 || slices.ContainsFunc(d.Leftovers, func(l Leftover) bool { return l.Leaks }) {
		return ""
	}
	t := &topics[0]
	if t.Maybe || t.Pace.Activity != Running || t.Pace.Intermittent() || t.BirthsPerSecond <= 0 {
		return ""
	}
	words := t.Name + " gets " + phrase.RateInWords(t.BirthsPerSecond, "new producers")
	if t.Onset != nil && t.Onset.Known {
		layout := "2 Jan"
		if d.Scan.Ended.Sub(t.Onset.At) > forecast.Horizon {
			layout = "Jan 2006"
		}
		words += ", since " + t.Onset.At.UTC().Format(layout)
	}
	return words + "."
}

// lead returns the first lines with the cause of the headline.
func (d *diagnosis) lead(v *Verdict) *Lead {
	cause, _ := d.headline()
	full := d.outlookWords()
	doubts := phrase.Prose(d.missingWords(), d.premiseWords())
	if d.advice.StartFirst {
		l := &Lead{Cause: cause, Outlook: d.startNeedWords(), Displaced: full}
		l.Caution = phrase.Prose(v.Urgency(), d.lastsWords(), doubts)
		if !l.fits() {
			l.Caution = phrase.Prose(v.Urgency(), doubts)
		}
		return l
	}
	l := &Lead{Cause: cause, Outlook: phrase.Prose(full, v.Urgency())}
	l.Caution = phrase.Prose(d.startDangerWords(), doubts)
	if !l.fits() {
		l.Outlook = phrase.Prose(d.worstCaseWords(), v.Urgency())
		l.Displaced = full
	}
	return l
}

// worstCaseWords is the short form of forecastWords. It returns "" if no heap fills.
func (d *diagnosis) worstCaseWords() string {
	left := d.Worst.TimeLeft()
	if !d.KeepsOnHeap() || left.Soonest > forecast.Horizon {
		return ""
	}
	left.Latest = left.Soonest
	words := phrase.Broker(d.Worst.Broker) + " may run out of memory " + left.When()
	if d.FillsOnlyBy != past.NoReturn {
		words = "if the leak returns, " + words
	}
	return phrase.Capital(words) + "."
}

// lastsWords says how long a broker that keeps running has.
func (d *diagnosis) lastsWords() string {
	if d.Worst.HeapMax == 0 || d.Partial() || d.GapsCanFill(calc.Day) || d.NextRunCanFill() {
		return "The time left is uncertain."
	}
	return "The heap itself lasts " + phrase.Duration(min(d.Worst.Deadline(), forecast.Horizon)) + " or more."
}

// startNeedWords compares the heap that an unsafe start needs with the one that the broker has.
func (d *diagnosis) startNeedWords() string {
	s := d.Restart.Failed
	if s == nil {
		return d.startDangerWords() + " A start may replay the whole log."
	}
	event := "a crash"
	if s.CleanBytes > s.Heap {
		event = "any stop"
	}
	if s.After >= time.Hour {
		event += " later than " + phrase.Moment(d.Scan.Ended.Add(s.After), d.Scan.Ended)
	}
	// The need is no upper bound if it is that of a later time, or if records were not read.
	need := phrase.Bytes(s.Bytes)
	if s.After == 0 && !d.Gaps.Has(judge.Segments) {
		need = "up to " + need
	}
	words := fmt.Sprintf("After %s, %s may need %s to start.", event, phrase.Broker(s.Broker), need)
	if d.HeapMax > 0 {
		words += " It has " + phrase.Bytes(s.Heap) + "."
	}
	return words
}

// startDangerWords is the short form of RestartRisk.Warning. It returns "" unless a start is unsafe.
func (d *diagnosis) startDangerWords() string {
	risk := d.Restart
	if !risk.Unsafe() {
		return ""
	}
	soon := ""
	if risk.Seconds >= time.Hour.Seconds() {
		soon = "later "
	}
	switch {
	case risk.OnlyAfterCrash:
		return "A " + soon + "crash may keep a broker down."
	case soon != "":
		return "Restarts may fail in " + phrase.Duration(evidence.Duration(risk.Seconds)) + "."
	case risk.Discards && !d.Version.LimitsSnapshots():
		return "A restart may be unsafe."
	}
	return "Do not restart a broker."
}

// missingWords counts the brokers that are down or silent. The details name them.
func (d *diagnosis) missingWords() string {
	if len(d.Missing) == 0 {
		return ""
	}
	return phrase.Plural(float64(len(d.Missing)), "broker is", "brokers are") + " missing."
}

// premiseWords says briefly what the outlook assumes. The details have the values.
func (d *diagnosis) premiseWords() string {
	var assumed []string
	if d.Gaps.Has(judge.HeapSize) && d.KeepsOnHeap() {
		assumed = append(assumed, phrase.Bytes(d.Worst.JudgedMax)+" heaps")
	}
	if d.Gaps.Has(judge.ExtrapolatedEntries) {
		assumed = append(assumed, "older entries")
	}
	if len(d.Assumed) > 0 {
		assumed = append(assumed, "unread settings")
	}
	hasCaveat := func(g judge.Gap) bool { return g.Hides >= judge.Figures && d.caveat(g) != "" }
	switch {
	case assumed != nil:
		return phrase.Capital(phrase.List(assumed)) + " are assumed."
	case d.Partial() || slices.ContainsFunc(d.Gaps, hasCaveat):
		return "The evidence is incomplete."
	}
	return ""
}
