package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
)

// afterTakeover runs a test on a connection that is due for a prompt about broker 4. Its topic has one record.
func afterTakeover(t *testing.T, test func(t *testing.T, f *testFront, topic *catalog.Topic)) {
	withFront(t, func(t *testing.T, f *testFront) {
		f.assign(1)
		f.open(0)
		f.session.SoftwareName = "librdkafka"
		frontSessionOf(f.session) // Each request copies the session, so all now share this state.
		topic := f.b.topicByName("orders")
		f.fill(topic, 0, 1, "v")
		<-time.After(time.Second)
		f.b.NoteSilentOwner(4)
		<-time.After(promptSpread)
		test(t, f, topic)
	})
}

func endpointsOf(resp kmsg.Response) (text string) {
	for _, b := range resp.(*kmsg.ProduceResponse).Brokers {
		text += fmt.Sprintf("%d=%s:%d ", b.NodeID, b.Host, b.Port)
	}
	return text
}

func TestPrompts(t *testing.T) {
	software := func(name string) func(*testFront) { return func(f *testFront) { f.session.SoftwareName = name } }
	for _, c := range []struct {
		name               string
		prepare            func(*testFront)
		rack               string
		consumer, producer bool
	}{
		{"librdkafka", software("librdkafka"), "", true, true},
		{"a binding", software("confluent-kafka-python"), "", true, true},
		{"a rack", software("librdkafka"), "a", false, true},
		{"Java", software("apache-kafka-java"), "", true, false},
		{"franz-go", software("kgo"), "", false, false},
		{"sarama", software("sarama"), "", false, false},
		{"unknown software", software(""), "", false, false},
		{"a new connection", func(f *testFront) { f.session.State = nil }, "", false, false},
		{"the broker is back", func(f *testFront) { f.layout.Brokers[3].Offline = false }, "", false, false},
		{"too early", func(f *testFront) { f.session.ID = 8; f.b.NoteSilentOwner(4) }, "", false, false},
		{"too late", func(*testFront) { <-time.After(promptWindow) }, "", false, false},
		{"a second broker", func(f *testFront) { f.session.ID = 0; f.b.NoteSilentOwner(3) }, "", true, true},
	} {
		afterTakeover(t, func(t *testing.T, f *testFront, topic *catalog.Topic) {
			c.prepare(f)
			req := fetchRequest(topic, 0, 0)
			req.Rack = c.rack
			for i, want := range []bool{c.consumer, false} {
				p := f.fetchOne(req, 16)
				prompted := p.ErrorCode == codeNotLeaderOrFollower && p.CurrentLeader.LeaderID == -1
				if prompted != want || (len(p.RecordBatches) == 0) != want {
					t.Errorf("%s: fetch %d: got %+v, want a prompt: %t", c.name, i, p, want)
				}
			}
		})
		afterTakeover(t, func(t *testing.T, f *testFront, topic *catalog.Topic) {
			c.prepare(f)
			for i, prompted := range []bool{c.producer, false} {
				resp := f.do(produceRequest(acksAll, topic.Name, topic.ID, 0, build(t, plain(1), batch.CodecNone, "v")), 10)
				endpoints, leader := "", int32(-1)
				if prompted {
					endpoints, leader = "4=four:0 ", 1
				}
				p := resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
				if p.ErrorCode != codeNone || p.BaseOffset != int64(i+1) || p.CurrentLeader.LeaderID != leader || endpointsOf(resp) != endpoints {
					t.Errorf("%s: produce %d: got %+v, want a prompt: %t", c.name, i, resp, prompted)
				}
			}
		})
	}
}

func TestPromptSparesBrokerThatHasJustReturned(t *testing.T) {
	afterTakeover(t, func(t *testing.T, f *testFront, topic *catalog.Topic) {
		reply := f.pipelined(produceRequest(acksAll, topic.Name, topic.ID, 0, build(t, plain(1), batch.CodecNone, "v")), 10)
		f.layout.Brokers[3].Offline = false
		if got := endpointsOf(f.finish(reply, kmsg.NewPtrProduceResponse(), 10)); got != "" {
			t.Errorf("got the endpoints %q, want none", got)
		}
	})
}

func TestPromptSparesTransactionalProducer(t *testing.T) {
	afterTakeover(t, func(t *testing.T, f *testFront, topic *catalog.Topic) {
		req := produceRequest(acksAll, topic.Name, topic.ID, 0, build(t, plain(1), batch.CodecNone, "v"))
		req.TransactionID = new("payments")
		if got := endpointsOf(f.do(req, 10)); got != "" {
			t.Errorf("got the endpoints %q, want none", got)
		}
	})
}
