package cli

import (
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"ottla/internal/base/disk"
	"ottla/internal/storage/logfile"
)

// damagedWorld writes the records a, b and c to a segment each, stops the broker, and damages the segment at base.
func damagedWorld(t *testing.T, base int64, how datadriven.CmdArg) *world {
	return damagedWorldWith(t, 600_000, base, how)
}

// damagedWorldWith is like damagedWorld, with that many spaces after each letter. A segment has 1 MiB.
func damagedWorldWith(t *testing.T, spaces int, base int64, how datadriven.CmdArg) *world {
	w := &world{t: t, fs: disk.NewMem()}
	t.Cleanup(w.kill)
	w.serve(&datadriven.TestData{})
	b := recordsBroker{t, w.addr}
	b.ok("", "topic create t --set segment.bytes=1048576")
	for _, key := range []string{"a", "b", "c"} {
		b.ok(key+strings.Repeat(" ", spaces), "produce t")
	}
	b.must(w.node.Stop(t.Context()))
	file := "data/t-0/" + logfile.SegmentName(base, logfile.LogSuffix)
	w.damage(&datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "file", Vals: []string{file}}, how}})
	return w
}

func TestConsumeDamagedPartition(t *testing.T) {
	t.Parallel()
	const corrupt = "topic t: partition 0: the batch at offset 1 is corrupt"
	const lost = "warning: topic t partition 0: the broker has no data for the last offsets, 2 to 2;"
	for name, c := range map[string]struct {
		base                      int64
		how, at, flags, out, errs string
	}{
		"header":             {1, "at", "14", "", "a", corrupt},
		"records":            {1, "at", "100", "", "a", corrupt},
		"lost end":           {2, "cut", "0", "", "ab", lost},
		"lost end committed": {2, "cut", "0", "--isolation-level read_committed --from -1", "b", lost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := damagedWorld(t, c.base, datadriven.CmdArg{Key: c.how, Vals: []string{c.at}})
			w.serve(&datadriven.TestData{})
			code, out, errs := recordsBroker{t, w.addr}.run("", "consume t --timeout 30s "+c.flags)
			if out = strings.Join(strings.Fields(out), ""); out != c.out || !strings.Contains(errs, c.errs) || (code == exitOK) != (c.errs == lost) {
				t.Errorf("exit code %d, records %q: %s", code, out, errs)
			}
		})
	}
}

// The batches of a, b and c have 69 bytes each, and arrive in one response.
func TestConsumeStopsAtACorruptBatch(t *testing.T) {
	t.Parallel()
	const header, timestamp = "83", "99" // The broker finds the first, and the client the second.
	const group = "partition 0: the next batch of group g is corrupt"
	for _, c := range []struct{ at, flags, want string }{
		{timestamp, "", "partition 0: the batch at offset 1 is corrupt"},
		{timestamp, "--group g --from start", group},
		{header, "--group g --from start", group},
		{timestamp, "--share g", "failed to decode records"},
		{header, "--share g", "CORRUPT_MESSAGE"},
	} {
		t.Run(c.at+c.flags, func(t *testing.T) {
			t.Parallel()
			w := damagedWorldWith(t, 0, 0, datadriven.CmdArg{Key: "at", Vals: []string{c.at}})
			w.serve(&datadriven.TestData{})
			b := recordsBroker{t, w.addr}
			b.ok("", "group alter g --set share.auto.offset.reset=earliest")
			code, out, errs := b.run("", "consume t --timeout 1m "+c.flags)
			if code == exitOK || out != "a\n" || !strings.Contains(errs, c.want) {
				t.Errorf("exit code %d, records %q: %s", code, out, errs)
			}
			if strings.Contains(errs, "SetOffsets") || strings.Contains(errs, "still waiting") {
				t.Errorf("the message misleads: %s", errs)
			}
			if c.flags == "" {
				return
			}
			if _, out, _ = b.run("", "consume t --timeout 1m "+c.flags); strings.Contains(out, "a") {
				t.Errorf("the printed record was not committed: the next run prints %q", out)
			}
		})
	}
}

// An import after an accepted loss leaves a gap of this width.
func TestConsumeAcrossAWideGap(t *testing.T) {
	t.Parallel()
	const lost = "the last offsets, 2 to 2147483647;"
	w := damagedWorld(t, 2, datadriven.CmdArg{Key: "remove"})
	f, err := w.fs.Create("data/t-0/" + logfile.SegmentName(1<<31, logfile.LogSuffix))
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	w.serve(&datadriven.TestData{})
	b := recordsBroker{t, w.addr}
	consume := func(from, want string, warns bool) {
		t.Helper()
		code, out, errs := b.run("", "consume t --timeout 2m --from "+from)
		out = strings.Join(strings.Fields(out), "")
		if code != exitOK || out != want || strings.Contains(errs, lost) != warns || (errs != "") != warns {
			t.Errorf("--from %s: exit code %d, records %q: %s", from, code, out, errs)
		}
	}
	consume("-1", "b", true)
	consume("2100-01-01", "", true)
	b.ok("d", "produce t")
	consume("-2", "bd", false)
	consume("2100-01-01", "", false)
}

func TestCheckNamesMissingOffsets(t *testing.T) {
	t.Parallel()
	got := damagedWorld(t, 1, datadriven.CmdArg{Key: "remove"}).run(&datadriven.TestData{Input: "check data"})
	if !strings.Contains(got, "offsets 1 to 1 of t-0 are missing") || strings.Contains(got, "corrupt") || !strings.Contains(got, "exit code 1") {
		t.Error(got)
	}
}
