package inspect

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"ottla/internal/base/disk"
	"ottla/internal/base/phrase"
	"ottla/internal/cli/output"
	"ottla/internal/node/config"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// PrintDecisions prints what the operator must decide when the backup or export in dir is restored. The caller must
// have locked dir. broker is the result of GivenDefaults, and serve is the command that starts a broker on the data.
func PrintDecisions(ctx context.Context, w io.Writer, fsys disk.FS, dir string, broker *config.Config, serve string) {
	var f forecast
	err := f.read(ctx, fsys, dir, broker)
	fmt.Fprint(w, `
Before you start a broker:
- If a standby is newer than this data, switching to it loses less. If you restore instead, its copies can stop.
  Check it now, and again when the broker runs:
    ottla migrate status -b STANDBY
- Stop the applications that serialize with the schema registry. They may have cached the id of a lost schema.
`)
	f.printRetention(w, err, serve)
	fmt.Fprint(w, `
When the broker runs:
- The data cannot show groups that are newer than it. They have no offsets, and by default skip all existing records.
  Keep their consumers stopped until you have run:
    ottla group reset-offsets GROUP --topic TOPIC --to-earliest --execute
- Nor can it show later erasures and revocations. Those records, passwords and ACLs are back. Repeat each erasure
  (docs/operate/erase.md), and review:
    ottla user list
    ottla acl list
`)
	if len(f.volumes) > 0 {
		printPausedCopies(w, f.volumes[0].view)
	}
	fmt.Fprint(w, `- Restart the consumers without a group, which could skip new records, and the idempotent and transactional producers
  that use librdkafka. Start the applications that you have stopped.

`)
}

// printRetention prints the forecast. If failure is set, the forecast is incomplete.
func (f *forecast) printRetention(w io.Writer, failure error, serve string) {
	switch {
	case failure != nil:
		output.PrintLine(w, "- Retention may delete records, and affect groups, that are not listed here: %v", failure)
	case len(f.removals) == 0:
		output.PrintLine(w, "- Retention would delete nothing now, with %s.", f.basis)
		return
	default:
		output.PrintLine(w, "- Retention would delete these records at once, with %s:", f.basis)
	}
	ranges := map[string][]string{}
	for _, dir := range slices.Sorted(maps.Keys(f.removals)) {
		topic, _ := splitPartition(dir)
		ranges[topic] = append(ranges[topic], f.removals[dir].text())
	}
	for _, topic := range slices.Sorted(maps.Keys(ranges)) {
		output.PrintLine(w, "    %s", someOf(ranges[topic]))
	}
	for _, group := range slices.Sorted(maps.Keys(f.unread)) {
		output.PrintLine(w, "  The group %s has not read %d of these offsets.", phrase.Typed(group), f.unread[group])
	}
	for _, group := range slices.Sorted(maps.Keys(f.shareGroups)) {
		output.PrintLine(w, "  The share group %s loses those that it has not processed.", phrase.Typed(group))
	}
	if len(f.volumes) > 0 && f.volumes[0].view.RemovalHeld() {
		output.PrintLine(w, "  The data has log.removal.hold set, which keeps them until you lift it.")
		return
	}
	output.PrintLine(w, "  To keep them until you have read them or raised the retention, start with:")
	output.PrintLine(w, "    %s --set %s=true", serve, catalog.HoldKey)
}

func printPausedCopies(w io.Writer, view *catalog.View) {
	topics := map[string][]string{} // by the command that resumes them
	for _, t := range view.Topics {
		var record migrate.Record
		var source migrate.Source
		// If either is invalid, the copy is still listed, with placeholders.
		_ = json.Unmarshal([]byte(t.Import.Record), &record)
		_ = json.Unmarshal([]byte(view.Entries(catalog.TableSources)[record.Source]), &source)
		if !t.Import.ReadOnly || cmp.Or(record.State, migrate.Copying) != migrate.Copying {
			continue
		}
		from := cmp.Or(strings.Join(source.Connection.Brokers, ","), "HOST:PORT")
		command := "ottla migrate start --from " + phrase.ShellWord(from)
		for pattern := range strings.SplitSeq(cmp.Or(record.Patterns, "PATTERN"), "\n") {
			command += " --topics " + phrase.ShellWord(pattern)
		}
		if source.Rename != (migrate.Rename{}) {
			command += " --as " + phrase.ShellWord(t.Name)
		}
		command += selectionFlags(record.Selection)
		topics[command] = append(topics[command], t.Name)
	}
	for _, command := range slices.Sorted(maps.Keys(topics)) {
		output.PrintLine(w, "- The copies of these topics are paused and read-only: %s.", someOf(topics[command]))
		output.PrintLine(w, "  To follow the source again, including its deletions, run this with the source's login:")
		output.PrintLine(w, "    %s", command)
	}
}

func selectionFlags(s migrate.Selection) (flags string) {
	if s.Groups != "" {
		flags += " --groups " + phrase.ShellWord(strings.ReplaceAll(s.Groups, "\n", ","))
	}
	if s.NoACLs {
		flags += " --no-acls"
	}
	if s.NoQuotas {
		flags += " --no-quotas"
	}
	if s.Standby {
		flags += " --standby"
	}
	return flags
}
