package autopsy

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/diagnose/advice"
	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// discardLine is the warning of Kafka 4.4.0.
const discardLine = "WARN [ProducerStateManager partition=pay-0] Failed to load producer snapshot from " +
	"'/data/pay-0/00000000000002400000.snapshot': Snapshot failed schema validation: Tried to read a collection of " +
	"size 2400000, which exceeds the maximum allowed size of 1000000. (o.a.k.s.i.l.ProducerStateManager)"

func (d *document) remedy(id string) diagnose.Remedy {
	if i := slices.IndexFunc(d.Remedies, func(r diagnose.Remedy) bool { return r.ID == id }); i >= 0 {
		return d.Remedies[i]
	}
	return diagnose.Remedy{}
}

func TestReplayAtStartup(t *testing.T) {
	started := func(version string) string { return logLine(0, "INFO Kafka version: %s", version) }
	large := logLine(0, snapshotLine, "pay-0", 9_000_000, 1_200_000)
	corrupt := strings.Replace(discardLine, "which exceeds the maximum", "but there are only 5 bytes", 1)
	for name, c := range map[string]struct {
		log       string
		counted   int64 // in the segments
		says      string
		producers float64
	}{
		"discarded":                   {logLine(0, discardLine) + logLine(0, crashLine), 0, "Kafka discarded", 2.4e6},
		"discarded, with the log":     {logLine(0, discardLine) + logLine(0, crashLine), 27e6, "about 27", 27e6},
		"discarded by an old version": {started("3.9.9") + logLine(0, discardLine), 0, "at least 2.4", 2.4e6},
		"not read yet":                {started("4.4.0") + large, 0, "Do not restart", 1.2e6},
		"not read yet, with the log":  {started("4.3.2") + large, 9e6, "Do not restart", 9e6},
		"a heap without compression":  {started("4.4.0") + large, 200e6, "Do not restart", 200e6 * 360 / 264},
		"a version without the limit": {started("4.3.1") + large + logLine(0, crashLine), 0, "", 0},
		"at the limit":                {started("4.4.0") + logLine(0, snapshotLine, "pay-0", 9_000_000, 1_000_000), 0, "", 0},
		"a corrupt snapshot":          {logLine(0, "%s", corrupt) + logLine(0, crashLine), 0, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeFile(t, []byte(c.log), dir, "server.log")
			e := readAll(t, dir)
			e.Given.HeapBytes = 512 << 20
			if c.counted > 0 {
				found := &evidence.Recovery{Topic: "pay", Producers: c.counted, Logged: c.counted}
				e.Partitions = []Partition{{Dir: "pay-0", Topic: "pay", Segments: &Segments{}, Recovery: found}}
			}
			r := checkReport(t, e)
			start, roll := r.remedy(advice.IDCrashLoop), r.remedy("R1-snapshots")
			if c.says == "" {
				if roll.ID != "" || strings.Contains(r.text(), "replays") {
					t.Fatalf("want no replay: %s", r.text())
				}
				return
			}
			m := regexp.MustCompile(`-Xmx(\d+)m`).FindStringSubmatch(start.Command)
			if m == nil || !strings.Contains(r.text(), c.says) {
				t.Fatalf("want %q and a heap: %s\n%s", c.says, r.text(), start.Command)
			}
			mib, _ := strconv.ParseFloat(m[1], 64)
			// Kafka 4.4.0 did not start with 425 bytes for each producer of one batch, and did with 565.
			if each := (mib - 512) * (1 << 20) / c.producers; each < 560 || each > 800 {
				t.Errorf("%s leaves %.0f bytes for each producer", m[0], each)
			}
			guarded := regexp.MustCompile(`46000010.* && sh -c "\$\{RESTART`).MatchString(start.Undo)
			if !guarded || !strings.Contains(start.Command, "producer.id.expiration.ms=600000") {
				t.Errorf("want a short expiration, and a check before the restart:\n%s\n%s", start.Command, start.Undo)
			}
			if !strings.HasSuffix(roll.Command, " pay") || roll.Priority == "" {
				t.Errorf("want a step that rolls the topic: %+v", roll)
			}
			if strings.Contains(start.Risk, "add the data directory") != (c.counted == 0) {
				t.Errorf("risk: %s", start.Risk)
			}
		})
	}
}

