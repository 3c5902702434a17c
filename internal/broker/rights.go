package broker

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/acl"
	"ottla/internal/catalog"
	"ottla/internal/wire"
)

// Rights that several handlers ask for alike. What a handler needs beside is asked for where Kafka asks for it.

// What somebody is told who lacks a right, in Kafka's words.
var (
	errTopicRight   = catalog.Refuse(kerr.TopicAuthorizationFailed, "Topic authorization failed.")
	errGroupRight   = catalog.Refuse(kerr.GroupAuthorizationFailed, "Group authorization failed.")
	errClusterRight = catalog.Refuse(kerr.ClusterAuthorizationFailed, "Cluster authorization failed.")
)

// topicFor finds a topic, by its id or by its name, for somebody who wants to do something to it. Whether there is a topic of some name is
// told only to those who may do that; an id says nothing, and that nobody has it is told to everybody.
func (b *Broker) topicFor(r *wire.Request, op kmsg.ACLOperation, byID bool, name string, id [16]byte) (*catalog.Topic, int16) {
	var t *catalog.Topic
	if byID {
		if t, _ = b.o.Catalog.TopicByID(id); t == nil {
			return nil, codeUnknownTopicID
		}
		name = t.Name
	} else {
		t = b.topicByName(name)
	}
	switch {
	case !b.may(r, op, ofTopic, name):
		return nil, codeTopicAuthorizationFailed
	case t == nil:
		return nil, codeUnknownTopicOrPartition
	}
	return t, codeNone
}

// memberRefusal is why a request of a member does not get to the coordinator of its group, or codeNone.
func (b *Broker) memberRefusal(r *wire.Request, group string) int16 {
	switch {
	case !b.may(r, opRead, ofGroup, group):
		return codeGroupAuth
	case group == "":
		return codeInvalidGroupID
	}
	return codeNone
}

// seesCluster is mayCluster without a line in the log, for a right that stands for others which are asked for next.
func (b *Broker) seesCluster(r *wire.Request, op kmsg.ACLOperation) bool {
	return b.sees(r, op, ofCluster, acl.ClusterName)
}

// mayCreateTopic says whether somebody may create a topic: that one, or any.
func (b *Broker) mayCreateTopic(r *wire.Request, name string) bool {
	return b.seesCluster(r, opCreate) || b.may(r, opCreate, ofTopic, name)
}

// clusterOperations are what somebody may do to the cluster, and nothing for one who may not describe it.
func (b *Broker) clusterOperations(r *wire.Request) int32 {
	if !b.mayCluster(r, opDescribe) {
		return 0
	}
	return b.operations(r, ofCluster, acl.ClusterName)
}

// configRight is an error if somebody may not do something to the configuration of a resource. What is no resource is for the caller to
// refuse.
func (b *Broker) configRight(r *wire.Request, op kmsg.ACLOperation, t catalog.ResourceType, name string) error {
	switch t {
	case catalog.ResourceTopic:
		if !b.may(r, op, ofTopic, name) {
			return errTopicRight
		}
	case catalog.ResourceGroup:
		if !b.may(r, op, ofGroup, name) {
			return errGroupRight
		}
	case catalog.ResourceBroker, catalog.ResourceBrokerLogger, catalog.ResourceClientMetrics:
		if !b.mayCluster(r, op) {
			return errClusterRight
		}
	}
	return nil
}

// alterAllowed has those changes made that whoever sends the request may make, and returns an error or nil for each of all, in their order.
func (b *Broker) alterAllowed(r *wire.Request, changes []catalog.ResourceChange, alter func([]catalog.ResourceChange) []error) []error {
	out := make([]error, len(changes))
	allowed := make([]catalog.ResourceChange, 0, len(changes))
	for i := range changes {
		if out[i] = b.configRight(r, opAlterConfigs, changes[i].Type, changes[i].Name); out[i] == nil {
			allowed = append(allowed, changes[i])
		}
	}
	made := alter(allowed)
	for i := range out {
		if out[i] == nil {
			out[i], made = made[0], made[1:]
			changes[i].Changed, allowed = out[i] == nil && allowed[0].Changed, allowed[1:]
		}
	}
	return out
}
