package cli

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/cli/connect"
	"ottla/internal/client/query"
	"ottla/internal/storage/catalog"
)

// A broker rejects a request that unsets protected=true, because declarative tools unset every key that they do not
// know. A user who types that key does mean it. So "topic alter" first sets it to false, and then unsets it.

// withLift returns changes with protected=false in place of the removal of that key, and whether they had one.
func withLift(changes []kadm.AlterConfig) (first []kadm.AlterConfig, lifts bool) {
	first = slices.Clone(changes)
	for i, change := range first {
		if change.Op == kadm.DeleteConfig && change.Name == catalog.ProtectedKey {
			first[i].Op = kadm.SetConfig
			first[i].Value = new("false")
			lifts = true
		}
	}
	return first, lifts
}

// unsetProtected removes the setting protected=false that withLift has added.
func unsetProtected(ctx context.Context, c *query.Client, topic string) error {
	unset := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: catalog.ProtectedKey}}
	err := c.Alter(ctx, query.Resource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic}, unset, false)
	if err != nil {
		return &query.PartialError{Done: "the protection was lifted", Cause: connect.TopicError(topic, err)}
	}
	return nil
}