func TestARenewedSnapshotEndsTheReplay(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, []byte(logLine(0, discardLine)), dir, "server.log")
	e := readAll(t, dir)
	e.Partitions = []Partition{{
		Dir: "pay-0", Topic: "pay",
		Snapshots: []Snapshot{{Offset: 2_400_000, Entries: 2_400_000}, {Offset: 2_400_001, Entries: 1}},
		Segments:  &Segments{From: 2_900_000, To: 3_000_000},
	}}
	if r := checkReport(t, e); strings.Contains(r.text(), "replays") {
		t.Errorf("want no replay: %s", r.text())
	}
}

// The log has 3,000 producers. A replay starts from the newest snapshot that is small enough.
func TestProducersOfAReplay(t *testing.T) {
	dir := t.TempDir()
	var files []*file
	for _, base := range []int64{2000, 1000, 0} {
		b := batches(t, base, 1000, func(i int64) batch.Header { return batch.Header{ProducerID: base + i} })
		name := strings.Repeat("0", 16) + strconv.FormatInt(10000+base, 10)[1:] + ".log"
		files = append(files, &file{path: writeFile(t, b, dir, name), size: int64(len(b))})
	}
	for name, c := range map[string]struct {
		snapshots []Snapshot
		want      int64
	}{
		"none":                {nil, 0},
		"the newest is small": {[]Snapshot{{Offset: 1000, Entries: 1_200_000}, {Offset: 3000, Entries: 5}}, 0},
		"the newest is large": {[]Snapshot{{Offset: 1000, Entries: 999_000}, {Offset: 3000, Entries: 1_001_000}}, 1_001_000},
		"within a segment":    {[]Snapshot{{Offset: 1500, Entries: 999_000}}, 1_000_500},
		"exactly the limit":   {[]Snapshot{{Offset: 2000, Entries: 999_000}}, 0},
	} {
		r := &reader{ctx: t.Context(), o: Options{Now: testNow}, out: &Evidence{}}
		p := &Partition{Snapshots: c.snapshots, Segments: &Segments{To: 3000, Records: 3000, Producers: 3000}}
		if r.countRecovery(files, p); p.Replayed != c.want {
			t.Errorf("%s: %d producers, want %d", name, p.Replayed, c.want)
		}
	}
	r := &reader{ctx: t.Context(), o: Options{Now: testNow}}
	if got := r.producersIn(files[0], headerWindow, &r.replays); got.after(0) < 950 || got.after(0) > 1050 || got.whole {
		t.Errorf("%d producers from a part of the segment, want about 1,000; whole: %v", got.after(0), got.whole)
	}
}

// A roll writes a snapshot on every replica, also on those that have not died.
// The log has no line with the version.
func TestAllBrokersForgetProducersBeforeTheRoll(t *testing.T) {
	dir := t.TempDir()
	log := logLine(0, snapshotLine, "pay-0", 2_400_000, 2_400_000) + logLine(0, discardLine) + logLine(0, crashLine)
	writeFile(t, []byte(log), dir, "server.log")
	e := readAll(t, dir)
	e.Given.HeapBytes = 512 << 20
	var ids []string
	for _, r := range checkReport(t, e).Remedies {
		ids = append(ids, r.ID)
	}
	if !strings.Contains(strings.Join(ids, " "), advice.IDCrashLoop+" R1-expiration R1-snapshots") {
		t.Errorf("steps: %v", ids)
	}
}

