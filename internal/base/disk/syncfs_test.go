package disk

import "testing"

// TestSyncfsReports checks that syncfs(2) is used only on kernels where it reports write errors.
func TestSyncfsReports(t *testing.T) {
	for release, want := range map[string]bool{
		"": false, "unknown": false, "4.18.0-553.el8_10.x86_64": false, "5.7.19-generic": false,
		"5.8.0": true, "5.10.0-28-amd64": true, "6.1": true, "10.0.1": true,
	} {
		if got := newOS(release).syncfs; got != want {
			t.Errorf("%q: %v", release, got)
		}
	}
}
