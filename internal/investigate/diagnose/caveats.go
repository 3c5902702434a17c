package diagnose

import (
	"fmt"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/judge"
)

// This file puts the gaps in the evidence into words.

// caveats returns a sentence for each thing that makes the figures doubtful.
func (d *diagnosis) caveats(gaps judge.Gaps) []string {
	out := append(d.failedInputs(), d.pauseWords()...)
	for i, g := range gaps {
		repeated := i > 0 && gaps[i-1].Kind == g.Kind && g.State == ""
		if !repeated {
			out = calc.AppendUnique(out, d.caveat(g))
		}
	}
	return out
}

// caveat returns "" for a gap that another part of the report describes, or that affects none of its figures.
func (d *diagnosis) caveat(g judge.Gap) string {
	ofTopics := ""
	if len(g.Topics) > 0 {
		ofTopics = " of " + phrase.Names(g.Topics)
	}
	switch g.Kind {
	case judge.AssumedSettings:
		return assumedWords(d.Assumed)
	case judge.BrokersDown:
		s := phrase.Sentence(phrase.Brokers(d.MissingIDs(true), "is", "are") + " down")
		if len(d.Ranked) > 0 && d.Life.Bounded == "" {
			s += " A broker loads the entries of its replicas again when it starts."
		}
		return s
	case judge.BrokersSilent:
		return phrase.Sentence(phrase.Brokers(d.MissingIDs(false), "did", "did") +
			" not respond, so some figures are estimates")
	case judge.Volumes:
		return fmt.Sprintf("A part of the cluster could not be checked, so the figures%s may be too low. -v shows why.", ofTopics)
	case judge.CurrentRate:
		last := phrase.Moment(d.ByName[g.Topics[0]].Pace.To, d.Scan.Ended)
		return fmt.Sprintf("The current rate%s is unknown. Its last new producer was seen at %s.", ofTopics, last)
	case judge.SparseHistory:
		cure := "Scan it with --topic " + g.Topics[0] + "."
		if d.Scan.Given.SomeTopics {
			cure = "Scan in working hours, or raise --max-bytes."
		}
		return fmt.Sprintf("Too few of the older records of %s were read to rule out a leak among them. %s", g.Topics[0], cure)
	case judge.MissingHistory:
		cure := "Scan in working hours, or add --metrics."
		if _, metered := d.Metered(); metered {
			cure = "Scan in working hours."
		}
		return fmt.Sprintf("Older records%s are deleted or were not read, so a leak there that pauses can be missed. %s", ofTopics, cure)
	case judge.HistoryOfLeak:
		return fmt.Sprintf("Many older records%s were not read, so less time may be left. -v shows why.", ofTopics)
	case judge.IDsNow, judge.IDsOfWeek:
		if len(d.Ranked) > 0 {
			return "The cluster handed out more producer ids than the topics show. The forecast omits those."
		}
	case judge.ExcludedNames:
		return fmt.Sprintf("The %s were excluded from the scan. They can also fill a heap.", g.State)
	case judge.UncheckedNames:
		source := judge.SourceOfKind[g.State]
		return fmt.Sprintf("The %s could not be checked. -v shows why, and --skip %s omits this check.", g.State, source)
	case judge.UncountedEntries:
		if d.Level != Storm || d.advice.Urgency == advice.Undecided {
			return fmt.Sprintf("Some entries%s were not counted, so an earlier leak may still take heap. --metrics counts them.", ofTopics)
		}
	case judge.ExtrapolatedEntries:
		return fmt.Sprintf("Many entries%s have outlived their records. Their number assumes a mean rate, and may be far off. --metrics measures the heap.", ofTopics)
	case judge.UnknownPast:
		if d.Level == Healthy && !d.Leaks() {
			return "A leak that pauses can be missed."
		}
	case judge.HeapSize:
		if d.Leaks() && d.Worst.Peak() > 0 {
			return fmt.Sprintf("This assumes heaps of %s. Specify the brokers' -Xmx with --heap.", phrase.Bytes(d.Worst.JudgedMax))
		}
	case judge.UnreadTopics:
		if g.Hides >= judge.Growth && d.Leaks() {
			return "Some topics could not be read, and may leak too. -v shows why."
		}
	}
	return ""
}

// lacked returns a noun phrase for what a gap lacks.
func lacked(g judge.Gap) string {
	switch g.Kind {
	case judge.BrokersDown, judge.BrokersSilent:
		return "the figures of a broker"
	case judge.HeapSize:
		return "the size of the heaps (--heap)"
	case judge.AssumedSettings:
		return "the brokers' settings"
	case judge.Segments:
		return "the brokers' version or the records of the last segments"
	case judge.ExcludedTopics:
		return "the topics that --topic excludes"
	case judge.OldRecords:
		return "the old records, which may have the producers of an earlier leak"
	case judge.UncheckedNames, judge.ExcludedNames, judge.UncountedNames:
		return "a count of the " + string(g.State)
	case judge.RateOfNames:
		return "the rate of the " + string(g.State) + ", which have grown since the first scan"
	}
	return "some producers"
}

// assumedWords returns the caveat on the assumed settings, or "" if there are none.
func assumedWords(assumed []Assumption) string {
	if len(assumed) == 0 {
		return ""
	}
	var values []string
	for _, a := range assumed {
		values = append(values, fmt.Sprintf("%s for %s", a.Value, a.Key))
	}
	return "Unread settings are assumed: " + phrase.List(values) + ". Specify them with --broker-config KEY=VALUE."
}
