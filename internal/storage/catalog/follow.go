package catalog

import (
	"errors"
	"fmt"
	"slices"
)

// errCopy is the result of an attempt to change a copy, or to use its files.
var errCopy = errors.New("catalog: this is a read-only copy of the controller's catalog")

// NewCopy returns an empty catalog in memory, which follows another one through Apply. It resolves settings with its
// own Static and NodeID, and ignores FS and Dir. Its topics have no Partitions, and all other changes fail.
func NewCopy(o Options) (*Catalog, error) {
	o.FS = nil
	o.Dir = ""
	c, err := newCatalog(o)
	if err != nil {
		return nil, err
	}
	c.load(newState())
	return c, nil
}

func (c *Catalog) isCopy() bool { return c.o.FS == nil }

// Revision counts the published steps of the catalog, or of the catalog that a copy follows. The creation counts as a
// step, so only an empty copy has revision 0, and the result is the number that the next frame will carry.
func (c *Catalog) Revision() uint64 { return c.history.revision.Load() }

// Changed returns a channel that is closed when Revision next advances. To miss no step, call it before Revision or
// Since.
func (c *Catalog) Changed() <-chan struct{} { return c.history.changed() }

// Since returns an update that takes a copy from the given revision to this catalog's, or nil if the copy is not
// behind. The update holds the missing frames if they are still in memory. Otherwise it holds a snapshot, and only then
// does Since wait for a commit in progress. Updates contain the credentials of users and sources.
func (c *Catalog) Since(revision uint64) (update []byte, err error) {
	if c.closing.Load() {
		return nil, ErrClosed
	}
	if c.isStoredCopy() {
		return nil, errors.New("catalog: a stored copy has no tables, and cannot be followed")
	}
	frames, complete := c.history.since(revision)
	switch {
	case !complete:
		err = c.committer.read(func(s *state) { update = sealUpdate(encodeSnapshot(c.Revision()-1, s), s.clusterID) })
	case len(frames) > 0:
		format := formatFor(c.ShareGroupsEnabled(), c.hasImported.Load(), usesKafka44(c.brokers.Load().features))
		header := encodeHeader(format, revision-1)
		update = sealUpdate(slices.Concat(append([][]byte{header}, frames...)...), *c.clusterID.Load())
	}
	return update, err
}

// Apply advances a copy by a result of Since, in one step. It skips the part that the copy already has, so updates may
// be late, repeated or overlapping. After an error the copy is unchanged. The error is ErrOtherCluster if the cluster
// ids differ, ErrStale if the update starts after the copy's revision, and ErrCorrupt if it is invalid or belongs to
// another history.
func (c *Catalog) Apply(update []byte) error {
	if !c.isCopy() && !c.isStoredCopy() {
		return errors.New("catalog: only a copy can apply updates")
	}
	if len(update) == 0 {
		return nil
	}
	u, err := decodeUpdate(update)
	if err == nil {
		err = c.follow(u)
	}
	if err != nil {
		return fmt.Errorf("failed to update the copy of the catalog: %w", err)
	}
	return nil
}

// follow turns an update into checked changes, and makes them. Everything that can fail precedes the first change.
func (c *Catalog) follow(u *update) error {
	c.committer.write.Lock()
	defer c.committer.write.Unlock()
	if c.isStoredCopy() {
		if err := c.committer.reloadLocked(); err != nil {
			return err
		}
	}
	s, revision := c.committer.write.staged, c.Revision()
	switch {
	case c.closing.Load():
		return ErrClosed
	case revision > 0 && u.clusterID != s.clusterID:
		return fmt.Errorf("%w: got %s, expected %s", ErrOtherCluster, formatID(u.clusterID), formatID(s.clusterID))
	case u.to <= revision:
		return nil
	}
	changes, steps, err := u.after(s, revision)
	if err != nil {
		return err
	}
	if err := s.check(changes); err != nil {
		return err
	}
	if c.isStoredCopy() {
		return c.storeLocked(changes, u.to)
	}
	if err := c.notifyTables(s, changes); err != nil {
		return err
	}
	for i := range changes {
		s.mustApply(&changes[i])
	}
	c.publish(changes, u.to, steps...)
	return nil
}
