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
		"a version without the limit": {started("4.3.1") + large + logLine(0, crashLine), 9e6, "", 0},
		"at the limit":                {started("4.4.0") + logLine(0, snapshotLine, "pay-0", 9_000_000, 1_000_000), 0, "", 0},
		"a corrupt snapshot":          {logLine(0, "%s", corrupt) + logLine(0, crashLine), 0, "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			writeFile(t, []byte(c.log), dir, "server.log")
			e := readAll(t, dir)
			e.Given.HeapBytes = 512 << 20
			if c.counted > 0 {
				e.Partitions = []Partition{{Dir: "pay-0", Topic: "pay", Replayed: c.counted}}
			}
			r := checkReport(t, e)
			start, roll := r.remedy(diagnose.IDCrashLoop), r.remedy("R1-snapshots")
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
		if got := r.countReplay(files, p); got != c.want {
			t.Errorf("%s: %d producers, want %d", name, got, c.want)
		}
	}
	r := &reader{ctx: t.Context(), o: Options{Now: testNow}}
	if got := r.unsavedIn(files[0], 0, headerWindow); got < 950 || got > 1050 {
		t.Errorf("%d producers from a part of the segment, want about 1,000", got)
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
	if !strings.Contains(strings.Join(ids, " "), diagnose.IDCrashLoop+" R1-expiration R1-snapshots") {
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
		if got := r.countRecovery(files, p); *got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, *got, c.want)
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
		m := regexp.MustCompile(`-Xmx(\d+)m`).FindStringSubmatch(r.remedy(diagnose.IDCrashLoop).Command)
		if m == nil {
			t.Fatalf("no step has a heap: %+v", r.Remedies)
		}
		if mib, _ := strconv.ParseFloat(m[1], 64); mib < 1200 || mib > 2000 {
			t.Errorf("got %s, want a heap for 2.4 million producers", m[0])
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
