package coordinator

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestScanSkipsOtherTopics checks that a scan for deleted topics finds all their offsets, and visits few offsets of
// other topics.
func TestScanSkipsOtherTopics(t *testing.T) {
	inWorld(t, worldOptions{partitions: 1}, func(t *testing.T, w *world) {
		const groups, others = 5, 800
		for g := range groups {
			id := fmt.Sprintf("group-%d", g)
			for i := range int32(others) {
				w.startCommit(simple(id, "t0", i, 1))
				w.startCommit(simple(id, "t2", i, 1))
			}
			mustCommit(t, w, simple(id, "t1", 3, int64(g)))
		}
		for _, x := range []struct {
			name string
			want int
		}{{"t1", groups}, {"t0", groups * others}, {"a topic", 0}, {"", 0}, {"a topic that sorts behind all others", 0}} {
			w.c.deleted.mu.byName[x.name] = []deletedTopic{{at: time.Now()}}
			gone := w.c.deleted.take()
			looked, found := 0, 0
			for from, more := []byte(nil), true; more; more = from != nil {
				offsets, next, err := w.c.offsetsFrom(w.parts[0].Num(), []byte{spaceOffset}, from, func(key []byte) ([]byte, bool) {
					looked++
					return gone.skip(key)
				})
				if err != nil {
					t.Fatal(err)
				}
				for _, o := range offsets {
					if o.topic != x.name {
						t.Errorf("%q: found an offset of %s", x.name, o.topic)
					}
				}
				found += len(offsets)
				from = next
			}
			if most := x.want + groups*3*seekAfter; found != x.want || looked > most {
				t.Errorf("%q: found %d offsets, want %d; looked at %d, want at most %d", x.name, found, x.want, looked, most)
			}
		}
	})
}

// commitToTwoTopics commits the offset 5 of group g to t0 and t1, with their ids.
func commitToTwoTopics(t *testing.T, w *world) {
	t.Helper()
	for _, topic := range []string{"t0", "t1"} {
		m := simple("g", topic, 0, 5)
		m.id = topicID(topic)
		mustCommit(t, w, m)
	}
}

// TestOffsetsOfEarlierTopic checks that a recreated topic does not inherit the committed offsets of its predecessor,
// even before they are removed.
func TestOffsetsOfEarlierTopic(t *testing.T) {
	inWorld(t, worldOptions{}, func(t *testing.T, w *world) {
		commitToTwoTopics(t, w)
		all := func() string {
			req := kmsg.NewOffsetFetchRequestGroup()
			req.Group = "g"
			g, err := w.c.FetchOffsets(context.Background(), &req, false, plenty)
			if err != nil || g.ErrorCode != 0 {
				t.Fatal(g.ErrorCode, err)
			}
			out := ""
			for _, topic := range g.Topics {
				out += fmt.Sprint(topic.Topic, " ", topic.Partitions[0].Offset, " ")
			}
			return out
		}
		wantOffset(t, w, "g", "t0", 0, 5)
		if got := all(); got != "t0 5 t1 5 " {
			t.Errorf("all offsets: %s", got)
		}
		w.names.set("t0", topicID("later"))
		wantOffset(t, w, "g", "t0", 0, -1)
		wantOffset(t, w, "g", "t1", 0, 5)
		if got := all(); got != "t1 5 " {
			t.Errorf("all offsets after another topic took the name: %s", got)
		}
	})
}

// TestCrashBeforeOffsetsAreRemoved deletes a topic without telling the coordinator, whose queue a crash would empty.
func TestCrashBeforeOffsetsAreRemoved(t *testing.T) {
	inWorld(t, worldOptions{}, func(t *testing.T, w *world) {
		commitToTwoTopics(t, w)
		w.names.set("t0", [16]byte{})
		wantOffset(t, w, "g", "t0", 0, -1)
		wantOffset(t, w, "g", "t1", 0, 5)
	})
}
