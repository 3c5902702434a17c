package conformance

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// TestShares runs the scripts concurrently against one broker, because they mostly wait for locks to expire.
func TestShares(t *testing.T) {
	const last = "testdata/shares/restart.txt" // It needs the broker for itself.
	paths, err := filepath.Glob("testdata/shares/*.txt")
	if err != nil || !slices.Contains(paths, last) {
		t.Fatalf("found the scripts %q: %v", paths, err)
	}
	addr, again := startBroker(t, shareSettings...)
	run := func(path string) { t.Run(filepath.Base(path), func(t *testing.T) { runScript(t, path, addr, again) }) }
	var running sync.WaitGroup
	for _, path := range paths {
		if path != last {
			running.Go(func() { run(path) })
		}
	}
	running.Wait()
	run(last)
}

// shareSettings are the additional settings under which the scripts for share groups were recorded.
var shareSettings = []string{
	"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4", "log.cleaner.backoff.ms=100",
	"group.share.min.record.lock.duration.ms=1000", "group.share.min.session.timeout.ms=1000",
	"group.share.min.heartbeat.interval.ms=100", "group.share.assignment.interval.ms=0", "group.share.max.size=6",
	"group.share.max.share.sessions=100",
}
