package main

import (
	"encoding/json"
	"time"
)

// A report holds the JSON fields that this test checks in the output of ottla investigate (with or without
// --verify-fix) and ottla autopsy. It does not use Ottla's own types, so that renaming a field breaks the test just as
// it would break a user's script.
type report struct {
	Level     string
	Sentence  string
	Details   []string
	Exit      int
	Horsemen  []struct{ ID, Status string }
	Suspects  []topic // ottla investigate lists topics here. ottla autopsy lists partitions here, and topics in Leaks.
	Leaks     []topic
	Leftovers []leftover
	Remedies  []remedy
	Missing   []struct {
		ID   int32
		Down bool
	} `json:"missing_brokers"`
	Worst *struct {
		Entries       float64
		UntilFull     float64 `json:"seconds_until_full"`
		UntilFullMost float64 `json:"seconds_until_full_most"`
	}
	Heap          json.RawMessage // ottla autopsy prints a deadHeap object here, and ottla investigate an array.
	BirthsStopped bool            `json:"births_stopped"`
}

type deadHeap struct {
	Entries    float64 // -1 if unknown
	LowerBound bool    `json:"entries_lower_bound"`
}

type topic struct {
	Name, Application    string
	Minor, Transactional bool
	Rate                 float64 `json:"births_per_second"`
	Entries              float64 `json:"live_entries"` // -1 if unknown
	Pace                 pace
	Onset                struct {
		Known bool
		At    time.Time
	}
}

type pace struct {
	Activity string
	Mean     bool
}

type leftover struct {
	Kind, Basis string
	Count       float64
	Rate        float64 `json:"per_second"`
	RateBasis   string  `json:"rate_basis"`
	Leaks       bool
	Pace        pace
}

func (r *report) status(horseman string) string {
	for _, h := range r.Horsemen {
		if h.ID == horseman {
			return h.Status
		}
	}
	return ""
}
