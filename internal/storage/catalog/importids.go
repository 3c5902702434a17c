package catalog

import "encoding/binary"

// A copy keeps the id of its source's topic, because running clients may reject another. But an id must identify one
// topic for the whole life of a cluster: committed offsets, share groups and journals outlast a deleted topic, and a
// lagging copy of the catalog may never see the deletion. So TableImportedIDs remembers each id that a copy has kept.

// FreeIDs reports for each id whether BeginImport would accept it, in a call with all accepted ones. It does not
// recognise an id that this cluster has generated for a topic that is now purged; the caller must rule that out.
func (c *Catalog) FreeIDs(ids [][16]byte) (free []bool, err error) {
	err = c.committer.read(func(s *state) { free = s.freeIDs(ids) })
	return free, err
}

func (s *state) freeIDs(ids [][16]byte) []bool {
	free := make([]bool, len(ids))
	taken := map[[16]byte]bool{}
	used := s.tables[TableImportedIDs]
	for i, id := range ids {
		_, wasUsed := used[formatID(id)]
		reserved := binary.BigEndian.Uint64(id[:]) == 0 // Kafka's ids for "none" and for its metadata log
		inUse := wasUsed || taken[id] || s.unpurged(id) != nil
		if !reserved && !inUse && len(used)+len(taken) < TableEntriesMax {
			free[i] = true
			taken[id] = true
		}
	}
	return free
}

// keepIDs gives the changes that create the topics the requested ids, and returns the entries that record this.
func (s *state) keepIDs(topics []ImportedTopic, created []change) (entries []Entry, err error) {
	ids := make([][16]byte, len(topics))
	for i := range topics {
		ids[i] = topics[i].ID
	}
	for i, free := range s.freeIDs(ids) {
		switch {
		case free:
			created[i].id = ids[i]
			entries = append(entries, Entry{Key: formatID(ids[i]), Value: topics[i].Name})
		case ids[i] != [16]byte{}:
			return nil, Refuse(ErrInvalidRequest,
				"The id of topic '%s' is not free on this cluster. Try again.", topics[i].Name)
		default:
			created[i].id = newID() // The topic is older than its copy, so its id must not contain today's date.
		}
	}
	return entries, nil
}
