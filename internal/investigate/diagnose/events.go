package diagnose

import (
	"fmt"
	"slices"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/setup"
)

// This file puts the events that load producers into words.

var eventWords = map[forecast.Event]string{
	forecast.Restart: "a restart",
	forecast.Crash:   "a start after a crash",
	forecast.Copy:    "a copy of partitions",
}

// fitResults has the word and the exit code for each fit.
var fitResults = map[judge.Fit]struct {
	word string
	exit int
}{
	judge.Fits:       {"FITS", 0},
	judge.DoesNotFit: {"DOES NOT FIT", 2},
	judge.MayFit:     {"CANNOT TELL", 3},
}

// An EventCheck says whether the producers that an event loads fit into the brokers' heaps.
type EventCheck struct {
	Schema   int            `json:"schema"`
	Event    forecast.Event `json:"event"`
	Word     string         `json:"word"`
	Exit     int            `json:"exit"` // 0: it fits; 2: it does not; 3: cannot tell
	Sentence string         `json:"sentence"`
	Details  []string       `json:"details"`
	Brokers  []BrokerCheck  `json:"brokers"`
	Remedy   *Remedy        `json:"remedy,omitempty"` // for a copy that does not fit
}

// A BrokerCheck is the part of an EventCheck that concerns one broker.
type BrokerCheck struct {
	Broker  int32   `json:"broker"`
	Exit    int     `json:"exit"`
	Bytes   float64 `json:"needs_bytes"`    // 0 if it was not computed
	HeapMax float64 `json:"heap_max_bytes"` // 0 if it is unknown
}

// Before judges an event on one broker, or on each if broker is nil.
func (v *Verdict) Before(event forecast.Event, broker *int32) *EventCheck {
	d := v.diagnosis
	c := &EventCheck{Schema: VerdictSchema, Event: event, Brokers: []BrokerCheck{}}
	var hardest *Heap
	var lacks []string
	worst := judge.MayFit
	share := func(h *Heap) float64 { return h.Start.Of(event) / h.JudgedMax }
	for i := range d.Heaps {
		h := &d.Heaps[i]
		if broker != nil && h.Broker != *broker {
			continue
		}
		fit, gaps := d.FitOf(event, h)
		c.Brokers = append(c.Brokers, BrokerCheck{h.Broker, fitResults[fit].exit, h.Start.Of(event), h.HeapMax})
		for _, g := range gaps {
			lacks = calc.AppendUnique(lacks, lacked(g))
		}
		if hardest == nil || fit > worst || (fit == worst && share(h) > share(hardest)) {
			hardest = h
			worst = fit
		}
	}
	c.Word = fitResults[worst].word
	c.Exit = fitResults[worst].exit
	c.Sentence = eventSentence(event, worst, hardest)
	if len(lacks) > 0 {
		c.Details = append(c.Details, "The scan lacks "+phrase.List(lacks)+".")
	}
	c.Details = calc.AppendUnique(c.Details, assumedWords(d.Assumed))
	if event == forecast.Copy && hardest != nil && hardest.Start != nil {
		c.Details = append(c.Details, d.paceWords(hardest.Broker)...)
		c.Details = append(c.Details, "A copy is that of a new disk, or of as many partitions as the fullest broker has.")
		i := slices.IndexFunc(v.Remedies, func(r Remedy) bool { return r.ID == advice.IDCopy })
		if i >= 0 && worst == judge.DoesNotFit {
			c.Remedy = &v.Remedies[i]
		}
	} else if worst == judge.DoesNotFit {
		c.Details = append(c.Details, "A scan without --before prints the remedies.")
	}
	if worst == judge.Fits && hardest.Start != nil {
		c.Details = append(c.Details, "This covers the topics that this account may describe.")
	}
	c.Details = append(c.Details, "This judges only the heap for producers, and not the state of the replicas.")
	return c
}

// eventSentence gives the figures of the broker that decides a check. h is nil if there is no such broker.
func eventSentence(event forecast.Event, fit judge.Fit, h *Heap) string {
	switch {
	case h == nil:
		return "The cluster lists no such broker, and no partition has a replica on it."
	case h.Start == nil && fit == judge.Fits:
		return "Ottla's memory does not grow with the producers that it loads."
	case h.Start == nil:
		return "The rules for loading producers are known only for Apache Kafka."
	}
	bytes := phrase.Bytes(h.Start.Of(event))
	needs := "may need up to " + bytes + " of heap"
	if fit == judge.MayFit {
		needs = "needs " + bytes + " of heap for the producers that were seen"
	}
	s := fmt.Sprintf("For %s, %s %s.", eventWords[event], phrase.Broker(h.Broker), needs)
	if h.HeapMax > 0 {
		s += " It has " + phrase.Bytes(h.HeapMax) + "."
	}
	return s
}

// paceWords returns a sentence for each setting of a broker that limits its copy.
func (d *diagnosis) paceWords(broker int32) (out []string) {
	pace := d.PaceOf(broker)
	if pace.Check < setup.CheckInterval {
		out = append(out, fmt.Sprintf("This allows for %s=%d, which the broker must keep during the copy.",
			setup.KeyProducerCheck, pace.Check.Milliseconds()))
	}
	if len(pace.Throttled) > 0 {
		effect := "may never catch up"
		if takes, catchesUp := d.CopyTime(pace); catchesUp {
			effect = "takes up to " + phrase.Duration(takes)
		}
		out = append(out, fmt.Sprintf("This allows for a throttle of %s a second, with which the copy %s.", phrase.Bytes(pace.Throttle), effect))
	}
	return out
}

// copyRisk returns the risk of a copy with its warning, or nil if there is none. option prints the remedy.
func (d *diagnosis) copyRisk(option string) *CopyRisk {
	if d.Copy == nil {
		return nil
	}
	risk := *d.Copy
	heap := phrase.Bytes(risk.HeapMax)
	if d.HeapMax == 0 {
		heap = "an assumed " + heap
	}
	risk.Warning = fmt.Sprintf("A new disk or a reassignment may need %s of heap instead of %s; see %s.",
		phrase.Bytes(risk.Bytes), heap, option)
	return &risk
}

// safeWords names the events that fit on every broker, for brokers that are safe while they run.
func (d *diagnosis) safeWords() string {
	covered := []string{"normal operation"}
	for _, event := range forecast.Events {
		if d.FitsAll(event) {
			covered = append(covered, eventWords[event])
		}
	}
	s := "The brokers are safe for " + phrase.List(covered) + "."
	if d.Copy == nil && d.Gaps.Has(judge.OldRecords) {
		s += " Too few old records were read to judge a new disk or a reassignment."
	}
	return s
}
