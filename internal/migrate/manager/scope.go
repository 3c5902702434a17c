package manager

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// This file has the life of a standby. It starts with its first copy, and does not end with its last: only a finish or
// an abort that covers its patterns ends it.

// storedScopesBytesMax limits the scopes that outlive their copies. They share an entry with the list.
const storedScopesBytesMax = 26 << 10

// scope is what a standby follows with one selection.
type scope struct {
	Patterns  string            `json:"patterns"` // one on each line; empty if unknown
	Selection migrate.Selection `json:"selection"`
}

// standby is the part of a standby that must outlive its copies.
type standby struct {
	Scopes []scope `json:"scopes"`
	// Released has the patterns that a command has ended. They no longer keep the standby alive.
	Released string `json:"released,omitempty"`
	// Decided is the newest end of a copy that this entry accounts for. A later one is the work of a version that does
	// not know the entry, and for which a standby ends with its last copy.
	Decided time.Time `json:"decided,omitzero"`
}

// scopes returns those of the copies that belong to a standby.
func (cs copies) scopes() (all []scope) {
	for _, part := range cs.standbys().bySelection() {
		started, _ := part.startPatterns()
		all = append(all, scope{strings.Join(started.texts(), "\n"), part[0].Selection})
	}
	return all
}

// texts returns the distinct patterns in order.
func (ps patterns) texts() (texts []string) {
	for _, p := range ps {
		texts = append(texts, p.String())
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

func patternsOf(scopes []scope) []string {
	texts := []string{}
	for _, s := range scopes {
		texts = append(texts, lines(s.Patterns)...)
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}

// scopesOf returns what the standby of a source follows, or nothing if it has none. cs has all copies of that source.
func (m *standbyManager) scopesOf(key string, cs copies) []scope {
	m.mu.Lock()
	s := m.standbys[key].standby
	m.mu.Unlock()
	all := cs.in(migrate.Copying).scopes()
	if slices.ContainsFunc(cs, func(c topicCopy) bool { return c.Decided.After(s.Decided) }) {
		return all
	}
	for _, kept := range s.Scopes {
		isCopying := slices.ContainsFunc(all, func(other scope) bool { return other.Selection == kept.Selection })
		if !isCopying && !s.isReleased(kept) {
			all = append(all, kept)
		}
	}
	return all
}

// awaitsNewStart reports whether a restore of the source has stopped the copies, and none has started since. Such a
// standby follows nothing, even if its copies have been opened, because it may have newer ACLs than its source.
func (cs copies) awaitsNewStart() bool {
	return len(cs.in(migrate.Copying)) == 0 && slices.ContainsFunc(cs, topicCopy.isOfRestored)
}

// isReleased reports whether commands have ended all patterns of a scope.
func (s standby) isReleased(of scope) bool {
	released := lines(s.Released)
	if of.Patterns == "" {
		return slices.Contains(released, ".*")
	}
	return !slices.ContainsFunc(lines(of.Patterns), func(p string) bool { return !slices.Contains(released, p) })
}

// topicName matches a pattern that stands for one topic, although a dot in it would also match other characters.
var topicName = regexp.MustCompile(`^([\w.-]|\\[.-])+$`)

// nameOf returns the topic that a pattern stands for, and false if it is for several.
func nameOf(pattern string) (string, bool) {
	return strings.ReplaceAll(pattern, `\`, ""), topicName.MatchString(pattern)
}

// covers reports whether the patterns are known to select all that another one does.
func (ps patterns) covers(pattern string) bool {
	name, single := nameOf(pattern)
	return slices.ContainsFunc(ps, func(p *regexp.Regexp) bool {
		text := p.String()
		matchesAll := text == ".*" || text == ".+"
		return text == pattern || matchesAll || (single && patterns{p}.match(name))
	})
}

// release returns s without the patterns that ps covers.
func (s standby) release(ps patterns) standby {
	released := lines(s.Released)
	all := patternsOf(s.Scopes)
	if slices.ContainsFunc(s.Scopes, func(of scope) bool { return of.Patterns == "" }) {
		all = append(all, ".*") // the only one that certainly covers them
	}
	all = filter(all, func(p string) bool { return slices.Contains(released, p) || ps.covers(p) })
	s.Released = strings.Join(all, "\n")
	return s
}

func (s standby) equal(other standby) bool {
	return slices.Equal(s.Scopes, other.Scopes) && s.Released == other.Released && s.Decided.Equal(other.Decided)
}

func (m *standbyManager) storedStandbys() map[string]storedStandby {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.standbys)
}

// changeStandbysLocked applies change to each standby, and stores those that it changes. The caller holds write.
func (m *standbyManager) changeStandbysLocked(change func(key string, s standby) standby) error {
	for key, s := range m.storedStandbys() {
		if next := change(key, s.standby); !next.equal(s.standby) {
			if err := m.storeStandbyLocked(key, next); err != nil {
				return err
			}
		}
	}
	return nil
}

// noteEndLocked notes that a command with the patterns ends the copies at the time decided. It must precede the
// change of their records, so that a crash in between ends no standby.
func (m *standbyManager) noteEndLocked(ps patterns, cs copies, decided time.Time) error {
	ending := cs.bySource()
	return m.changeStandbysLocked(func(key string, s standby) standby {
		if len(ending[key]) > 0 {
			s.Decided = later(s.Decided, decided)
		}
		return s.release(ps)
	})
}

// handOverLocked updates the standbys after a start. The start may have taken their copies to another connection, or
// made them ordinary ones.
func (m *standbyManager) handOverLocked(j *job, p *proposal, key string) error {
	sources := m.sources()
	before := p.running.standbys().bySource()
	now := m.copies().in(migrate.Copying).standbys().bySource()
	return m.changeStandbysLocked(func(other string, s standby) standby {
		if other == key && p.selection.Standby { // The start revives the patterns that a command had ended.
			s.Released = strings.Join(slices.DeleteFunc(lines(s.Released), j.patterns.covers), "\n")
			return s
		}
		if len(now[other]) > 0 || sources[other].ClusterID != p.source.ClusterID {
			return s // It still has copies, or follows another cluster.
		}
		if len(before[other]) > 0 { // The start has taken its last copies.
			return s.release(patterns{regexp.MustCompile(".*")})
		}
		if p.selection.Standby || j.request.Standby != nil {
			return s.release(j.patterns)
		}
		return s
	})
}

// tidyStandbysLocked makes the stored standbys match the copies, and returns the sources whose standby lives. The
// caller holds write.
func (m *standbyManager) tidyStandbysLocked(
	users map[string]copies, sources map[string]migrate.Source,
) (map[string]bool, error) {
	stored := m.storedStandbys()
	living := map[string]bool{}
	for key, source := range sources {
		cs := users[key]
		old, found := stored[key]
		next := standby{Scopes: m.scopesOf(key, cs), Released: old.Released, Decided: old.Decided}
		if !found { // An earlier version may have left only stopped copies.
			next.Scopes = cs.running().scopes()
		}
		if len(next.Scopes) == 0 || source.SecretsRemoved {
			continue
		}
		living[key] = true
		for _, c := range cs {
			next.Decided = later(next.Decided, c.Decided)
		}
		next = next.bounded()
		if !next.equal(old.standby) {
			if err := m.storeStandbyLocked(key, next); err != nil {
				return nil, err
			}
		}
	}
	var removed []catalog.Entry
	for key := range stored {
		// The entry of an ended standby remains while it has a stopped copy, which would revive it.
		if !living[key] && len(users[key].running().standbys()) == 0 {
			removed = append(removed, catalog.Entry{Key: key, Removed: true})
		}
	}
	if err := m.opts.Catalog.SetEntries(catalog.TableStandbys, removed); err != nil {
		return nil, fmt.Errorf("failed to remove the state of a standby: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range removed {
		delete(m.standbys, e.Key)
		delete(m.lists, e.Key)
	}
	maps.DeleteFunc(m.lists, func(key string, _ inventory) bool {
		return !living[key] && len(users[key].running()) == 0
	})
	return living, nil
}

// bounded returns s, or if that is too large to store, a standby whose patterns are unknown. Without copies, that is an
// omission.
func (s standby) bounded() standby {
	if 2*len(encode(s.Scopes)) > storedScopesBytesMax { // Released may repeat all patterns.
		s.Scopes = []scope{{Selection: migrate.Selection{Standby: true, NoACLs: true, NoQuotas: true}}}
	}
	s.Released = s.release(nil).Released
	return s
}
