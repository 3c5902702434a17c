package null

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	self                    = 1 // the id of the only broker
	unknownTopicOrPartition = 3
)

// fill fills in the response to a request.
func (s *server) fill(req kmsg.Request, resp kmsg.Response) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		r.ApiKeys = spoken
	case *kmsg.InitProducerIDResponse:
		r.ProducerID = 1
	case *kmsg.MetadataResponse:
		s.metadataLocked(req.(*kmsg.MetadataRequest), r)
	case *kmsg.CreateTopicsResponse:
		for _, t := range req.(*kmsg.CreateTopicsRequest).Topics {
			s.mu.topics[t.Topic] = int(t.NumPartitions)
			made := kmsg.NewCreateTopicsResponseTopic()
			made.Topic = t.Topic
			made.NumPartitions = t.NumPartitions
			r.Topics = append(r.Topics, made)
		}
	case *kmsg.DeleteTopicsResponse:
		for _, name := range req.(*kmsg.DeleteTopicsRequest).TopicNames {
			delete(s.mu.topics, name)
			delete(s.mu.feeds, name)
			r.Topics = append(r.Topics, kmsg.DeleteTopicsResponseTopic{Topic: &name})
		}
	case *kmsg.ListOffsetsResponse:
		listOffsets(req.(*kmsg.ListOffsetsRequest), r)
	case *kmsg.ProduceResponse:
		s.produceLocked(req.(*kmsg.ProduceRequest), r)
	}
}

func (s *server) metadataLocked(req *kmsg.MetadataRequest, r *kmsg.MetadataResponse) {
	r.ControllerID = self
	r.Brokers = []kmsg.MetadataResponseBroker{{NodeID: self, Host: s.host, Port: s.port}}
	for _, asked := range req.Topics {
		t := kmsg.NewMetadataResponseTopic()
		t.Topic = asked.Topic
		if partitions, known := s.mu.topics[*asked.Topic]; !known {
			t.ErrorCode = unknownTopicOrPartition
		} else {
			for p := range partitions {
				t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{
					Partition: int32(p),
					Leader:    self,
					Replicas:  []int32{self},
					ISR:       []int32{self},
				})
			}
		}
		r.Topics = append(r.Topics, t)
	}
}

func (s *server) produceLocked(req *kmsg.ProduceRequest, r *kmsg.ProduceResponse) {
	for _, sent := range req.Topics {
		t := kmsg.NewProduceResponseTopic()
		t.Topic = sent.Topic
		_, known := s.mu.topics[sent.Topic]
		for _, p := range sent.Partitions {
			one := kmsg.NewProduceResponseTopicPartition()
			one.Partition = p.Partition
			if !known {
				one.ErrorCode = unknownTopicOrPartition
			}
			t.Partitions = append(t.Partitions, one)
		}
		r.Topics = append(r.Topics, t)
	}
}
