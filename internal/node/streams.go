package node

import (
	"context"
	"fmt"
	"time"

	"ottla/internal/cluster/peers"
	"ottla/internal/coordination/coordinator"
)

var streamsEnableLimits = callLimits{
	requestBytes:  smallBodyBytes,
	responseBytes: smallBodyBytes,
	timeout:       5 * time.Second,
}

// streamsEnableCall asks the controller to raise the format of the catalog for streams groups.
var streamsEnableCall = newHomeCall("streams-enable", streamsEnableLimits,
	func(_ context.Context, h *home, _ *struct{}) (*struct{}, error) {
		return &struct{}{}, h.catalog.EnableStreamsGroups()
	})

// streamsFormat implements coordinator.StreamsFormat.
type streamsFormat struct{ home *home }

// streamsFormat returns nil if the home offers no streams groups.
func (h *home) streamsFormat() coordinator.StreamsFormat {
	if h.mode == modeLevel1 {
		return nil
	}
	return streamsFormat{h}
}

// Enabled implements coordinator.StreamsFormat. It uses the home's own catalog, which is stored with the records.
func (s streamsFormat) Enabled() bool { return s.home.catalog.StreamsGroupsEnabled() }

// Enable implements coordinator.StreamsFormat.
func (s streamsFormat) Enable(ctx context.Context) error {
	_, err := streamsEnableCall.do(ctx, s.home, 0, &struct{}{})
	if peers.IsUnknownCall(err) {
		return fmt.Errorf("the controller runs an older version; upgrade all brokers first: %w", err)
	}
	if err != nil {
		return err
	}
	return s.home.awaitCatalog(ctx, s.Enabled)
}
