package history

import (
	"math/rand/v2"
	"strconv"

	"ottla/internal/sim/ledger"
)

const (
	letterTopicKey = "errors.deadletterqueue.topic.name"
	letterCopyKey  = "errors.deadletterqueue.copy.record.enable"
	letterAllowKey = "errors.deadletterqueue.group.enable"
)

func init() {
	addFeature(historyFeature{
		name:  "dead letters",
		given: "queues",
		share: 0.8,
		needs: []string{"queues"},
		order: -19,
		start: (*simHistory).startLetters,
		steps: []historyStep{
			{name: "break their topic", kind: byMistake, weight: 3, do: (*simHistory).breakLetterTopic},
			{
				name:   "follow the runbook",
				kind:   byOperator,
				weight: 1,
				do:     func(h *simHistory, _ *rand.Rand) bool { return h.unblockLetters() },
			},
		},
		before:    func(h *simHistory, _ string) { h.noteFaults() },
		watch:     (*simHistory).noteFaults,
		endFaults: (*simHistory).noteFaults,
		recover:   (*simHistory).recoverLetters,
		check:     (*simHistory).auditLetters,
	})
}

// startLetters may forget to create the topic.
func (h *simHistory) startLetters(rng *rand.Rand) {
	s := &h.queue
	s.letters = &ledger.Topic{
		Name:       "dlq.jobs",
		Partitions: 1 + rng.Int32N(2),
		Reserved:   true,
		Settings:   map[string]string{letterAllowKey: "true", "retention.ms": "-1"},
	}
	if rng.IntN(2) == 0 {
		h.addTopic(s.letters)
	} else {
		h.topics = append(h.topics, s.letters)
	}
	copies := rng.IntN(4) > 0
	if copies {
		s.jobs.Topic.CopiedTo = s.letters
	}
	s.settings[letterTopicKey] = s.letters.Name
	s.settings[letterCopyKey] = strconv.FormatBool(copies)
	h.configureQueue()
}

func (h *simHistory) noteFaults() { h.queue.jobs.NoteFaults(h.faulty) }

func (h *simHistory) breakLetterTopic(rng *rand.Rand) bool {
	t := h.queue.letters
	if !h.Exists(t) {
		return false
	}
	if rng.IntN(2) == 0 {
		change := h.DeleteTopic(t)
		h.Decide(change, h.ottla("topic", "delete", t.Name).fate())
	} else {
		h.ottla("topic", "alter", t.Name, "--set", letterAllowKey+"=false")
	}
	return true
}

// unblockLetters follows docs/runbooks/dead-letters-blocked.md if dead letters wait, and reports whether it had to.
func (h *simHistory) unblockLetters() bool {
	var described [1]struct {
		DeadLetters struct {
			Waiting int
			Topic   struct{ Problem string }
		} `json:"dead_letters"`
	}
	r := h.execute(simCommand{args: []string{"group", "describe", h.queue.jobs.Group, "-o", "json"}})
	if r.decode(&described) != nil || described[0].DeadLetters.Waiting == 0 {
		return false
	}
	problem := described[0].DeadLetters.Topic.Problem
	if problem == "" {
		return false
	}
	h.say("%d dead letters wait, because %s", described[0].DeadLetters.Waiting, problem)
	return h.repairLetterTopic()
}

// repairLetterTopic creates the topic, or lets it take dead letters. It reports whether it had to.
func (h *simHistory) repairLetterTopic() bool {
	t := h.queue.letters
	k := h.Client()
	defer k.Close()
	k.Patience = appPatience
	count, err := k.PartitionsOf(t)
	if err != nil {
		return false
	}
	if count == 0 {
		h.createTopicByCommand(t)
		return true
	}
	settings, _, err := settingsOf(k, t)
	if err != nil || settings[letterAllowKey] == "true" {
		return false
	}
	h.ottla("topic", "alter", t.Name, "--set", letterAllowKey+"=true")
	return true
}

// recoverLetters also repairs a topic for which no letter waits if there is a standby, which calls that an omission.
func (h *simHistory) recoverLetters() {
	h.noteFaults()
	if h.standby.site != nil {
		h.repairLetterTopic()
	} else {
		h.unblockLetters()
	}
}

func (h *simHistory) auditLetters() {
	q := h.queue.jobs.Client()
	defer q.Close()
	letters := ledger.LetterClient{Q: q, Topic: h.queue.letters, Bare: h.queue.settings[letterCopyKey] != "true"}
	h.Report("dead letters", letters.Await(h.Exists(q.Topic)))
}
