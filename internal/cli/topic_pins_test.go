package cli

import (
	"strings"
	"testing"
)

func TestLongerDefaultNamesPins(t *testing.T) {
	q := ottlaQueue(t)
	const cure = "topic alter --unset retention.ms ledger"
	q.want(0, "topic create ledger --set protected=true")
	q.want(0, "topic create declared --set protected=true --set retention.ms=1d")
	q.want(0, "topic create keyed --set protected=true --set cleanup.policy=compact")
	q.want(0, "topic describe ledger", "Topic ledger has pins", "`ottla topic alter --unset KEY ledger`")
	for _, change := range []string{"log.retention.ms=1d", "log.retention.ms=7d", "log.retention.bytes=1GiB"} {
		if text := q.want(0, "broker alter --set "+change); strings.Contains(text, "pin") {
			t.Errorf("%s outgrows no pin:\n%s", change, text)
		}
	}
	for _, flag := range []string{" --validate-only", ""} {
		text := q.want(0, "broker alter --set log.retention.ms=30d"+flag)
		if !strings.Contains(text, "retention.ms is pinned for ledger. To apply the new default, run `ottla "+cure+"`") {
			t.Fatalf("the command names no pin, or the wrong ones:\n%s", text)
		}
	}
	q.want(0, cure)
	q.want(0, "topic describe ledger", "\nretention.ms=2592000000\n", "\nprotected=true\n")
	q.want(0, "topic alter ledger --set protected=false")
	q.want(0, "broker alter 1 --set log.retention.ms=-1", "pinned for ledger.")
}
