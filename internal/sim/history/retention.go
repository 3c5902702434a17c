package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// These are the steps of the feature "settings" that change a retention. A retention applies to the records that a
// topic already has only if the operator has named the topic, or was warned of it.

const (
	retentionKey          = "retention.ms"
	defaultRetentionKey   = "log.retention.ms"
	unlimited             = "-1"
	changedDefaultWarning = "a default has changed since the last run, and can delete records"
)

// anyRetention returns milliseconds. The shortest is a mistake: a number of minutes.
func anyRetention(rng *rand.Rand) string {
	return oneOf(rng, "1440", "1440", "30000", "172800000", "2592000000", unlimited)
}

// retentionIn returns 0 for no limit.
func retentionIn(millis string) time.Duration {
	n, err := strconv.ParseInt(millis, 10, 64)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return time.Duration(max(n, 0)) * time.Millisecond
}

func retentionName(t *ledger.Topic) string { return "the retention of " + t.Name }

// retentionOf returns the retention in effect, because a copy or a protection turns an inherited one into a setting.
func retentionOf(l *ledger.Ledger, t *ledger.Topic) *ledger.Value {
	return l.Value(ledger.Value{
		Name:  retentionName(t),
		Kind:  "setting",
		Topic: t,
		Home:  world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			s, err := describeTopicSetting(k, t, retentionKey)
			return s.value, err
		},
	})
}

// defaultRetention returns the primary's setting for all brokers. A new primary starts with whatever it has.
func (h *simHistory) defaultRetention() *ledger.Value {
	site := slices.Index(h.sites, h.C) + 1 // A restore changes its location.
	v := h.Value(ledger.Value{
		Name: fmt.Sprint("the default retention of cluster ",
			site),
		Kind: "setting",
		Site: h.C,
		Home: world.ToController(),
		Read: func(k *ledger.Client) (string, error) {
			s, err := describeSetting(k, kmsg.ConfigResourceTypeBroker, "", defaultRetentionKey)
			return s.ownValue(), err
		},
	})
	if h.admin.defaultsOf != h.C {
		h.admin.defaultsOf = h.C
		k := h.Client()
		defer k.Close()
		got, err := v.Read(k)
		h.Report(v.Name, err)
		h.SetKnown(v, got)
	}
	return v
}

func (h *simHistory) auditDefaultRetention() {
	k := h.Client()
	defer k.Close()
	_, err := h.AuditValue(k, h.defaultRetention(), true)
	h.Report("audit", err)
}

// staticRetentions returns each default that the brokers' files have had, the oldest first.
func staticRetentions(c *world.Cluster) []string {
	all := []string{unlimited}
	for _, s := range c.O.Settings {
		if millis, found := strings.CutPrefix(s, defaultRetentionKey+"="); found {
			all = append(all, millis)
		}
	}
	return all
}

// staticRetention returns the default in the brokers' files.
func staticRetention(c *world.Cluster) string {
	all := staticRetentions(c)
	return all[len(all)-1]
}

// setStaticRetention edits those files. No broker may be running.
func setStaticRetention(c *world.Cluster, millis string) {
	c.O.Settings = append(slices.Clone(c.O.Settings), defaultRetentionKey+"="+millis)
}

// inheritedRetentions returns what a topic without a setting of its own may get.
func (h *simHistory) inheritedRetentions() []string {
	if h.hasOwnRetention() {
		return h.Possible(h.ownRetention())
	}
	return h.sharedRetentions()
}

// sharedRetentions is like inheritedRetentions for a broker without a setting of its own.
func (h *simHistory) sharedRetentions() []string {
	all := h.Possible(h.defaultRetention())
	for i := range all {
		if all[i] == "" {
			all[i] = staticRetention(h.C)
		}
	}
	return all
}

var excuseLongerDefault = ledger.NewExcuse("a pin or a copy may keep the longer default of a replaced broker",
	"That default stays in effect for an hour, and no broker of a history runs that long: docs/runbooks/settings-differ.md, docs/reference/protected-topics.md#pins.")

// longerDefaults returns the retentions that a new pin or a copy may get instead of the default. A broker that was
// replaced before the files were edited still counts with its former default, and both keep what any broker would keep.
func (h *simHistory) longerDefaults() []string {
	if !h.plan.has("replacements") || !h.plan.has("settings") {
		return nil
	}
	current := staticRetention(h.C)
	longer := slices.DeleteFunc(staticRetentions(h.C), func(millis string) bool {
		return !ledger.IsShorter(retentionIn(current), retentionIn(millis))
	})
	if len(longer) == 0 || !h.MayBe(h.defaultRetention(), "") {
		return nil
	}
	excuseLongerDefault.Use() // The ledger cannot tell whether the topic then takes one of them.
	return longer
}

