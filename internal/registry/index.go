package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"ottla/internal/protocol/batch"
)

// version is one version of a subject. Its text stays in the log. The fields without a comment never change.
type version struct {
	subject    string
	number, id int32
	offset     int64 // of the last record with its key, which compaction keeps
	bytes      int32 // of that record's value
	deleted    atomic.Bool
	rare       *rareFields            // nil if all are empty
	prints     atomic.Pointer[prints] // nil until a request needs them
	sketch     uint64                 // see content.sketch
	text       uint64                 // see content.textHash
	reported   atomic.Bool            // it was logged as displaced
	warned     shiftWarnings          // set when they are logged
	// sameID and sameSketch link the versions with this id and with this sketch. Guarded by index.mu.
	sameID, sameSketch links
}

type rareFields struct {
	guid       string // only schemas from another registry have one
	references []reference
	keys       []string // the unusual forms in which its key was read
	supplier   string   // the subject whose comments the text has, if that is another
}

type reference struct {
	subject string
	number  int32
}

func (v *version) extra() rareFields {
	if v.rare == nil {
		return rareFields{}
	}
	return *v.rare
}

func (v *version) name() reference { return reference{v.subject, v.number} }

// supplier returns the subject that has supplied the text.
func (v *version) supplier() string { return cmp.Or(v.extra().supplier, v.subject) }

func (v *version) place() place {
	return place{Subject: v.subject, Version: v.number, ID: v.id, Deleted: v.deleted.Load()}
}

// itemBytes is the estimated memory of a version or a setting without its texts, and nameBytes that of each of those.
const (
	itemBytes = 256
	nameBytes = 32
)

func weightOf(names ...string) (bytes int64) {
	for _, name := range names {
		bytes += nameBytes + int64(len(name))
	}
	return bytes
}

func (v *version) weight() int64 {
	extra := v.extra()
	bytes := itemBytes + weightOf(v.subject, extra.guid) + weightOf(extra.keys...)
	for _, to := range extra.references {
		bytes += weightOf(to.subject) + nameBytes // and its entry in index.byTarget
	}
	return bytes
}

// settingKey identifies a CONFIG or a MODE record. The subject of a global one is empty.
type settingKey struct{ kind, subject string }

// setting is the value of such a record. It is immutable.
type setting struct {
	value  string
	keys   []string // like rareFields.keys
	weight int64
}

// usage is what the limits of a registry apply to.
type usage struct {
	versions           int
	textBytes, weights int64
}

// index is the memory of a registry. It is safe for concurrent use.
type index struct {
	next atomic.Int64 // the offset of the next record to apply

	mu        sync.RWMutex
	subjects  map[string][]*version // ordered by number, and never empty
	byID      rings[int32]
	byGUID    map[string]int32
	bySketch  rings[uint64]
	byTarget  map[reference]map[*version]bool // the versions that have a reference
	settings  map[settingKey]*setting
	highestID int32
	rewind    string // see rewindSubject
	used      usage
	// unread has the reason for each key whose last record could not be applied. After unreadMax of them, the rest
	// share the empty key, and remain until the next load.
	unread map[string]string

	pins        map[int32]*version // by id; a pin has no number, and its subject is the supplier
	overwritten map[int32]*version // the first versions of unpinned ids, if a later record has their key
	suppliers   map[string]string  // by supplierSubject
	// unpinned and unchecked hold the ids with several texts that lack a pin, and that may have a displaced version
	// that was not logged.
	unpinned, unchecked map[int32]bool
}

const unreadMax = 100

func newIndex() *index {
	return &index{
		subjects: map[string][]*version{},
		byID:     newRings[int32](func(v *version) *links { return &v.sameID }),
		byGUID:   map[string]int32{},
		bySketch: newRings[uint64](func(v *version) *links { return &v.sameSketch }),
		byTarget: map[reference]map[*version]bool{},
		settings: map[settingKey]*setting{},
		unread:   map[string]string{},

		pins:        map[int32]*version{},
		overwritten: map[int32]*version{},
		suppliers:   map[string]string{},
		unpinned:    map[int32]bool{},
		unchecked:   map[int32]bool{},
	}
}

// apply adds a record. If it cannot, it returns the reason, which then keeps the registry read-only.
func (x *index) apply(r batch.Record) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(r.Key) == 0 && len(r.Value) == 0 {
		return nil
	}
	delete(x.unread, "key "+string(r.Key))
	err := x.applyLocked(r)
	if err == nil || len(r.Value) == 0 { // A tombstone of something unknown leaves nothing to miss.
		return nil
	}
	name := "key " + string(r.Key)
	if len(x.unread) >= unreadMax || len(r.Key) > 2*subjectBytesMax {
		name = ""
	}
	x.unread[name] = fmt.Sprintf("the record at offset %d of %s cannot be used, because %.300v", r.Offset, Topic, err)
	return err
}

