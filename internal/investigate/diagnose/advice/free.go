package advice

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/curve"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

const (
	idExpiration = "R1-expiration"
	// deliveryTimeout is the Java client's default of delivery.timeout.ms, for which a producer retries a batch.
	deliveryTimeout = 2 * time.Minute
	// expirationLeast leaves room for producers with a longer timeout. Less gains little: see CheckInterval.
	expirationLeast = 5 * deliveryTimeout
	// heapWanted is the share of the heap that one kind of leaked state may take after a remedy.
	heapWanted = 0.10
)

// expirationSteps are the times that a remedy proposes.
var expirationSteps = []time.Duration{
	10 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour,
	12 * time.Hour, calc.Day, 2 * calc.Day,
}

// expiry is a broker setting that limits how long one kind of state stays on the heap.
type expiry struct {
	id, key    string
	kind       evidence.Kind
	what       string // what the brokers forget
	risk       string // a format for the new time
	versions   string // a sentence, if the cluster may have a version without this setting
	dynamic    bool
	unit       time.Duration // of the key's value
	now, least time.Duration // least is the shortest time that is safe
	check      time.Duration // how often brokers look for expired state
	// unread is set if now is assumed or measured. The true value is then probably at least proven.
	unread bool
	proven time.Duration
	part   forecast.HeapPart
	pile   curve.Pile // the forecast of part
}

// shortest returns the time that the current setting has at least, on every broker that reported it.
func (t *treatment) shortest(x *expiry) time.Duration {
	if x.unread {
		return x.proven
	}
	shortest := x.now
	for i := range t.Scan.Brokers {
		if n := calc.NumberOf(t.Scan.Brokers[i].Configs[x.key].Value); n > 0 {
			shortest = min(shortest, evidence.Duration(n*x.unit.Seconds()))
		}
	}
	return shortest
}

// unlessLengthened returns the caveat of a step that sets x to target, or "" if that lengthens it on no broker. The age
// of the listed entries is no proof of that, because the setting may have been shortened since the brokers' last check.
func (t *treatment) unlessLengthened(x *expiry, target time.Duration) string {
	switch shortest := t.shortest(x); {
	case x.unread:
		return unlessShorter(x.key, x.number(target))
	case shortest < target:
		return fmt.Sprintf("A broker already has %s for %s. To keep that, use %s instead of %s.",
			phrase.Duration(shortest), x.key, x.number(shortest), x.number(target))
	}
	return ""
}

func (x *expiry) number(d time.Duration) string { return strconv.FormatInt(int64(d/x.unit), 10) }

// expiries returns the settings of all kinds of state that leak.
func (t *treatment) expiries() (out []expiry) {
	if t.leaking(evidence.ProducerEntries) != nil {
		out = append(out, t.entryExpiry(&t.Life))
		if t.Life.Longest > 0 { // no configuration was read, and the version may lie on either side of 3.4
			older := setup.StateLife{Key: setup.KeyTransactionalExpiration, Seconds: t.Life.Longest, Least: t.Life.Least}
			_, older.Assumed = setup.ReadLifeOfNames(t.Scan, evidence.TransactionalIDs)
			out = append(out, t.entryExpiry(&setup.Life{StateLife: older}))
			out[0].versions, out[1].versions = "This is for Kafka 3.4 and later.", "This is for Kafka before 3.4."
		}
	}
	if t.leaking(evidence.TransactionalIDs) != nil {
		x := expiry{
			id: "R1-transactional", key: setup.KeyTransactionalExpiration, kind: evidence.TransactionalIDs, what: "idle transactional ids",
			risk: "A transactional producer that pauses for more than %s fails, and must be recreated.",
			unit: time.Millisecond, least: time.Hour,
		}
		x.check, _ = setup.CheckOfNames(t.Scan, x.kind)
		x.now, x.unread = setup.ReadLifeOfNames(t.Scan, x.kind)
		x.part, x.pile = t.partOf(x.kind), t.pileOn(x.kind)
		if n := len(out) - 1; n >= 0 && out[n].key == x.key { // before 3.4, one key covers both kinds
			x.what, x.now, x.part = "idle producers and transactional ids", out[n].now, forecast.SumParts([]forecast.HeapPart{x.part, out[n].part}, "")
			x.unread, x.proven = out[n].unread, out[n].proven
			x.pile.Add(out[n].pile, 1)
			out = out[:n]
		}
		out = append(out, x)
	}
	if t.leaking(evidence.ConsumerGroups) != nil {
		now, assumed := setup.ReadLifeOfNames(t.Scan, evidence.ConsumerGroups)
		check, _ := setup.CheckOfNames(t.Scan, evidence.ConsumerGroups)
		out = append(out, expiry{
			id: "R1-offsets-retention", key: setup.KeyOffsetsRetention, kind: evidence.ConsumerGroups, what: "empty consumer groups",
			risk: "Any group that is empty for more than %s loses its offsets. Its consumers then skip or repeat records.",
			unit: time.Minute, now: now, least: calc.Day, check: check,
			unread: assumed,
			part:   t.partOf(evidence.ConsumerGroups), pile: t.pileOn(evidence.ConsumerGroups),
		})
	}
	if len(t.active()) == 0 { // What still grows belongs to healthy clients.
		for i := range out {
			out[i].part.BytesPerSecond, out[i].pile = 0, curve.Pile{}
		}
	}
	return out
}

