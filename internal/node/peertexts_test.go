package node

import (
	"errors"
	"testing"

	"ottla/internal/coordination/share"
	"ottla/internal/node/membership"
)

// Brokers exchange only the text of these errors, so a new wording would break them during a rolling upgrade.
func TestErrorTextsOfOtherVersions(t *testing.T) {
	const notHere = "this broker does not serve the volume"
	if got := membership.ErrNotHere.Error(); got != notHere {
		t.Errorf("ErrNotHere is %q, but other versions send and search for %q", got, notHere)
	}
	for text, want := range map[string]bool{
		"jobs-0: the stored state of a share partition is corrupt or has a newer format": true,
		notHere: false,
	} {
		if got := errors.Is(summaryError(text), share.ErrCorrupt); got != want {
			t.Errorf("%q counts as a corrupt state: %t, want %t", text, got, want)
		}
	}
}