// The last segment starts at 2000. After a crash, Kafka deletes the snapshots after that offset.
func TestProducersOfARecovery(t *testing.T) {
	dir := t.TempDir()
	var files []*file
	for _, s := range []struct{ base, count int64 }{{2000, 60_000}, {0, 2000}} {
		b := batches(t, s.base, s.count, func(i int64) batch.Header { return batch.Header{ProducerID: s.base + i} })
		files = append(files, &file{path: writeFile(t, b, dir, fmt.Sprintf("%020d.log", s.base)), size: int64(len(b))})
	}
	for name, c := range map[string]struct {
		snapshots []Snapshot
		want      evidence.Recovery
	}{
		"no snapshot": {nil, evidence.Recovery{Producers: 62_000, Logged: 62_000}},
		"a small one from a clean stop": {
			[]Snapshot{{Offset: 2000, Entries: 700}, {Offset: 62_000, Entries: 5}},
			evidence.Recovery{Saved: 5, Base: 700, Producers: 60_700, Logged: 60_700},
		},
		"a base that is too large": {
			[]Snapshot{{Offset: 2000, Entries: 1_200_000}, {Offset: 62_000, Entries: 5}},
			evidence.Recovery{Saved: 5, Base: 1_200_000, Producers: 1_260_000, Logged: 62_000},
		},
	} {
		r := &reader{ctx: t.Context(), o: Options{Now: testNow}, out: &Evidence{}}
		p := &Partition{Snapshots: c.snapshots, Segments: &Segments{From: -1, To: 62_000, Records: 100, Producers: 1}}
		c.want.Copied, c.want.CopiedMost = 62_000, 62_000 // whatever the snapshots are
		if r.countRecovery(files, p); *p.Recovery != c.want {
			t.Errorf("%s: got %+v, want %+v", name, *p.Recovery, c.want)
		}
		if size := files[0].size + files[1].size; r.replays > size {
			t.Errorf("%s: read %d bytes of a log of %d", name, r.replays, size)
		}
	}
}

func TestKilledBrokerWithASmallSnapshot(t *testing.T) {
	for producers, warns := range map[int64]bool{2_400_000: true, 100_000: false} {
		dir := t.TempDir()
		writeFile(t, []byte(logLine(0, "INFO Kafka version: 3.9.1")), dir, "server.log")
		e := readAll(t, dir)
		e.Given.HeapBytes = 512 << 20
		found := &evidence.Recovery{Topic: "pay", Saved: 5, Producers: producers, Logged: producers}
		e.Partitions = []Partition{{Dir: "pay-0", Topic: "pay", Recovery: found}}
		r := checkReport(t, e)
		if strings.Contains(r.text(), "may not start again after a crash") != warns {
			t.Errorf("%d producers in the last segment: %s", producers, r.text())
		}
		if !warns {
			continue
		}
		m := regexp.MustCompile(`-Xmx(\d+)m`).FindStringSubmatch(r.remedy(advice.IDCrashLoop).Command)
		if m == nil {
			t.Fatalf("no step has a heap: %+v", r.Remedies)
		}
		if mib, _ := strconv.ParseFloat(m[1], 64); mib < 1200 || mib > 2000 {
			t.Errorf("got %s, want a heap for 2.4 million producers", m[0])
		}
	}
}

func TestFilesOfOneBrokerDoNotRuleOutTruncation(t *testing.T) {
	for producers, warns := range map[int64]bool{100_000: true, 1_000: false} {
		dir := t.TempDir()
		writeFile(t, []byte(logLine(0, "INFO Kafka version: 3.9.1")), dir, "server.log")
		e := readAll(t, dir)
		e.Given.HeapBytes = 512 << 20
		for i := range int32(24) {
			found := &evidence.Recovery{Topic: "pay", Partition: i, Saved: 5, Producers: producers, Logged: producers}
			p := Partition{Dir: fmt.Sprint("pay-", i), Topic: "pay", Partition: i, Recovery: found}
			e.Partitions = append(e.Partitions, p)
		}
		if text := checkReport(t, e).text(); strings.Contains(text, "If its partitions have other replicas") != warns {
			t.Errorf("%d producers in each last segment: %s", producers, text)
		}
	}
}

