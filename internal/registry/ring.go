package registry

import "iter"

// links connect a version to its neighbours in a ring.
type links struct{ older, newer *version }

// rings holds a circular list of versions for each key, in the order in which they were added. Each change takes
// constant time, because any number of versions can share a key.
type rings[K comparable] struct {
	oldest  map[K]*version
	linksOf func(*version) *links
}

func newRings[K comparable](linksOf func(*version) *links) rings[K] {
	return rings[K]{map[K]*version{}, linksOf}
}

// add adds v as the newest version, or directly after another if that is not nil.
func (r rings[K]) add(key K, v, after *version) {
	oldest := r.oldest[key]
	if oldest == nil {
		r.oldest[key] = v
		*r.linksOf(v) = links{v, v}
		return
	}
	if after == nil {
		after = r.linksOf(oldest).older
	}
	next := r.linksOf(after).newer
	*r.linksOf(v) = links{older: after, newer: next}
	r.linksOf(after).newer = v
	r.linksOf(next).older = v
}

func (r rings[K]) remove(key K, v *version) {
	own := *r.linksOf(v)
	r.linksOf(own.older).newer = own.newer
	r.linksOf(own.newer).older = own.older
	*r.linksOf(v) = links{}
	if own.newer == v {
		delete(r.oldest, key)
	} else if r.oldest[key] == v {
		r.oldest[key] = own.newer
	}
}

// all yields the versions with a key, starting with the oldest.
func (r rings[K]) all(key K) iter.Seq[*version] {
	return func(yield func(*version) bool) {
		oldest := r.oldest[key]
		for v := oldest; v != nil && yield(v); {
			v = r.linksOf(v).newer
			if v == oldest {
				return
			}
		}
	}
}
