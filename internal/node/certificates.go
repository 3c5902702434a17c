package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/broker"
	"ottla/internal/cluster/peers"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// reloadResult is the response to reloadCall.
type reloadResult struct {
	Problem string `json:"problem,omitempty"` // why the broker has rejected the reload
}

// reloadCall makes a broker reload its certificates. A late or repeated call is harmless, because a broker also reloads
// changed files by itself. The sizes fit a few paths for each listener, and the timeout a slow key derivation.
var reloadCall = peers.Call[broker.CertificateReload, reloadResult]{
	Name:             "certificates",
	RequestBytesMax:  64 << 10,
	ResponseBytesMax: 64 << 10,
	Timeout:          10 * time.Second,
}

// reloadCertificates implements broker.Options.ReloadCertificates.
func (n *Node) reloadCertificates(ctx context.Context, id int32, req *broker.CertificateReload) error {
	result, err := n.sendReload(ctx, id, req)
	if err == nil && result.Problem != "" {
		return catalog.Refuse(kerr.InvalidRequest, "Broker %d keeps its current certificates: %s", id, result.Problem)
	}
	return err
}

// sendReload delivers req to the broker with the given id, which may be this one. Its errors are for the client.
func (n *Node) sendReload(ctx context.Context, id int32, req *broker.CertificateReload) (*reloadResult, error) {
	if id == int32(n.config.Int("node.id")) {
		return n.serveReload(ctx, req)
	}
	brokers := &layout.Layout{} // A single broker has no others, so it never uses the transport.
	var transport peers.Transport
	switch {
	case n.cluster != nil:
		brokers = n.cluster.Follower.Layout()
		transport = n.cluster
	case n.shared != nil:
		brokers = n.shared.Layout()
		transport = n.shared.Port
	}
	to, found := brokers.Broker(id)
	if !found {
		return nil, catalog.Refuse(kerr.InvalidRequest, "The cluster has no broker %d.", id)
	}
	if to.Offline {
		return nil, catalog.Refuse(kerr.BrokerNotAvailable,
			"Broker %d is offline. It reads its certificates when it starts.", id)
	}
	result, err := reloadCall.Do(ctx, transport, to.Address, req)
	switch {
	case peers.IsUnknownCall(err):
		return nil, catalog.Refuse(kerr.InvalidRequest, "Broker %d runs an earlier version, which takes no request to reload. It reloads changed files by itself.", id)
	case err != nil:
		return nil, catalog.Refuse(kerr.BrokerNotAvailable, "Broker %d did not confirm the reload: %v", id, err)
	}
	return result, nil
}

// serveReload is the handler of reloadCall.
func (n *Node) serveReload(_ context.Context, req *broker.CertificateReload) (*reloadResult, error) {
	result := &reloadResult{}
	if err := n.reloadOwn(req); err != nil {
		result.Problem = err.Error()
	}
	return result, nil
}

// reloadOwn reloads this broker's certificates. It checks those of all listeners before it replaces any.
func (n *Node) reloadOwn(req *broker.CertificateReload) error {
	var names []string
	for _, store := range req.Stores {
		if err := n.checkLocation(store); err != nil {
			return err
		}
		if !slices.Contains(names, store.Listener) {
			names = append(names, store.Listener)
		}
	}
	for _, name := range names {
		if err := n.certificates[name].Check(); err != nil {
			return fmt.Errorf("listener %s: %w (the broker uses the passwords of its configuration, not those of the request)", name, err)
		}
	}
	if req.ValidateOnly {
		return nil
	}
	for _, name := range names {
		if err := n.certificates[name].Reload(); err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}

// checkLocation returns an error unless store has the configured location. It never opens the client's path.
func (n *Node) checkLocation(store broker.CertificateStore) error {
	if n.certificates[store.Listener] == nil {
		return fmt.Errorf("the broker has no listener %.100q with TLS", store.Listener)
	}
	configured := n.config.ListenerText(store.Listener, store.Key)
	if configured == "" {
		return fmt.Errorf("listener %s has no %s; set it in the broker's configuration, and restart the broker", store.Listener, store.Key)
	}
	if !slices.Equal(pathsOf(store.Location), pathsOf(configured)) {
		if strings.Contains(configured, ",") { // in the form that kafka-configs.sh does not split
			configured = "[" + configured + "]"
		}
		return fmt.Errorf("%s of listener %s is %s, and cannot be changed while the broker runs; replace that file and repeat the request with that location, or change the broker's configuration and restart it", store.Key, store.Listener, configured)
	}
	return nil
}

// pathsOf returns the files of a location, each in one spelling.
func pathsOf(location string) (paths []string) {
	for path := range strings.SplitSeq(location, ",") {
		paths = append(paths, filepath.Clean(absolute(strings.TrimSpace(path))))
	}
	return paths
}