func (t *treatment) entryExpiry(rule *setup.Life) expiry {
	x := expiry{
		id: idExpiration, key: rule.Key, kind: evidence.ProducerEntries, what: "idle producers", dynamic: rule.Dynamic,
		risk: "A write that is retried after more than %s may be stored twice.",
		unit: time.Millisecond, now: rule.Expiration(), least: expirationLeast, check: rule.Check(),
		part: t.partOf(evidence.ProducerEntries), pile: t.pileOn(evidence.ProducerEntries),
		unread: rule.Assumed || rule.Measured,
		proven: evidence.Duration(rule.Least),
	}
	if x.key == setup.KeyTransactionalExpiration {
		x.id, x.least = "R1-transactional", time.Hour
		x.risk = "After a pause of more than %s, a transactional producer fails, and a retried write may be stored twice."
		if t.Scan.Transactions != nil && t.Scan.Transactions.Listed > 0 ||
			slices.ContainsFunc(t.Scan.Tails, func(tail evidence.Tail) bool { return tail.Transactional > 0 }) {
			x.least = calc.Day
		}
	}
	return x
}

// pileOn returns a copy of the pile of one kind on the fullest broker.
func (t *treatment) pileOn(kind evidence.Kind) (p curve.Pile) {
	if h := t.Worst; h != nil {
		p.Add(*h.Load.Of(kind), 1)
	}
	return p
}

// target returns the longest step with which the state takes at most heapWanted, but never less than is safe. It
// proposes more than that least time only if the current setting is known to be longer.
func (t *treatment) target(x *expiry) time.Duration {
	if t.discardsAtStart() && t.coversEntries(x) { // The snapshots of the other replicas must become small too.
		return x.least
	}
	grows := func(h *forecast.Heap) bool { return forecast.SumParts(h.Parts, x.kind).BytesPerSecond > 0 }
	if len(t.active()) == 0 || (x.part.BytesPerSecond <= 0 && !slices.ContainsFunc(t.heaps(), grows)) {
		return x.least
	}
	return t.longestStep(t.kindsOf(x), x.least, t.shortest(x), x.check)
}

// free returns the remedies that give memory back, those that need a restart last. The short report has those of
// planFor. A shorter retention of offsets also affects healthy groups, so it is never among them.
func (t *treatment) free() (out []Remedy) {
	if t.Scan.Cluster.Vendor == evidence.VendorRedpanda && t.leaking(evidence.ProducerEntries) != nil {
		return t.freeRedpanda()
	}
	if !t.isKafka() {
		return nil // memory does not grow with producers, or nothing is known of it
	}
	expiries := t.expiries()
	planned := t.planFor(expiries)
	for _, x := range expiries {
		if target := t.target(&x); target < x.now {
			r := t.shorten(&x, target, planned)
			r.Priority = nextIf(planned.has(x.kind) && x.kind != evidence.ConsumerGroups)
			out = append(out, r)
		}
		if x.kind == evidence.ConsumerGroups {
			out = append(out, t.deleteGroups(planned)...)
		}
	}
	out = append(out, t.renewSnapshots()...)
	slices.SortStableFunc(out, func(a, b Remedy) int { return calc.OneIf(a.Restarts) - calc.OneIf(b.Restarts) })
	return out
}

