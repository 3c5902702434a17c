package manager

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
)

// uncopied has the topics that only the source of some finished copies has, with their ends if those could be read.
type uncopied map[string][]survey.Ends

// findUncopied returns those that a start has selected. With --from, it returns all of a former primary, because the
// operator is about to discard it. The link must have listed the source's topics.
func (m *Manager) findUncopied(ctx context.Context, j *job, l *link, finished copies) uncopied {
	started, known := finished.startPatterns()
	wantsAll := len(finished.standbys()) > 0 && (j.request.Source != nil || !known)
	names := filter(l.topics, func(name string) bool {
		isHidden := j.request.Hides != nil && j.request.Hides(kmsg.ACLResourceTypeTopic, name)
		isSelected := wantsAll || (known && started.match(name))
		return isSelected && j.patterns.match(name) && !isHidden && !m.wasCopied(l.source.Rename.Local(name))
	})
	if len(names) == 0 {
		return nil
	}
	ends, err := l.survey.Ends(ctx, names)
	found := uncopied{}
	for _, name := range names {
		found[name] = nil // The name matters more than the size.
		if err == nil {
			found[name] = ends[name]
		}
	}
	return found
}

func (u uncopied) warn(j *job) {
	var empty []string
	for _, name := range slices.Sorted(maps.Keys(u)) {
		const text = "%s: this cluster has no copy of the topic, which has %s on the source; save its records before you discard the source"
		switch size, err := extentOf(u[name]); {
		case err != nil:
			j.warnf(text, name, "an unknown number of offsets")
		case size.end > size.start:
			j.warnf(text, name, offsets(size.end-size.start))
		default:
			empty = append(empty, name)
		}
	}
	j.warnAbout("this cluster has no copy of these topics, which are empty on the source", empty)
}
