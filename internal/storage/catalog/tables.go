package catalog

import (
	"maps"
	"slices"
)

// Table identifies a key-value table that the catalog stores for another package without interpreting it. The numeric
// values are stored on disk.
type Table byte

// The tables of the catalog.
const (
	TableUsers Table = 1 // user credentials; the values are secret
	TableACLs  Table = 2
	// TableQuotas holds client quotas, keyed by entity.
	TableQuotas Table = 3
	// TableSources holds the connections to the clusters from which topics are imported. The values are secret.
	TableSources Table = 4
	// TableCopiedAccess is the ledger of the ACLs and quotas that were copied from other clusters. Versions that do not
	// know a table keep its entries.
	TableCopiedAccess Table = 5
	// TableImportedIDs holds the topic ids that copies have kept, each with the name of its topic. See FreeIDs.
	TableImportedIDs Table = 6
	// TableStandbys holds, by the key of its source, what each standby follows, and what it has last verified.
	TableStandbys Table = 7
)

func (t Table) isSecret() bool { return t == TableUsers || t == TableSources }

// These limits apply to each table, because tables are loaded fully into memory at startup.
const (
	TableEntriesMax = 100_000
	// TableBytesMax limits the total size of a table's keys and values. 100,000 users with two passwords each take
	// about 50 MB.
	TableBytesMax = 64 << 20
	// tableChangeMax is the maximum number of table entries in one record of the catalog's change log. It keeps the
	// record within the log's frame size limit, even if all entries have the maximum length.
	tableChangeMax = 64
	// tableStepBytesMax limits the size of one SetEntries call. It is below the change log's frame limit, because an
	// oversized frame would also fail the other changes that are committed with it.
	tableStepBytesMax = 8 << 20
)

// Entry is an update to a table that sets or removes one key.
type Entry struct {
	Key, Value string
	Removed    bool
}

// Entries returns a copy of a table's entries.
func (c *Catalog) Entries(t Table) map[string]string {
	if t == TableSources { // Its readers keep no cache, so they must not see a step that has failed.
		c.live.RLock()
		defer c.live.RUnlock()
		return maps.Clone(c.live.sources)
	}
	c.committer.write.Lock()
	defer c.committer.write.Unlock()
	return maps.Clone(c.committer.write.staged.tables[t])
}

// SetEntries updates a table atomically and durably. Removing a missing key is not an error. A caller that caches the
// table must serialize its calls, and update the cache after each one returns.
func (c *Catalog) SetEntries(t Table, entries []Entry) error {
	if len(entries) == 0 {
		return nil
	}
	return c.committer.propose(func(x *tx) error { return x.setEntries(t, entries) })
}

// SetTables is like SetEntries, but updates several tables in one step.
func (c *Catalog) SetTables(tables map[Table][]Entry) error {
	return c.committer.propose(func(x *tx) error {
		for t, entries := range tables {
			if err := x.checkEntries(t, entries); err != nil {
				return err
			}
		}
		for _, t := range slices.Sorted(maps.Keys(tables)) {
			x.addEntries(t, tables[t])
		}
		return nil
	})
}

// ReplaceSecrets is like SetEntries, but also removes all earlier values from catalog.log, in the same step. Its cost
// grows with the size of the catalog.
func (c *Catalog) ReplaceSecrets(t Table, entries []Entry) error {
	if len(entries) == 0 {
		return nil
	}
	return c.committer.propose(func(x *tx) error {
		if err := x.setEntries(t, entries); err != nil {
			return err
		}
		x.rewrite = true
		return nil
	})
}

// setEntries adds the changes for all entries, or none if they exceed a limit.
func (x *tx) setEntries(t Table, entries []Entry) error {
	if err := x.checkEntries(t, entries); err != nil {
		return err
	}
	x.addEntries(t, entries)
	return nil
}

// checkEntries rejects entries that exceed a limit of one entry, of one step, or of the table.
func (x *tx) checkEntries(t Table, entries []Entry) error {
	step := 0
	for _, e := range entries {
		if len(e.Key) > stringBytesMax || len(e.Value) > stringBytesMax {
			return Refuse(ErrInvalidRequest, "The key and value of a stored user, ACL, quota or source connection are each limited to %d bytes.", stringBytesMax)
		}
		step += len(e.Key) + len(e.Value)
	}
	if step > tableStepBytesMax {
		return Refuse(ErrPolicyViolation, "Unable to perform excessively large batch operation.")
	}
	added := 0
	bytes := 0
	for _, e := range entries {
		old, found := x.tables[t][e.Key]
		if found {
			bytes -= len(e.Key) + len(old)
		}
		if e.Removed {
			continue
		}
		bytes += len(e.Key) + len(e.Value)
		if !found {
			added++
		}
	}
	switch {
	case added > 0 && len(x.tables[t])+added > TableEntriesMax:
		return Refuse(ErrPolicyViolation, "Users, ACLs and quotas are each limited to %d entries.", TableEntriesMax)
	case bytes > 0 && x.tableBytes[t]+bytes > TableBytesMax:
		return Refuse(ErrPolicyViolation,
			"Users, ACLs and quotas are each limited to %d bytes in total.", TableBytesMax)
	}
	return nil
}

func (x *tx) addEntries(t Table, entries []Entry) {
	for some := range slices.Chunk(entries, tableChangeMax) {
		settings := make([]setting, len(some))
		for i, e := range some {
			settings[i] = setting{key: e.Key, value: e.Value, removed: e.Removed}
		}
		x.add(change{kind: kindTable, count: int32(t), settings: settings})
	}
}

// setTable modifies a table in place. That is safe because the map is never shared outside the committer.
func (s *state) setTable(c *change) {
	t := Table(c.count)
	for _, x := range c.settings {
		if old, found := s.tables[t][x.key]; found {
			s.tableBytes[t] -= len(x.key) + len(old)
		}
		if !x.removed {
			s.tableBytes[t] += len(x.key) + len(x.value)
		}
		switch {
		case x.removed:
			delete(s.tables[t], x.key)
		case s.tables[t] == nil:
			s.tables[t] = map[string]string{x.key: x.value}
		default:
			s.tables[t][x.key] = x.value
		}
	}
	if len(s.tables[t]) == 0 {
		delete(s.tables, t)
	}
}

func (s *state) tableChanges() (out []change) {
	for _, t := range slices.Sorted(maps.Keys(s.tables)) {
		for some := range slices.Chunk(settingsOf(s.tables[t]), tableChangeMax) {
			out = append(out, change{kind: kindTable, count: int32(t), settings: some})
		}
	}
	return out
}
