package survey

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
)

const (
	offsetsTopic = "__consumer_offsets"
	// listingsMax is how often the groups are listed if coordinators move meanwhile.
	listingsMax = 3
)

var errCoordinatorMoved = errors.New("a group coordinator is moving to another broker")

// GroupsHidden is the reason of the skipped item for the groups that the source may have omitted from its list.
const GroupsHidden = "the source hides the groups that the user may not describe; to list all, " + lacking +
	"the permission DESCRIBE on the cluster, or else run start with all their names in --groups"

// groupSelection is zero for all groups.
type groupSelection struct {
	keep  func(name string) bool
	names []string // all that keep accepts, or nil if they are unknown
}

// Selecting returns a Source whose Groups reads only those that keep accepts. names lists them, unless it is nil.
func (s *Source) Selecting(keep func(name string) bool, names []string) *Source {
	selecting := *s
	selecting.selection = groupSelection{keep, names}
	return &selecting
}

// list returns the groups of the brokers that respond, and records every reason why there may be more. It must be the
// first step of a scan.
func (s *groupScan) list(ctx context.Context) map[string]query.Group {
	listed := s.listOnce(ctx)
	// A healthy cluster moves coordinators for the sake of balance. That spoils only the listing in which it happens.
	for n := 1; n < listingsMax && errors.Is(s.err, errCoordinatorMoved); n++ {
		s.err = nil
		s.skipped = nil
		listed = s.listOnce(ctx)
	}
	return listed
}

// listOnce is one attempt of list.
//
// ListGroups alone proves nothing. A dead broker leaves the metadata, so it gets no request. A group whose coordinator
// moves may be in no response. And without DESCRIBE on the cluster, forbidden groups are silently omitted.
func (s *groupScan) listOnce(ctx context.Context) map[string]query.Group {
	const action = "list the groups of the source"
	// The leaders are read before and after the listing, so that a coordinator that has moved in between shows.
	before, err := s.query.Topics(ctx, offsetsTopic)
	if err != nil {
		s.fail(action, err)
		return nil
	}
	listed := map[string]query.Group{}
	responded := map[int32]bool{}
	for _, part := range s.query.GroupsByBroker(ctx, nil, nil) {
		for _, g := range part.Groups {
			listed[g.Name] = g
		}
		if part.Responded {
			responded[part.Broker] = true
		}
		s.fail(fmt.Sprintf("%s's broker %d", action, part.Broker), part.Err)
	}
	if query.IsDenied(before[0].Err) {
		s.fail(action, s.checkReplicas(ctx, responded))
	} else {
		s.fail(action, s.checkCoordinators(ctx, before[0], responded))
	}
	selection := s.selection
	// If all selected groups are listed, it does not matter whether others are hidden.
	isUnlisted := func(name string) bool { return listed[name].Name == "" }
	if selection.names == nil || slices.ContainsFunc(selection.names, isUnlisted) {
		s.fail(action, s.checkHidden(ctx))
	}
	maps.DeleteFunc(listed, func(name string, _ query.Group) bool {
		return selection.keep != nil && !selection.keep(name)
	})
	return listed
}

// checkCoordinators returns an error unless each partition of the offsets topic has kept a leader that responded.
func (s *groupScan) checkCoordinators(ctx context.Context, before *query.Topic, responded map[int32]bool) error {
	if errors.Is(before.Err, kerr.UnknownTopicOrPartition) {
		return nil // The source never had a group.
	}
	after, err := s.query.Topic(ctx, offsetsTopic)
	if err != nil {
		return err
	}
	for _, p := range after.Partitions {
		if !responded[p.Leader] {
			return fmt.Errorf("a group coordinator is down: partition %d of %s has no leader that responds", p.Index, offsetsTopic)
		}
	}
	sameLeader := func(a, b query.Partition) bool { return a.Leader == b.Leader }
	if !slices.EqualFunc(before.Partitions, after.Partitions, sameLeader) {
		return errCoordinatorMoved
	}
	return nil
}

// checkReplicas replaces checkCoordinators for a user that may not describe the offsets topic. It returns an error if
// any broker with a replica of the selected topics has not responded.
func (s *groupScan) checkReplicas(ctx context.Context, responded map[int32]bool) error {
	const remedy = lacking + "DESCRIBE on the topic " + offsetsTopic
	s.skipped.add(kindGroup, everything,
		"the groups of a coordinator that is down may be missed; to detect that, "+remedy)
	return s.eachBatch(ctx, s.topics, func(topics []*query.Topic) error {
		for _, t := range topics {
			for _, p := range t.Partitions {
				if i := slices.IndexFunc(p.Replicas, func(id int32) bool { return !responded[id] }); i >= 0 {
					return fmt.Errorf("broker %d is down; to verify that others have its groups, %s", p.Replicas[i], remedy)
				}
			}
		}
		return nil
	})
}

// checkHidden adds a skipped item unless the user may describe the cluster, and so sees all groups.
func (s *groupScan) checkHidden(ctx context.Context) error {
	permissions, err := s.query.ClusterPermissions(ctx)
	if query.IsDenied(err) || permissions.Denies(kmsg.ACLOperationDescribe) {
		s.noteClusterDenied()
		s.skipped.add(kindGroup, everything, GroupsHidden)
		return nil
	}
	return err
}
