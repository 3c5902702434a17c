package query

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/summary"
)

func TestGroupsBeyondTheLimitAreNotChecked(t *testing.T) {
	for name, offsets := range map[string][]int64{"committed": {5, 2}, "completed": {5}} {
		f := newAdminFixture(t)
		groups := []Group{f.group("a", offsets...).Group, f.group("b", offsets...).Group}
		f.limits.Positions = 2
		details, err := f.DescribeGroups(t.Context(), "a", "b")
		f.must(err)
		if a, b := details[0], details[1]; a.NotChecked() || Lag(a.Positions)+Uncounted(a.Positions) != 13 || !b.NotChecked() || Lag(b.Positions) != Unknown {
			t.Errorf("%s: %+v, %+v", name, a, b)
		}
		topics, err := f.withOffsets(t.Context(), []string{"t"}, nil)
		f.must(err)
		if readers, err := f.Readers(t.Context(), groups, topics["t"]); len(readers["t"]) != 1 || !errors.Is(err, ErrNotChecked) {
			t.Errorf("%s: readers %v, %v", name, readers, err)
		}
	}
}

func TestIncompleteSummaryGivesNoSum(t *testing.T) {
	for field, want := range map[string]error{"": ErrNotChecked, "\x00\x00": summary.ErrMalformed} {
		f := newAdminFixture(t)
		f.limits = Limits{Loads: 1, Partitions: 10}
		f.fake.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
			resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t"}}
			resp.Topics[0].UnknownTags.Set(summary.Tag, []byte(field))
			return resp, nil, true
		})
		cluster, err := f.Cluster(t.Context())
		f.must(err)
		if total, err := f.Written(t.Context(), cluster); total != Unknown || !errors.Is(err, want) {
			t.Errorf("field %q: got %d, %v, want %v", field, total, err, want)
		}
	}
}
