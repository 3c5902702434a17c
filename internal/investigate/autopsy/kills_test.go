package autopsy

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/diagnose"
	"ottla/internal/protocol/batch"
)

// quietBroker returns the complete files of a healthy KRaft broker, which end at testNow.
func quietBroker(t *testing.T) map[string][]byte {
	return map[string][]byte{
		"data/" + checkpointName:                                  []byte("0\n1\nvisits 0 0\n"),
		"data/__cluster_metadata-0/00000000000000000009.snapshot": buildSnapshot(),
		"data/visits-0" + firstSegment: batches(t, 0, 200, func(i int64) batch.Header {
			return batch.Header{ProducerID: 7, BaseSequence: int32(i)}
		}),
		"server.log": []byte(logLine(290*time.Minute, "INFO Kafka version: 4.3.1\n\tnode.id = 0\n\tadvertised.listeners = A://kafka-0.svc:9092")),
	}
}

func TestKills(t *testing.T) {
	const atLimit, maybe = "killed the broker at its memory limit of 1", "may have been this broker"
	edited := func(name string, pairs ...string) string {
		return strings.NewReplacer(pairs...).Replace(string(fixture(t, "kills", name)))
	}
	for name, c := range map[string]struct {
		texts   []string
		says    string
		healthy bool
	}{
		"describe":            {[]string{edited("describe.txt")}, atLimit, false},
		"YAML":                {[]string{edited("pod.yaml")}, atLimit, false},
		"JSON after a prompt": {[]string{"$ kubectl get pods -o json\n" + edited("pods.json")}, atLimit, false},
		"pasted JSON":         {[]string{"```json\n" + edited("pods.json", "not ready", `\ud83d\ude00`) + "```\n"}, atLimit, false},
		"invalid pod":         {[]string{edited("pods.json", `"kafka-0"`, "[]")}, maybe, false},
		"docker":              {[]string{edited("inspect.json")}, atLimit, false},
		"cgroup v2":           {[]string{edited("dmesg.txt")}, atLimit, false},
		"cgroup v1":           {[]string{edited("journal.txt")}, atLimit, false},
		"machine":             {[]string{edited("pod.yaml"), edited("dmesg.txt", "Memory cgroup out", "Out")}, "the broker because the machine", false},
		"no date":             {[]string{edited("dmesg.txt", "Tue Dec  1 12:00:00 2026", " 8123.123456")}, maybe, false},
		"another zone":        {[]string{edited("dmesg.txt", "12:00", "09:00")}, maybe, false},
		"excerpt":             {[]string{"  Reason: OOMKilled\n"}, maybe, false},
		"table":               {[]string{"kafka-0   1/2   OOMKilled   3   2d\n"}, maybe, false},
		"not killed":          {[]string{edited("inspect.json", "true", "false")}, "no producer leak", true},
		"sidecar":             {[]string{edited("describe.txt", "OOMKilled", "Error", "Completed", "OOMKilled")}, "not the broker's container", true},
		"sidecar by id":       {[]string{edited("describe.txt", "OOMKilled", "Error"), edited("dmesg.txt", "a1", "b2")}, "not the broker's container", true},
		"another pod":         {[]string{edited("pod.yaml", "kafka-0", "kafka-2")}, "not in this broker's pod", true},
		"another pod by id":   {[]string{edited("pod.yaml", "OOMKilled", "Error"), edited("dmesg.txt", "2222", "9999")}, "not in this broker's pod", true},
		"another program":     {[]string{edited("dmesg.txt", "java", "python3")}, "another program", true},
		"another service":     {[]string{edited("journal.txt", "kafka.", "zookeeper.")}, "another program", true},
		"a small JVM":         {[]string{edited("dmesg.txt", "4843212", "100000")}, "smaller than", true},
		"survived":            {[]string{edited("dmesg.txt", "12:00", "10:20")}, "kept running", true},
		"long ago":            {[]string{edited("pod.yaml", "12-01", "11-21")}, "still ran 10 days later", true},
	} {
		files := quietBroker(t)
		for i, text := range c.texts {
			files[fmt.Sprintf("%d.txt", i)] = []byte(text)
		}
		r := judgeFiles(t, files)
		said := r.Sentence + strings.Join(r.Details, " ")
		advised := len(r.Remedies) == 1 && r.Remedies[0].ID == "R1-memory-limit"
		if !strings.Contains(said, c.says) || (r.Level == diagnose.Healthy) != c.healthy || advised == c.healthy {
			t.Errorf("%s: %s; %d remedies; want %q", name, said, len(r.Remedies), c.says)
		}
	}
}

