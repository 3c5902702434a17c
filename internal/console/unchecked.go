package console

import (
	"cmp"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// uncheckedShown is the number of commands that a page suggests for what it has skipped.
const uncheckedShown = 3

// notChecked records that the page has skipped a part of a topic or a group because of query.Limits.
func (r *request) notChecked(kind, name string) {
	if len(r.unchecked) == uncheckedShown {
		return
	}
	command := r.command("%s describe", kind) + " " + phrase.LastArgument(name)
	if !slices.Contains(r.unchecked, command) {
		r.unchecked = append(r.unchecked, command)
	}
}

// Unchecked returns the commands that check what the page has skipped, one on each line.
func (p *page) Unchecked() string { return strings.Join(p.request.unchecked, "\n") }

// measure sets the offsets and sizes of topics, as far as the limits allow.
func (r *request) measure(topics ...*query.Topic) error {
	err := r.cluster.Measure(r.ctx, topics...)
	for _, t := range topics {
		if t.NotChecked() {
			r.notChecked("topic", t.Name)
		}
	}
	return err
}

// measureShown completes the rows on the page of a topic that was too large to measure whole.
func (r *request) measureShown(topic string, shown []query.Partition) error {
	byIndex := func(a, b query.Partition) int { return cmp.Compare(a.Index, b.Index) }
	part := &query.Topic{Name: topic, Partitions: slices.SortedFunc(slices.Values(shown), byIndex)}
	if !part.NotChecked() {
		return nil
	}
	err := r.cluster.Measure(r.ctx, part)
	for i := range shown {
		at, _ := slices.BinarySearchFunc(part.Partitions, shown[i], byIndex)
		shown[i] = part.Partitions[at]
	}
	return err
}

// describeGroups describes groups with their lags, as far as the limits allow.
func (r *request) describeGroups(names ...string) ([]*query.GroupDetail, error) {
	details, err := r.cluster.DescribeGroups(r.ctx, names...)
	for _, d := range details {
		if d.NotChecked() {
			r.notChecked("group", d.Name)
		}
	}
	r.findGoneOf(details...)
	return details, err
}
