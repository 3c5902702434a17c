package history

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// A producer caches the id of its schema for as long as it runs, and writes it into each record. So an id may become
// unknown, which fails loudly, but must never lead to another schema.

const (
	// firstSchemas may be registered at first, and laterSchemas after each switch or restore. Audits read them all.
	firstSchemas = 6
	laterSchemas = 2
	// manySchemas is the size of a deployment that registers the schemas of all applications at once.
	manySchemas = 120
	// cachedReadsMax is how many cached ids are looked up at one rest.
	cachedReadsMax = 8
)

// serializers are the producers that use the registry. None of them ever restarts.
type serializers struct {
	cached    map[int]ledgerSchema
	ids       []int     // the keys of cached, in the order of their registration
	left      int       // how many more schemas may enter the ledger
	copied    time.Time // the last switch or restore that redeploy has seen
	deployed  bool      // registerManySchemas has run since then
	deployers int       // how often it has run

	// In some histories a bad deployment causes the restores. The operator then allows no other on that primary.
	freezes  bool
	frozenOn *world.Cluster
}

// startSerializers sometimes leaves the registry without its topic, which the first schema creates.
func (h *simHistory) startSerializers(rng *rand.Rand) {
	h.resume.serializers = serializers{cached: map[int]ledgerSchema{}, left: firstSchemas}
	mayLeave := h.plan.hasAny("migration", "switches") // Otherwise a freeze would last for the whole history.
	h.resume.serializers.freezes = mayLeave && randomFor(h.plan.seed, "freeze").IntN(2) == 0
	if rng.IntN(3) > 0 {
		h.registerSchema(rng)
	}
}

func (h *simHistory) cacheID(id int, s ledgerSchema) {
	all := &h.resume.serializers
	if former, known := all.cached[id]; known {
		h.Report("the registry",
			ledger.RuleResume.Broken("%v gets the id %d, which a producer has cached for %v", s, id, former))
	}
	all.cached[id] = s
	all.ids = append(all.ids, id)
}

// readWithCachedIDs is a consumer that meets the ids in records.
func (h *simHistory) readWithCachedIDs() {
	all := &h.resume.serializers
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	order := randomFor(h.plan.seed, fmt.Sprint("cached ids ", len(h.taken))).Perm(len(all.ids))
	for _, i := range order[:min(len(order), cachedReadsMax)] {
		id := all.ids[i]
		got, err := askRegistry(k, fmt.Sprint("/schemas/ids/", id), "")
		if errors.Is(err, errNoSchema) { // The audit judges whether the schema may be lost.
			h.tally.add("cached schema ids that are unknown", 1)
			continue
		}
		if err == nil && got.Schema != all.cached[id].text() {
			err = ledger.RuleResume.Broken("records with the id %d of %v are read with %s",
				id, all.cached[id], got.Schema)
		}
		h.Report("the registry", err)
	}
}

// redeploy often starts new applications after a switch or a restore, while the old ones keep their ids.
func (h *simHistory) redeploy() {
	all := &h.resume.serializers
	if !h.resume.copied.After(all.copied) || all.frozenOn == h.C {
		return
	}
	h.Mu.Lock()
	restored := h.Restored.After(all.copied)
	h.Mu.Unlock()
	all.copied = h.resume.copied
	if all.frozenOn != nil {
		h.endFreeze()
		return
	}
	if all.freezes && restored {
		h.say("the operator freezes all deployments")
		all.frozenOn = h.C
		all.left = 0
		all.deployed = true
		return
	}
	all.left = max(all.left, laterSchemas)
	all.deployed = false
	rng := randomFor(h.plan.seed, fmt.Sprint("redeploy ", len(h.taken)))
	switch rng.IntN(3) {
	case 0:
		h.registerSchema(rng)
	case 1:
		h.registerManySchemas(rng)
	}
}

// deployBefore is the bad deployment before a restore.
func (h *simHistory) deployBefore(feature string) {
	all := &h.resume.serializers
	if feature != "restores" || !all.freezes || all.frozenOn != nil || h.inDoubt() {
		return
	}
	all.left++
	h.registerSchema(randomFor(h.plan.seed, fmt.Sprint("deploy before ", len(h.taken))))
}

// endFreeze starts the deployment that has waited.
func (h *simHistory) endFreeze() {
	all := &h.resume.serializers
	if all.frozenOn == nil {
		return
	}
	h.say("the operator allows deployments again")
	all.frozenOn = nil
	all.left = laterSchemas
	all.deployed = false
	h.registerSchema(randomFor(h.plan.seed, fmt.Sprint("end of freeze ", len(h.taken))))
}

// registerManySchemas enters only their ids, because an audit of so many would be slow. So would their commits on a
// cluster.
func (h *simHistory) registerManySchemas(*rand.Rand) bool {
	all := &h.resume.serializers
	if h.faulty || all.deployed || !h.C.O.Single {
		return false
	}
	all.deployed = true
	all.deployers++
	h.say("a deployment registers %d schemas", manySchemas)
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	for i := 0; i < manySchemas && !h.t.Failed(); i++ {
		number := all.deployers*1000 + i // above those of the ledger
		s := ledgerSchema{fmt.Sprint("service-", number), number}
		got, err := askRegistry(k, "/subjects/"+s.subject+"/versions", s.text())
		h.Report("the registry", err)
		h.cacheID(got.ID, s)
	}
	return true
}
