package catalog

import (
	"slices"
	"testing"

	"ottla/internal/base/disk"
)

// A broker that starts learns of its peers before its catalog has the settings of the cluster. A copy that asks it
// before the next SetPeers must still get the retention that is in effect.
func TestDescriptionFollowsSettingsThatChangeAfterSetPeers(t *testing.T) {
	c, err := Open(Options{FS: disk.NewMem(), Dir: testDir, NodeID: 1})
	noErrors(t, err)
	noErrors(t, createWith(c, "t", nil).Err)
	c.SetPeers([]Peer{{2, pairs("log.retention.ms=-1")}})

	wantRetention := func(when, want string) {
		t.Helper()
		entries, err := c.TopicConfig("t")
		noErrors(t, err)
		c.ApplyPeers(entries)
		i := slices.IndexFunc(entries, func(e ConfigEntry) bool { return e.Name == "retention.ms" })
		if got := entries[i].Value; got != want {
			t.Errorf("%s, retention.ms is %s, want %s", when, got, want)
		}
	}
	wantRetention("with the files' defaults", "-1")
	noErrors(t, alterOne(t, c, ResourceBroker, "", "log.retention.ms", OpSet, "1440"))
	wantRetention("with a default for all brokers", "1440")
	noErrors(t, alterOne(t, c, ResourceBroker, "", "log.retention.ms", OpDelete, ""))
	wantRetention("after its removal", "-1")

	// A peer that agrees when SetPeers is called may come to keep more.
	noErrors(t, alterOne(t, c, ResourceBroker, "", "log.retention.ms", OpSet, "1440"))
	c.SetPeers([]Peer{{2, pairs("log.retention.ms=-1")}})
	noErrors(t, alterOne(t, c, ResourceBroker, "", "log.retention.ms", OpDelete, ""))
	wantRetention("after the removal of a default that hid the peer's", "-1")
}
