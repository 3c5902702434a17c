package manager

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

type topicID = [16]byte

// topicCopy is a topic with its decoded record, at one moment.
type topicCopy struct {
	*catalog.Topic
	migrate.Record
}

// copies is a list in the order of names.
type copies []topicCopy

func decode(t *catalog.Topic) topicCopy {
	c := topicCopy{Topic: t}
	if err := json.Unmarshal([]byte(t.Import.Record), &c.Record); err != nil {
		// These states leave the operator a way out: abort and forget.
		c.State = migrate.Aborted
		c.Problem = "the stored state of the copy is invalid: " + err.Error()
		if t.Import.ReadOnly {
			c.State = migrate.Stopped
		}
	}
	c.Code = migrate.CodeOf(c.Code, c.Problem)
	return c
}

func encode(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return string(b)
}

// copies returns all copies. The loop calls it several times a second, so it decodes only changed records.
func (m *copyState) copies() copies {
	topics := m.opts.Catalog.Imports()
	m.decodedMu.Lock()
	defer m.decodedMu.Unlock()
	if len(m.decoded) != len(topics) {
		m.decoded = make(copies, len(topics))
	}
	for i, t := range topics {
		if m.decoded[i].Topic != t { // The catalog replaces a topic to change it.
			m.decoded[i] = decode(t)
		}
	}
	return slices.Clone(m.decoded)
}

// selected returns the copies that a job's patterns match, and an error if a pattern matches none.
func (m *Manager) selected(j *job) (copies, error) {
	cs := filter(m.copies(), func(c topicCopy) bool {
		return j.patterns.match(c.Name) &&
			(j.request.Hides == nil || !j.request.Hides(kmsg.ACLResourceTypeTopic, c.Name))
	})
	return cs, m.standbys.withoutStandbyPatterns(j.patterns).require(cs.names(), "copied topic")
}

// reread returns the current state of the copies, without those that were deleted or forgotten.
func (m *copyState) reread(cs copies) (current copies) {
	for _, c := range cs {
		if t, ok := m.opts.Catalog.TopicByID(c.ID); ok && t.Import.Record != "" {
			current = append(current, decode(t))
		}
	}
	return current
}

// update applies change to the current record of each copy, and stores the results in one step.
func (m *copyState) update(cs copies, change func(*topicCopy)) error {
	m.write.Lock()
	defer m.write.Unlock()
	return m.updateLocked(cs, change)
}

// updateCopying is like update, but skips the copies that have stopped or ended before it has the lock.
func (m *copyState) updateCopying(cs copies, change func(*topicCopy)) error {
	return m.update(cs, func(c *topicCopy) {
		if c.State == migrate.Copying {
			change(c)
		}
	})
}

// updateLocked is like update, for a caller that holds write. A record that is set to zero is removed.
func (m *copyState) updateLocked(cs copies, change func(*topicCopy)) error {
	changes := map[topicID]catalog.Import{}
	for _, c := range m.reread(cs) {
		before := c.Record
		change(&c)
		if c.Record == before {
			continue
		}
		if c.Record == (migrate.Record{}) { // EpochBase outlives the record, and shows that the topic was a copy.
			changes[c.ID] = catalog.Import{EpochBase: c.Import.EpochBase}
		} else {
			changes[c.ID] = catalog.Import{
				EpochBase: c.Import.EpochBase,
				ReadOnly:  !c.State.Ended(),
				Record:    encode(c.Record),
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return m.opts.Catalog.SetImports(changes)
}

func (cs copies) in(states ...migrate.State) copies {
	return filter(cs, func(c topicCopy) bool { return slices.Contains(states, c.State) })
}

// active returns the copies that have not ended.
func (cs copies) active() copies {
	return filter(cs, func(c topicCopy) bool { return !c.State.Ended() })
}

func (cs copies) names() (names []string) {
	for _, c := range cs {
		names = append(names, c.Name)
	}
	return names
}

func (cs copies) without(others copies) copies {
	excluded := others.nameSet()
	return filter(cs, func(c topicCopy) bool { return !excluded[c.Name] })
}

func (cs copies) nameSet() map[string]bool {
	set := make(map[string]bool, len(cs))
	for _, c := range cs {
		set[c.Name] = true
	}
	return set
}

// running returns the copies whose end is not decided.
func (cs copies) running() copies { return cs.in(migrate.Copying, migrate.Stopped) }

func (cs copies) ids() (ids []topicID) {
	for _, c := range cs {
		ids = append(ids, c.ID)
	}
	return ids
}

func (cs copies) bySource() map[string]copies {
	groups := map[string]copies{}
	for _, c := range cs {
		groups[c.Source] = append(groups[c.Source], c)
	}
	return groups
}

type stopReason struct {
	code migrate.Code
	text string
}

// stop records that the source no longer continues the copies that have a reason.
func (m *copyState) stop(cs copies, reason func(topicCopy) stopReason) error {
	diverged := filter(cs, func(c topicCopy) bool { return reason(c).text != "" })
	return m.updateCopying(diverged, func(c *topicCopy) {
		c.State = migrate.Stopped
		c.Code = reason(*c).code
		c.Problem = fmt.Sprintf("%.1000s", reason(*c).text) // The size of a record is limited.
		m.opts.Logger.Error("the copy of a topic has stopped, because the source no longer continues it", "topic", c.Name, "reason", c.Problem)
	})
}
