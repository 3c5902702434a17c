package survey

import (
	"slices"
	"strings"

	"ottla/internal/protocol/migrate"
)

// WithChangelogs returns the groups with the changelog topics of their Kafka Streams applications, out of all topics of
// the source. A group has no offsets for these, but an application that moves without them silently loses its state.
// Streams names them GROUP-STORE-changelog.
func WithChangelogs(groups []Group, all []string) []Group {
	changelogs := slices.DeleteFunc(sorted(all), func(topic string) bool {
		return !strings.HasSuffix(topic, "-changelog")
	})
	groups = slices.Clone(groups)
	for i, g := range groups {
		first, _ := slices.BinarySearch(changelogs, g.Name+"-")
		end, _ := slices.BinarySearch(changelogs, g.Name+".") // '.' follows '-'
		groups[i].Topics = sorted(slices.Concat(g.Topics, changelogs[first:end]))
	}
	return groups
}

// Together returns the sets of two or more topics that groups connect with a selected topic. A consumer uses one
// cluster, so all topics of its group must move at the same time.
func Together(groups []Group, names []string) (out []migrate.Together) {
	names = sorted(names)
	readers := map[string][]Group{}
	for _, g := range groups {
		if len(g.Topics) > 1 { // A group with one topic connects none.
			for _, topic := range g.Topics {
				readers[topic] = append(readers[topic], g)
			}
		}
	}
	seenTopics := map[string]bool{}
	seenGroups := map[string]bool{}
	for _, first := range names {
		var set migrate.Together
		// This is a breadth-first search, in which a group leads from one of its topics to the others.
		for queue := []string{first}; len(queue) > 0; queue = queue[1:] {
			topic := queue[0]
			if seenTopics[topic] {
				continue
			}
			seenTopics[topic] = true
			set.Topics = append(set.Topics, topic)
			if !contains(names, topic) {
				set.Missing = append(set.Missing, topic)
			}
			for _, g := range readers[topic] {
				if !seenGroups[g.Name] {
					seenGroups[g.Name] = true
					set.Groups = append(set.Groups, g.Name)
					queue = append(queue, g.Topics...)
				}
			}
		}
		if len(set.Topics) > 1 {
			slices.Sort(set.Groups)
			slices.Sort(set.Topics)
			slices.Sort(set.Missing)
			out = append(out, set)
		}
	}
	return out
}
