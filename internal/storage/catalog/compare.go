package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// If volume 0 loses its newest commits, the stored copies have steps that it lacks. If it then continues, it uses their
// revisions again, and the histories fork. So catalogs are compared by their content, as far back as their logs reach.

// Stored is the catalog of one volume, with the history that its change log still has.
type Stored struct {
	loaded
	log     []byte
	points  []point           // ascending
	lastRun uint64            // the revision of the newest step that started a run, or 0
	seen    map[[16]byte]bool // the topics in log, including the purged ones
	filled  map[uint64]bool   // the partitions that have records in this volume
}

// point is a revision, in terms of Catalog.Revision, with the length of the change log that has reached it.
type point struct {
	revision uint64
	size     int64
}

// ReadStored reads the catalog of a volume.
func ReadStored(d Directory) (s *Stored, err error) {
	s = &Stored{seen: map[[16]byte]bool{}, filled: map[uint64]bool{}}
	if s.loaded, err = loadChangeLog(d.FS, d.Path); err != nil {
		return nil, err
	}
	if s.log, err = disk.ReadFile(d.FS, filepath.Join(d.Path, LogName), logBytesMax); err != nil {
		return nil, err
	}
	if err := s.indexHistory(); err != nil {
		return nil, err
	}
	return s, s.findRecords(d)
}

// indexHistory fills points, lastRun and seen from the change log.
func (s *Stored) indexHistory() error {
	var followed uint64 // 0 until the catalog is a stored copy
	_, err := walk(s.log, func(offset int64, f frame, c *change) error {
		switch {
		case c.kind == kindShare && c.share.Number > 0:
			followed = c.num
		case c.kind == kindRun && f.flag == flagAppend:
			s.lastRun = f.revision + 1
		case c.kind == kindTopicCreated:
			s.seen[c.id] = true
		}
		at := point{revision: cmp.Or(followed, f.revision+1), size: offset + int64(f.size)}
		if n := len(s.points); n > 0 && (f.flag == flagSnapshot || s.points[n-1].size == at.size) {
			s.points = s.points[:n-1]
		}
		s.points = append(s.points, at)
		return nil
	})
	return err
}

// findRecords fills s.filled from the sizes of the segments in d.
func (s *Stored) findRecords(d Directory) error {
	for _, p := range placesOf(s.state) {
		dir := filepath.Join(d.Path, p.dir)
		names, err := d.FS.List(dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, name := range names {
			if s.filled[p.num] || !strings.HasSuffix(name, logfile.LogSuffix) {
				continue
			}
			info, err := d.FS.Stat(filepath.Join(dir, name))
			if err != nil {
				return err
			}
			s.filled[p.num] = info.Size > 0
		}
	}
	return nil
}

// HasTopic reports whether the catalog has a topic with the given name.
func (s *Stored) HasTopic(name string) bool { return s.state.byName[name] != nil }

// stateAt returns a new copy of the state at a revision, or nil if the change log does not have it.
func (s *Stored) stateAt(revision uint64) *state {
	i := slices.IndexFunc(s.points, func(p point) bool { return p.revision == revision })
	if i < 0 {
		return nil
	}
	l, err := parseChangeLog(s.log[:s.points[i].size])
	if err != nil {
		panic("BUG: the start of a valid change log is invalid: " + err.Error())
	}
	return l.state
}

// Difference tells how the catalog of a volume contradicts that of volume 0. Text is empty if it does not.
type Difference struct {
	Text string
	// Forked reports that the volume has changes that volume 0 lacks. Otherwise the volume has lost commits itself.
	Forked bool
}

// Compare is called on the catalog of volume 0. A copy that only lags is no difference. other must have been read
// before s. If brokers are running, a difference counts only if a second reading shows it too.
func (s *Stored) Compare(other *Stored) Difference {
	if other.followed() > s.followed() {
		return Difference{Text: "has changes that volume 0 has lost" + other.state.unknownTo(s.state), Forked: true}
	}
	then := s.stateAt(other.followed())
	forked := Difference{
		Text:   "has another history than that of volume 0" + other.state.unknownTo(s.state),
		Forked: true,
	}
	differedThen := then != nil && !then.sameContent(other.state)
	if differedThen || other.state.checkPrecedes(s.state) != nil {
		return forked
	}
	var d Difference
	for _, t := range sortedByNumber(other.state.topics) {
		if s.state.unpurged(t.id) != nil {
			continue // Both catalogs have the topic.
		}
		switch {
		case !s.seen[t.id]:
			return forked
		case d.Text == "": // The controller has purged it only after this volume had removed it.
			d.Text = fmt.Sprintf("has lost the deletion of topic %q", t.name)
		}
	}
	return d
}

// unknownTo names the first topic that only s has, as the end of a sentence.
func (s *state) unknownTo(other *state) string {
	for _, t := range sortedByNumber(s.topics) {
		if other.unpurged(t.id) == nil {
			return fmt.Sprintf(", with the topic %q", t.name)
		}
	}
	return ""
}

// sameContent compares the parts that a stored copy gets only from the controller.
func (s *state) sameContent(other *state) bool {
	sameTopic := func(a, b *topicState) bool {
		return a.name == b.name && a.imported == b.imported && slices.Equal(a.ranges, b.ranges) &&
			maps.Equal(a.configs, b.configs)
	}
	sameCounters := s.nextNum == other.nextNum && s.pidEnd == other.pidEnd
	sameTopics := maps.EqualFunc(s.topics, other.topics, sameTopic) &&
		maps.EqualFunc(s.deleting, other.deleting, sameTopic)
	sameSettings := maps.EqualFunc(s.brokers, other.brokers, maps.Equal) &&
		maps.EqualFunc(s.groups, other.groups, maps.Equal)
	return sameCounters && sameTopics && sameSettings
}

// lastCommon returns the newest state that both change logs still have, and its revision. It returns nil if there is
// none.
func (s *Stored) lastCommon(other *Stored) (common *state, revision uint64) {
	own := map[uint64]bool{}
	for _, p := range s.points {
		own[p.revision] = true
	}
	// Search by bisection for the last shared revision at which the contents are equal.
	both := slices.DeleteFunc(slices.Clone(other.points), func(p point) bool { return !own[p.revision] })
	for len(both) > 0 {
		middle := len(both) / 2
		at := both[middle].revision
		if then := s.stateAt(at); then.sameContent(other.stateAt(at)) {
			common = then
			revision = at
			both = both[middle+1:]
		} else {
			both = both[:middle]
		}
	}
	return common, revision
}
