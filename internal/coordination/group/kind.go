package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupKind is the state machine of one type of group. Methods without a comment implement the method of Group that has
// the same name. A step converts the group by replacing Group.kind.
type groupKind interface {
	// stepClassic handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup.
	stepClassic(now time.Time, call Call, req kmsg.Request, client Client, topics Topics, out *Output)
	// toConsumer returns the group that a member of the consumer protocol would join. It changes nothing.
	toConsumer(topics Topics) (*consumerGroup, *refusal)
	growth(req kmsg.Request, client Client) int

	loaded(now time.Time)
	tick(now time.Time, topics Topics, out *Output)
	deadline() (time.Time, bool)
	drop(call Call)
	abandon(code int16, out *Output)
	idle() bool
	deleteAllowed() int16
	tombstones(out *Output)

	storesOffsets() bool
	commitAllowed(q CommitCheck, now time.Time) int16
	commitsByPartition() bool
	commitPartitionAllowed(q CommitCheck, topic topicID, partition int32) int16
	fetchAllowed(member string, epoch int32) int16
	offsetDeleteAllowed(topic string) int16
	subscribed(topic string) bool
	// offsetsExpireFrom is called only for topics to which no member subscribes.
	offsetsExpireFrom(committed time.Time) (time.Time, bool)
	emptySince() (time.Time, bool)

	listing() Listing
	membersCount() int
	// heldBytes implements Group.Bytes.
	heldBytes() int
}

// as returns the group's state machine for a request that only kind K serves. name is K's name in the error message.
func as[K groupKind](g *Group, name string) (K, *refusal) {
	k, ok := g.kind.(K)
	switch {
	case ok:
		return k, nil
	case g.Exists():
		return k, &refusal{kerr.GroupIDNotFound.Code, fmt.Sprintf("Group %s is not a %s group.", g.id, name)}
	}
	return k, &refusal{kerr.GroupIDNotFound.Code, fmt.Sprintf("Group %s not found.", g.id)}
}

// classic returns nil unless the group is a classic group.
func (g *Group) classic() *classicGroup {
	c, _ := g.kind.(*classicGroup)
	return c
}

// consumer returns nil unless the group is a consumer group.
func (g *Group) consumer() *consumerGroup {
	c, _ := g.kind.(*consumerGroup)
	return c
}

// joinEmpty turns an empty group into a classic one, if the request could create a group.
func (g *Group) joinEmpty(now time.Time, call Call, r *kmsg.JoinGroupRequest, client Client, out *Output) {
	var joined Output
	old := g.kind
	absentGroup{g}.stepClassic(now, call, r, client, nil, &joined)
	if g.kind != old {
		old.tombstones(out)
	}
	out.Records = append(out.Records, joined.Records...)
	out.Replies = append(out.Replies, joined.Replies...)
}

// rejectClassic responds to a request of the classic protocol for a group that cannot have classic members.
func (g *Group) rejectClassic(now time.Time, call Call, req kmsg.Request, client Client, topics Topics, out *Output) {
	join, joins := req.(*kmsg.JoinGroupRequest)
	if !joins {
		absentGroup{g}.stepClassic(now, call, req, client, topics, out) // It reports an unknown member.
		return
	}
	r := &joinRequest{join, now, call, client, out}
	if code := g.checkJoin(r); code != 0 {
		r.fail(join.MemberID, code)
		return
	}
	r.fail("", kerr.InconsistentGroupProtocol.Code)
}

// absentGroup is the kind of a group that does not exist.
type absentGroup struct{ group *Group }

// stepClassic lets an empty classic group respond. That becomes the group's kind only if it accepts a member.
func (a absentGroup) stepClassic(
	now time.Time, call Call, req kmsg.Request, client Client, topics Topics, out *Output,
) {
	c := newClassicGroup(a.group)
	c.changed = now.UnixMilli()
	c.stepClassic(now, call, req, client, topics, out)
}

func (a absentGroup) toConsumer(Topics) (*consumerGroup, *refusal) {
	return newConsumerGroup(a.group), nil
}

func (absentGroup) commitAllowed(q CommitCheck, _ time.Time) int16 {
	switch {
	case q.Epoch < 0:
		return 0
	case q.knowsEpochs():
		return kerr.GroupIDNotFound.Code
	}
	return kerr.IllegalGeneration.Code
}

func (a absentGroup) listing() Listing {
	return Listing{ID: a.group.id, State: stateDead.String(), Type: "classic"}
}

func (absentGroup) growth(req kmsg.Request, client Client) int { return newcomerGrowth(req, client) }
func (absentGroup) loaded(time.Time)                           {}
func (absentGroup) tick(time.Time, Topics, *Output)            {}
func (absentGroup) deadline() (time.Time, bool)                { return time.Time{}, false }
func (absentGroup) drop(Call)                                  {}
func (absentGroup) abandon(int16, *Output)                     {}
func (absentGroup) idle() bool                                 { return true }
func (absentGroup) deleteAllowed() int16                       { return kerr.GroupIDNotFound.Code }
func (absentGroup) tombstones(*Output)                         {}
func (absentGroup) membersCount() int                          { return 0 }
func (absentGroup) heldBytes() int                             { return 0 }

func (absentGroup) storesOffsets() bool                                      { return false }
func (absentGroup) commitsByPartition() bool                                 { return false }
func (absentGroup) commitPartitionAllowed(CommitCheck, topicID, int32) int16 { return 0 }
func (absentGroup) fetchAllowed(string, int32) int16                         { return 0 }
func (absentGroup) offsetDeleteAllowed(string) int16                         { return kerr.GroupIDNotFound.Code }
func (absentGroup) subscribed(string) bool                                   { return false }
func (absentGroup) offsetsExpireFrom(committed time.Time) (time.Time, bool)  { return committed, true }
func (absentGroup) emptySince() (time.Time, bool)                            { return time.Time{}, false }