func TestKillIsStatedOnce(t *testing.T) {
	const kill = "The kernel killed the broker"
	crash := logLine(290*time.Minute, "ERROR Fatal error\njava.lang.OutOfMemoryError: Java heap space")
	for log, leads := range map[string]bool{"": true, crash: false} {
		files := quietBroker(t)
		files["server.log"] = append(files["server.log"], log...)
		files["pod.yaml"] = fixture(t, "kills", "pod.yaml")
		r := judgeFiles(t, files)
		inDetails := strings.Contains(strings.Join(r.Details, " "), kill)
		if strings.Contains(r.Sentence, kill) != leads || inDetails == leads {
			t.Errorf("headline %q, details %q; want the kill in the headline: %t", r.Sentence, r.Details, leads)
		}
	}
}

func TestHeapOfTheBrokersContainer(t *testing.T) {
	if r := judgeTexts(t, map[string]string{"pod.txt": string(fixture(t, "kills", "describe.txt"))}); r.Heap.Max != 900<<20 {
		t.Errorf("heap of %d bytes, want 900 MiB", r.Heap.Max)
	}
}

func TestMetadataLogLeavesNoGap(t *testing.T) {
	if r := judgeFiles(t, quietBroker(t)); r.Heap.Start.AtLeast {
		t.Error("the start of a complete directory is only a lower bound")
	}
}

func TestManyPartitionsAreInTheShortReport(t *testing.T) {
	e := &Evidence{At: testNow}
	for i := range int32(37_000) {
		e.Partitions = append(e.Partitions, Partition{Topic: "empty", Partition: i, Segments: &Segments{}})
	}
	if r := Judge(e); !strings.Contains(strings.Join(r.Details, " "), "37,000 partitions") {
		t.Errorf("details: %q", r.Details)
	}
}

// 3,000 producers wrote within an hour, and the expiration is now one minute.
func TestStartIgnoresADynamicExpiration(t *testing.T) {
	launch := logLine(3*time.Hour, "INFO Registered `kafka:type=kafka.Log4jController` MBean")
	settings := func(ms int) string {
		return logLine(2*time.Hour, "INFO KafkaConfig values:\n\tproducer.id.expiration.ms = %d", ms)
	}
	dir := t.TempDir()
	writeFile(t, batches(t, 0, 3000, func(i int64) batch.Header { return batch.Header{ProducerID: i} }), dir, "a-0"+firstSegment)
	start := func(log string) float64 {
		writeFile(t, []byte(log), dir, "server.log")
		return checkReport(t, readAll(t, dir)).Heap.Start.CrashBytes
	}
	long := start(launch + settings(86_400_000))
	for log, keepsAll := range map[string]bool{
		launch + settings(86_400_000) + settings(60_000): true,
		settings(60_000): true,
		launch + settings(86_400_000) + launch + settings(60_000): false,
	} {
		if got := start(log); (got >= long-1) != keepsAll {
			t.Errorf("a start needs %.0f bytes, and %.0f with one day, after:\n%s", got, long, log)
		}
	}
}

// A leak of the past is only in an old segment. No start reads it, but a new replica does.
func TestCopyLoadsTheWholeLog(t *testing.T) {
	const leaked = 30_000
	files := quietBroker(t)
	before := judgeFiles(t, files).Heap.Start
	var old []batch.Header
	for i := range int64(leaked) {
		old = append(old, batch.Header{BaseOffset: i, ProducerID: 100 + i, MaxTimestamp: testNow.AddDate(-1, 0, 0).UnixMilli() + i})
	}
	maps.Copy(files, segmentFile(t, "data/old-0", old))
	files[fmt.Sprintf("data/old-0/%020d.snapshot", leaked)] = buildSnapshot()
	files[fmt.Sprintf("data/old-0/%020d.log", leaked)] = []byte{}
	after := judgeFiles(t, files).Heap.Start
	if after.CopyBytes-before.CopyBytes < leaked*264 || after.CrashBytes-before.CrashBytes > 1<<20 || after.CopyMost != after.CopyBytes {
		t.Errorf("with the old segment %+v, without it %+v", after, before)
	}
}
