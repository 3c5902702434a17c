package schema

import (
	"slices"
	"strings"
)

// avroComparison applies Avro's rules of schema resolution as the Java library does, and uses its names for them. The
// check in the Go library differs: for example, it lets a new nullable field do without a default.
type avroComparison struct{ *comparison[[2]*avroType] }

// avroPromotions lists the other types that each type can read.
var avroPromotions = map[avroKind][]avroKind{
	avroLong: {avroInt}, avroFloat: {avroInt, avroLong}, avroDouble: {avroInt, avroLong, avroFloat},
	avroString: {avroBytes}, avroBytes: {avroString},
}

func (c avroComparison) reads(r, w *avroType) []problem {
	return c.once([2]*avroType{r, w}, func() (found []problem) {
		switch {
		case w.kind == avroUnion:
			for _, branch := range w.members {
				found = more(found, c.reads(r, branch.of)...)
			}
		case r.kind == avroUnion:
			return c.readsWithUnion(r, w)
		case r.kind != w.kind && !slices.Contains(avroPromotions[r.kind], w.kind):
			return broken("TYPE_MISMATCH", "the type %s of {reader} cannot read the type %s of {writer}", r.name, w.name)
		case r.isNamed() && !r.standsFor(w):
			return broken("NAME_MISMATCH", "the type is named %s in {reader} and %s in {writer}, and has no such alias", r.name, w.name)
		case r.kind == avroFixed && r.size != w.size:
			return broken("FIXED_SIZE_MISMATCH", "the size is %d in {reader}, but %d in {writer}", r.size, w.size)
		case r.kind == avroEnum:
			return readsSymbols(r, w)
		case r.kind == avroRecord:
			return c.readsFields(r, w)
		case r.items != nil:
			return below("[]", c.reads(r.items, w.items))
		}
		return found
	})
}

// standsFor reports whether a named type may read another. Namespaces matter only for aliases.
func (t *avroType) standsFor(written *avroType) bool {
	return t.shortName() == written.shortName() || slices.Contains(t.aliases, written.name)
}

// readsWithUnion reports the problems of the branch that was probably meant, if there is one.
func (c avroComparison) readsWithUnion(r, w *avroType) []problem {
	var closest []problem
	for _, branch := range r.members {
		sameType := branch.of.kind == w.kind && (!w.isNamed() || branch.of.standsFor(w))
		if !sameType && !slices.Contains(avroPromotions[branch.of.kind], w.kind) {
			continue
		}
		closest = c.reads(branch.of, w)
		if len(closest) == 0 {
			return nil
		}
	}
	if closest != nil {
		return closest
	}
	return broken("MISSING_UNION_BRANCH", "the union of {reader} has no branch for the type %s of {writer}", w.name)
}

func readsSymbols(r, w *avroType) []problem {
	var missing []string
	for _, symbol := range w.members {
		if _, found := r.byName[symbol.name]; !found {
			missing = append(missing, symbol.name)
		}
	}
	if len(missing) == 0 || r.hasDefaultSymbol() {
		return nil
	}
	return broken("MISSING_ENUM_SYMBOLS", "the enum of {reader} has no default, and lacks %.200s of {writer}", strings.Join(missing, ", "))
}

func (c avroComparison) readsFields(r, w *avroType) (found []problem) {
	for _, field := range r.members {
		var written []*avroType
		for _, name := range append([]string{field.name}, field.aliases...) {
			if i, has := w.byName[name]; has {
				written = append(written, w.members[i].of)
			}
		}
		var problems []problem
		switch {
		case len(written) == 1:
			problems = c.reads(field.of, written[0])
		case len(written) > 1:
			problems = broken("AMBIGUOUS_ALIAS", "the name and the aliases in {reader} match more than one field of {writer}")
		case field.fallback == nil:
			problems = broken("READER_FIELD_MISSING_DEFAULT_VALUE",
				"{reader} has no default for this field, which {writer} lacks")
		}
		found = more(found, below("."+field.name, problems)...)
	}
	return found
}
