package delayed

import (
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnectionsShareALink(t *testing.T) {
	for _, upload := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l, start := newLink(nil, 100_000), time.Now()
			var all sync.WaitGroup
			for range 3 {
				to, from := net.Pipe()
				if from = (linkConn{from, l}); upload {
					from, to = to, from
				}
				all.Go(func() { _, _ = from.Write(make([]byte, 100_000)) })
				all.Go(func() { _, _ = io.ReadFull(to, make([]byte, 100_000)) })
			}
			all.Wait()
			if took := time.Since(start); took != 3*time.Second-burstMax {
				t.Errorf("upload=%t: 300 kB at 100 kB/s took %s", upload, took)
			}
		})
	}
}
