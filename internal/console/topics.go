package console

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

const (
	// eagerGroupsMax is the largest number of groups whose offsets are requested during the initial page load. With
	// more groups, the page's script loads that section afterwards.
	eagerGroupsMax = 200
	// readersShown is the number of consumer groups shown per topic in the topic list.
	readersShown = 3
)

type topicRow struct {
	*query.Topic
	Rate    Trend
	Readers []query.Reader
	More    int // number of groups omitted from Readers
}

// readersState explains why a page lacks the consumer groups of its topics: they load later, or failed to load.
type readersState struct {
	Later   bool
	Missing string
}

// rows returns a table row for each topic, with its size and up to maxReaders of its consumer groups.
func (r *request) rows(topics []*query.Topic, maxReaders int) (rows []topicRow, state readersState, err error) {
	if err := r.measure(topics...); err != nil || len(topics) == 0 {
		return nil, state, err
	}
	for _, t := range topics {
		r.console.history.recordTopic(t, time.Now())
		rows = append(rows, topicRow{Topic: t, Rate: r.growth("topic", t.Name, t.Written())})
	}
	// A failure to read the groups affects only their column, so it goes into state instead of err.
	var readers map[string][]query.Reader
	groups, err := r.cluster.Groups(r.ctx)
	state.Later = err == nil && len(groups) > eagerGroupsMax && !r.isRefresh()
	if err == nil && !state.Later {
		readers, err = r.cluster.Readers(r.ctx, groups, topics...)
	}
	state.Missing = r.errorText(err)
	if errors.Is(err, query.ErrNotChecked) {
		state.Missing = "Some groups were not checked, because they have too many offsets for one page. Open them from the list of groups, or use ottla group describe."
	}
	for i := range rows {
		all := readers[rows[i].Name]
		rows[i].Readers = all[:min(len(all), maxReaders)]
		rows[i].More = max(len(all)-maxReaders, 0)
	}
	return rows, state, nil
}

func (r *request) sortTopics(topics []*query.Topic) error {
	rates := map[*query.Topic]float64{}
	// Only these orders need the figures of all topics. Otherwise rows measures just the visible page.
	if r.sortsBy("size", "records", "rate") {
		if err := r.measure(topics...); err != nil {
			return err
		}
	}
	if r.sortsBy("rate") {
		for _, t := range topics {
			rates[t] = r.growth("topic", t.Name, t.Written()).PerSecond
		}
	}
	return sortRows(r, topics, "name", columns[*query.Topic]{
		"name":       by(func(t *query.Topic) string { return t.Name }),
		"size":       by((*query.Topic).Bytes),
		"records":    by((*query.Topic).Records),
		"rate":       by(func(t *query.Topic) float64 { return rates[t] }),
		"partitions": by(func(t *query.Topic) int { return len(t.Partitions) }),
	})
}

var partitionColumns = columns[query.Partition]{
	"partition": by(func(p query.Partition) int32 { return p.Index }),
	"size":      by(func(p query.Partition) int64 { return p.Bytes }),
	"start":     by(func(p query.Partition) int64 { return p.Start }),
	"end":       by(func(p query.Partition) int64 { return p.End }),
	"leader":    by(func(p query.Partition) int32 { return p.Leader }),
	"sync":      by(func(p query.Partition) int { return len(p.InSync) }),
}

func (r *request) topics() error {
	cluster, err := r.cluster.Cluster(r.ctx)
	if err != nil {
		return err
	}
	excluded := r.filter()
	internal := r.get("internal") != ""
	topics := slices.DeleteFunc(cluster.Topics, func(t *query.Topic) bool {
		return excluded(t.Name) || (t.Internal && !internal)
	})
	if err := r.sortTopics(topics); err != nil {
		return err
	}
	shown, pager := paged(r, topics)
	rows, readers, err := r.rows(shown, readersShown)
	if err != nil {
		return err
	}
	names := make([]string, len(rows))
	for i := range rows {
		names[i] = rows[i].Name
	}
	r.loadTopicPermissions(names)
	// A request for settings that the user may not see would add denials to the audit trail on each refresh.
	names = slices.DeleteFunc(names, func(name string) bool { return r.lacks(need("DESCRIBE_CONFIGS", "topic", name)) })
	retentions, retentionsErr := r.cluster.Keepings(r.ctx, names)
	protected, err := r.protectedTopics(names)
	return r.show("topics", "topics", "Topics", map[string]any{
		"Rows": rows, "Pager": pager, "Readers": readers, "Copies": r.copies(excluded),
		"Protected": protected, "ProtectedMissing": r.errorText(err),
		"Retentions": retentions, "RetentionsMissing": r.errorText(retentionsErr),
	})
}

