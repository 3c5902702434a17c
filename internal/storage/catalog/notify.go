package catalog

import (
	"errors"
	"slices"
)

// tableCall holds the arguments of one call of Options.OnTable.
type tableCall struct {
	table   Table
	entries []Entry
}

// notifyTables reports to Options.OnTable how the changes are about to alter the tables of s.
//
// If a call fails, the earlier ones are undone. The next update is compared with s again, so an entry that the receiver
// kept from this one might never be removed.
func (c *Catalog) notifyTables(s *state, changes []change) error {
	if c.o.OnTable == nil {
		return nil
	}
	calls := s.tableCalls(changes)
	for i, call := range calls {
		err := c.o.OnTable(call.table, call.entries)
		if err == nil {
			continue
		}
		for _, done := range slices.Backward(calls[:i]) {
			before := make([]Entry, len(done.entries))
			for j, e := range done.entries {
				before[j] = s.entry(done.table, e.Key)
			}
			err = errors.Join(err, c.o.OnTable(done.table, before))
		}
		return err
	}
	return nil
}

// tableCalls returns the net effect of the changes on the tables of s. Users are removed first and set last, so that a
// removed user cannot authenticate under the new ACLs and quotas, nor a new user under the old ones.
func (s *state) tableCalls(changes []change) []tableCall {
	var removed, set []Entry
	for _, e := range s.changedEntries(TableUsers, changes) {
		if e.Removed {
			removed = append(removed, e)
		} else {
			set = append(set, e)
		}
	}
	return slices.DeleteFunc([]tableCall{
		{TableUsers, removed},
		{TableACLs, s.changedEntries(TableACLs, changes)},
		{TableQuotas, s.changedEntries(TableQuotas, changes)},
		{TableUsers, set},
	}, func(call tableCall) bool { return len(call.entries) == 0 })
}

// changedEntries returns the final entry for each key of a table that differs from s after the changes.
func (s *state) changedEntries(t Table, changes []change) (out []Entry) {
	seen := map[string]bool{}
	for _, c := range slices.Backward(changes) {
		if c.kind != kindTable || Table(c.count) != t {
			continue
		}
		for _, x := range slices.Backward(c.settings) {
			if e := (Entry{Key: x.key, Value: x.value, Removed: x.removed}); !seen[x.key] && e != s.entry(t, x.key) {
				out = append(out, e)
			}
			seen[x.key] = true
		}
	}
	slices.Reverse(out)
	return out
}

// entry returns the Entry that gives a key its current value, or removes it if it has none.
func (s *state) entry(t Table, key string) Entry {
	value, found := s.tables[t][key]
	return Entry{Key: key, Value: value, Removed: !found}
}
