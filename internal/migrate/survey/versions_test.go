package survey_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"ottla/internal/migrate/survey"
)

func TestStatesOfGroupsOnOldKafka(t *testing.T) {
	for state, active := range map[string]bool{"Empty": false, "Stable": true, "": true} {
		c, source := fake(t, kfake.MaxVersions(kversion.V2_3_0()))
		respond(c, func(_ *kmsg.ListGroupsRequest, resp *kmsg.ListGroupsResponse) {
			resp.Groups = []kmsg.ListGroupsResponseGroup{{Group: "g"}}
		})
		respond(c, func(_ *kmsg.OffsetFetchRequest, resp *kmsg.OffsetFetchResponse) {
			resp.Topics = []kmsg.OffsetFetchResponseTopic{{Topic: "mail", Partitions: []kmsg.OffsetFetchResponseTopicPartition{{Offset: 1}}}}
		})
		respond(c, func(_ *kmsg.DescribeGroupsRequest, resp *kmsg.DescribeGroupsResponse) {
			if resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "g", State: state}}; state == "" {
				resp.Groups[0].ErrorCode = kerr.UnknownServerError.Code
			}
		})
		_, err := source.Cluster(t.Context())
		must(t, err)
		groups, _, err := source.Groups(t.Context(), selected)
		if len(groups) != 1 || groups[0].Active != active || (err != nil) != (state == "") {
			t.Errorf("state %q: got %+v, %v", state, groups, err)
		}
	}
}

func TestSizeOfTieredTopic(t *testing.T) {
	for localStart, want := range map[int64]int64{0: 50, 90: 500, 100: -1, -1: -1} {
		c, source := fake(t)
		respond(c, func(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
			offset := map[int64]int64{-1: 100, -4: localStart}[req.Topics[0].Partitions[0].Timestamp]
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "mail", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Offset: offset}}}}
		})
		respond(c, func(_ *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse) {
			resp.Dirs = []kmsg.DescribeLogDirsResponseDir{{Topics: []kmsg.DescribeLogDirsResponseDirTopic{
				{Topic: "mail", Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Size: 50}}}}}}
		})
		sizes, err := source.Sizes(t.Context(), map[string]survey.Topic{"mail": {Own: map[string]string{"remote.storage.enable": "true"}}})
		if got := sizes["mail"]; got.Bytes != want || !got.Tiered || err != nil {
			t.Errorf("with local records from offset %d: got %+v, %v, want %d bytes", localStart, got, err, want)
		}
	}
}