// applyLocked applies a record by its type. record.go describes the NOOP records in which Ottla keeps its own state.
func (x *index) applyLocked(r batch.Record) error {
	var k key
	if err := json.Unmarshal(r.Key, &k); err != nil {
		return fmt.Errorf("its key is invalid: %w", err)
	}
	var value struct {
		ID      int32 `json:"id"`
		Version int32 `json:"version"`
	}
	switch {
	case k.Seq != nil && *k.Seq != r.Offset && len(r.Value) > 0: // Redpanda has lost a race, and has written it again.
		return nil
	case k.Type == typeNoop && strings.HasPrefix(k.subject(), pinPrefix):
		return x.applyPinLocked(k, r)
	case k.Type == typeNoop && strings.HasPrefix(k.subject(), supplierPrefix):
		return x.applySupplierLocked(k, r)
	case k.Type == typeNoop && k.subject() == rewindSubject:
		return x.applyRewindLocked(r)
	case k.Type == typeNoop && k.subject() != highestIDSubject:
		return nil
	case inOtherContext(k.subject()) || k.Type == "CONTEXT":
		return errors.New("the record belongs to a context, which Ottla does not support")
	case k.Type == typeSchema:
		return x.applySchemaLocked(k, r)
	case k.Type == typeConfig || k.Type == typeMode:
		return x.applySettingLocked(settingKey{k.Type, k.subject()}, r)
	case k.Type != typeNoop && k.Type != typeDeleteSubject && k.Type != typeClearSubject:
		return fmt.Errorf("its type %.50q is unknown", k.Type)
	case len(r.Value) == 0:
		return nil
	}
	if err := json.Unmarshal(r.Value, &value); err != nil {
		return fmt.Errorf("its value is invalid: %w", err)
	}
	switch k.Type {
	case typeNoop:
		x.highestID = max(x.highestID, value.ID)
	case typeDeleteSubject:
		for _, v := range x.subjects[k.subject()] {
			v.deleted.Store(v.deleted.Load() || v.number <= value.Version)
		}
	case typeClearSubject:
		x.clearLocked(k.subject())
	}
	return nil
}

// clearLocked removes the soft-deleted versions of a subject, or of all if its name is empty.
func (x *index) clearLocked(subject string) {
	names := []string{subject}
	if subject == "" {
		names = slices.Collect(maps.Keys(x.subjects))
	}
	for _, name := range names {
		for _, v := range slices.Clone(x.subjects[name]) {
			if v.deleted.Load() {
				x.removeLocked(v)
			}
		}
	}
}

// otherKeys returns known, with the key of r if that is new and not the usual one.
func otherKeys(known []string, usual []byte, r batch.Record) []string {
	if string(r.Key) == string(usual) || slices.Contains(known, string(r.Key)) {
		return known
	}
	return append(slices.Clip(known), string(r.Key))
}

func (x *index) applySettingLocked(k settingKey, r batch.Record) error {
	var next *setting
	old := cmp.Or(x.settings[k], &setting{})
	if len(r.Value) > 0 {
		if _, err := decodeSetting(string(r.Value)); err != nil {
			return fmt.Errorf("its value is invalid: %w", err)
		}
		next = &setting{value: string(r.Value), keys: otherKeys(old.keys, keyOf(k.kind, k.subject, 0), r)}
		next.weight = itemBytes + weightOf(k.subject, next.value) + weightOf(next.keys...)
	}
	x.used.weights -= old.weight
	delete(x.settings, k)
	if next != nil {
		x.settings[k] = next
		x.used.weights += next.weight
	}
	return nil
}

func (x *index) applySchemaLocked(k key, r batch.Record) error {
	old := find(x.subjects[k.subject()], k.Version)
	if len(r.Value) == 0 {
		x.removeLocked(old)
		return nil
	}
	v, err := decodeVersion(k, r)
	if err != nil {
		return err
	}
	extra := v.extra()
	if old != nil {
		extra.keys = old.extra().keys
	}
	extra.keys = otherKeys(extra.keys, keyOf(typeSchema, v.subject, v.number), r)
	extra.supplier = x.suppliers[supplierSubject(v.name())]
	if extra.keys != nil || extra.supplier != "" {
		v.rare = new(extra)
	}
	if old != nil && old.id != v.id { // v can take the place of old only among the versions of the same id.
		x.removeLocked(old)
		old = nil
	}
	x.addLocked(v, old)
	return nil
}

// addLocked adds a version. Unless old is nil, v takes its place, also among the versions of their id.
func (x *index) addLocked(v, old *version) {
	all := x.subjects[v.subject]
	if len(all) > 0 {
		v.subject = all[0].subject // shares the memory of the name
	}
	x.byID.add(v.id, v, old)
	x.bySketch.add(v.sketch, v, nil)
	// This follows the addition of v, and precedes the removal of old, which may still hold the text of the id.
	x.trackTextLocked(v, old)
	at, _ := search(all, v.number)
	if old != nil {
		x.unlinkLocked(old)
		all[at] = v
	} else {
		x.subjects[v.subject] = slices.Insert(all, at, v)
	}
	for _, to := range v.extra().references {
		if x.byTarget[to] == nil {
			x.byTarget[to] = map[*version]bool{}
		}
		x.byTarget[to][v] = true
	}
	if guid := v.extra().guid; guid != "" {
		x.byGUID[guid] = v.id
	}
	x.highestID = max(x.highestID, v.id)
	x.countLocked(v, 1)
}

