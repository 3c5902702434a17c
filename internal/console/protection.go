package console

import (
	"slices"
	"strings"

	"ottla/internal/client/query"
)

const protectedKey = "protected"

// protection is the state of a topic's setting "protected", which only Ottla has.
type protection struct {
	On bool
	// Offered is false if the settings are unknown. The page then must not suggest that the topic is unprotected.
	Offered bool
}

func protectionOf(settings []query.Setting) protection {
	protects := func(s query.Setting) bool { return s.Key == protectedKey && s.Value == "true" }
	return protection{On: slices.ContainsFunc(settings, protects), Offered: len(settings) > 0}
}

// protectedTopics returns those of the topics that are known to be protected.
func (r *request) protectedTopics(names []string) (map[string]bool, error) {
	if len(names) == 0 {
		return nil, nil
	}
	return r.cluster.TopicsWith(r.ctx, protectedKey, names)
}

// withLiftButton replaces the command with which a broker's message ends, if that lifts a topic's protection.
func withLiftButton(message string) string {
	before, _, found := strings.Cut(message, " in a separate request that only sets "+protectedKey+"=false")
	if !found {
		return message
	}
	return before + `, with "Lift the protection" on the topic's page.`
}
