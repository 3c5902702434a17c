package history

import (
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/base/memory"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// smallestScale is that of a broker with the least memory. Each volume then has 8 MiB for the members of groups.
const smallestScale memory.Scale = 1.0 / 32

// volumeBudgetBytes is each volume's share of the three keys for the memory of producers, groups and share groups. All
// histories set them to their minimum.
const volumeBudgetBytes = 1 << 20

// formerOwnerPatience is how long after the end of all faults a broker may keep a volume that another has taken over.
const formerOwnerPatience = 15 * time.Second

// budgetGauges lists the gauges that one of those keys limits together.
var budgetGauges = []struct {
	names []string
	// margin is the factor by which the manual lets their sum exceed the key.
	margin float64
}{
	{[]string{"ottla_producer_memory_bytes", "ottla_cold_memory_bytes"}, 1.15}, // docs/runbooks/producer-memory.md
	{[]string{"ottla_group_cold_memory_bytes"}, 1},
	{[]string{"ottla_share_memory_bytes"}, 1},
}

func init() {
	addFeature(historyFeature{
		name:  "budgets",
		share: 1,
		configure: func(_ *simHistory, _ *rand.Rand, o *world.Options) {
			o.Settings = append(o.Settings, fmt.Sprint("share.state.memory.bytes=", volumeBudgetBytes))
		},
		check: (*simHistory).auditBudgets,
	})
}

var excuseProducerMargin = ledger.NewExcuse("the producers' memory exceeds its key by less than 15 %",
	"In the smallest budget it shows that Pebble evicts before it adds a block, and that each table has metadata: docs/runbooks/producer-memory.md.")

func (h *simHistory) auditBudgets() {
	volumes := uint32(1)
	if !h.C.O.Single {
		var err error
		volumes, err = h.wantedVolumes()
		h.Report("the number of volumes", err)
	}
	all := h.C.Scrape()
	for time.Since(h.rested) < formerOwnerPatience && exceedsOnlyInSum(all, volumes) {
		world.Elapse(time.Second)
		all = h.C.Scrape()
	}
	for _, up := range all["up"] { // Without its gauges, a broker would seem to use no memory and to raise no alert.
		if up.Value == 0 {
			h.Report(fmt.Sprint("broker ", up.Broker), ledger.RuleWayOut.Broken("its metrics are missing"))
		}
	}
	for _, gauges := range budgetGauges {
		var used float64
		for _, name := range gauges.names {
			sum, found := all.Sum(name)
			used += sum
			if !found {
				h.Report("budgets", ledger.RuleBudget.Broken("no broker has the gauge %s", name))
			}
		}
		if limit := float64(volumes) * volumeBudgetBytes; used > gauges.margin*limit {
			h.Report("budgets", ledger.RuleBudget.Broken("%v show %.0f bytes of %.0f", gauges.names, used, limit))
		} else if used > limit {
			excuseProducerMargin.Use()
		}
	}
}

// exceedsOnlyInSum reports whether the brokers together exceed a budget, and none does alone. A volume counts twice
// until its former owner, which was cut off, learns of the takeover. The keys limit each broker, so that is no fault.
func exceedsOnlyInSum(all world.Scraped, volumes uint32) bool {
	exceeds := false
	for _, gauges := range budgetGauges {
		limit := gauges.margin * float64(volumes) * volumeBudgetBytes
		var total float64
		byBroker := map[int32]float64{}
		for _, name := range gauges.names {
			for _, sample := range all[name] {
				total += sample.Value
				byBroker[sample.Broker] += sample.Value
			}
		}
		for _, used := range byBroker {
			if used > limit {
				return false
			}
		}
		exceeds = exceeds || total > limit
	}
	return exceeds
}

func (h *simHistory) memberBytesMax() int64 {
	return h.C.O.MemoryScale.Of(coordinator.MemberBytesMaxDefault, 8<<20)
}

// bytesOf returns what docs/reference/limits.md counts for that many of the member's partitions or tasks.
func (m *groupMember) bytesOf(n int) int64 {
	if m.subtopologies == 0 {
		return 80 * int64(n)
	}
	return 128 * int64(n)
}

// memberMetadataBytes is more than the ids, subscriptions and topologies of all members take.
func (h *simHistory) memberMetadataBytes() int64 {
	n := int64(64 << 10)
	for _, m := range h.members {
		n += 512 * int64(m.subtopologies)
	}
	return n
}

var excuseMemberMetadata = ledger.NewExcuse("the members' own metadata exceeds their limit",
	"Partitions and tasks never keep a member out, but must fit themselves: docs/reference/limits.md.")

// auditMemberBytes measures what the members were really given, because a gauge cannot show memory that it omits.
func (h *simHistory) auditMemberBytes() {
	var given int64
	for _, m := range h.members {
		given += m.bytesOf(m.assigned())
	}
	gauge, _ := h.C.Scrape().Sum("ottla_group_member_bytes")
	counted := int64(gauge)
	limit := h.memberBytesMax()
	switch {
	case given > limit:
		h.Report("members", ledger.RuleBudget.Broken("their partitions and tasks take %d bytes of %d", given, limit))
	case given > counted:
		h.Report("members", ledger.RuleBudget.Broken("their partitions and tasks take %d bytes, but %d count", given, counted))
	case counted > limit+h.memberMetadataBytes(): // Partitions and tasks never keep a member out.
		h.Report("members", ledger.RuleBudget.Broken("ottla_group_member_bytes shows %d bytes of %d", counted, limit))
	case counted > limit:
		excuseMemberMetadata.Use()
	}
}
