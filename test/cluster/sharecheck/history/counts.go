package history

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// The limits for records whose fate only an unknown outcome explains.
const (
	// Each kill interrupts fetches that carry acknowledgements. A consumer has processed these records in any case.
	maybeAcknowledgedPercentMax = 10
	// No consumer has finished these records, so they could hide a loss.
	maybeExhaustedPercentMax = 1
)

// Counts summarizes the history of one group.
type Counts struct {
	// Each record that the group must receive is in one of the next five counts, unless it is an anomaly.
	Records                       int
	Accepted, Rejected, Exhausted int
	MaybeAcknowledged             int // the outcome of its acceptance or rejection is unknown
	MaybeExhausted                int // its last deliveries can only have been in lost responses

	Letters, RepeatedLetters int // records with a dead letter, and the further copies of these

	Aborted           int // records of aborted transactions
	Deliveries        int
	Locks             int // deliveries whose lock certainly outlasted the response
	Released, Renewed int // confirmed during a lock
	Expired           int // locks that ran out in a live session
	Abandoned         int // deliveries whose session ended without an acknowledgement
	Repeated          int // deliveries that repeat a count, which a new leader epoch allows
	Requests, Lost    int
	Errors            map[string]int // by the name of the code
}

func (c *Counts) String() string {
	return fmt.Sprintf("%d records: %d accepted, %d rejected, %d out of deliveries; unknown: %d maybe acknowledged, %d maybe out of deliveries\n"+
		"  %d deliveries: %d with a proven lock, %d released, %d renewed, %d expired, %d abandoned, %d repeated by a new leader\n"+
		"  %d dead letters, and %d repetitions of them\n"+
		"  %d aborted records in the log; %d requests, %d without a response; errors: %s",
		c.Records, c.Accepted, c.Rejected, c.Exhausted, c.MaybeAcknowledged, c.MaybeExhausted,
		c.Deliveries, c.Locks, c.Released, c.Renewed, c.Expired, c.Abandoned, c.Repeated, c.Letters, c.RepeatedLetters,
		c.Aborted, c.Requests, c.Lost, strings.TrimPrefix(fmt.Sprint(c.Errors), "map"))
}

// Result is the result of Check.
type Result struct {
	Anomalies []Anomaly
	Counts    map[string]*Counts // by group
}

// Conclusive returns an error if too little happened for the absence of anomalies to mean anything.
func (r Result) Conclusive() (err error) {
	require := func(ok bool, problem string) {
		if !ok {
			err = errors.Join(err, errors.New(problem))
		}
	}
	all := slices.Collect(maps.Values(r.Counts))
	require(slices.ContainsFunc(all, func(c *Counts) bool { return c.Renewed > 0 }), "no lock was renewed")
	require(slices.ContainsFunc(all, func(c *Counts) bool { return c.Expired > 0 }), "no lock expired")
	require(slices.ContainsFunc(all, func(c *Counts) bool { return c.Abandoned > 0 }), "no record was abandoned")
	require(slices.ContainsFunc(all, func(c *Counts) bool { return c.Repeated > 0 }), "no fault hit a record in flight")
	for name, c := range r.Counts {
		require(min(c.Accepted, c.Rejected, c.Released, c.Exhausted, c.Aborted) > 0,
			name+" lacks accepted, rejected, released, exhausted or aborted records")
		require(10*c.Locks >= c.Deliveries, name+" has a proven lock for less than a tenth of its deliveries")
		require(100*c.MaybeAcknowledged <= maybeAcknowledgedPercentMax*c.Records &&
			100*c.MaybeExhausted <= maybeExhaustedPercentMax*c.Records,
			name+" has too many records with an unknown outcome")
	}
	return err
}
