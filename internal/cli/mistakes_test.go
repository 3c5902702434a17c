package cli

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

func TestProtectedTopicCommands(t *testing.T) {
	q := ottlaQueue(t)
	const lift = "topic alter --set protected=false jobs"
	q.want(0, "kafka-configs.sh --alter --topic jobs --add-config protected=true")
	q.want(0, "topic describe jobs", "protected=true", "retention.ms=604800000")
	q.want(0, "topic describe jobs -o json", `"pinned": true`)
	q.want(1, "kafka-configs.sh --alter --topic jobs --delete-config protected", "does not lift the protection", "`ottla "+lift+"`")
	q.want(1, "topic delete jobs", "is protected", "`ottla "+lift+"`")
	q.want(1, "topic alter jobs --set retention.ms=1", "can remove records sooner")
	q.want(1, "topic roll jobs", "is protected", "Ottla needs no roll")
	q.want(0, "topic delete-records jobs:0:1")
	q.want(0, lift)
	q.want(0, "topic delete jobs")
}

func TestUnsetLiftsProtection(t *testing.T) {
	q := ottlaQueue(t)
	const lift = "topic alter jobs --unset protected"
	q.want(0, "topic alter jobs --set protected=true")
	q.want(0, lift+" --validate-only", "Would unset protected")
	q.want(1, lift+" --unset retention.ms", "also changes retention.ms")
	q.want(1, "topic delete jobs", "is protected")
	q.want(0, lift, "Unset protected for topic jobs.")
	if text := q.want(0, "topic describe jobs", "retention.ms=604800000"); strings.Contains(text, "protected") {
		t.Errorf("the key remains:\n%s", text)
	}
	q.want(0, "topic delete jobs")
}

// Each receiver has a shorter default than the pin, and so has the source.
func TestCopiesCarryPins(t *testing.T) {
	primary, standby := ottlaQueue(t), ottlaQueue(t)
	primary.want(0, "topic create kept --set protected=true")
	primary.want(0, "broker alter --set log.retention.ms=7200000")
	standby.want(0, "broker alter --set log.retention.ms=3600000")
	check := func(q *workQueue) {
		t.Helper()
		q.want(0, "topic describe kept", "\nprotected=true\n", "\nretention.ms=604800000\n")
		own := q.want(0, "kafka-configs.sh --describe --topic kept", "protected=true")
		if strings.Contains(own, "retention") {
			t.Errorf("pins are reported as declared settings:\n%s", own)
		}
	}
	standby.want(0, "migrate start --standby --topics kept --from "+primary.addr)
	check(standby)
	primary.want(0, "topic alter kept --set protected=false")
	primary.want(0, "produce kept")
	// A copy that is known to lack records would block the restore.
	standby.want(0, "consume kept --from start --follow -n 3 --idle-timeout 1m")
	primary.want(0, "topic alter kept --unset retention.ms --validate-only", "can delete records")
	primary.want(0, "topic delete kept")
	primary.want(0, "migrate start --topics kept --from "+standby.addr, "a standby does not compact")
	primary.want(0, "topic describe kept", "\nretention.ms=604800000\n")
}

// formerOf returns the file that a reset has printed.
func formerOf(output string) string {
	_, file, _ := strings.Cut(output, "pass it to --from-file:\n")
	return file
}

// offsetRows returns the topic, partition, offset, end and lag of each partition of the groups.
func (q *workQueue) offsetRows(groups string) string {
	q.t.Helper()
	rows := regexp.MustCompile(`(?m)^\w+ +\d+( +\S+){3}`).FindAllString(q.want(0, "group describe "+groups), -1)
	if len(rows) == 0 {
		q.t.Fatalf("%s: no partitions are described", groups)
	}
	return strings.Join(rows, "\n")
}

// undo runs a reset, expects its former offsets, and restores them. The undo must print the offsets of the reset.
func (q *workQueue) undo(groups, reset, former, replaced string) {
	q.t.Helper()
	command := "group reset-offsets --execute " + groups
	before := q.offsetRows(groups)
	file := formerOf(q.want(0, command+" "+reset))
	if file != former {
		q.t.Fatalf("the former offsets are %q, want %q", file, former)
	}
	command += " --from-file " + write(q.t, "former.csv", file)
	for _, want := range []string{replaced, ""} { // The second run changes nothing.
		if got := formerOf(q.want(0, command)); got != want {
			q.t.Errorf("the undo has replaced %q, want %q", got, want)
		}
	}
	if after := q.offsetRows(groups); after != before {
		q.t.Errorf("after the undo:\n%s\nwant:\n%s", after, before)
	}
}

