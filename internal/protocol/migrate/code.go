package migrate

import "strings"

// Code identifies a problem, so that no decision depends on its wording. The values are stored and sent.
type Code string

// The codes. A problem that has none comes from a version before 0.9.
const (
	CodeRestored  Code = "restored"  // the source has gone back to an earlier state
	CodeTruncated Code = "truncated" // the source's log lacks copied records
	CodeEpochOld  Code = "epoch_old" // the source reports an older leader epoch than before
	CodeRecreated Code = "recreated" // the source's topic is a new one
	CodeDenied    Code = "denied"    // the user on the source may not read the topic
	CodePartial   Code = "partial"   // the source of a restore lacks records of the original
	CodeOther     Code = "other"
)

// olderTexts has the phrases that versions before 0.9 send and store instead of a code. Those versions also search for
// them, so the messages must keep them.
var olderTexts = []struct {
	code Code
	text string
}{
	{CodeRestored, "the source was restored from a backup, or has accepted a loss or a damaged catalog"},
	{CodeTruncated, "the source's log was truncated, or its topic was recreated"},
	{CodeEpochOld, "the source reports an older leader epoch than before"},
	{CodeRecreated, "the topic was deleted and created again on the source"},
	{CodeRecreated, "the source's topic was deleted and recreated"},
	{CodeDenied, "TOPIC_AUTHORIZATION_FAILED"},
	{CodePartial, "the source's copy is incomplete"},
}

// CodeOf returns the code of a problem that was received or stored. It translates the text only if code is empty.
func CodeOf(code Code, text string) Code {
	if code != "" || text == "" {
		return code
	}
	for _, older := range olderTexts {
		if strings.Contains(text, older.text) {
			return older.code
		}
	}
	return CodeOther
}
