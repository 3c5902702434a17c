package autopsy

import "maps"

// A sampled is a map of bounded size. Beyond its limit it keeps one key in two, then one in four, and so on. The choice
// depends only on the key, so a key is followed either always or never. The zero value is ready to use.
type sampled[V any] struct {
	kept map[int64]V
	mask uint64 // a key is kept if its hash has none of these bits
}

// hash spreads producer ids and addresses, which come in runs.
func hash(key int64) uint64 {
	h := uint64(key) * 0x9e3779b97f4a7c15
	return h ^ h>>32
}

// follows reports whether the key belongs to the sample.
func (s *sampled[V]) follows(key int64) bool { return hash(key)&s.mask == 0 }

// put stores a value if its key belongs to the sample, and thins the sample to at most limit keys.
func (s *sampled[V]) put(key int64, value V, limit int) {
	if !s.follows(key) {
		return
	}
	if s.kept == nil {
		s.kept = map[int64]V{}
	}
	s.kept[key] = value
	for len(s.kept) > limit {
		s.thin(s.mask<<1 | 1)
	}
}

// thin makes the sample at least as sparse as one with the given mask.
func (s *sampled[V]) thin(mask uint64) {
	if mask > s.mask {
		s.mask = mask
		maps.DeleteFunc(s.kept, func(key int64, _ V) bool { return !s.follows(key) })
	}
}

// weight returns the number of keys that each kept one represents.
func (s *sampled[V]) weight() int64 { return int64(s.mask) + 1 }

// count estimates the number of distinct keys.
func (s *sampled[V]) count() int64 { return int64(len(s.kept)) * s.weight() }

// distinct counts distinct producer ids.
type distinct struct{ sampled[struct{}] }

// add does nothing if d is nil.
func (d *distinct) add(pid int64) {
	if d != nil {
		d.put(pid, struct{}{}, producersTracked)
	}
}