func TestUndoFromStandardError(t *testing.T) {
	broker := withRecords(t).ListenAddrs()[0]
	reset := func(args ...string) (out, errs string) {
		t.Helper()
		args = append([]string{"group", "reset-offsets", "a", "--execute", "--export", "-b", broker}, args...)
		code, out, errs := client(nil, "", args...)
		if code != exitOK {
			t.Fatalf("%q: exit code %d: %s", args, code, errs)
		}
		return out, errs
	}
	reset("--topic", "t:0", "--to-offset", "3")
	_, saved := reset("--from-file", write(t, "new.csv", "a ,t,0,9\nb,t,0,1\nc,t,0,1\n"))
	if !strings.Contains(saved, "new.csv: skipped 2 lines of other groups") {
		t.Errorf("the reset has printed %q", saved)
	}
	if out, _ := reset("--from-file", write(t, "undo.txt", saved)); out != "t,0,3\n" {
		t.Errorf("the undo has set %q", out)
	}
}

// A properties file keeps the space after a group.id, so a cluster can have both "a" and "a ".
func TestOffsetsOfAnExistingGroupWithASpace(t *testing.T) {
	broker := withRecords(t).ListenAddrs()[0]
	file := write(t, "all.csv", "a,t,0,3\na ,t,0,5\n")
	for _, c := range []struct {
		groups []string
		want   string
	}{
		{[]string{"a", "a "}, "a,t,0,3\na ,t,0,5\n"}, // creates both
		{[]string{"a"}, "t,0,3\n"},
		{[]string{"a "}, "t,0,5\n"},
	} {
		args := []string{"group", "reset-offsets", "--from-file", file, "--execute", "--export", "-b", broker}
		if code, out, errs := client(nil, "", append(args, c.groups...)...); code != exitOK || out != c.want {
			t.Errorf("%q: exit code %d, offsets %q, want %q: %s", c.groups, code, out, c.want, errs)
		}
	}
	code, out, errs := client(nil, "", "group", "reset-offsets", "a", "--from-file", write(t, "other.csv", "a ,t,0,5\n"), "-b", broker)
	if code == exitOK || !strings.Contains(errs, "has no offsets for this group") {
		t.Errorf("the offsets of the other group: exit code %d: %s%s", code, out, errs)
	}
}

func TestUndoReset(t *testing.T) {
	for name, x := range map[string]struct{ groups, former, replaced string }{
		"consumer group": {"g", "jobs,0,1\njobs,1,none\n", "jobs,0,3\njobs,1,0\n"},
		"share group":    {"workers", "jobs,0,0\njobs,1,none\n", "jobs,0,3\njobs,1,0\n"},
		"several groups": {
			"g workers", "g,jobs,0,1\ng,jobs,1,none\nworkers,jobs,0,0\nworkers,jobs,1,none\n", "g,jobs,0,3\ng,jobs,1,0\nworkers,jobs,0,3\nworkers,jobs,1,0\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			q := ottlaQueue(t)
			q.want(0, "topic alter jobs -p 2")
			q.want(0, "group reset-offsets g --topic jobs:0 --to-offset 1 --execute")
			q.undo(x.groups, "--topic jobs --to-latest", x.former, x.replaced)
		})
	}
}

func TestFormerOffsetsInJSON(t *testing.T) {
	q := ottlaQueue(t)
	for _, x := range [][2]string{{"", ""}, {" --execute", "jobs,0,0\n"}} {
		var doc struct{ Former string }
		err := json.Unmarshal([]byte(q.want(0, "group reset-offsets workers --all-topics --to-latest -o json"+x[0])), &doc)
		if err != nil || doc.Former != x[1] {
			t.Errorf("with %q: got %q, %v, want %q", x[0], doc.Former, err, x[1])
		}
	}
}
