package node

import (
	"log/slog"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// TestNetworksOfListeners checks that 0.0.0.0 is bound with the network "tcp", or with "tcp4" if its port is also used
// on an IPv6 address. With "tcp", Go listens on both IPv4 and IPv6, if the host supports IPv6.
func TestNetworksOfListeners(t *testing.T) {
	for _, c := range []struct {
		listeners, http string
		taken           []string // networks on which 0.0.0.0 is in use
		want            string
		warns           bool
	}{
		{listeners: "0.0.0.0:9092", http: "0.0.0.0:9464", want: "tcp tcp"},
		{listeners: "a=0.0.0.0:0,b=[::1]:0", http: "off", want: "tcp tcp"},
		{listeners: "a=0.0.0.0:9092,b=[::1]:9093", http: "off", want: "tcp tcp"},
		{listeners: "a=0.0.0.0:9092,b=[::1]:9092", http: "off", want: "tcp4 tcp"},
		{listeners: "a=[::1]:9092,b=0.0.0.0:9092", http: "off", want: "tcp tcp4"},
		{listeners: "0.0.0.0:9092", http: "[::1]:9092", want: "tcp4 tcp"},
		{listeners: "[::1]:9092", http: "0.0.0.0:9092", want: "tcp tcp4"},
		{listeners: "0.0.0.0:9092", http: "off", taken: []string{"tcp"}, want: "tcp4", warns: true},
		{listeners: "0.0.0.0:9092", http: "off", taken: []string{"tcp", "tcp4"}, want: ""},
	} {
		var bound []string
		var log output
		n := &Node{access: access{config: testConfig(t, "listeners="+c.listeners, "http.listener="+c.http), logger: slog.New(slog.NewTextHandler(&log, nil))}}
		n.listen = func(network, _ string) (net.Listener, error) {
			if slices.Contains(c.taken, network) {
				return nil, syscall.EADDRINUSE
			}
			bound = append(bound, network)
			return nil, nil
		}
		err := n.bind()
		if got := strings.Join(bound, " "); got != c.want || (err != nil) != (c.want == "") || (log.String() != "") != c.warns {
			t.Errorf("%+v: bound %q, error %v, log %q", c, got, err, log.String())
		}
	}
}
