package query

import (
	"errors"
	"io"
	"runtime/debug"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/batch"
)

// A broker closes each connection whose session has ended, and the client's own retries may be used up by then.
func TestLookupOfLeadersSurvivesClosedConnection(t *testing.T) {
	f := newAdminFixture(t)
	topic, err := f.Topic(t.Context(), "t")
	f.must(err)
	f.fake.ControlKey(kmsg.Metadata.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		f.fake.KeepControl()
		return nil, io.EOF, true
	})
	failed := errors.New("the fetch has failed")
	r := reader{client: f.Client, topic: topic, misses: leaderTries - 1}
	if err := r.findLeaders(t.Context(), failed); err != nil {
		t.Errorf("the read has ended before its last try: %v", err)
	}
	if err := r.findLeaders(t.Context(), failed); !errors.Is(err, failed) {
		t.Errorf("after its last try, the read has the error %v, want %v", err, failed)
	}
}

func TestHugeBatchUnderMemoryLimit(t *testing.T) {
	const size = 16 << 20
	src, err := batch.Compress(batch.CodecLZ4, batch.LevelDefault, nil, make([]byte, size))
	if err != nil {
		t.Fatal(err)
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(hugeMemoryParts*size - 1))
	page := hugeDecompressor{limit: pageLimits.BatchBytes}
	if _, err := page.Decompress(src, kgo.CodecLz4); !errors.Is(err, batch.ErrTooLarge) {
		t.Errorf("for a page: got %v, want ErrTooLarge", err)
	}
	var command hugeDecompressor
	if out, err := command.Decompress(src, kgo.CodecLz4); err != nil || len(out) != size {
		t.Errorf("for a command: got %d bytes and %v, want %d bytes", len(out), err, size)
	}
	if _, err := command.Decompress(src, kgo.CodecLz4); !errors.Is(err, errDecompressionLimit) {
		t.Errorf("for a second batch: got %v, want it left to the next response", err)
	}
}
