package console

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// Unsubscribed returns the topics that the group's running members have left behind.
func (g groupRow) Unsubscribed() []string { return g.detail.Unsubscribed() }

// Uncounted returns the offsets that the lag omits.
func (g groupRow) Uncounted() int64 { return query.Uncounted(g.detail.Positions) }

// Deletable returns the topics in which the group has offsets that its members do not keep in use.
func (g groupRow) Deletable() (topics []string) {
	if g.IsShare() && len(g.detail.Members) > 0 {
		return nil
	}
	last := ""
	for _, p := range g.detail.Positions {
		if p.Committed == query.Unknown || p.Topic == last {
			continue
		}
		last = p.Topic
		if !g.detail.Reads(p.Topic) {
			topics = append(topics, p.Topic)
		}
	}
	return topics
}

// deleteOffsets deletes the offsets of a group in one topic.
func (r *request) deleteOffsets() error {
	topic := r.get("topic")
	if err := r.confirmName("topic", topic); err != nil {
		return err
	}
	d, err := r.describeGroup()
	if err != nil {
		return err
	}
	moves, err := d.PlanDeletion(map[string][]int32{topic: nil})
	if err == nil {
		err = r.cluster.DeleteOffsets(r.ctx, d.Group, moves)
	}
	if !query.IsRejected(err) {
		r.rememberDeleted(d.Name, query.FormerOffsets(nil, moves))
	}
	for _, m := range moves {
		err = cmp.Or(err, m.Err)
	}
	switch {
	case errors.Is(err, kerr.GroupSubscribedToTopic):
		return &problem{http.StatusConflict, "Nothing was deleted, because members of the group subscribe to this topic."}
	case errors.Is(err, query.ErrNothingToDelete):
		return invalid("The group has no offsets in the topic %s.", phrase.Typed(topic))
	case err != nil:
		return r.needing(err, need("DELETE", "group", d.Name), need("READ", "topic", topic))
	}
	after, err := r.describeGroup()
	if errors.Is(err, kerr.GroupIDNotFound) && after != nil { // These were the last offsets of a group without members.
		return r.done("offsets-deleted", "/groups")
	}
	return r.done("offsets-deleted", "/group", "name", d.Name)
}

// rememberDeleted keeps a file of former offsets for the group's page. It also adds them to the audit event, because
// another Kafka logs none.
func (r *request) rememberDeleted(group, file string) {
	if file == "" {
		return
	}
	r.console.resets.add(r.user.owner(), group, file)
	offsets := strings.ReplaceAll(file, "\n", ";")
	if len(offsets) > phrase.LogValueBytesMax {
		offsets = offsets[:strings.LastIndex(offsets[:phrase.LogValueBytesMax], ";")+1]
		r.auditDetails(slog.Bool("incomplete", true))
	}
	r.auditDetails(slog.String("offsets", strings.TrimSuffix(offsets, ";")))
}
