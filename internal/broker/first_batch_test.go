package broker

import (
	"testing"

	"ottla/internal/protocol/batch"
)

func TestHomeOpensBetweenBatches(t *testing.T) {
	withFront(t, func(t *testing.T, f *testFront) {
		topic := f.b.topicByName("orders")
		send := func(name string, want int16, producer int64, sequence int32) {
			t.Helper()
			req := produceRequest(acksAll, topic.Name, topic.ID, 0, build(t, idempotent(producer, 0, sequence, 1), batch.CodecNone, "v"))
			got := codeClosed
			if resp, _ := f.pipelined(req, 12).Wait(t.Context()); resp != nil {
				got = resp.(*produceReply).parts[0].code
			}
			if got != want {
				t.Errorf("%s: got code %d, want %d", name, got, want)
			}
		}
		f.assign(1)
		send("no home", codeNotLeaderOrFollower, 7, 0)
		send("no home", codeNotLeaderOrFollower, 7, 1)
		send("no home", codeNotLeaderOrFollower, 8, 0)
		f.open(0)
		send("the retry of the first batch", codeNone, 7, 0)
		send("the second batch after it", codeNone, 7, 1)
		send("the second batch alone", codeClosed, 8, 1)
		f.session.State = nil // a new connection
		if p := f.fetchOne(fetchRequest(topic, 0, 0), 18); p.HighWatermark != 2 {
			t.Errorf("%d batches were appended, want 2", p.HighWatermark)
		}
	})
}
