package storm

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkTransactions measures the load generator's own cost, against a stub broker that responds immediately.
func BenchmarkTransactions(b *testing.B) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serveStub(conn)
		}
	}()
	o := Defaults()
	o.Bootstrap, o.Mode, o.Partitions, o.TxnPartitions = []string{listener.Addr().String()}, TxnChurn, 3, 3
	o.Connections, o.MaxProducers, o.MaxBytes = 4, int64(b.N), 1<<60
	if err := o.Check(); err != nil {
		b.Fatal(err)
	}
	broker := &brokerInfo{id: 1, addr: o.Bootstrap[0]}
	c := &cluster{o: &o, brokers: map[int32]*brokerInfo{1: broker}, negotiated: []*brokerInfo{broker}, dial: new(net.Dialer).DialContext}
	l := newLoad(TxnChurn, &o, c, &topic{name: TopicPrefix + "bench", leaders: []int32{1, 1, 1}})
	l.txn = txnVersions{feature: txnVersion2, findCoordinator: 3, init: 4, produce: 12, endTxn: 5}
	l.produce = l.txn.produce
	b.ResetTimer()
	if err := l.run(b.Context()); err != nil {
		b.Fatal(err)
	}
	if got := l.ends.committed.Load(); got != int64(b.N) {
		b.Fatalf("%d transactions of %d, %v", got, b.N, l.errors())
	}
}

// serveStub sends a canned success response to every request.
func serveStub(conn net.Conn) {
	defer conn.Close()
	find := &kmsg.FindCoordinatorResponse{Version: 3, NodeID: 1}
	produce := &kmsg.ProduceResponse{Version: 12, Topics: []kmsg.ProduceResponseTopic{{Partitions: make([]kmsg.ProduceResponseTopicPartition, 3)}}}
	responses := map[kmsg.Key][]byte{}
	for _, r := range []kmsg.Response{find, produce, &kmsg.InitProducerIDResponse{Version: 4, ProducerID: 1}, &kmsg.EndTxnResponse{Version: 5}} {
		responses[kmsg.Key(r.Key())] = r.AppendTo(nil)
	}
	in, out := bufio.NewReaderSize(conn, 64<<10), bufio.NewWriterSize(conn, 64<<10)
	var head [12]byte // length, API key, version, correlation id
	for {
		if in.Buffered() == 0 && out.Flush() != nil {
			return
		}
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return
		}
		if _, err := in.Discard(int(binary.BigEndian.Uint32(head[:])) - 8); err != nil {
			return
		}
		body := responses[kmsg.Key(binary.BigEndian.Uint16(head[4:]))]
		frame := binary.BigEndian.AppendUint32(nil, uint32(len(body)+5))
		frame = append(append(frame, head[8:]...), 0) // no tagged fields
		if _, err := out.Write(append(frame, body...)); err != nil {
			return
		}
	}
}
