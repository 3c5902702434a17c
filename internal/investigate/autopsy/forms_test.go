package autopsy

import (
	"archive/tar"
	stdzip "archive/zip"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ottla/internal/base/userfile"
)

// Each tool prints a histogram in its own format. Every case contains 5 producer entries.
func TestHistogramsOfTools(t *testing.T) {
	const entry = "org.apache.kafka.storage.internals.log.ProducerStateEntry"
	for name, text := range map[string]string{
		"jmap -histo":          " num     #instances         #bytes  class name (module)\n-------\n   1:             5            240  " + entry + " (app)\n   2:             7            100  [B (java.base@17.0.15)\nTotal            12            340\n",
		"jhsdb jmap --histo":   "Attaching to process ID 10518, please wait...\nObject Histogram:\n\nnum \t  #instances\t#bytes\tClass description\n-------\n1:\t\t5\t240\t" + entry + "\n2:\t\t7\t100\tbyte[]\nTotal : \t12\t340\nHeap traversal took 10.024 seconds.\n",
		"OpenJ9":               "  num   object count     total size    class name\n-------\n    1              5            240    " + entry + "\n    2              7            100    [B\nTotal             12            340\n",
		"-Xlog":                "[2026-11-30T10:00:00.000+0000][trace][gc,classhisto      ] GC(2)    1:             5            240  " + entry + " (app)\n[2026-11-30T10:00:00.000+0000][trace][gc,classhisto      ] GC(2)    2:             7            100  [B (java.base@17.0.15)\n[2026-11-30T10:00:00.000+0000][trace][gc,classhisto      ] GC(2) Total            12            340\n",
		"grep -n":              "9:   1:             5            240  " + entry + "\n10:   2:             7            100  [B\n11:Total            12            340\n",
		"docker compose logs":  "kafka-1  |    1:             5            240  " + entry + "\nkafka-1  |    2:             7            100  [B\nkafka-1  | Total            12            340\n",
		"carriage returns":     "   1:             5            240  " + entry + "\r   2:             7            100  [B\rTotal            12            340\r",
		"a spreadsheet":        "num;#instances;#bytes;class name\n1:;5;240;" + entry + "\n2:;7;100;[B (java.base@17.0.15)\nTotal;12;340;\n",
		"quoted cells":         "\"1:\",\"5\",\"240\",\"" + entry + " (app)\"\n\"2:\",7,100,[B\n\"Total\",12,340,\n",
		"a web page":           "\u00a0\u00a0 1:\u00a0 5 \u00a0 240 " + entry + "\n 2: 7 100 [B\nTotal\u00a0 12 340\n",
		"rank without a space": "hist.txt:1000:             5            240  " + entry + "\nhist.txt:1001:             7            100  [B\nhist.txt:Total            12            340\n",
	} {
		end := "\n"
		if !strings.Contains(text, end) {
			end = "\r"
		}
		_, hists := parseText(t, "2026-11-29;;;"+end+text)
		if len(hists) != 1 || !hists[0].At.Equal(time.Date(2026, 11, 29, 0, 0, 0, 0, time.UTC)) && name != "-Xlog" || hists[0].Entries() != (Count{5, 240}) || hists[0].Total != (Count{12, 340}) || hists[0].Cut {
			t.Errorf("%s: %+v", name, hists)
		}
	}
}

// An ambiguous date is never guessed. Either another date in the file shows the order of day and month, or the report
// lists a problem.
func TestUnclearDate(t *testing.T) {
	const rows = "1: 5 240 kafka.log.ProducerStateEntry\nTotal 5 240\n"
	for _, c := range []struct {
		first, second string
		month         time.Month // month of the first date; 0 if unknown
	}{
		{"02/01/2026 08:00:00", "02/13/2026 08:00:00", time.February}, {"02/01/2026 08:00:00", "13/02/2026 08:00:00", time.January}, {"02/01/2026 08:00:00", "02/03/2026 08:00:00", 0}, {"Kam 01 Jan 2026 08:05:06  UTC", "02/13/2026", 0},
	} {
		e := readAll(t, writeFile(t, []byte(c.first+"\n"+rows+c.second+"\n"+rows), t.TempDir(), "x"))
		// A histogram with an ambiguous date gets the file's modification time, unless the next histogram is dated
		// before that time.
		unknown := testNow
		if c.second == "02/13/2026" {
			unknown = time.Time{}
		}
		switch {
		case len(e.Histograms) != 2:
			t.Errorf("%s: %d histograms", c.first, len(e.Histograms))
		case c.month != 0 && (e.Histograms[0].At.Month() != c.month || len(e.Problems) != 0):
			t.Errorf("%s, %s: %s, %v", c.first, c.second, e.Histograms[0].At, e.Problems)
		case c.month == 0 && (!e.Histograms[0].At.Equal(unknown) || len(e.Problems) == 0 || !strings.Contains(e.Problems[0].Text, fmt.Sprintf("the date %q before it is ambiguous or invalid", c.first))):
			t.Errorf("%s, %s: %s, %v", c.first, c.second, e.Histograms[0].At, e.Problems)
		}
	}
}