func (r *request) topic() error {
	t, err := r.cluster.Topic(r.ctx, r.get("name"))
	if err != nil {
		return err
	}
	rows, readers, err := r.rows([]*query.Topic{t}, rowsMax)
	if err != nil {
		return err
	}
	settings, err := r.cluster.Settings(r.ctx, t.Name)
	// err does not fail the page. It is shown in place of the settings.
	changed, defaults := splitSettings(settings)
	partitions := slices.Clone(t.Partitions)
	if err := sortRows(r, partitions, "partition", partitionColumns); err != nil {
		return err
	}
	partitions, pager := paged(r, partitions)
	if err := r.measureShown(t.Name, partitions); err != nil {
		return err
	}
	return r.show("topic", "topics", t.Name, map[string]any{
		"Topic": rows[0], "Charts": r.topicCharts(t), "Readers": readers, "Partitions": partitions, "Pager": pager,
		"Changed": changed, "Defaults": defaults, "Retention": retentionOf(settings),
		"SettingsMissing": r.errorText(r.needing(err, need("DESCRIBE_CONFIGS", "topic", t.Name))),
		"Copies":          r.copies(func(name string) bool { return name != t.Name }),
		"Protection":      protectionOf(settings),
		"Schemas":         r.schemasOf(t.Name),
	})
}

// pairs parses a form field that contains one KEY=VALUE per line.
func (r *request) pairs(field string) (out [][2]string, err error) {
	for line := range strings.Lines(r.PostFormValue(field)) {
		line = strings.TrimRight(line, "\r\n")
		if strings.TrimSpace(line) == "" {
			continue
		}
		key, value, found := strings.Cut(line, "=")
		if !found || strings.TrimSpace(key) == "" {
			return nil, invalid("The field %s contains the invalid line %.50q. Use KEY=VALUE.", field, line)
		}
		out = append(out, [2]string{strings.TrimSpace(key), value})
	}
	return out, nil
}

func (r *request) createTopic() error {
	name := strings.TrimSpace(r.PostFormValue("name"))
	partitions, partitionsErr := r.integer("partitions", -1, 1, math.MaxInt32)
	replicas, replicasErr := r.integer("replicas", -1, 1, math.MaxInt16)
	settings, err := r.newTopicSettings()
	if err = errors.Join(partitionsErr, replicasErr, err); err != nil {
		return err
	}
	created, err := r.cluster.CreateTopics(r.ctx, query.NewTopics{
		Names:      []string{name},
		Partitions: int32(partitions),
		Replicas:   int16(replicas),
		Settings:   settings,
	})
	if err = cmp.Or(err, created[name].Err); err != nil {
		return err
	}
	// Redirect to the list rather than the topic's page, because Kafka brokers learn of a new topic with a short delay.
	return r.done("created", "/topics", "filter", name)
}

func (r *request) growTopic() error {
	count, err := r.integer("partitions", 0, 1, math.MaxInt32)
	if err == nil {
		err = r.cluster.GrowTopic(r.ctx, r.get("name"), int(count))
	}
	if err != nil {
		return err
	}
	return r.done("grown", "/topic", "name", r.get("name"))
}

// confirmName checks that the user has typed name, or the escaped form in which pages show it.
func (r *request) confirmName(kind, name string) error {
	if typed := r.PostFormValue("confirm"); typed != name && typed != phrase.Typed(name) {
		return invalid("Nothing was deleted, because the name that you typed does not match the %s %s.", kind, phrase.Typed(name))
	}
	return nil
}

func (r *request) emptyTopic() error {
	name := r.get("name")
	if err := r.confirmName("topic", name); err != nil {
		return err
	}
	emptied, err := r.cluster.EmptyTopic(r.ctx, name)
	switch {
	case err == nil:
		return r.done("emptied", "/topic", "name", name)
	case emptied > 0:
		p := r.explain(err)
		return &problem{p.status, "Only " + number(emptied) + " of the partitions are known to be empty. " + p.text}
	case errors.Is(err, kerr.PolicyViolation):
		return invalid("Nothing was deleted. A topic cannot be emptied if its cleanup.policy lacks delete, or while it is being copied.")
	}
	return err
}

func (r *request) deleteTopic() error {
	name := r.get("name")
	if err := r.confirmName("topic", name); err != nil {
		return err
	}
	deleted, err := r.cluster.DeleteTopics(r.ctx, name)
	if err = cmp.Or(err, deleted[name]); err != nil {
		return err
	}
	return r.done("deleted", "/topics")
}
