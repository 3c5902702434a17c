package advice

import (
	"cmp"
	"fmt"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/suspect"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/explain"
)

// repairs maps each kind of leak to the change that the application needs, and to its page in ottla investigate
// explain.
var repairs = map[evidence.Kind]struct{ id, page, change, risk string }{
	evidence.ProducerEntries: {
		id:     "R3-client",
		page:   "H1",
		change: "Create one producer at startup, and keep it.",
	},
	evidence.TransactionalIDs: {
		id:     "R3-pool",
		page:   "H4b",
		change: "Give each instance a fixed transactional.id.",
		risk:   "Two running instances with the same id fence each other.",
	},
	evidence.ConsumerGroups: {
		id:     "R3-group",
		page:   "groups",
		change: "Use one fixed group.id, or no group at all.",
		risk:   "Consumers in one group share its partitions.",
	},
}

// repair returns one repair for each leak. A leak that has stopped may resume, so it gets one too. If a leak of
// producers is still running, a last remedy offers to disable idempotence, for the first such leak only.
func (t *treatment) repair() (out []Remedy) {
	for i := range t.leakers {
		out = append(out, t.repairOf(&t.leakers[i]))
	}
	for i := range t.leakers {
		l := &t.leakers[i]
		if l.kind == evidence.ProducerEntries && !l.stopped {
			return append(out, t.withoutIdempotence(l))
		}
	}
	return out
}

// repairOf returns the remedy of changing the application that causes a leak.
func (t *treatment) repairOf(l *leaker) Remedy {
	how := repairs[l.kind]
	code, _ := explain.ClientSnippet(how.page, l.library)
	if own, found := frameworkRepairs[l.framework][l.kind]; found {
		how.change = "The evidence points to " + string(l.framework) + ". " + own.change
		how.risk = own.risk
		// If the page has no such section, its code for plain Java would not fit either.
		code, _ = explain.Snippet(how.page, string(l.framework))
	}
	// A leak that has stopped is in the short report only if the verdict is a storm and the leak's history is known.
	recordedInStorm := t.Level == judge.Storm && l.recorded
	inShortReport := !l.stopped || recordedInStorm
	r := Remedy{
		ID:       how.id,
		Kind:     KindRepair,
		Priority: nextIf(inShortReport),
		Leak:     l.name,
		Title:    "Repair " + l.described() + ".",
		Effect:   how.change,
		Risk:     how.risk,
		Why:      t.savings(l),
		Command:  "ottla investigate explain " + how.page,
		Code:     code,
		Check:    t.follow(), // the command that investigates again, and compares with this scan if it was saved
	}
	if l.topic != nil {
		r.Frees = l.topic.Frees
	}
	return r
}

// described returns a noun phrase for the leaking application.
func (l *leaker) described() string {
	switch {
	case l.topic != nil && l.application != "":
		return fmt.Sprintf("the application that writes to %s (%s)", l.name, l.application)
	case l.topic != nil:
		return "the application that writes to " + l.name
	case len(l.culprits.Apps) > 0 && l.culprits.Apps[0].What == suspect.AddressSet:
		return "the " + l.application
	case l.application != "":
		return "the application with " + l.application
	case l.prefix != "":
		return fmt.Sprintf("the application whose %s begin with %q", l.kind, l.prefix)
	}
	return "the application that creates the " + l.name
}

// savings returns a sentence on the heap or disk space that repairing the leak saves.
func (t *treatment) savings(l *leaker) string {
	if l.topic != nil && l.topic.DiskBytesPerDay > 0 {
		return "This saves about " + phrase.Bytes(l.topic.DiskBytesPerDay) + " of disk a day."
	}
	const allKinds = ""
	heapGrowth := forecast.SumParts(l.parts, allKinds).BytesPerSecond
	return t.spares(heapGrowth)
}

// withoutIdempotence returns the remedy of disabling idempotence. It suits applications that cannot reuse a producer,
// such as serverless functions and short jobs.
func (t *treatment) withoutIdempotence(l *leaker) Remedy {
	library := explain.Library(l.library)
	snippet, _ := explain.Snippet("H2", cmp.Or(string(l.framework), library))
	r := Remedy{
		ID:      "R3-idempotence",
		Kind:    KindRepair,
		Leak:    l.name,
		Title:   "Set enable.idempotence=false, if " + l.described() + " cannot keep its producer.",
		Effect:  t.savings(l),
		Risk:    "A retry may then be stored twice, or out of order.",
		Command: "ottla investigate explain H2",
		Code:    cmp.Or(snippet, idempotenceOff[l.framework], "enable.idempotence=false"),
		Undo:    comments("Set enable.idempotence=true."),
		Check:   t.look(), // the command that investigates again
	}
	if library != "" {
		r.Why = fmt.Sprintf("In %s, idempotence is %s.", library, explain.Idempotence(library))
	}
	return r
}
