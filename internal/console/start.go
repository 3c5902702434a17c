package console

import (
	"slices"

	"ottla/internal/client/query"
)

// firstSteps shows how to connect to the cluster and write a first record. It is the first page of an empty cluster.
type firstSteps struct {
	Topics                   []*query.Topic // at most readersShown
	Address                  string
	Create, Produce, Consume string
	MayNeedLogin             bool // the commands lack the credentials with which the user has signed in
}

// userTopics returns the topics that are not internal.
func (r *request) userTopics() ([]*query.Topic, error) {
	cluster, err := r.cluster.Cluster(r.ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(cluster.Topics, func(t *query.Topic) bool { return t.Internal }), nil
}

// isEmpty reports whether the cluster is known to have no topics other than internal ones.
func (r *request) isEmpty() bool {
	topics, err := r.userTopics()
	return err == nil && len(topics) == 0 && !r.mayHideTopics()
}

func (r *request) start() error {
	topics, err := r.userTopics()
	if err != nil {
		return err
	}
	return r.show("start", "start", "Get started", firstSteps{
		Topics:       topics[:min(len(topics), readersShown)],
		Address:      r.bootstrap(),
		MayNeedLogin: r.user.Name != "" && r.console.options.ClientConfig == "",
		Create:       r.command("topic create greetings"),
		Produce:      "echo hello | " + r.command("produce greetings"),
		Consume:      r.command("consume greetings"),
	})
}
