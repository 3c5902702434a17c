package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/diagnose/past"
	"ottla/internal/investigate/evidence"
)

// Limits on describing consumer groups.
const (
	groupsMax        = 2_000 // groups described per broker
	groupsPerRequest = 50    // groups per request
	groupListBytes   = 1 << 20
	groupsBytes      = 1 << 20  // bytes of the scan's read budget reserved for one describe response
	groupNameBytes   = 200      // bytes kept of each name
	groupsPlanBytes  = 64 << 10 // estimated response bytes per broker, for the scan plan
)

const permissionGroups = "DESCRIBE on Group"

var sourceGroups = source{
	name:        evidence.SourceGroups,
	what:        "the client ids and addresses of the members of consumer groups",
	permissions: permissionGroups,
	run:         runGroups,
	most: func(s *step) (int64, int64) {
		n := int64(len(s.scan.Brokers))
		return n * 4, n * groupsPlanBytes
	},
}

// groupsRun accumulates the consumer group members that the brokers report during one call of runGroups.
type groupsRun struct {
	*step
	sync.Mutex
	answered     int
	listed, left int64
	members      map[evidence.GroupMember]int64
}

// runGroups collects the members of the groups that each broker coordinates. It ignores empty groups, which reveal no
// address.
func runGroups(ctx context.Context, s *step) error {
	// The members serve only to identify a suspect's application.
	if len(past.SuspectTopics(s.scan, 1)) == 0 {
		return nil
	}
	r := &groupsRun{step: s, members: map[evidence.GroupMember]int64{}}
	known := applicationsSeen(s.scan)
	perBroker(ctx, s, oneEach(s.answering()), func(ctx context.Context, broker int32, _ struct{}) {
		if !s.mayListMembers(broker) {
			why := fmt.Sprintf("broker %d may have too many groups to list, and cannot filter them by state", broker)
			s.leftOut(why)
			return
		}
		if err := r.readBroker(ctx, broker, known); err != nil {
			s.trouble(err, permissionGroups)
			return
		}
		r.Lock()
		defer r.Unlock()
		r.answered++
	})
	if r.answered == 0 {
		return nil
	}
	// ListGroups omits denied groups, so an empty list counts only if the account may describe groups.
	if r.listed == 0 {
		if err := s.mayDescribeGroups(ctx); err != nil {
			s.trouble(err, permissionGroups)
			return nil
		}
	}
	for range r.answered {
		s.ok()
	}
	out := &evidence.GroupsSeen{Listed: r.listed, LeftOut: r.left}
	for m, n := range r.members {
		m.Members = n
		out.Members = append(out.Members, m)
	}
	slices.SortFunc(out.Members, func(a, b evidence.GroupMember) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ClientID, b.ClientID),
			cmp.Compare(a.Address, b.Address))
	})
	if out.LeftOut > 0 {
		s.leftOut(fmt.Sprintf("%d groups or group members were omitted", out.LeftOut))
	}
	s.write(func(scan *evidence.Scan) { scan.Groups = out })
	return nil
}

// mayListMembers reports whether it is safe to ask a broker for its non-empty groups. That requires a broker that can
// filter ListGroups by state, or is known to have few groups. Without the filter, the response also contains the empty
// groups, which a leak can pile up without limit.
func (s *step) mayListMembers(broker int32) bool {
	const stateFilterVersion = 4
	c := s.censuses[evidence.ConsumerGroups]
	return s.version(broker, kmsg.ListGroups) >= stateFilterVersion || (c != nil && c.hasFew(broker))
}

// applicationsSeen returns the application names found in record headers. Groups with these names are described first.
func applicationsSeen(scan *evidence.Scan) map[string]bool {
	out := map[string]bool{}
	for i := range scan.Fingerprints {
		for _, s := range scan.Fingerprints[i].Senders {
			for _, name := range clients.Applications(s.Name) {
				out[name] = true
			}
		}
	}
	return out
}

// mayDescribeGroups returns an error if ACLs deny describing groups. ListGroups silently omits denied groups, so an
// empty list is ambiguous, but DescribeGroups reports the denial.
func (s *step) mayDescribeGroups(ctx context.Context) error {
	brokers := s.answering()
	if len(brokers) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{ClientID}
	resp, err := req.RequestWith(ctx, s.at(brokers[0], groupsPlanBytes))
	if err != nil || len(resp.Groups) == 0 {
		return nil // no sign of a denial, so trust the list
	}
	if err := coded(resp.Groups[0].ErrorCode); errors.Is(err, kerr.GroupAuthorizationFailed) {
		return err
	}
	return nil
}

// withMembers lists the states of groups that have members. Brokers before 2.6 do not support the state filter.
var withMembers = []string{
	"PreparingRebalance", "CompletingRebalance", "Stable", "Assigning", "Reconciling", "NotReady",
}