// In any locale's format, the times in a server.log are either parsed correctly or reported as unknown.
func TestLogsOfOtherCountries(t *testing.T) {
	for _, c := range []struct {
		form    string // a layout for time.Format
		day     int    // day of the first line; the three lines are a day apart
		problem string
	}{
		{"[2006-01-02 15:04:05,000] INFO ", 1, ""}, {"2006-01-02 03:04:05 PM INFO ", 1, ""}, {"01/02/2006 03:04:05 PM INFO ", 11, ""}, {"02/01/2006 15:04:05,000 INFO ", 11, ""}, {"06/01/02 15:04:05 INFO ", 11, ""},
		{"02/01/2006 15:04:05,000 INFO ", 1, "3 lines have an ambiguous date"}, {"03:04:05,000 PM INFO ", 1, `no recognisable date, so the rate is unknown; the first begins with "02:15:03,000 PM INFO [ProducerState`},
	} {
		first := time.Date(2026, 12, c.day, 14, 15, 3, 0, time.UTC)
		var text strings.Builder
		for i := range 3 {
			fmt.Fprintf(&text, "%s[ProducerStateManager partition=orders-0] Wrote producer snapshot at offset 9 with %d producer ids in 3 ms. (x)\n", first.AddDate(0, 0, i).Format(c.form), 10000*(i+1))
		}
		for _, b := range [][]byte{[]byte(text.String()), zip(t, []byte(text.String())), tarred(t, map[string][]byte{"x": []byte(text.String())})} {
			e := readAll(t, writeFile(t, b, t.TempDir(), "server.log"))
			points := e.Logs[0].Partitions[0].Points
			if c.problem == "" && (len(e.Problems) != 0 || !points[0].At.Equal(first) || !points[2].At.Equal(first.AddDate(0, 0, 2))) {
				t.Errorf("%s: %v, %v", c.form, points, e.Problems)
			}
			if c.problem != "" && (len(e.Problems) != 1 || !strings.Contains(e.Problems[0].Text, c.problem) || !points[0].At.IsZero()) {
				t.Errorf("%s: %v, %v", c.form, points, e.Problems)
			}
		}
	}
}

func TestGroupedCounts(t *testing.T) {
	for text, want := range map[string]int64{"22,553,720": 22553720, "22.553.720": 22553720, "1'000": 1000, "7": 7, "22,55": -1, "1.5": -1, "1234,567": -1} {
		if n, err := count(text); n != want && err == nil || err != nil && want >= 0 {
			t.Errorf("%s: %d, %v", text, n, err)
		}
	}
}