func (x *index) countLocked(v *version, sign int64) {
	x.used.versions += int(sign)
	x.used.textBytes += sign * int64(v.bytes)
	x.used.weights += sign * v.weight()
}

// removeLocked removes a version, which may be nil.
func (x *index) removeLocked(v *version) {
	if v == nil {
		return
	}
	at, _ := search(x.subjects[v.subject], v.number)
	x.subjects[v.subject] = slices.Delete(x.subjects[v.subject], at, at+1)
	if len(x.subjects[v.subject]) == 0 {
		delete(x.subjects, v.subject)
	}
	holder := x.holderLocked(v.id)
	x.unlinkLocked(v)
	x.untrackTextLocked(v)
	if x.byID.oldest[v.id] == nil || v.text != holder.text {
		delete(x.byGUID, v.extra().guid)
	}
}

// unlinkLocked removes a version from the totals and from all lists but that of its subject.
func (x *index) unlinkLocked(v *version) {
	x.countLocked(v, -1)
	x.byID.remove(v.id, v)
	x.bySketch.remove(v.sketch, v)
	for _, to := range v.extra().references {
		delete(x.byTarget[to], v)
		if len(x.byTarget[to]) == 0 {
			delete(x.byTarget, to)
		}
	}
}

func search(versions []*version, number int32) (int, bool) {
	return slices.BinarySearchFunc(versions, number, func(v *version, number int32) int {
		return cmp.Compare(v.number, number)
	})
}

// latest stands for the highest version number.
const latest = -1

// find returns the version with a number, or nil.
func find(versions []*version, number int32) *version {
	if at, found := search(versions, number); found {
		return versions[at]
	} else if number == latest && len(versions) > 0 {
		return versions[len(versions)-1]
	}
	return nil
}

// scope selects versions by whether they are soft-deleted.
type scope struct{ live, deleted bool }

var (
	onlyLive   = scope{live: true}
	everything = scope{live: true, deleted: true}
)

func (s scope) has(v *version) bool {
	if v.deleted.Load() {
		return s.deleted
	}
	return s.live
}

// versions returns versions of a subject, ordered by number.
func (x *index) versions(subject string, s scope) []*version {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.DeleteFunc(slices.Clone(x.subjects[subject]), func(v *version) bool { return !s.has(v) })
}

// version returns a version even if it is soft-deleted, or nil.
func (x *index) version(subject string, number int32) *version {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return find(x.subjects[subject], number)
}

// names returns the sorted subjects with a prefix. A subject counts as deleted if all its versions are.
func (x *index) names(prefix string, s scope) (names []string) {
	x.mu.RLock()
	for name, all := range x.subjects {
		live := slices.ContainsFunc(all, onlyLive.has)
		inScope := (live && s.live) || (!live && s.deleted)
		if strings.HasPrefix(name, prefix) && inScope {
			names = append(names, name)
		}
	}
	x.mu.RUnlock()
	slices.Sort(names)
	return names
}

// firstUse returns the oldest version with an id that satisfies accept, or nil. accept must not use the index.
func (x *index) firstUse(id int32, accept func(*version) bool) *version {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for v := range x.byID.all(id) {
		if accept(v) {
			return v
		}
	}
	return nil
}

// uses returns the versions with an id, starting with the oldest.
func (x *index) uses(id int32) []*version {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Collect(x.byID.all(id))
}

// referrersOf returns the versions that have a reference, in no order.
func (x *index) referrersOf(to reference) []*version {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Collect(maps.Keys(x.byTarget[to]))
}

// referrers returns the versions that reference one of the given versions of a subject, and are not among them.
func (x *index) referrers(targets []*version) (found []*version) {
	for _, target := range targets {
		found = append(found, x.referrersOf(target.name())...)
	}
	found = slices.DeleteFunc(found, func(v *version) bool { return find(targets, v.number) == v })
	slices.SortFunc(found, func(a, b *version) int { return cmp.Compare(a.offset, b.offset) })
	return slices.Compact(found)
}

func (x *index) setting(kind, subject string) *setting {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.settings[settingKey{kind, subject}]
}

func (x *index) idOfGUID(guid string) (int32, bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	id, found := x.byGUID[guid]
	return id, found
}

// idsWithSketch returns the sorted ids of the versions with a sketch.
func (x *index) idsWithSketch(sketch uint64) (ids []int32) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for v := range x.bySketch.all(sketch) {
		if len(ids) == 0 || ids[len(ids)-1] != v.id {
			ids = append(ids, v.id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (x *index) totals() (used usage, highestID int32) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.used, x.highestID
}

// isWhole reports whether all records were applied.
func (x *index) isWhole() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.unread) == 0
}

// unreadReason returns why a record could not be applied, or "" if all were.
func (x *index) unreadReason() string {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if len(x.unread) == 0 {
		return ""
	}
	return slices.Min(slices.Collect(maps.Values(x.unread)))
}
