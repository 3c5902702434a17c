package migrate

import "testing"

func TestCodeOf(t *testing.T) {
	for _, c := range []struct {
		sent Code
		text string
		want Code
	}{
		{"", "", ""},
		{"", "no leader", CodeOther},
		{"", SourceRestored, CodeRestored},
		{"", "partition 1, offset 7: " + SourceTruncated + ": it ends at offset 3", CodeTruncated},
		{"", SourceEpochOld, CodeEpochOld},
		{"", SourceRecreated, CodeRecreated},
		{"", PartialSource, CodePartial},
		{"", "the user needs READ (TOPIC_AUTHORIZATION_FAILED)", CodeDenied},
		{CodeRestored, "other words", CodeRestored},
		{CodeOther, "topic TOPIC_AUTHORIZATION_FAILED has no leader", CodeOther},
	} {
		if got := CodeOf(c.sent, c.text); got != c.want {
			t.Errorf("CodeOf(%q, %q) = %q, want %q", c.sent, c.text, got, c.want)
		}
	}
}
