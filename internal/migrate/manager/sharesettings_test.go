package manager

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

func TestShareSettings(t *testing.T) {
	const key = "share.auto.offset.reset"
	run(t, func(f *fixture) {
		f.source.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			f.source.KeepControl()
			resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
			for _, r := range req.(*kmsg.DescribeConfigsRequest).Resources {
				resp.Resources = append(resp.Resources, kmsg.DescribeConfigsResponseResource{
					ResourceType: r.ResourceType, ResourceName: r.ResourceName,
					ErrorCode: map[string]int16{"denied": kerr.GroupAuthorizationFailed.Code}[r.ResourceName],
					Configs:   []kmsg.DescribeConfigsResponseResourceConfig{{Name: key, Value: new("earliest"), Source: kmsg.ConfigSourceGroupConfig}},
				})
			}
			return resp, nil, true
		})
		f.must(f.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{
			{Type: catalog.ResourceGroup, Name: "set", Changes: []catalog.ConfigChange{{Name: key, Value: new("latest")}}},
		}, false)[0])
		l := &link{survey: survey.New(f.client)}
		mail, err := f.catalog.CreateTopic(catalog.TopicSpec{Name: "mail", Partitions: 2, ReplicationFactor: 1}, false)
		f.must(err)
		cs := copies{{Topic: mail}}
		starts := []migrate.Offset{{Topic: "mail"}, {Topic: "mail", Partition: 1}}
		for _, c := range []struct {
			group  string
			starts int
			apply  bool
			want   string // the severities, and the value here
		}{
			{"new", 0, false, "[pending] "}, {"new", 0, true, "[] earliest"}, {"new", 0, false, "[] earliest"},
			{"set", 1, true, "[blocking] latest"}, {"set", 2, true, "[warning] latest"},
			{"denied", 1, true, "[blocking] "}, {"denied", 2, true, "[warning] "},
		} {
			groups := []survey.Group{{Name: "classic"}, {Name: c.group, Share: true, Topics: []string{"mail"}, Offsets: starts[:c.starts]}}
			differences, err := f.manager.compareShareSettings(f.Context(), l, cs, groups, c.apply)
			f.must(err)
			var severities []migrate.Severity
			for _, d := range differences {
				severities = append(severities, d.Severity)
			}
			if got := fmt.Sprint(severities, " ", f.catalog.GroupOverrides(c.group)[key]); got != c.want {
				f.Errorf("%+v: got %q from %v", c, got, differences)
			}
		}
		f.equal(`[migrate.group.configure group new "share.auto.offset.reset=earliest"]`, f.events())
	})
}

func TestDeadLetterSettings(t *testing.T) {
	run(t, func(f *fixture) {
		f.source.ControlKey(kmsg.DescribeConfigs.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			f.source.KeepControl()
			resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers", Configs: []kmsg.DescribeConfigsResponseResourceConfig{
					{Name: catalog.DeadLetterTopicKey, Value: new("dlq.jobs"), Source: kmsg.ConfigSourceGroupConfig},
					{Name: catalog.DeadLetterCopyKey, Value: new("true"), Source: kmsg.ConfigSourceGroupConfig},
				},
			}}
			return resp, nil, true
		})
		expect := func(apply bool, want string) {
			differences, err := f.manager.compareShareSettings(f.Context(), &link{survey: survey.New(f.client)}, nil,
				[]survey.Group{{Name: "workers", Share: true}}, apply)
			f.must(err)
			var severities []migrate.Severity
			for _, d := range differences {
				severities = append(severities, d.Severity)
			}
			here := f.catalog.GroupOverrides("workers")
			if got := fmt.Sprint(severities, here[catalog.DeadLetterTopicKey], " ", here[catalog.DeadLetterCopyKey]); got != want {
				f.Errorf("got %q from %v, want %q", got, differences, want)
			}
		}
		expect(false, "[pending pending blocking] ") // The dead-letter topic is missing here.
		f.must(f.catalog.CreateDeadLetterTopic("dlq.jobs"))
		expect(true, "[]dlq.jobs true")
	})
}

func TestStreamsGroups(t *testing.T) {
	run(t, func(f *fixture) {
		source := survey.ShareSettings{Own: map[string]string{"streams.num.standby.replicas": "1", "streams.session.timeout.ms": "999999"}}
		for _, want := range []string{"[pending warning] ", "[warning] 1"} {
			differences, change := f.manager.planStreamsSettings("app", source)
			var severities []migrate.Severity
			for _, d := range differences {
				severities = append(severities, d.Severity)
			}
			if got := fmt.Sprint(severities, " ", f.catalog.GroupOverrides("app")["streams.num.standby.replicas"]); got != want {
				f.Errorf("got %q from %v, want %q", got, differences, want)
			}
			f.must(f.catalog.IncrementalAlterConfigs([]catalog.ResourceChange{change}, false)[0])
		}
		c := &comparison{}
		f.manager.opts.CheckStreams = func() error { return kerr.UnsupportedVersion }
		f.manager.addStreamsGroups(c, []survey.Group{{Name: "classic"}, {Name: "app", Streams: true}})
		if blocking := c.with(migrate.Blocking); len(blocking) != 1 || blocking[0].Name != "app" {
			f.Errorf("got %v, want the streams group to block", c.differences)
		}
	})
}