// enterLongerDefaults enters that the topics may get one of longerDefaults. The next audit finds the outcome.
func (h *simHistory) enterLongerDefaults(topics ...*ledger.Topic) {
	for _, millis := range h.longerDefaults() {
		for _, t := range topics {
			h.enterRetention(t, h.Send(world.ToController()), millis)
		}
	}
}

// mayBeInherited reports whether the retention v may have had the value of a default, at the given time or later. The
// ledger does not record whether a retention is the topic's own.
func (h *simHistory) mayBeInherited(v *ledger.Value, since time.Time) bool {
	defaults := append(staticRetentions(h.C), h.inheritedRetentions()...)
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return slices.ContainsFunc(defaults, func(millis string) bool { return v.Judge(millis, since) == nil })
}

// hasLongerDefault reports whether v is an inherited retention, and a copy has one of longerDefaults for it.
func (h *simHistory) hasLongerDefault(k *ledger.Client, v *ledger.Value, asOf time.Time) bool {
	if v.Topic == nil || v.Name != retentionName(v.Topic) {
		return false
	}
	longer := h.longerDefaults()
	if len(longer) == 0 || !h.mayBeInherited(v, asOf) {
		return false
	}
	got, err := v.Read(k)
	return err == nil && slices.Contains(longer, got)
}

// allShorter reports whether each retention of a is shorter than each of b.
func allShorter(a, b []string) bool {
	for _, x := range a {
		for _, y := range b {
			if !ledger.IsShorter(retentionIn(x), retentionIn(y)) {
				return false
			}
		}
	}
	return true
}

// followRetention enters the retention with which each topic is created.
func (h *simHistory) followRetention(*rand.Rand) {
	h.defaultRetention()
	for _, t := range h.topics {
		h.SetKnown(retentionOf(h.Ledger, t), unlimited)
	}
	h.CreationHooks = append(h.CreationHooks, func(t *ledger.Topic, change *ledger.Change) {
		for _, s := range t.CreationSettings() {
			if own, found := strings.CutPrefix(s, retentionKey+"="); found {
				h.enterRetention(t, change, own)
				return
			}
		}
		h.enterRetention(t, change, h.inheritedRetentions()...)
	})
}

// enterRetention enters a request that names a topic, and gives it one of the possible retentions.
func (h *simHistory) enterRetention(t *ledger.Topic, change *ledger.Change, possible ...string) {
	for _, millis := range possible {
		if len(possible) > 1 {
			change = h.Send(world.ToController()) // whose outcome remains unknown
		}
		h.Set(retentionOf(h.Ledger, t), millis, change)
		if t.Deletes() {
			h.ChooseRetention(t, retentionIn(millis), change)
		}
	}
}

// alterRetention runs a command that names a topic, and gives it one of the possible retentions.
func (h *simHistory) alterRetention(rng *rand.Rand, t *ledger.Topic, possible []string, flags ...string) {
	h.administer(rng, append([]string{"topic", "alter", t.Name}, flags...), func() func(commandResult) {
		before := h.Possible(retentionOf(h.Ledger, t))
		guarded := h.isProtected(t)
		change := h.Send(world.ToController())
		h.enterRetention(t, change, possible...)
		return func(r commandResult) {
			h.Decide(change, r.fate())
			if guarded && r.code == 0 && allShorter(possible, before) {
				h.Report("topic alter",
					ledger.RuleVanishes.Broken("the protected topic %s gets a shorter retention", t.Name))
			}
		}
	})
}

func (h *simHistory) setRetention(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if found {
		millis := anyRetention(rng)
		h.alterRetention(rng, p.Topic, []string{millis}, "--set", retentionKey+"="+millis)
	}
	return found
}

func (h *simHistory) unsetRetention(rng *rand.Rand) bool {
	p, found := h.anyPlace(rng)
	if !found {
		return false
	}
	possible := h.inheritedRetentions()
	if h.plan.has("protection") && h.MayBe(topicSettingOf(h.Ledger, p.Topic, protectedKey), "true") {
		possible = append(possible, h.longerDefaults()...)
	}
	h.alterRetention(rng, p.Topic, possible, "--unset", retentionKey)
	return true
}