func (t *treatment) shorten(x *expiry, target time.Duration, planned plan) Remedy {
	r := Remedy{
		ID: x.id, Kind: kindFree, Risk: fmt.Sprintf(x.risk, phrase.Duration(target)), Frees: t.relief(x.part.Bytes, target+x.check),
		Why: fmt.Sprintf("The brokers now keep them for %s (%s).", phrase.Duration(x.now), x.key),
	}
	if x.unread {
		r.Why = fmt.Sprintf("The forecast takes %s for %s, which was not read.", phrase.Duration(x.now), x.key)
	}
	// What is already older than the new time goes at the brokers' next check.
	if young := x.pile.Younger(target); x.part.BytesPerSecond > 0 && young < 0.9*x.part.Bytes {
		r.Frees = t.relief(x.part.Bytes-young, x.check)
	}
	restart := "This needs a rolling restart."
	if x.dynamic {
		restart = "This needs no restart."
		r.Why += " Keep the time above the delivery.timeout.ms of every application (2 minutes by default)."
	} else if len(t.Missing) > 0 {
		r.Risk += " Do not restart a broker while " + phrase.Broker(t.Missing[0].ID) + " is missing."
	}
	r.Restarts = !x.dynamic
	if r.Restarts && t.Restart.Unsafe() {
		r.Risk += " While a scan warns against a restart, a broker may not start again."
	}
	r.Title = phrase.Prose(fmt.Sprintf("Make the brokers forget %s after %s.", x.what, phrase.Duration(target)), restart, x.versions)
	r.Effect = t.levelsOff(x, target, r.Frees)
	// The step for the producer entries may have bought the time that this one takes.
	bought := !t.coversEntries(x) && planned.has(evidence.ProducerEntries) && t.overflowing(planned, x.check) == nil
	if !t.died() && !bought && r.Frees != nil && t.untilFull() < r.Frees.Within() {
		r.Effect += " The heap may be full before then."
	}
	if dated := t.datedLeaks(); dated != nil && t.coversEntries(x) {
		// The figures assume that entries expire. How many of them do is unknown, so promise nothing.
		r.Frees, r.Effect = nil, "This does not free the entries of "+phrase.List(dated)+" that are dated in the future."
	}
	r.Effect = phrase.Prose(t.unlessLengthened(x, target), r.Effect, t.notRemoved(x, planned))
	t.setBrokers(&r, x, x.number(target))
	if r.Restarts && r.Command != "" {
		r.Command, r.Undo = lines(t.beforeRestart(), r.Command), lines(t.beforeRestart(), r.Undo)
	}
	r.Undo = lines(t.undoTooEarly(x), r.Undo)
	return r
}

// coversEntries reports whether the setting limits the life of producer entries.
func (t *treatment) coversEntries(x *expiry) bool {
	return x.kind == evidence.ProducerEntries || x.key == t.Life.Key
}

// undoTooEarly returns a comment that says when a shortened expiration may be restored, or "" if that is safe at any
// time. Kafka writes a new snapshot only for a partition that has grown. The snapshot of an idle partition therefore
// keeps the expired entries, and a broker that starts with the longer expiration loads them again.
func (t *treatment) undoTooEarly(x *expiry) string {
	if !t.coversEntries(x) {
		return ""
	}
	wait := phrase.Duration(x.now)
	if x.unread {
		wait = "its earlier value (probably " + wait + ")"
	}
	return comments("Restore the expiration no sooner than "+wait+" after the leak has stopped.",
		"Before that, a broker that starts can load the old entries from its snapshots again.")
}

// datedLeaks returns the leaking topics in which most of the sampled batches are dated in the future.
func (t *treatment) datedLeaks() []string {
	future, batches := map[string]int64{}, map[string]int64{}
	for i := range t.Scan.Tails {
		tail := &t.Scan.Tails[i]
		dated, _ := tail.FutureEntries()
		future[tail.Topic] += max(dated-tail.LogAppendTime, 0)
		batches[tail.Topic] += tail.Batches
	}
	var names []string
	for _, l := range t.leakers {
		if l.topic != nil && 2*future[l.topic.Name] > batches[l.topic.Name] {
			names = append(names, l.topic.Name)
		}
	}
	return names
}

// levelsOff says what a shorter time achieves.
func (t *treatment) levelsOff(x *expiry, target time.Duration, frees *judge.Relief) string {
	bytes := x.pile.Plateau(target + x.check)
	if frees == nil || bytes <= 0 || bytes >= x.part.Plateau {
		return frees.Words()
	}
	s := fmt.Sprintf("Their heap use then levels off at %s instead of %s. It takes up to %s.",
		phrase.Bytes(bytes), phrase.Bytes(x.part.Plateau), phrase.Duration(frees.Within()))
	if heap := t.Worst.HeapMax; heap > 0 && bytes > past.ShareFound*heap {
		s += " That is still too much, so slow or repair the application too."
	}
	return s
}

