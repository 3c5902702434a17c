package manager

import (
	"encoding/hex"
	"fmt"

	"ottla/internal/protocol/migrate"
)

// keepIDs gives each new topic of a proposal the id that it has on the source, if that id is free. It reports the
// selected topics that have another id here.
func (m *Manager) keepIDs(j *job, p *proposal) error {
	ids := make([]topicID, len(p.fresh))
	for i, c := range p.fresh {
		// Such epochs show that the source's topic is itself a copy, whose id may be that of a deleted topic here.
		isCopy := c.topic.Import.EpochBase >= 2*migrate.EpochMargin || !p.rules().keepsTopicIDs
		if id, err := hex.DecodeString(c.record.SourceTopicID); err == nil && len(id) == len(ids[i]) && !isCopy {
			ids[i] = topicID(id)
		}
	}
	free, err := m.opts.Catalog.FreeIDs(ids)
	if err != nil {
		return fmt.Errorf("failed to check the ids of the topics: %w", err)
	}
	for i := range p.fresh {
		c := &p.fresh[i]
		if free[i] {
			c.topic.ID = ids[i]
		}
		j.result.Differences = append(j.result.Differences, idDifferences(c.topic.Name, c.topic.ID, c.record)...)
	}
	for _, c := range p.running {
		j.result.Differences = append(j.result.Differences, idDifferences(c.Name, c.ID, c.Record)...)
	}
	return nil
}

// idDifferences returns a difference unless a topic has the id of its source.
func idDifferences(name string, id topicID, r migrate.Record) []migrate.Difference {
	d := migrate.Difference{Kind: migrate.OfTopics, Name: name}
	switch r.SourceTopicID {
	case hex.EncodeToString(id[:]):
		return nil
	case "":
		d.Severity = migrate.Note
		d.Reason = "the source has no topic id to keep, so the copy has a new one"
	default:
		d.Severity = migrate.Warning
		d.Reason = "the topic id differs from the source's; restart running clients at the cut-over, or they may stall"
	}
	return []migrate.Difference{d}
}
