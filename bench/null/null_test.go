package null

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// start serves until the test ends.
func start(t *testing.T, store Storage) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Serve(ctx, listener, store) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return listener.Addr().String()
}

func newFile(t *testing.T) Storage {
	t.Helper()
	store, err := NewFile(filepath.Join(t.TempDir(), "requests"))
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func TestLogsVerifyAndAppend(t *testing.T) {
	dir := t.TempDir()
	store := NewLogs(dir)
	batch := append(make([]byte, crcAt), 0xe3, 0x06, 0x92, 0x83) // the CRC-32C of the nine digits
	batch = append(batch, "123456789"...)
	req := &kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{
		{Partition: 2, Records: batch}, {Partition: 2, Records: batch},
	}}}}
	if _, err := store.add(nil, req); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "t-2")); !bytes.Equal(got, slices.Concat(batch, batch)) {
		t.Errorf("the file has %q and the error %v, want both batches", got, err)
	}
	batch[len(batch)-1]++
	if _, err := store.add(nil, req); err == nil {
		t.Error("a corrupt batch was accepted")
	}
	if err := store.remove("t"); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
		t.Errorf("after the deletion, the directory has %v and the error %v, want no files", left, err)
	}
}

// TestClient writes as the loads of the benchmark do.
func TestClient(t *testing.T) {
	for _, store := range []Storage{nil, newFile(t), NewLogs(t.TempDir())} {
		addr := start(t, store)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic("t"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := kadm.NewClient(c).CreateTopic(ctx, 3, 1, nil, "t"); err != nil {
			t.Fatal(err)
		}
		for range 10 {
			if err := c.ProduceSync(ctx, &kgo.Record{Value: []byte("again and again")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestConsumerGetsNewRecordsInOrder(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c, err := kgo.NewClient(kgo.SeedBrokers(start(t, newFile(t))), kgo.DefaultProduceTopic("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := kadm.NewClient(c).CreateTopic(ctx, 1, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	c.AddConsumeTopics("t")
	var got []*kgo.Record
	for sent := 0; len(got) < 6; sent += 2 { // Records from before the first fetch are not kept.
		if err := c.ProduceSync(ctx, kgo.SliceRecord(make([]byte, sent)), kgo.SliceRecord(make([]byte, sent+1))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		poll, stop := context.WithTimeout(ctx, 20*time.Millisecond)
		got = append(got, c.PollFetches(poll).Records()...)
		stop()
	}
	for i, r := range got {
		if want := len(got[0].Value) + i; r.Offset != int64(i) || len(r.Value) != want {
			t.Errorf("record %d has offset %d and %d bytes, want %d bytes", i, r.Offset, len(r.Value), want)
		}
	}
}

// TestBadInput: a connection that sends what is not understood is closed.
func TestBadInput(t *testing.T) {
	addr := start(t, nil)
	for _, sent := range []string{
		"\xff\xff\xff\xff", // the size
		"\x00\x00\x00\x00",
		"\x00\x00\x00\x0a\x00\x00\x00\x0c\x00\x00\x00\x01\x7f\xff", // a client id that is longer than the request
		"\x00\x00\x00\x0a\x7f\xff\x00\x00\x00\x00\x00\x01\x00\x00", // the kind of request
	} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, sent); err != nil {
			t.Fatal(err)
		}
		_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
		if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
			t.Errorf("%q: %q, %v", sent, got, err)
		}
	}
}