// Each case is a GC log that contains two histograms, a day apart.
func TestHistogramsInCollectorLogs(t *testing.T) {
	const rows = "   1:             5            240  kafka.log.ProducerStateEntry\nTotal             5            240\n"
	decorated := func(decoration string) string {
		return decoration + " GC(1) Class Histogram (before full gc)\n" + decoration + " GC(1)    1:    5    240  kafka.log.ProducerStateEntry\n" + decoration + " GC(1) Total    5    240\n"
	}
	for name, text := range map[string]string{
		"Java 8": "2026-11-30T11:00:00.000+0100: 5.232: [Full GC (Allocation Failure) 5.233: [Class Histogram (before full gc): \n" + rows + ", 12.78 secs]\n" +
			"2026-12-01T11:00:00.000+0100: 86405.232: [Full GC (Allocation Failure) 86405.233: [Class Histogram (before full gc): \n" + rows,
		"Java 8, after a collection": "2026-11-30T11:00:00.000+0100: 5.232: [Class Histogram (after full gc): \n" + rows +
			", 9.1 secs]2026-12-01T10:59:00.000+0100: 86345.2: [CMS: 1K->1K(2K), 0.2 secs]2026-12-01T11:00:00.000+0100: 86405.2: [Class Histogram (after full gc): \n" + rows,
		"Java 8 without dates": "5.232: [Full GC (Allocation Failure) 5.232: [Class Histogram (before full gc): \n" + rows + "86405.232: [Full GC (Allocation Failure) 86405.232: [Class Histogram (before full gc): \n" + rows,
		"-Xlog":                decorated("[2026-11-30T11:00:00.000+0100][trace][gc,classhisto]") + decorated("[2026-12-01T11:00:00.000+0100][trace][gc,classhisto]"),
		"-Xlog, uptime":        decorated("[0.899s][trace][gc,classhisto      ]") + decorated("[86400.899s][trace][gc,classhisto      ]"),
		"-Xlog, milliseconds":  decorated("[899ms][trace][gc,classhisto]") + decorated("[86400899ms][trace][gc,classhisto]"),
		"-Xlog, two starts":    decorated("[10.000s][trace][gc,classhisto]") + "[43210.000s][info][gc] x\n" + decorated("[43200.000s][trace][gc,classhisto]"),
	} {
		_, hists := parseText(t, text)
		if len(hists) != 2 {
			t.Errorf("%s: %d histograms", name, len(hists))
			continue
		}
		apart := hists[1].At.Sub(hists[0].At)
		if name == "-Xlog, two starts" {
			apart = apart.Round(24 * time.Hour)
		}
		if apart != 24*time.Hour || hists[0].AtHow == fileTime || hists[1].At.After(testNow) {
			t.Errorf("%s: from %s to %s, %s", name, hists[0].At, hists[1].At, hists[0].AtHow)
		}
	}
}

func TestOutOfMemory(t *testing.T) {
	for _, line := range []string{
		"java.lang.OutOfMemoryError: Java heap space", "java.lang.OutOfMemoryError: GC overhead limit exceeded", "Caused by: java.lang.OutOfMemoryError: Metaspace",
		"[2026-12-14 08:00:00,000] ERROR Uncaught exception in thread 'x': java.lang.OutOfMemoryError: Direct buffer memory (x)", "2026-12-14T08:00:00Z kafka-0 java.lang.OutOfMemoryError: unable to create native thread: possibly out of memory",
		"Terminating due to java.lang.OutOfMemoryError: Java heap space", "Aborting due to java.lang.OutOfMemoryError", "# java.lang.OutOfMemoryError: Java heap space", `Exception in thread "main" java.lang.OutOfMemoryError`,
		`Exception: java.lang.OutOfMemoryError thrown from the UncaughtExceptionHandler in thread "kafka-scheduler-0"`, "java.lang.OutOfMemoryError", "	at java.lang.OutOfMemoryError.<init>(OutOfMemoryError.java:48)", "OutOfMemoryError: Java heap space",
		"ERROR Unexpected error handling request (kafka.server.KafkaApis) java.lang.OutOfMemoryError",
	} {
		if log, _ := parseText(t, line); log.OutOfMem != 1 {
			t.Errorf("not found: %q", line)
		}
	}
	for _, line := range []string{
		"CommandLine flags: -XX:+HeapDumpOnOutOfMemoryError -XX:+ExitOnOutOfMemoryError", `KAFKA_OPTS=-XX:OnOutOfMemoryError="kill -9 %p"`, "-XX:+CrashOnOutOfMemoryError", "     bool HeapDumpOnOutOfMemoryError = true", "HeapDumpOnOutOfMemoryError: true",
		"	retriable.errors = java.lang.OutOfMemoryError", "	fatal = [java.lang.OutOfMemoryError, java.lang.StackOverflowError]", "[0.1s][info][class,load] java.lang.OutOfMemoryError source: jrt:/java.base", " 812:  7  168  java.lang.OutOfMemoryError (java.base@17)",
		"import java.lang.OutOfMemoryError;", "INFO The handler for OutOfMemoryError is installed", "# -XX:OnOutOfMemoryError=\"kill -9 %p\"", `error.class=java.lang.OutOfMemoryError`, "INFO errors.fatal = java.lang.OutOfMemoryError",
	} {
		if log, _ := parseText(t, line); log.OutOfMem != 0 {
			t.Errorf("%q was taken for a crash: %s", line, log.OutKind)
		}
	}
}

