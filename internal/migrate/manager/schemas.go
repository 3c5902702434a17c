package manager

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"ottla/internal/protocol/migrate"
)

// schemaLookupsMax limits the ids that one request looks up in this cluster's registry.
const schemaLookupsMax = 200

// compareSchemas returns the reason why a standby lacks the schemas of its source. Without one, the source has none, or
// they are as complete as the copy of their topic. The link must have listed the source's topics.
func (m *Manager) compareSchemas(ctx context.Context, l *link) []migrate.Difference {
	t, exists := m.opts.Catalog.Topic(schemasTopic)
	if exists && t.Import.ReadOnly && m.sources()[decode(t).Source].ClusterID == l.source.ClusterID {
		return nil
	}
	var c comparison
	if !slices.Contains(l.topics, schemasTopic) { // The list omits what the user may not describe.
		topics, err := query(ctx, l.describe, []string{schemasTopic})
		if err == nil {
			err = topics[schemasTopic].Err
		}
		switch {
		case isDeleted(topics[schemasTopic]):
			return nil
		case err != nil:
			c.add(migrate.OfTopics, migrate.Blocking, schemasTopic, "the source may have schemas: %v; its user needs DESCRIBE on this topic, even if it does not exist", err)
			return c.differences
		}
	}
	const start = "run `ottla migrate start --from SOURCE --standby --topics " + schemasTopic + "`"
	if exists {
		c.add(migrate.OfTopics, migrate.Blocking, schemasTopic, "this cluster has its own schemas, so the ids in copied records may name wrong ones; save them, restart without the registry, delete the topic here, and %s", start)
	} else {
		c.add(migrate.OfTopics, migrate.Blocking, schemasTopic, "the source's schemas are not copied, so records that name one cannot be decoded after a switch; %s", start)
	}
	return c.differences
}

// hasOwnSchemas reports whether this cluster has a registry's topic that does not stem from the source. A copy that was
// forgotten is taken to be the source's.
func (m *Manager) hasOwnSchemas(l *link) bool {
	t, exists := m.opts.Catalog.Topic(schemasTopic)
	if !exists || !l.rules().hasOtherSchemas {
		return false
	}
	origin, known := m.sources()[decode(t).Source]
	return !m.wasCopied(schemasTopic) || (known && origin.ClusterID != l.source.ClusterID)
}

// wrongSchemas is the effect of an id that both registries have issued, and its remedy.
const wrongSchemas = "unless `ottla schema copy` has brought them from the source, consumers that use this cluster's registry decode moved records with the wrong schemas; keep them on the source's registry, or move to a cluster without schemas"

// adviseSchemas warns if the source has a registry's topic that does not move with the named topics.
func (m *Manager) adviseSchemas(l *link, names []string) []migrate.Difference {
	if !slices.Contains(l.topics, schemasTopic) {
		return nil
	}
	var c comparison
	switch {
	case m.hasOwnSchemas(l):
		c.add(migrate.OfTopics, migrate.Warning, schemasTopic, "the source has a schema registry, but this cluster has its own schemas, which may have the same ids; %s", wrongSchemas)
	case !m.wasCopied(schemasTopic) && !slices.Contains(names, schemasTopic):
		c.add(migrate.OfTopics, migrate.Warning, schemasTopic, "the topic of a schema registry is not selected, and records that name a schema cannot be decoded without it; move it before you shut down the source")
	}
	return c.differences
}

// adviseSchemaIDs warns of each topic whose sample has ids that this cluster's registry has issued too. It also covers
// a source whose registry is hosted, and so has no topic.
func (m *Manager) adviseSchemaIDs(ctx context.Context, l *link, sampled map[string][]int32) []migrate.Difference {
	if !m.hasOwnSchemas(l) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	var c comparison
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(sampled))...))))
	taken := map[int32]bool{}
	for _, id := range all[:min(len(all), schemaLookupsMax)] { // A registry issues the lowest ids first.
		var err error
		if taken[id], err = m.opts.HasSchema(ctx, id); err != nil {
			c.add(migrate.OfRecords, migrate.Warning, everything, "failed to check whether this cluster's registry already has the schema ids that the records use: %v", err)
			break
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sampled)) {
		var ids []string
		for _, id := range sampled[name] {
			if taken[id] {
				ids = append(ids, strconv.Itoa(int(id)))
			}
		}
		if len(ids) > 0 {
			c.add(migrate.OfRecords, migrate.Warning, name, "the records use schema ids that this cluster's registry already has (%s); %s", some(ids), wrongSchemas)
		}
	}
	return c.differences
}