// notRemoved names the leaked state that the first step leaves, and says whether another step covers it.
func (t *treatment) notRemoved(x *expiry, planned plan) string {
	var covered, left []string
	bytes := 0.0
	add := func(kind evidence.Kind, name string) {
		if planned.has(kind) {
			covered = append(covered, name)
		} else {
			left, bytes = append(left, name), bytes+t.partOf(kind).Plateau
		}
	}
	if names := t.leaking(evidence.TransactionalIDs); names != nil && x.key == setup.KeyProducerExpiration {
		name := "the transactional ids"
		if len(names) == 1 && names[0] != string(evidence.TransactionalIDs) {
			name += " of " + names[0]
		}
		add(evidence.TransactionalIDs, name)
	}
	if t.leaking(evidence.ConsumerGroups) != nil && x.kind != evidence.ConsumerGroups {
		add(evidence.ConsumerGroups, "the consumer groups")
	}
	words := ""
	if covered != nil {
		words = phrase.Sentence(phrase.List(covered) + " need another step")
	}
	switch {
	case left == nil:
		return words
	case bytes > 0:
		return phrase.Prose(words, phrase.Sentence(phrase.List(left)+" still grow to "+phrase.Bytes(bytes)))
	}
	return phrase.Prose(words, "This does not remove "+phrase.List(left)+".")
}

// deleteGroups deletes only groups that the administrator has reviewed, because a prefix may match healthy groups too.
func (t *treatment) deleteGroups(planned plan) []Remedy {
	i := slices.IndexFunc(t.leakers, func(l leaker) bool { return l.kind == evidence.ConsumerGroups })
	if i < 0 {
		return nil
	}
	list := "ottla group list" + t.connection() + ` | awk '$NF == "Empty" && NF == 4 {print $1}'`
	if prefix := t.leakers[i].prefix; prefix != "" {
		list += " | grep -F -e " + phrase.ShellWordASCII(prefix)
	}
	effect := "Kafka deletes only groups that have no members."
	if !t.leakers[i].stopped {
		effect += " Until the repair, repeat this within " + phrase.Duration(t.deletionInterval()) + " each time."
	}
	return []Remedy{{
		ID: "R1-delete-groups", Kind: kindFree, Leak: t.leakers[i].name,
		Priority: nextIf(planned.has(evidence.ConsumerGroups)),
		Title:    "Delete the consumer groups that the leak has left. This needs no restart.",
		Effect:   effect,
		Risk:     "A deleted group loses its offsets. The list itself takes heap, so do not request it from a broker that is nearly full or has its request logger at DEBUG.",
		Command: lines(list+" > groups.txt", comments("Remove the groups that are still needed from groups.txt. Then:"),
			// Some groups expire while the list is reviewed.
			"xargs -r -d '\\n' -n 500 ottla group delete --if-exists"+t.connection()+" -- < "+
				unknown("REVIEWED", "path of the reviewed groups.txt")),
		Undo: comments("The offsets cannot be restored."), Check: t.follow(),
	}}
}

// freeRedpanda lowers how many producers are remembered, and for how long.
func (t *treatment) freeRedpanda() []Remedy {
	const most, target = 10_000, 2 * time.Hour
	active := comments("On a broker (23.3 and later), this number falls:") + "curl -s http://127.0.0.1:9644/metrics | grep total_active_producers"
	out := []Remedy{t.setRedpanda(setup.KeyRedpandaProducers, most, active, Remedy{
		ID: "R1-redpanda", Kind: kindFree, Priority: nextIf(t.pressing()),
		Title:  "Limit each core to " + phrase.Count(most) + " producers. This needs no restart.",
		Effect: "The longest idle producers are forgotten immediately. How much memory that frees is unknown.",
		Risk:   "A forgotten producer's retry may be stored twice. Keep the limit well above the number of healthy producers.",
		Why:    "There is no limit by default before 26.1.3. Before 23.3, the limit applies to each partition.",
	})}
	switch limit := setup.SettingOf(t.Scan.Brokers, t.Scan.Given, setup.KeyRedpandaProducers); {
	case !limit.Found:
		out[0].Effect = phrase.Prose(unlessShorter(setup.KeyRedpandaProducers, strconv.Itoa(most)), out[0].Effect)
	case limit.Number <= most:
		out = nil
	}
	if t.Life.Expiration() > target {
		condition := ""
		if t.Life.Assumed {
			condition = unlessShorter(setup.KeyRedpandaExpiration, strconv.FormatInt(target.Milliseconds(), 10))
		}
		out = append(out, t.setRedpanda(setup.KeyRedpandaExpiration, target.Milliseconds(), active, Remedy{
			ID: "R1-redpanda-time", Kind: kindFree,
			Title:  "Make the brokers forget idle producers after " + phrase.Duration(target) + ". Before 24.3, this may need a restart.",
			Effect: condition,
			Risk:   "Transactional ids that are idle for longer are forgotten too.",
		}))
	}
	return out
}
