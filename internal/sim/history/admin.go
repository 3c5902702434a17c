package history

import (
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// lateRequestMax is how long after the end of all faults a request of unknown outcome may still take effect.
const lateRequestMax = 5 * time.Second

// administration is the state of the features with which the operator changes settings, ACLs and the like.
type administration struct {
	doubtful   bool           // the outcome of a command since the last rest is unknown
	schemas    int            // how many were registered
	atRest     *alertMonitor  // has the scrape of the last rest
	defaultsOf *world.Cluster // the last primary whose default retention is in the ledger
}

// inDoubt reports whether the cluster may differ from what it has told the operator.
func (h *simHistory) inDoubt() bool { return h.faulty || h.admin.doubtful }

// administer runs a command that changes something. Sometimes the operator interrupts it, or repeats it. enter is
// called before each attempt, and returns the function that enters its result.
func (h *simHistory) administer(rng *rand.Rand, args []string, enter func() func(commandResult)) {
	command := simCommand{args: args}
	if rng.IntN(6) == 0 {
		command.abandonAfter = oneOf(rng, time.Millisecond, 20*time.Millisecond, 150*time.Millisecond, time.Second)
	}
	for range 2 {
		conclude := enter()
		r := h.tell(command)
		conclude(r)
		unknown := r.fate() == ledger.FateUnknown
		h.admin.doubtful = h.admin.doubtful || unknown
		repeats := rng.IntN(8) == 0
		if !repeats && unknown {
			repeats = rng.IntN(2) == 0
		}
		if !repeats {
			return
		}
		command.abandonAfter = 0
	}
}

// setByCommand is like administer for a command that writes one value. Without faults it must succeed, unless the
// value may be as requested already.
func (h *simHistory) setByCommand(rng *rand.Rand, v *ledger.Value, value string, args ...string) {
	h.administer(rng, args, func() func(commandResult) {
		needed := !h.MayBe(v, value)
		change := h.Send(v.Home)
		h.Set(v, value, change)
		return func(r commandResult) {
			h.Decide(change, r.fate())
			if needed && r.code != 0 && !r.abandoned && !h.inDoubt() {
				h.Report("ottla "+strings.Join(args, " "),
					ledger.RuleWayOut.Broken("the command fails without a fault: %s", r.stderr))
			}
		}
	})
}

// awaitLateRequests lets the requests of unknown outcome arrive before an audit.
func (h *simHistory) awaitLateRequests() {
	if h.admin.doubtful {
		world.Elapse(lateRequestMax)
	}
	h.admin.doubtful = false
}

// describeSetting returns the zero value if the resource does not list the key.
func describeSetting(k *ledger.Client, kind kmsg.ConfigResourceType, name, key string) (describedSetting, error) {
	resp, err := k.Request(world.ToController(), &kmsg.DescribeConfigsRequest{
		Version:         4,
		IncludeSynonyms: true,
		Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kind, ResourceName: name, ConfigNames: []string{key}},
		},
	})
	if err != nil {
		return describedSetting{}, err
	}
	for _, found := range resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
		if found.Name == key && found.Value != nil {
			own := found.Source == ownSources[kind] || isPin(&found)
			return describedSetting{value: *found.Value, own: own}, nil
		}
	}
	return describedSetting{}, nil
}

// isPin reports whether a topic has a value from its protection, which may have been lifted since.
func isPin(c *kmsg.DescribeConfigsResponseResourceConfig) bool {
	return len(c.ConfigSynonyms) > 0 && c.ConfigSynonyms[0].Name == "pinned."+c.Name
}

// describedSetting is the value in effect. own is false if the resource inherits it.
type describedSetting struct {
	value string
	own   bool
}

var ownSources = map[kmsg.ConfigResourceType]kmsg.ConfigSource{
	kmsg.ConfigResourceTypeTopic:       kmsg.ConfigSourceDynamicTopicConfig,
	kmsg.ConfigResourceTypeBroker:      kmsg.ConfigSourceDynamicDefaultBrokerConfig,
	kmsg.ConfigResourceTypeGroupConfig: kmsg.ConfigSourceGroupConfig,
}

// ownValue returns "" for an inherited value.
func (s describedSetting) ownValue() string {
	if !s.own {
		return ""
	}
	return s.value
}

// describeTopicSetting returns the zero value if the topic does not exist.
func describeTopicSetting(k *ledger.Client, t *ledger.Topic, key string) (describedSetting, error) {
	count, err := k.PartitionsOf(t)
	if count == 0 {
		return describedSetting{}, err
	}
	return describeSetting(k, kmsg.ConfigResourceTypeTopic, t.Name, key)
}
