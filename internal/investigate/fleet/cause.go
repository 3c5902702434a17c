package fleet

import (
	"errors"
	"slices"
	"strings"

	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// A Cause is the kind of failure that left a cluster without a verdict. That of an unreachable one is a
// collect.Failure.
type Cause string

// The causes of inconclusive rows.
const (
	CauseDenied        Cause = "denied"
	CauseUnsetVariable Cause = "unset-variable"
	CauseSettings      Cause = "settings"
	CauseStopped       Cause = "stopped"
)

const causeAuthentication = Cause(collect.FailureAuthentication)

// causeWords has the words that introduce a row's reason. The reasons of the other causes need none.
var causeWords = map[Cause]string{
	causeAuthentication:              "authentication failed",
	Cause(collect.FailureTLS):        "TLS failed",
	Cause(collect.FailureOpenFiles):  "too many open files here; lower the concurrency",
	Cause(collect.FailureClosed):     "the peer closed the connection",
	Cause(collect.FailureRefused):    "connection refused",
	Cause(collect.FailureTimeout):    "timed out",
	Cause(collect.FailureDNS):        "the host name was not resolved",
	Cause(collect.FailureAdvertised): "the advertised addresses cannot be reached",
	CauseDenied:                      "the account lacks a permission",
	CauseSettings:                    "invalid connection settings",
}

// before returns the cause in words, followed by the details.
func (c Cause) before(details string) string {
	if causeWords[c] == "" || details == "" {
		return causeWords[c] + details
	}
	return causeWords[c] + ": " + details
}

// settingsError is a fault in a cluster's connection settings, such as a missing file.
type settingsError struct{ error }

// failed fills the row of a cluster that has no scan.
func (r *Row) failed(err error) {
	r.inconclusive(err.Error())
	connect, isConnect := errors.AsType[*collect.ErrConnect](err)
	switch {
	case isConnect:
		r.Level = Unreachable
		r.Why = connect.Cause.Error()
		r.Cause = Cause(connect.Failure())
	case errors.Is(err, errOverrun):
		r.Level = Unreachable
		r.Cause = Cause(collect.FailureTimeout)
	case errors.Is(err, errStopped):
		r.Cause = CauseStopped
	case errors.As(err, new(settingsError)):
		r.Cause = CauseSettings
	}
}

// failedByUnset fills the row of a cluster that needs variables which are unset.
func (r *Row) failedByUnset(c *Cluster) {
	var names []string
	for _, v := range c.Unset {
		names = append(names, "${"+v.Name+"}")
	}
	slices.Sort(names)
	r.inconclusive("x: " + strings.Join(slices.Compact(names), ", ") + ": no such variable in the environment")
	r.Cause = CauseUnsetVariable
}

// ofDenials sets the cause of an inconclusive row if the account may not read what a verdict needs. Most accounts lack
// some permission for the other sources, so those explain nothing.
func (r *Row) ofDenials(s *evidence.Scan) {
	lacks := func(name string) bool {
		source := s.Source(name)
		return source != nil && source.Permission != "" && source.State != evidence.Seen
	}
	denied := lacks(evidence.SourceOffsets) || lacks(evidence.SourceTails) ||
		(lacks(evidence.SourceCounter) && len(s.Tails) == 0)
	if denied && r.Level == diagnose.Inconclusive {
		r.Cause = CauseDenied
	}
}

// ofLostReading gives a note to a cluster that is healthy by its first reading, but failed at the second. Without a
// note, the table would omit a cluster that has stopped responding.
func (r *Row) ofLostReading(s *evidence.Scan) {
	tails := s.Source(evidence.SourceTails)
	second := slices.ContainsFunc(s.Tails, func(t evidence.Tail) bool { return t.Round > 0 })
	if r.Level != diagnose.Healthy || tails == nil || len(s.Tails) == 0 || second {
		return
	}
	var reason string
	switch {
	case strings.Contains(tails.Why, collect.EndedEarly):
		reason = "the scan timed out or was stopped"
	case len(tails.Errors) > 0 && tails.Permission == "":
		reason = tails.Errors[len(tails.Errors)-1]
	default:
		return // Idle partitions need no second reading.
	}
	r.Why = strings.TrimPrefix(r.Why+"; judged without a second reading: "+reason, "; ")
}
