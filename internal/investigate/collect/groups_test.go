package collect

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/investigate/evidence"
)

// fakeGroups makes the cluster report n groups. The second uses the consumer protocol and has one member. The others
// are classic groups with two members.
func fakeGroups(c *kfake.Cluster, n int) {
	c.ControlKey(int16(kmsg.ListGroups), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := kreq.ResponseKind().(*kmsg.ListGroupsResponse)
		for i := range n {
			g := kmsg.NewListGroupsResponseGroup()
			g.Group, g.GroupType = fmt.Sprint("readers", strings.Repeat("x", i)), "classic"
			if i == 1 {
				g.Group, g.GroupType = "mailer", "consumer"
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp, nil, true
	})
	c.ControlKey(int16(kmsg.DescribeGroups), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := kreq.ResponseKind().(*kmsg.DescribeGroupsResponse)
		for _, name := range kreq.(*kmsg.DescribeGroupsRequest).Groups {
			g := kmsg.NewDescribeGroupsResponseGroup()
			if g.Group = name; name == ClientID {
				g.ErrorCode = kerr.GroupAuthorizationFailed.Code
			} else {
				for i := range 2 {
					m := kmsg.NewDescribeGroupsResponseGroupMember()
					m.ClientID, m.ClientHost = fmt.Sprint("r-", i), "/10.0.0.7"
					g.Members = append(g.Members, m)
				}
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp, nil, true
	})
	c.ControlKey(int16(kmsg.ConsumerGroupDescribe), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := kreq.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		for _, name := range kreq.(*kmsg.ConsumerGroupDescribeRequest).Groups {
			g := kmsg.NewConsumerGroupDescribeResponseGroup()
			m := kmsg.NewConsumerGroupDescribeResponseGroupMember()
			g.Group, m.ClientID, m.ClientHost = name, "invoice-mailer", "/10.0.0.8"
			g.Members = append(g.Members, m)
			resp.Groups = append(resp.Groups, g)
		}
		return resp, nil, true
	})
}

func TestGroupsOfReaders(t *testing.T) {
	c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "leak"))
	fakeGroups(c, 2)
	scan := mustScan(t, quick(c))
	if wantState(t, scan, evidence.SourceGroups, evidence.Skipped); scan.Groups != nil {
		t.Errorf("groups were listed although there is no leak: %+v", scan.Groups)
	}
	write(t, c, "leak", 0, leak(100, 50, time.Now().UnixMilli()-60_000, 1000)...)
	scan = mustScan(t, quick(c))
	wantState(t, scan, evidence.SourceGroups, evidence.Seen)
	want := &evidence.GroupsSeen{Listed: 2, Members: []evidence.GroupMember{
		{Group: "mailer", ClientID: "invoice-mailer", Address: "10.0.0.8", Members: 1}, {Group: "readers", ClientID: "r-*", Address: "10.0.0.7", Members: 2},
	}}
	if !reflect.DeepEqual(scan.Groups, want) {
		t.Errorf("got  %+v\nwant %+v", scan.Groups, want)
	}
}

// Groups beyond the limit are counted but not described. An empty list is reported as denied if ACLs hide the groups.
func TestGroupsLeftOut(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]evidence.State{0: evidence.Denied, groupsMax + 10: evidence.Partly} {
		c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "leak"))
		write(t, c, "leak", 0, leak(100, 50, time.Now().UnixMilli()-60_000, 1000)...)
		fakeGroups(c, n)
		scan := mustScan(t, quick(c))
		line := wantState(t, scan, evidence.SourceGroups, want)
		if n == 0 && (scan.Groups != nil || line.Permission != permissionGroups) || n > 0 && (scan.Groups.LeftOut != 10 || len(scan.Groups.Members) != groupsMax) {
			t.Errorf("%d groups: %+v, %+v", n, line, scan.Groups)
		}
	}
}

func TestMembersOfShareGroups(t *testing.T) {
	c := fake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "leak"))
	write(t, c, "leak", 0, leak(100, 50, time.Now().UnixMilli()-60_000, 1000)...)
	member, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ClientID("mailer"))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	join := &kmsg.ShareGroupHeartbeatRequest{GroupID: "workers", MemberID: "m", SubscribedTopicNames: []string{"leak"}}
	if resp, err := join.RequestWith(t.Context(), member); err != nil || resp.ErrorCode != 0 {
		t.Fatal(resp, err)
	}
	scan := mustScan(t, quick(c))
	wantState(t, scan, evidence.SourceGroups, evidence.Seen)
	if got := scan.Groups.Members; len(got) != 1 || got[0].Group != "workers" || got[0].ClientID != "mailer" {
		t.Errorf("got %+v", got)
	}
}
