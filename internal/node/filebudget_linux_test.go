package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/disk"
	"ottla/internal/base/longtest"
)

// TestConnectionsLeaveFiles runs a broker in a child process with few files, and fills both of its listeners.
func TestConnectionsLeaveFiles(t *testing.T) {
	const dirVariable = "TEST_FEW_FILES_DIR"
	if dir := os.Getenv(dirVariable); dir != "" {
		n := start(t, disk.OS(), "log.dirs="+dir, "log.journal.bytes=4194304")
		fmt.Println(n.Addr(), n.HTTPAddr())
		_, _ = io.Copy(io.Discard, os.Stdin) // until the parent is done
		return
	}
	files, partitions := 256, int32(8)
	if longtest.Enabled() {
		files, partitions = 1024, 1500
	}
	script := fmt.Sprintf(`ulimit -n %d && exec "$0" -test.run '^%s$'`, files, t.Name())
	child := exec.CommandContext(t.Context(), "/bin/sh", "-c", script, os.Args[0])
	child.Env = append(os.Environ(), dirVariable+"="+t.TempDir())
	stdin, err := child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = stdin.Close()
		rest, _ := io.ReadAll(stdout)
		if err := child.Wait(); err != nil {
			t.Errorf("the broker: %v\n%s", err, rest)
		}
	}()
	var kafka, web string
	if _, err := fmt.Fscanln(stdout, &kafka, &web); err != nil {
		t.Fatal(err)
	}

	early := make(chan net.Conn, 8) // for a producer that was there before the leak
	for range cap(early) {
		early <- dialUntilCleanup(t, kafka)
	}
	close(early)
	for range files {
		dialUntilCleanup(t, web)
		if c, err := net.Dial("tcp", kafka); err == nil { // a rejection may fail the dial
			t.Cleanup(func() { _ = c.Close() })
		}
	}
	last, err := net.Dial("tcp", kafka)
	if err == nil {
		defer last.Close()
		_ = last.SetDeadline(time.Now().Add(10 * time.Second)) // fails only on a closed connection
		_, err = last.Read(make([]byte, 1))
	}
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("a connection above the limit: %v, want a reset", err)
	}

	browser := http.Client{Timeout: 4 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := browser.Get("http://" + web + "/readyz")
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("/readyz: %s", resp.Status)
	}
	writeToNewTopic(t, kafka, early, partitions)
}

// writeToNewTopic writes to all partitions of a new topic, and rolls a segment. It uses only the given connections.
func writeToNewTopic(t *testing.T, address string, connections <-chan net.Conn, partitions int32) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dial := func(context.Context, string, string) (net.Conn, error) {
		if c := <-connections; c != nil {
			return c, nil
		}
		return nil, errors.New("no connection is left")
	}
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.Dialer(dial), kgo.DefaultProduceTopic("t"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	settings := map[string]*string{"segment.bytes": new("1048576")}
	if _, err := kadm.NewClient(producer).CreateTopic(ctx, partitions, -1, settings, "t"); err != nil {
		t.Fatal(err)
	}
	var records []*kgo.Record
	for p := range partitions {
		records = append(records, &kgo.Record{Partition: p})
	}
	for range 3 {
		records = append(records, &kgo.Record{Value: make([]byte, 600<<10)})
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Error(err)
	}
}
