package coordinator

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCorruptOffsetIsReported(t *testing.T) {
	var log bytes.Buffer
	inWorld(t, worldOptions{partitions: 1, logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, w *world) {
		mustCommit(t, w, simple("g", "t0", 0, 5))
		b, num := w.store.NewBatch(), w.parts[0].Num()
		defer b.Close()
		b.PutBytes(num, offsetColdKey("g", "t0", 1), []byte{0})
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		wantOffset(t, w, "g", "t0", 0, 5)
		if offset, code := w.fetch("g", "t0", 1); code != codeNotAvailable {
			t.Errorf("one offset: got %d with code %d", offset, code)
		}
		all, err := w.c.FetchOffsets(t.Context(), &kmsg.OffsetFetchRequestGroup{Group: "g", MemberEpoch: -1}, false, plenty)
		if err != nil || all.ErrorCode != codeNotAvailable {
			t.Errorf("all offsets: code %d, %v", all.ErrorCode, err)
		}
		if found, _, err := w.c.offsetsFrom(num, []byte{spaceOffset}, nil, nil); err != nil || len(found) != 1 {
			t.Errorf("the expiry scan found %d offsets, %v", len(found), err)
		}
		mustCommit(t, w, simple("g", "t0", 1, 7))
		wantOffset(t, w, "g", "t0", 1, 7)
	})
	for _, want := range []string{`group=g error="t0-1: `, "group=g topic=t0 partition=1"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q: %s", want, &log)
		}
	}
}
