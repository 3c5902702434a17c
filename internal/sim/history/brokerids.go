package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// A single broker gets a default retention that is stored under its id, and overrides the other defaults. The steps
// start at rest, so that the operator always knows whether there is one.

func init() {
	addFeature(historyFeature{
		name:  "broker ids",
		share: 0.4,
		given: "settings",
		needs: []string{"settings"},
		order: -70,
		steps: []historyStep{
			{
				name:   "change the broker's own retention",
				kind:   byOperator,
				weight: 2,
				do:     (*simHistory).changeOwnRetention,
			},
			{name: "change the broker's id", kind: byOperator, weight: 1, do: (*simHistory).changeBrokerID},
		},
		quiet: (*simHistory).shareOwnRetention,
		check: (*simHistory).auditOwnRetention,
	})
}

// ownRetention returns the setting of the primary's only broker, whatever its id is.
func (h *simHistory) ownRetention() *ledger.Value {
	return h.Value(ledger.Value{
		Name: fmt.Sprint("the retention of the only broker of cluster ", slices.Index(h.sites, h.C)+1),
		Kind: "setting",
		Site: h.C,
		Home: world.ToController(),
		Read: readOwnRetention,
	})
}

func onlyBrokerOf(c *world.Cluster) string { return fmt.Sprint(c.NodeID(c.IDs()[0])) }

func readOwnRetention(k *ledger.Client) (string, error) {
	resp, err := k.Request(world.ToController(), &kmsg.DescribeConfigsRequest{
		Version: 4,
		Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker,
			ResourceName: onlyBrokerOf(k.C),
			ConfigNames:  []string{defaultRetentionKey},
		}},
	})
	if err != nil {
		return "", err
	}
	for _, c := range resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicBrokerConfig && c.Value != nil {
			return *c.Value, nil
		}
	}
	return "", nil
}

func (h *simHistory) hasOwnRetention() bool { return !h.MayBe(h.ownRetention(), "") }

// shareOwnRetention enters that an import of the primary has made the setting one of all brokers.
func (h *simHistory) shareOwnRetention() {
	possible := h.Possible(h.ownRetention())
	if h.C.O.Single || slices.Equal(possible, []string{""}) {
		return
	}
	for _, millis := range possible {
		if len(possible) == 1 {
			h.SetKnown(h.defaultRetention(), millis)
		} else if millis != "" { // A backup of the single broker was imported. The audit finds which it had.
			h.Set(h.defaultRetention(), millis, h.Send(world.ToController()))
		}
	}
	h.SetKnown(h.ownRetention(), "")
}

func (h *simHistory) auditOwnRetention() {
	if !h.C.O.Single {
		return
	}
	k := h.Client()
	defer k.Close()
	_, err := h.AuditValue(k, h.ownRetention(), true)
	h.Report("audit", err)
}

func (h *simHistory) changeOwnRetention(rng *rand.Rand) bool {
	if !h.C.O.Single {
		return false
	}
	h.rest()
	if h.t.Failed() {
		return true
	}
	value := oneOf(rng, unlimited, anyRetention(rng))
	effective := value
	flags := []string{"--set", defaultRetentionKey + "=" + value}
	if h.hasOwnRetention() && rng.IntN(2) == 0 {
		value = ""
		effective = h.sharedRetentions()[0]
		flags = []string{"--unset", defaultRetentionKey}
	}
	heirs := h.heirs()
	pinned := h.pinsBelow(effective)
	change := h.Send(world.ToController())
	h.Set(h.ownRetention(), value, change)
	r := h.ottla(append([]string{"broker", "alter", onlyBrokerOf(h.C)}, flags...)...)
	h.Decide(change, r.fate())
	if r.code != 0 {
		h.Report("broker alter", fmt.Errorf("the command fails without a fault: %s", r.output()))
	}
	for _, t := range heirs {
		h.inherit(t, effective, change, mentions(lossesIn(r.stderr), t.Name))
	}
	h.checkPinsNamed(pinned, pinsIn(r.stderr))
	return true
}

func (h *simHistory) changeBrokerID(rng *rand.Rand) bool {
	if !h.C.O.Single {
		return false
	}
	h.restWithoutResuming()
	host := h.C.IDs()[0]
	id := 100 + rng.Int32N(3)
	h.say("the operator restarts the broker with node.id=%d", id)
	h.C.Stop(host)
	h.C.O.SingleID = id
	h.volumes.known = nil // Only a cluster promises to serve the clients of a former id.
	h.C.Start(host)
	h.rest()
	return true
}

const (
	// pinWarning starts the warning of `broker alter`, and loggedPinWarning is that of a broker.
	pinWarning       = "topics that are or were protected keep their pinned values"
	loggedPinWarning = "topics with a pin keep their lower value"
)

// lossesIn and pinsIn divide the warnings of `broker alter`, so that one cannot stand in for the other.
func lossesIn(stderr string) string {
	losses, _, _ := strings.Cut(stderr, pinWarning)
	return losses
}

func pinsIn(stderr string) string {
	_, pins, _ := strings.Cut(stderr, pinWarning)
	return strings.ReplaceAll(pins, ". ", " ")
}

// pinsBelow returns the topics that surely keep a shorter retention if the default in effect grows to millis.
func (h *simHistory) pinsBelow(millis string) (all []*ledger.Topic) {
	if !h.plan.has("protection") || h.inDoubt() || !allShorter(h.inheritedRetentions(), []string{millis}) {
		return nil
	}
	k := h.Client()
	defer k.Close()
	for _, t := range unreserved(h.topics) {
		if !h.Exists(t) || t.Compacts {
			continue
		}
		_, own, err := settingsOf(k, t)
		h.Report("the settings of "+t.Name, err)
		pin, pinned := strings.CutSuffix(own[retentionKey], " (pinned)")
		if pinned && ledger.IsShorter(retentionIn(pin), retentionIn(millis)) {
			all = append(all, t)
		}
	}
	return all
}

// checkPinsNamed fails if the operator may believe that a longer default applies to one of the topics. A warning lists
// only a few, and then counts the others.
func (h *simHistory) checkPinsNamed(pinned []*ledger.Topic, warning string) {
	for _, t := range pinned {
		h.tally.add("pins below a longer default", 1)
		if !mentions(warning, t.Name) && !mentions(warning, "more") {
			h.Report("a longer default retention",
				ledger.RuleClaim.Broken("no warning says that %s keeps its shorter pin: %q", t.Name, warning))
		}
	}
}
