package conformance

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Script) createTopic(a *args) exchange {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version = 7
	r.TimeoutMillis = 30_000
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.NumPartitions = int32(a.number("partitions", 1))
	topic.ReplicationFactor = 1
	topic.Topic = s.names.sent(a.word())
	r.Topics = append(r.Topics, topic)
	show := func(resp kmsg.Response) string {
		t := resp.(*kmsg.CreateTopicsResponse).Topics[0]
		if t.ErrorCode == 0 {
			s.topics[t.Topic] = t.TopicID
		}
		return codeName(t.ErrorCode)
	}
	return exchange{r, show, func(ctx context.Context) error {
		return s.awaitLogs(ctx, topic.Topic, topic.NumPartitions, true)
	}}
}

func (s *Script) deleteTopic(a *args) exchange {
	r := kmsg.NewPtrDeleteTopicsRequest()
	r.Version = 6
	r.TimeoutMillis = 30_000
	name := s.names.sent(a.word())
	topic := kmsg.NewDeleteTopicsRequestTopic()
	topic.Topic = &name
	r.Topics = append(r.Topics, topic)
	show := func(resp kmsg.Response) string {
		return codeName(resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode)
	}
	return exchange{r, show, func(ctx context.Context) error { return s.awaitLogs(ctx, name, 1, false) }}
}

func (s *Script) createPartitions(a *args) exchange {
	topic := kmsg.CreatePartitionsRequestTopic{Count: int32(a.number("partitions", 1)), Topic: s.names.sent(a.word())}
	r := &kmsg.CreatePartitionsRequest{
		Version:       3,
		TimeoutMillis: 30_000,
		Topics:        []kmsg.CreatePartitionsRequestTopic{topic},
	}
	show := func(resp kmsg.Response) string {
		return codeName(resp.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode)
	}
	return exchange{r, show, func(ctx context.Context) error {
		return s.awaitLogs(ctx, topic.Topic, topic.Count, true)
	}}
}

func (s *Script) deleteRecords(a *args) exchange {
	p := head(a.places())
	r := &kmsg.DeleteRecordsRequest{
		Version:       2,
		TimeoutMillis: 30_000,
		Topics: []kmsg.DeleteRecordsRequestTopic{
			{
				Topic: p.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{
					{Partition: p.partition, Offset: p.offset},
				},
			},
		},
	}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			return codeName(resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
		},
	}
}

// awaitLogs waits until the broker serves all partitions of a topic or, if exist is false, none of them. A broker may
// learn of a change later than its controller.
func (s *Script) awaitLogs(ctx context.Context, topic string, partitions int32, exist bool) error {
	r := kmsg.NewPtrListOffsetsRequest()
	r.Version = 7
	r.ReplicaID = -1
	var all []int32
	for p := range partitions {
		all = append(all, p)
	}
	r.Topics = append(r.Topics, listOffsetsTopic(topic, all, -1))
	wanted := int16(0)
	if !exist {
		wanted = kerr.UnknownTopicOrPartition.Code
	}
	return until(ctx, func() (bool, error) {
		resp, err := s.conn.request(ctx, r)
		if err != nil {
			return false, err
		}
		var got []kmsg.ListOffsetsResponseTopicPartition
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics { // one for each part of a split request
			got = append(got, t.Partitions...)
		}
		differs := func(p kmsg.ListOffsetsResponseTopicPartition) bool { return p.ErrorCode != wanted }
		return len(got) == len(all) && !slices.ContainsFunc(got, differs), nil
	})
}

func (s *Script) findCoordinator(a *args) exchange {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version = a.version(4)
	group := a.optional("group")
	if group != nil {
		r.CoordinatorKey = *group
	} else if key, found := a.list("share"); found {
		r.CoordinatorKey = key[0]
		r.CoordinatorType = shareKey
	} else {
		r.CoordinatorKey = a.name("id")
		r.CoordinatorType = 1
	}
	r.CoordinatorKeys = []string{r.CoordinatorKey}
	return exchange{
		req: r,
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.FindCoordinatorResponse)
			if r.Version < 4 {
				return codeName(r.ErrorCode)
			}
			return codeName(r.Coordinators[0].ErrorCode)
		},
	}
}

const feature = "transaction.version"

// level returns the finalized level of a feature, or 0 if the response does not list it.
func level(r *kmsg.ApiVersionsResponse, name string) int16 {
	for _, f := range r.FinalizedFeatures {
		if f.Name == name {
			return f.MaxVersionLevel
		}
	}
	return 0
}

func apiVersions() *kmsg.ApiVersionsRequest {
	r := kmsg.NewPtrApiVersionsRequest()
	r.Version = 4
	r.ClientSoftwareName = "script"
	r.ClientSoftwareVersion = "1"
	return r
}

func (s *Script) apiVersions(a *args) exchange {
	keys, _ := a.list("keys")
	name := a.text("feature", feature)
	return exchange{
		req: apiVersions(),
		show: func(resp kmsg.Response) string {
			r := resp.(*kmsg.ApiVersionsResponse)
			lines := []string{fmt.Sprintf("%s=%d", name, level(r, name))}
			for _, f := range r.SupportedFeatures {
				if f.Name == name {
					lines[0] += fmt.Sprintf(" of %d-%d", f.MinVersion, f.MaxVersion)
				}
			}
			for _, k := range r.ApiKeys {
				if slices.Contains(keys, fmt.Sprint(k.ApiKey)) {
					lines = append(lines,
						fmt.Sprintf("%s %d-%d", kmsg.NameForKey(k.ApiKey), k.MinVersion, k.MaxVersion))
				}
			}
			return strings.Join(lines, "\n")
		},
	}
}

func (s *Script) updateFeatures(a *args) exchange {
	r := kmsg.NewPtrUpdateFeaturesRequest()
	r.Version = a.version(2)
	r.TimeoutMillis = 30_000
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature = feature
	u.MaxVersionLevel = int16(a.number(feature, 2))
	u.UpgradeType = int8(a.number("type", 1))
	r.FeatureUpdates = append(r.FeatureUpdates, u)
	show := func(resp kmsg.Response) string {
		r := resp.(*kmsg.UpdateFeaturesResponse)
		text := codeName(r.ErrorCode)
		for _, result := range r.Results {
			text += " " + result.Feature + " " + codeName(result.ErrorCode)
		}
		return text
	}
	return exchange{r, show, func(ctx context.Context) error {
		return until(ctx, func() (bool, error) {
			resp, err := s.conn.request(ctx, apiVersions())
			return err == nil && level(resp.(*kmsg.ApiVersionsResponse), feature) == u.MaxVersionLevel, err
		})
	}}
}