// readBroker lists the groups of one coordinator, and records their members. known is the result of applicationsSeen.
func (r *groupsRun) readBroker(ctx context.Context, broker int32, known map[string]bool) error {
	req := kmsg.NewPtrListGroupsRequest()
	req.StatesFilter = withMembers
	resp, err := req.RequestWith(ctx, r.at(broker, groupListBytes))
	if err == nil {
		err = coded(resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	groups := resp.Groups
	isKnown := func(g *kmsg.ListGroupsResponseGroup) bool {
		return slices.ContainsFunc(clients.Applications(g.Group), func(name string) bool { return known[name] })
	}
	if left := len(groups) - groupsMax; left > 0 {
		// The groups of the applications that record headers name come first, so that the limit keeps them.
		slices.SortStableFunc(groups, func(a, b kmsg.ListGroupsResponseGroup) int {
			return order(isKnown(&a), isKnown(&b))
		})
		groups = groups[:groupsMax]
		r.count(0, left)
	}
	r.count(len(resp.Groups), 0)
	// Each type of group is described by a different request.
	byType := map[string][]string{}
	for i := range groups {
		kind := strings.ToLower(groups[i].GroupType)
		byType[kind] = append(byType[kind], groups[i].Group)
	}
	for kind, names := range byType {
		for some := range slices.Chunk(names, groupsPerRequest) {
			if err := r.describe(ctx, broker, kind, some); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *groupsRun) count(listed, left int) {
	r.Lock()
	defer r.Unlock()
	r.listed += int64(listed)
	r.left += int64(left)
}

// describe requests the members of groups of one type, as reported by ListGroups. Before version 5 of that API, the
// type is empty and all groups are classic.
func (r *groupsRun) describe(ctx context.Context, broker int32, kind string, names []string) error {
	at := r.at(broker, groupsBytes)
	switch kind {
	case "consumer":
		req := kmsg.NewPtrConsumerGroupDescribeRequest()
		req.Groups = names
		resp, err := req.RequestWith(ctx, at)
		if err != nil {
			return err
		}
		for i := range resp.Groups {
			g := &resp.Groups[i]
			r.addGroup(g.Group, g.ErrorCode, len(g.Members), func(n int) (string, string) {
				return g.Members[n].ClientID, g.Members[n].ClientHost
			})
		}
	case "share":
		req := kmsg.NewPtrShareGroupDescribeRequest()
		req.GroupIDs = names
		resp, err := req.RequestWith(ctx, at)
		if err != nil {
			return err
		}
		for i := range resp.Groups {
			g := &resp.Groups[i]
			r.addGroup(g.GroupID, g.ErrorCode, len(g.Members), func(n int) (string, string) {
				return g.Members[n].ClientID, g.Members[n].ClientHost
			})
		}
	case "streams":
		req := kmsg.NewPtrStreamsGroupDescribeRequest()
		req.Groups = names
		resp, err := req.RequestWith(ctx, at)
		if err != nil {
			return err
		}
		for i := range resp.Groups {
			g := &resp.Groups[i]
			r.addGroup(g.Group, g.ErrorCode, len(g.Members), func(n int) (string, string) {
				return g.Members[n].ClientID, g.Members[n].ClientHost
			})
		}
	case "", "classic":
		req := kmsg.NewPtrDescribeGroupsRequest()
		req.Groups = names
		resp, err := req.RequestWith(ctx, at)
		if err != nil {
			return err
		}
		for i := range resp.Groups {
			g := &resp.Groups[i]
			r.addGroup(g.Group, g.ErrorCode, len(g.Members), func(n int) (string, string) {
				return g.Members[n].ClientID, g.Members[n].ClientHost
			})
		}
	default: // future types
		r.count(0, len(names))
	}
	return nil
}

// addGroup records the client id and host of each member of a group. A group that was deleted since it was listed is
// not an error.
func (r *groupsRun) addGroup(name string, code int16, members int, member func(n int) (clientID, host string)) {
	if err := coded(code); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		r.trouble(err, permissionGroups)
	}
	for n := range members {
		clientID, host := member(n)
		r.addMember(name, clientID, host)
	}
}

func (r *groupsRun) addMember(group, clientID, host string) {
	short := func(s string) string { return clients.Text([]byte(s), groupNameBytes) }
	m := evidence.GroupMember{
		Group:    short(group),
		ClientID: short(clients.Family(clientID)),
		Address:  short(strings.TrimPrefix(host, "/")),
	}
	r.Lock()
	defer r.Unlock()
	if _, counted := r.members[m]; !counted && len(r.members) >= evidence.GroupMembersMax {
		r.left++
		return
	}
	r.members[m]++
}