func TestRecoveryStartsAtTheSavedPoint(t *testing.T) {
	for checkpoint, want := range map[string]int64{
		"":                         2000,
		"0\n1\npay 0 2000\n":       2000,
		"0\r\n1\r\npay 0 1999\r\n": 1000,
		"0\n1\npay 0 0\n":          500,
		"0\n1\npay 1 0\n":          2000,
	} {
		dir := t.TempDir()
		writeFile(t, []byte(checkpoint), dir, recoveryPointsFile)
		var files []*file
		for _, base := range []int{2000, 1000, 500} {
			files = append(files, &file{path: fmt.Sprintf("%s/pay-0/%020d.log", dir, base)})
		}
		if got := new(reader).firstRecovered(files, &Partition{Topic: "pay"}); got != want {
			t.Errorf("%q: got %d, want %d", checkpoint, got, want)
		}
	}
}

func TestExpiredEntriesOfARecovery(t *testing.T) {
	const day = 24 * time.Hour
	for baseAge, want := range map[time.Duration]int64{4 * day: 300, day / 2: 0} {
		p := &Partition{
			Recovery:      &evidence.Recovery{Saved: 1000, Base: 300},
			Snapshots:     []Snapshot{{Entries: 1000, Content: &Producers{Ages: [9]int64{4: 200, 5: 250, 6: 550}}}},
			Segments:      &Segments{TimeMax: (9 * day).Milliseconds()},
			recoveredFrom: Snapshot{Offset: 300, Content: &Producers{TimeMax: (9*day - baseAge).Milliseconds()}},
		}
		if got := p.recoveryAfter(day); got.SavedExpired != 800 || got.BaseExpired != want {
			t.Errorf("a base that is %s old: got %+v, want 800 and %d expired", baseAge, got, want)
		}
	}
}

// killedBroker returns the evidence of a broker that has only the given partitions.
func killedBroker(t *testing.T, log string, heap int64, partitions ...Partition) *Evidence {
	t.Helper()
	dir := t.TempDir()
	writeFile(t, []byte(log), dir, "server.log")
	e := readAll(t, dir)
	e.Given.HeapBytes = heap
	e.Partitions = partitions
	return e
}

// recovered returns a partition whose last write was just now, with the newest snapshot that r describes.
func recovered(r evidence.Recovery) Partition {
	return Partition{
		Dir:       fmt.Sprintf("%s-%d", r.Topic, r.Partition),
		Topic:     r.Topic,
		Partition: r.Partition,
		Snapshots: []Snapshot{{Offset: r.Producers, Entries: r.Saved}},
		Segments:  &Segments{From: r.Producers, To: r.Producers, TimeMax: testNow.UnixMilli()},
		Recovery:  &r,
	}
}

// The figures are those of test/investigate/start.sh. Kafka 4.4.0 started with 1,280 MiB, and did not with 853 MiB.
func TestReplayOmitsTheExpiredEntriesOfItsSnapshot(t *testing.T) {
	var partitions []Partition
	for i := range int32(2) {
		p := recovered(evidence.Recovery{
			Topic: "pay", Partition: i, Saved: 1_125_000, Base: 375_000, Producers: 1_500_000, Logged: 1_500_000,
		})
		p.Replayed = 1_500_000
		p.Snapshots[0].Content = &Producers{Entries: 1_125_000, SequenceZero: 1_125_000, TimeMax: testNow.UnixMilli()}
		p.recoveredFrom = Snapshot{Content: &Producers{TimeMax: testNow.Add(-108 * time.Hour).UnixMilli()}}
		partitions = append(partitions, p)
	}
	log := logLine(0, "INFO Kafka version: 4.4.0") + logLine(0, "%s", strings.ReplaceAll(discardLine, "2400000", "1125000"))
	e := killedBroker(t, log, 384<<20, partitions...)
	e.Logs[0].Configs = map[string]string{"num.recovery.threads.per.data.dir": "2"}
	if start := checkReport(t, e).Heap.Start; start.CrashBytes < 1200<<20 || start.CrashBytes > 1320<<20 {
		t.Errorf("got %.0f MiB, want about 1,280", start.CrashBytes/(1<<20))
	}
}