func tarred(t testing.TB, files map[string][]byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for name, content := range files {
		if err := errors.Join(w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content)), Mode: 0o600, ModTime: testNow}), second(w.Write(content))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func zipArchive(t testing.TB, files map[string][]byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := stdzip.NewWriter(&b)
	for name, content := range files {
		f, err := w.CreateHeader(&stdzip.FileHeader{Name: name, Method: stdzip.Deflate, Modified: testNow})
		if err = errors.Join(err, second(f.Write(content))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func second(_ int, err error) error { return err }

// An archive gives the same report as the directory that it contains, and is not extracted to disk.
func TestArchives(t *testing.T) {
	dir := fixtures(t)
	want := checkReport(t, readAll(t, filepath.Join(dir, "4.3.1")))
	files := map[string][]byte{}
	for _, name := range []string{"histogram-1.txt", "histogram-2.txt", "server.log", "controller.log", "orders-0/00000000000000000400.snapshot", "shop.events-0/00000000000000000000.log", "shop.events-0/00000000000000001000.snapshot", "__cluster_metadata-0/00000000000000000000.log"} {
		files["../../kafka/"+name] = fixture(t, "4.3.1", name)
	}
	packed := t.TempDir()
	packedFiles := map[string][]byte{}
	for name, b := range files {
		packedFiles[strings.ToUpper(name)+".GZ"] = zip(t, b)
		if strings.Contains(name, "-0/") {
			delete(packedFiles, strings.ToUpper(name)+".GZ")
			packedFiles[name] = b
		}
	}
	for name, b := range map[string][]byte{
		"a.tar": tarred(t, files), "a.TGZ": zip(t, tarred(t, files)), "a.zip": zipArchive(t, files), "of-packed.tar": tarred(t, packedFiles), "nested.zip": zipArchive(t, map[string][]byte{"a.tar.gz": zip(t, tarred(t, files))}),
		"nested.tar": tarred(t, map[string][]byte{"a.zip": zipArchive(t, files)}),
	} {
		e := readAll(t, writeFile(t, b, packed, name))
		got := checkReport(t, e)
		if len(e.Problems) > 0 || e.Inputs[0].Kind != KindArchive || len(e.Partitions) != 2 || len(e.Histograms) != 2 || len(e.Logs) != 2 || e.Metadata == nil {
			t.Errorf("%s: %v, %+v, %d partitions, %d histograms, %d logs", name, e.Problems, e.Inputs, len(e.Partitions), len(e.Histograms), len(e.Logs))
			continue
		}
		if got.Level != want.Level || got.Heap.Entries != want.Heap.Entries || got.Suspects[0].Name != want.Suspects[0].Name || got.Suspects[0].Entries != want.Suspects[0].Entries {
			t.Errorf("%s: %s, the directory: %s", name, got.Sentence, want.Sentence)
		}
	}
	if left, err := os.ReadDir(packed); err != nil || len(left) != 6 {
		t.Errorf("beside the archives: %v, %v", left, err)
	}
}

// Users may append a histogram to other output, such as a thread dump, which starts with a date, or an undated list of
// files.
func TestHistogramAfterOtherText(t *testing.T) {
	noise := strings.Repeat("kafka-request-handler-0 daemon prio=5 waiting on condition\n", unknownTextMax/50)
	histogram := "\n812:\n num     #instances         #bytes  class name\n   1:  5000000  200000000  " + classEntryJava + "\nTotal  5000000  200000000\n"
	dated := []byte("812:\n2026-12-14 08:00:00\nFull thread dump OpenJDK 64-Bit Server VM\n" + noise + histogram)
	for name, b := range map[string][]byte{"files.txt": []byte(noise + histogram), "threads.txt": dated, "threads.txt.gz": zip(t, dated)} {
		e := readAll(t, writeFile(t, b, t.TempDir(), name))
		if len(e.Histograms) != 1 || len(e.Problems) > 0 || e.Histograms[0].Entries().Objects != 5_000_000 {
			t.Errorf("%s: %d histograms, %v", name, len(e.Histograms), e.Problems)
		}
	}
}

// A small archive can expand to more data than can be read in reasonable time. Reading stops at a limit, and keeps the
// evidence found so far.
func TestArchivesAreBounded(t *testing.T) {
	server := fixture(t, "4.3.1", "server.log")
	noise := bytes.Repeat([]byte("nothing that anybody knows\n"), unknownTextMax/20)
	for name, b := range map[string][]byte{
		"a.zip": zipArchive(t, map[string][]byte{"a": noise, "b": server}), "a.tar.gz": zip(t, tarred(t, map[string][]byte{"a": noise, "b": server})), "packed.tar": tarred(t, map[string][]byte{"a.gz": zip(t, noise), "b.gz": zip(t, server)}),
	} {
		e := readAll(t, writeFile(t, b, t.TempDir(), name))
		if len(e.Logs) != 1 || len(e.Problems) != 1 || e.Problems[0].Text != errUnknownText.Error() {
			t.Errorf("%s: %d logs, %v", name, len(e.Logs), e.Problems)
		}
		r := &reader{ctx: t.Context(), o: Options{Now: testNow}, dirs: map[string]*partitionFiles{}, out: &Evidence{At: testNow}, unpacked: unpackedBudget - 1000}
		if err := r.file(&file{path: name, data: b, size: int64(len(b)), mod: testNow}, false); err != nil {
			t.Fatal(err)
		}
		if n := len(r.out.Problems); n == 0 || !strings.Contains(fmt.Sprint(r.out.Problems), errUnpacked.Error()) || r.unpacked > unpackedBudget+memberHeadBytes {
			t.Errorf("%s: %v, %d bytes", name, r.out.Problems, r.unpacked)
		}
	}
}

func TestArchivesThatCannotBeRead(t *testing.T) {
	dir := t.TempDir()
	whole := zipArchive(t, map[string][]byte{"a.log": fixture(t, "4.3.1", "server.log")})
	encrypted := bytes.Clone(whole)
	encrypted[6] |= 1
	encrypted[bytes.Index(encrypted, []byte("PK\x01\x02"))+8] |= 1
	for name, c := range map[string]struct {
		b    []byte
		want string
	}{
		"a.log.xz": {[]byte("\xfd7zXZ\x00\x00\x04"), "xz -d "}, "a.log.zst": {[]byte("\x28\xb5\x2f\xfd\x04\x00"), "zstd -d "}, "a.7z": {[]byte("7z\xbc\xaf\x27\x1c\x00\x04"), "7z x "},
		"hist.xlsx": {zipArchive(t, map[string][]byte{"[Content_Types].xml": []byte("<xml/>")}), "as CSV"},
		"cut.zip":   {whole[:len(whole)/2], "corrupt"}, "encrypted.zip": {encrypted, "encrypted"}, "empty.zip": {zipArchive(t, nil), "contains no files"}, "empty.tar.gz": {zip(t, tarred(t, map[string][]byte{"x.xz": []byte("\xfd7zXZ\x00")})), "xz -d "},
	} {
		e := readAll(t, writeFile(t, c.b, dir, name))
		if len(e.Problems) != 1 || !e.Problems[0].Unread || !strings.Contains(e.Problems[0].Text, c.want) || len(e.NothingRead()) != 1 {
			t.Errorf("%s: %+v", name, e.Problems)
		}
	}
	// A heap dump inside an archive is loaded into memory, because it is read more than once. It is rejected if it
	// exceeds spoolBytesMax.
	big := make([]byte, spoolBytesMax+1)
	copy(big, someDump(8))
	e := readAll(t, writeFile(t, zip(t, tarred(t, map[string][]byte{"x.hprof": big})), dir, "dump.tar.gz"))
	if len(e.Dumps) != 0 || len(e.Problems) != 1 || !strings.Contains(e.Problems[0].Text, userfile.ErrPacked.Error()) {
		t.Errorf("a large dump: %d, %v", len(e.Dumps), e.Problems)
	}
	// A text file inside an archive is streamed, so it is read to its end even if it exceeds the buffer.
	var text bytes.Buffer
	text.Write(fixture(t, "4.3.1", "server.log"))
	for i := 0; text.Len() < 3*memberHeadBytes; i++ {
		fmt.Fprintf(&text, "[2026-12-14 08:00:00,000] INFO line %d\n", i)
	}
	text.WriteString("java.lang.OutOfMemoryError: Java heap space\n")
	if e = readAll(t, writeFile(t, zip(t, tarred(t, map[string][]byte{"x.log": text.Bytes()})), dir, "text.tar.gz")); len(e.Logs) != 1 || e.Logs[0].OutOfMem != 1 || e.Logs[0].Version != "4.3.1" {
		t.Errorf("a long text: %+v", e.Logs)
	}
}
