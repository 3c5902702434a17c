package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/harness"
)

// The released commit starts the copy of handedOn, and this version finishes it. This version also starts the copy of
// handedBack, which the released commit must then serve.
const handedOn, handedBack = "handed-on", "handed-back"

// withAuthorizer lets a broker store ACLs. They do not restrict the clients of this program.
var withAuthorizer = []string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

// move is one run's access to both sides of these copies.
type move struct {
	b              *harness.Broker
	from           string
	source, target *kgo.Client
	rewinds        bool // as in format
}

// use takes the step of a run. Each topic has a group, a share group and a user of the same name, with a suffix.
func (m move) use(ctx context.Context, run int) error {
	switch run {
	case 0:
		if err := errors.Join(m.start(ctx, handedOn), m.commit(ctx, handedOn, 1)); err != nil || !m.rewinds {
			return err // An older commit does not follow this rewind, and does not mark the offset as copied.
		}
		return m.verify(ctx, handedOn, 1, true)
	case 1:
		if err := m.finish(ctx); err != nil {
			return err
		}
		return errors.Join(m.verify(ctx, handedOn, 1, true), m.start(ctx, handedBack),
			m.verify(ctx, handedBack, 2, true))
	default:
		return errors.Join(m.verify(ctx, handedOn, 1, true), m.verify(ctx, handedBack, 2, true))
	}
}

func (m move) start(ctx context.Context, name string) error {
	err := errors.Join(
		createSpread(ctx, m.source, name),
		writeSpread(ctx, m.source, name, 0, 3),
		m.commit(ctx, name, 2),
	)
	if err != nil {
		return err
	}
	if _, err := kadm.NewClient(m.source).CreateACLs(ctx, readerOf(name)); err != nil {
		return err
	}
	req := &kmsg.AlterShareGroupOffsetsRequest{
		GroupID: name + "-workers",
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}}},
		},
	}
	resp, err := req.RequestWith(ctx, m.source)
	if err != nil {
		return err
	}
	startErr := command(ctx, m.b, "migrate", "start", "--from", m.from, "--topics", name)
	if err := errors.Join(kerr.ErrorForCode(resp.ErrorCode), startErr); err != nil {
		return err
	}
	return m.verify(ctx, name, 2, false)
}

func readerOf(name string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + name + "-user").AllowHosts("*").Topics(name).Operations(kadm.OpRead).
		ResourcePatternType(kadm.ACLPatternLiteral)
}

func (m move) commit(ctx context.Context, name string, offset int64) error {
	offsets := kadm.OffsetsList{{Topic: name, At: offset, LeaderEpoch: -1, Metadata: fmt.Sprint("at ", offset)}}
	return kadm.NewClient(m.source).CommitAllOffsets(ctx, name+"-readers", offsets.Offsets())
}

// finish must refuse an offset from before the rewind, until the group is deleted.
func (m move) finish(ctx context.Context) error {
	args := []string{"migrate", "finish", "--topics", handedOn}
	if !m.rewinds {
		if err := command(ctx, m.b, args...); err == nil || !strings.Contains(err.Error(), "would skip records") {
			return errors.Join(errors.New("finish has not refused the rewound group"), err)
		}
		if _, err := kadm.NewClient(m.target).DeleteGroup(ctx, handedOn+"-readers"); err != nil {
			return err
		}
	}
	if err := command(ctx, m.b, args...); err != nil {
		return err
	}
	return errors.Join(writeSpread(ctx, m.target, handedOn, 3, 4), verifySpread(ctx, m.b.Address, handedOn, 4))
}

// verify waits until the target has the group's offset and the user's rule, and optionally the share group's start.
func (m move) verify(ctx context.Context, name string, offset int64, shares bool) error {
	admin := kadm.NewClient(m.target)
	return m.b.Poll(ctx, func() error {
		offsets, err := admin.FetchOffsets(ctx, name+"-readers")
		got, _ := offsets.Lookup(name, 0)
		if err != nil || got.At != offset || got.Metadata != fmt.Sprint("at ", offset) {
			return errors.Join(fmt.Errorf("the group of %s has %+v, want offset %d", name, got, offset), err)
		}
		rules, err := admin.DescribeACLs(ctx, readerOf(name))
		if err != nil || len(rules) != 1 || len(rules[0].Described) != 1 {
			return errors.Join(fmt.Errorf("%s has the ACLs %+v", name, rules), err)
		}
		if !shares {
			return nil
		}
		req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{
			{
				GroupID: name + "-workers",
				Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
					{Topic: name, Partitions: []int32{0}},
				},
			},
		}}
		resp, err := req.RequestWith(ctx, m.target)
		if err == nil && (len(resp.Groups[0].Topics) != 1 || resp.Groups[0].Topics[0].Partitions[0].StartOffset != 1) {
			err = fmt.Errorf("the share group of %s has %+v, want start offset 1", name, resp.Groups[0])
		}
		return err
	})
}