// heirs returns the topics that may inherit their retention.
func (h *simHistory) heirs() (all []*ledger.Topic) {
	k := h.Client()
	defer k.Close()
	for _, t := range h.topics {
		if h.inDoubt() {
			all = append(all, t)
			continue
		}
		s, err := describeTopicSetting(k, t, retentionKey)
		h.Report(retentionName(t), err)
		if s.value != "" && !s.own && !h.isProtected(t) {
			all = append(all, t)
		}
	}
	return all
}

// inherit enters a new default of a topic. Unless the operator was warned, it must spare the records that were stored
// before the request.
func (h *simHistory) inherit(t *ledger.Topic, millis string, change *ledger.Change, warned bool) {
	sent := change.Sent
	if h.inDoubt() && h.FateOf(change) != ledger.FateRefused {
		change = h.Send(world.ToController()) // The topic may have a retention of its own.
	}
	h.Set(retentionOf(h.Ledger, t), millis, change)
	if !t.Deletes() {
		return
	}
	if warned {
		h.ChooseRetention(t, retentionIn(millis), change)
	} else {
		h.ChooseRetentionSince(t, retentionIn(millis), change, sent)
	}
}

// mentions reports whether text has name as a word.
func mentions(text, name string) bool {
	words := strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \n,:=\"", r) })
	return slices.Contains(words, name)
}

func (h *simHistory) changeDefaultRetention(rng *rand.Rand) bool {
	v := h.defaultRetention()
	value := anyRetention(rng)
	effective := value
	args := []string{"broker", "alter", "--set", defaultRetentionKey + "=" + value}
	if !h.MayBe(v, "") && rng.IntN(2) == 0 {
		value = ""
		effective = staticRetention(h.C)
		args = []string{"broker", "alter", "--unset", defaultRetentionKey}
	}
	h.administer(rng, args, func() func(commandResult) {
		var heirs, pinned []*ledger.Topic
		if !h.hasOwnRetention() {
			heirs = h.heirs()
			pinned = h.pinsBelow(effective)
		}
		change := h.Send(world.ToController())
		h.Set(v, value, change)
		return func(r commandResult) {
			h.Decide(change, r.fate())
			unchecked := strings.Contains(r.stderr, "failed to check whether this change deletes records") ||
				strings.Contains(r.stderr, "so the effect there is unknown")
			for _, t := range heirs {
				h.inherit(t, effective, change, unchecked || mentions(lossesIn(r.stderr), t.Name))
			}
			if r.code == 0 && !r.abandoned {
				h.checkPinsNamed(pinned, pinsIn(r.stderr))
			}
		}
	})
	return true
}

func (h *simHistory) restartWithRetention(rng *rand.Rand) bool {
	h.restWithoutResuming()
	if !h.t.Failed() {
		h.changeStaticRetention(rng)
		h.rest()
	}
	return true
}

// changeStaticRetention edits the files of all brokers, restarts them together, and reads their logs. There must be no
// fault.
func (h *simHistory) changeStaticRetention(rng *rand.Rand) {
	millis := anyRetention(rng)
	for millis == staticRetention(h.C) {
		millis = anyRetention(rng)
	}
	var heirs, pinned []*ledger.Topic
	if h.MayBe(h.defaultRetention(), "") && !h.hasOwnRetention() {
		heirs = h.heirs()
		pinned = h.pinsBelow(millis)
	}
	knownPins := len(h.C.Logged(loggedPinWarning))
	h.say("the operator restarts all brokers with %s=%s", defaultRetentionKey, millis)
	known := len(h.C.Logged(changedDefaultWarning))
	change := h.Send(world.ToController())
	for _, id := range h.C.IDs() {
		h.C.Terminate(id)
	}
	h.C.AwaitExits()
	setStaticRetention(h.C, millis)
	for _, id := range h.C.IDs() {
		h.C.Start(id)
	}
	h.awaitBrokers()
	world.Elapse(lateRequestMax)
	h.Decide(change, ledger.FateCommitted)
	warnings := strings.Join(h.C.Logged(changedDefaultWarning)[known:], "")
	for _, t := range heirs {
		h.inherit(t, millis, change, mentions(warnings, t.Name))
	}
	h.checkPinsNamed(pinned, strings.Join(h.C.Logged(loggedPinWarning)[knownPins:], ""))
}