func TestDiscardIsReportedEvenIfTheReplayFits(t *testing.T) {
	large := recovered(evidence.Recovery{Topic: "pay", Saved: 5, Producers: 1_000_001, Logged: 1_000_001})
	onlySnapshot := Partition{Dir: "pay-0", Topic: "pay", Snapshots: []Snapshot{{Offset: 9, Entries: 1_000_001}}}
	for version, warns := range map[string]bool{"4.4.0": true, "4.3.2": true, "4.3.1": false, "3.9.1": false} {
		started := logLine(0, "INFO Kafka version: %s", version)
		for name, e := range map[string]*Evidence{
			"segments": killedBroker(t, started, 16<<30, large),
			"snapshot": killedBroker(t, started, 16<<30, onlySnapshot),
			"log line": killedBroker(t, started+logLine(0, snapshotLine, "pay-0", 9_000_000, 1_000_001), 16<<30),
		} {
			r := checkReport(t, e)
			if strings.Contains(r.text(), "Do not restart") != warns || (r.remedy("R1-snapshots").ID != "") != warns {
				t.Errorf("%s, %s: %s", version, name, r.text())
			}
		}
	}
}

func TestPartitionsAreRankedByWhatAStartLoads(t *testing.T) {
	idle := recovered(evidence.Recovery{Topic: "idle", Producers: 900_000, Logged: 900_000})
	idle.Snapshots = nil
	idle.Segments.TimeMax = testNow.Add(-72 * time.Hour).UnixMilli()
	e := killedBroker(t, logLine(0, "INFO Kafka version: 3.9.1"), 512<<20,
		recovered(evidence.Recovery{Topic: "busy", Saved: 50_000, Producers: 50_000, Logged: 50_000}),
		recovered(evidence.Recovery{Topic: "pay", Saved: 5, Producers: 2_400_000, Logged: 2_400_000}),
		idle)
	var got []string
	for _, s := range checkReport(t, e).Suspects {
		got = append(got, fmt.Sprint(s.Name, " ", s.Entries, " ", s.StartEntries))
	}
	if want := []string{"pay-0 5 2400000", "idle-0 0 900000", "busy-0 50000 0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLeaksAreRankedByWhatAStartLoads(t *testing.T) {
	leak := func(topic string, held, replayed int64) Partition {
		p := recovered(evidence.Recovery{Topic: topic, Saved: held, Producers: replayed, Logged: replayed})
		now := testNow.UnixMilli()
		p.Snapshots[0].Content = &Producers{
			Entries:      held,
			OneBatch:     held,
			EpochZero:    held,
			SequenceZero: held,
			PIDMax:       held,
			TimeMin:      now - (20 * time.Hour).Milliseconds(),
			TimeMax:      now,
			onceMax:      now,
		}
		return p
	}
	for replayed, want := range map[int64]string{100_000: "busy", 2_400_000: "pay"} {
		e := killedBroker(t, logLine(0, "INFO Kafka version: 3.9.1"), 512<<20,
			leak("busy", 200_000, 200_000), leak("pay", 100_000, replayed))
		if leaks := checkReport(t, e).Leaks; len(leaks) != 2 || leaks[0].Name != want {
			t.Errorf("a replay of %d: got %+v, want %s first", replayed, leaks, want)
		}
	}
}

func TestPartlyCountedSegmentGivesALowerBound(t *testing.T) {
	for _, version := range []string{"3.9.1", "4.4.0"} {
		for _, partly := range []bool{true, false} {
			p := recovered(evidence.Recovery{Topic: "pay", Producers: 2_400_000, Logged: 2_400_000, AtLeast: partly})
			r := checkReport(t, killedBroker(t, logLine(0, "INFO Kafka version: %s", version), 512<<20, p))
			says := regexp.MustCompile(`at least 2\.4 million producers.* needs? at least`).MatchString(r.text())
			blind := slices.ContainsFunc(r.Blind, func(b diagnose.Blind) bool { return b.Source == "start" })
			if says != partly || blind != partly || r.Heap.Start.AtLeast != partly {
				t.Errorf("%s, partly counted: %v: %s %+v", version, partly, r.text(), r.Blind)
			}
		}
	}
}
