package console

import (
	"errors"
	"html/template"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// Producers, investigations, copies and the offsets of groups can name topics that were deleted since. Their pages pass
// these names to findGone, and show them with TopicLink.

// findGone looks up which of the topics have no page to link to. If the lookup fails, the links remain.
func (r *request) findGone(names ...string) {
	if len(names) == 0 {
		return
	}
	topics, _ := r.cluster.Topics(r.ctx, names...)
	if r.gone == nil {
		r.gone = map[string]error{}
	}
	for _, t := range topics {
		missing := errors.Is(t.Err, kerr.UnknownTopicOrPartition) || errors.Is(t.Err, kerr.InvalidTopicException)
		if missing || query.IsDenied(t.Err) {
			r.gone[t.Name] = t.Err
		}
	}
}

// findGoneOf is like findGone for the topics of groups. It looks up only those with a partition that was not found.
func (r *request) findGoneOf(groups ...*query.GroupDetail) {
	var names []string
	for _, d := range groups {
		for _, p := range d.Positions {
			justAdded := len(names) > 0 && names[len(names)-1] == p.Topic
			if errors.Is(p.Err, query.ErrNoPartition) && !justAdded {
				names = append(names, p.Topic)
			}
		}
	}
	r.findGone(names...)
}

// IsGone reports whether a topic is known to have no page.
func (p *page) IsGone(topic string) bool { return p.request.gone[topic] != nil }

// TopicLink returns the name of a topic, which links to the topic's page unless that is gone.
func (p *page) TopicLink(topic string) template.HTML {
	name := template.HTMLEscapeString(phrase.Typed(topic))
	switch err := p.request.gone[topic]; {
	case err == nil:
		link := template.HTMLEscapeString(p.Link("/topic", "name", topic))
		return template.HTML(`<a href="` + link + `">` + name + `</a>`)
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return template.HTML(name + ` <span class="tag">deleted</span>`)
	}
	return template.HTML(name)
}
