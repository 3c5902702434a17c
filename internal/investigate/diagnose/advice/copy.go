package advice

import (
	"fmt"
	"strconv"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/forecast"
	"ottla/internal/investigate/diagnose/setup"
)

// IDCopy is the remedy with which a broker survives a copy of partitions.
const IDCopy = "R4-copy"

// copySafely returns the way to replace a broker whose copy does not fit. It is no step, because it is needed only
// before that event.
func (t *treatment) copySafely() []Remedy {
	if t.Copy == nil {
		return nil
	}
	const before = "Before you replace a broker or move partitions to it, "
	r := Remedy{
		ID:    IDCopy,
		Kind:  kindPrevent,
		Why:   "A follower keeps every producer that it copies, expired or not, until its next check.",
		Check: t.look() + " --before copy --broker " + unknown("BROKER_ID", "node.id of this broker"),
	}
	plan := t.Copy.Plan
	if plan == nil {
		heap := t.Copy.Bytes
		if t.Copy.HeapMax < setup.WideHeap && heap >= setup.WideHeap { // Such a heap has no compressed pointers.
			heap *= setup.EntryCosts[0].WideOne / setup.EntryCosts[0].One
		}
		r.Title = before + "give it a heap of at least " + phrase.Bytes(heap) + "."
		r.Effect = "No setting is known to make the copy both fit and catch up. Keep that heap until " +
			phrase.Duration(t.Life.Check()) + " after the copy."
		r.Check = ""
		return []Remedy{r}
	}
	r.Effect = "The copy then needs up to " + phrase.Bytes(plan.Bytes) + " of heap."
	var actions []string
	if plan.Throttle > 0 {
		actions = append(actions, "throttle its copy")
		t.throttleCopy(&r, plan)
	}
	if plan.Throttle == 0 || plan.Check < t.Life.Check() {
		actions = append(actions, "make it drop expired producers sooner")
		t.shortenCheck(&r, plan)
	}
	r.Title = before + strings.Join(actions, " and ") + "."
	return []Remedy{r}
}

// shortenCheck adds the commands that set the interval of the check on the broker that copies.
func (t *treatment) shortenCheck(r *Remedy, plan *forecast.CopyPlan) {
	millis := strconv.FormatInt(plan.Check.Milliseconds(), 10)
	assignment := setup.KeyProducerCheck + "=" + millis
	do := comments("On that broker's machine. It applies from the next start, which must precede the copy:") +
		addProperty(assignment)
	undo := dropProperty(assignment)
	if t.place.Name == setup.PlaceStrimzi {
		do = t.patchKafka("config", setup.KeyProducerCheck, millis)
		undo = t.patchKafka("config", setup.KeyProducerCheck, t.wasSet(setup.KeyProducerCheck))
	}
	r.Restarts = true
	if t.Restart.Unsafe() {
		do = comments("If the broker keeps its disk, first check its restart with --before restart.") + do
	}
	r.Command = lines(do, r.Command)
	r.Undo = lines(undo, r.Undo)
	r.Risk = phrase.Prose(r.Risk, "The key of the interval is internal to Kafka. Each check briefly locks each partition.")
}

// throttleCopy adds the commands that set and remove a replication throttle.
func (t *treatment) throttleCopy(r *Remedy, plan *forecast.CopyPlan) {
	rate := fmt.Sprintf("%.0f", plan.Throttle)
	r.Command, r.Undo = t.alterBrokers(setup.KeyThrottleRate, rate, []Setting{{Broker: unknownBroker}})
	for _, topic := range plan.Throttled {
		entity := "--entity-type topics --entity-name" + value(topic)
		do, undo := t.alter(entity, setup.KeyThrottledReplicas, "'*'", "")
		r.Command = lines(r.Command, do)
		r.Undo = lines(r.Undo, undo)
	}
	r.Command = lines(comments("While that broker still runs:")+r.Command,
		comments("Once its replicas are in sync, remove the throttle with:"),
		comments(strings.Split(r.Undo, "\n")...))
	r.Effect += fmt.Sprintf(" At %s a second, it takes up to %s.",
		phrase.Bytes(plan.Throttle), phrase.Duration(plan.Takes))
	r.Risk = "The partitions lack a replica for that long. This replaces any other replication throttle, and the options --throttle and --verify of kafka-reassign-partitions.sh replace or remove this one."
}
