package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/bench/bed"
	"ottla/bench/results"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

// A client runs until it is killed, and exits at its first error. It prints the number of units that are complete,
// directly after a completion and at most every 50 ms. A measurement lasts from one such line to another, so it is
// exact even for a load that completes only a few units. Producer.java takes BROKERS TOPIC [KEY=VALUE...], and
// client.py takes OPERATION BROKERS TOPIC PARTITIONS.

const (
	// silenceMax is the longest wait for a client's next line.
	silenceMax = 2 * time.Minute
	// pythonRamp is how long librdkafka runs before it is measured.
	pythonRamp = time.Second
	// A load is warm once the compilers of all JVMs, including the client's, have taken at most compilerShareMax of a
	// core for warmStep.
	warmStep, compilerShareMax = 5 * time.Second, 0.05
	// A warm-up also ends after these megabytes. The bucket holds each twice in memory, and Kafka three times on disk.
	bucketWarmMegabytes, kafkaWarmMegabytes = 1500, 6000
	bareInserts                             = 250
	// turn is how long a load runs between two series of bare INSERTs. The speed of a virtual machine can drift by a
	// third within seconds, so only short turns give both the same conditions.
	turn = 400 * time.Millisecond
)

// clusterLoad is a row of the table.
type clusterLoad struct {
	name, title, unit string
	partitions        int
	operation         string // of client.py; empty for the Java producer
	commits           int    // how many commits a unit needs, one after the other; 0 if that is not known
	settings          string // of the Java producer, separated by spaces
}

// spreadCommits is for the 34 partitions of the busiest broker. An idempotent librdkafka has five requests in flight,
// each for one partition.
const spreadCommits = 7

// tunedProducer has the settings of docs/cluster/tune-clients.md.
const tunedProducer = "batch.size=1000000 linger.ms=50"

var clusterLoads = []clusterLoad{
	{"java-1", "Java producer, 1 partition", "MB", 1, "", 0, ""},
	{"java-12", javaRow, "MB", 12, "", 0, ""},
	{"java-tuned", tunedRow, "MB", 12, "", 0, tunedProducer},
	{"send", sendRow, "record", 1, "send", 1, ""},
	{"spread", "A record to each of 100 partitions", "round", 100, "send", spreadCommits, ""},
	{"offset", "Commit an offset and wait", "commit", 1, "commit", 1, ""},
	{"transaction", "Transactions on 12 partitions with an offset", "transaction", 12, "transact", 0, ""},
}

func clusterRows() (names []string) {
	for _, l := range clusterLoads {
		names = append(names, l.name)
	}
	return names
}

// clientPython has confluent-kafka, once installClients has run.
const clientPython = "test/compat/.cache/confluent-kafka/bin/python"

// installClients returns the class path of the Java clients.
func installClients(ctx context.Context) (string, error) {
	const sources = "bench/clients/"
	const classes = "test/compat/.cache/bench-cluster"
	jars, err := harness.KafkaClassPath(ctx, harness.KafkaVersion)
	if err != nil {
		return "", err
	}
	for _, args := range [][]string{
		{"bash", "test/compat/clients/python/confluent-kafka/install.sh"},
		{"javac", "-proc:none", "-cp", jars, "-d", classes, sources + "Producer.java", sources + "Failover.java"},
	} {
		if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("failed to install the clients: %w\n%s", err, out)
		}
	}
	return classes + ":" + jars, nil
}

func (s *system) client(l clusterLoad) *exec.Cmd {
	seeds := strings.Join(s.addresses, ",")
	if l.operation == "" {
		args := []string{"-cp", s.classPath, "Producer", seeds, l.name}
		return exec.Command("java", append(args, strings.Fields(l.settings)...)...)
	}
	return exec.Command(clientPython, "bench/clients/client.py",
		l.operation, seeds, l.name, strconv.Itoa(l.partitions))
}

func (s *system) measureRows(ctx context.Context) (failed error) {
	for _, l := range clusterLoads {
		if !listed(s.rows, l.name) || ctx.Err() != nil {
			continue
		}
		r, err := s.measureRow(ctx, l)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", l.name, err))
			continue
		}
		s.totals[key(s.name, l.name)] = r
		fmt.Println(r.describe(l))
	}
	return failed
}

func (s *system) createTopic(ctx context.Context, name string, partitions int) error {
	return withAdmin(s.addresses, func(admin *kadm.Client) error {
		config := map[string]*string{"min.insync.replicas": new("2")}
		if _, err := admin.CreateTopic(ctx, int32(partitions), clusterBrokers, config, name); err != nil {
			return fmt.Errorf("failed to create the topic: %w", err)
		}
		return nil
	})
}

// measureRow runs a load on a new topic, and deletes the topic.
func (s *system) measureRow(ctx context.Context, l clusterLoad) (r tally, err error) {
	syscall.Sync() // The previous row's data would otherwise delay this one's fsyncs.
	if err := s.createTopic(ctx, l.name, l.partitions); err != nil {
		return r, err
	}
	checkTails, err := s.watchTails(ctx)
	if err != nil {
		return r, err
	}
	r, err = s.runClient(ctx, s.client(l), l)
	return r, errors.Join(err, checkTails(), withAdmin(s.addresses, func(admin *kadm.Client) error {
		_, err := admin.DeleteTopic(ctx, l.name)
		return err
	}))
}

// timeInsert returns the mean time of a bare INSERT on an idle database.
func (s *system) timeInsert(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, silenceMax)
	defer cancel()
	took, err := s.database.BareInserts(ctx, bareBytes, bareInserts)
	var sum time.Duration
	for _, d := range took {
		sum += d
	}
	return sum / bareInserts, err
}

func (s *system) runClient(ctx context.Context, cmd *exec.Cmd, l clusterLoad) (r tally, err error) {
	output, pipe, err := os.Pipe()
	if err != nil {
		return r, err
	}
	defer output.Close()
	cmd.Stdout = pipe
	p, err := harness.StartProcess(cmd, filepath.Join(s.dir, l.name+".log"))
	_ = pipe.Close() // The client has its own descriptor.
	if err != nil {
		return r, err
	}
	defer p.Kill()
	defer context.AfterFunc(ctx, p.Kill)()
	out := &progress{file: output, lines: bufio.NewScanner(output), client: p, java: l.operation == ""}
	start, warm, err := s.warmUp(out)
	var samples []results.Sample
	for err == nil && len(samples) < s.rounds {
		var round tally
		if s.database != nil && l.commits > 0 {
			round, err = s.measureInTurns(ctx, out)
		} else {
			var end snapshot
			end, err = s.snapshotAfter(out, s.duration)
			round = end.since(start)
			start = end
		}
		round.Limit = s.rateLimit(l, round)
		r.add(round)
		r.Rounds = append(r.Rounds, round)
		r.InsertSeconds += round.InsertSeconds / float64(s.rounds)
		r.CompilerShare += round.CompilerShare / float64(s.rounds)
		samples = append(samples, round.sample(s.clusterResultsTable().Name, l, systemKinds[s.name], len(samples)+1))
	}
	if err := errors.Join(err, s.checkDelayed()); err != nil {
		return r, p.Failure("was not measured", err)
	}
	r.WarmSeconds = warm.Seconds()
	s.measured = append(s.measured, samples...)
	return r, nil
}

// warmUp waits until the client and the servers are warm. It returns the counters at that moment.
func (s *system) warmUp(p *progress) (now snapshot, took time.Duration, err error) {
	first, err := s.snapshotAfter(p, 0)
	if err != nil {
		return now, 0, err
	}
	ramp := pythonRamp
	if p.java {
		ramp = s.javaRamp
	}
	now, err = s.snapshotAfter(p, ramp)
	megabytesMax := float64(bucketWarmMegabytes)
	if s.name == onKafka {
		megabytesMax = kafkaWarmMegabytes
	}
	// On a bucket alone, the store's latency is the limit, and the client has too little work to become warm.
	warm := s.name != onKafka && (s.name != onPostgres || !p.java)
	for err == nil && !warm && now.at.Sub(first.at) < s.warmMax {
		earlier := now
		now, err = s.snapshotAfter(p, warmStep)
		warm = now.since(earlier).CompilerShare <= compilerShareMax
		if p.java && now.units >= megabytesMax {
			break
		}
	}
	return now, now.at.Sub(first.at), err
}

// measureInTurns alternates between the load and bare INSERTs, during which the client is stopped.
func (s *system) measureInTurns(ctx context.Context, p *progress) (r tally, err error) {
	turns := max(int(s.duration/turn), 1)
	for range turns {
		start, err := s.snapshotAfter(p, turn/8)
		if err != nil {
			return r, err
		}
		end, err := s.snapshotAfter(p, turn)
		if err := errors.Join(err, p.client.Signal(syscall.SIGSTOP)); err != nil {
			return r, err
		}
		insert, err := s.timeInsert(ctx)
		if err := errors.Join(err, p.client.Signal(syscall.SIGCONT)); err != nil {
			return r, err
		}
		r.add(end.since(start))
		r.InsertSeconds += insert.Seconds() / float64(turns)
	}
	return r, nil
}

// progress is the output of a client.
type progress struct {
	file   *os.File
	lines  *bufio.Scanner
	client *harness.Process
	java   bool
}

// after returns the first number that the client prints when d has passed.
func (p *progress) after(d time.Duration) (units float64, err error) {
	until := time.Now().Add(d)
	if err := p.file.SetReadDeadline(until.Add(silenceMax)); err != nil {
		return 0, err
	}
	for p.lines.Scan() {
		if !time.Now().Before(until) {
			return strconv.ParseFloat(p.lines.Text(), 64)
		}
	}
	return 0, errors.Join(errors.New("the client reports no progress"), p.lines.Err())
}

// snapshot holds all counters at one moment.
type snapshot struct {
	at       time.Time
	units    float64
	cpu      serverCPU
	requests delayed.Counts
}

func (s *system) snapshotAfter(p *progress, d time.Duration) (now snapshot, err error) {
	if now.units, err = p.after(d); err != nil {
		return now, err
	}
	now.at = time.Now()
	now.requests = s.store.Delayed.Counts()
	if now.cpu, err = s.serverCPU(); err != nil || !p.java {
		return now, err
	}
	compilers, err := bed.CompilerCPU(p.client.Pid())
	now.cpu.compilers += compilers
	return now, err
}

func (s snapshot) since(earlier snapshot) tally {
	requests := s.requests.Since(earlier.requests)
	r := tally{
		Seconds:         s.at.Sub(earlier.at).Seconds(),
		Units:           s.units - earlier.units,
		BrokerSeconds:   (s.cpu.brokers - earlier.cpu.brokers).Seconds(),
		DatabaseSeconds: (s.cpu.database - earlier.cpu.database).Seconds(),
		Puts:            requests.Total(delayed.Put).Requests,
		Commits:         requests[delayed.Class{Kind: delayed.Put, Prefix: "log/"}].Requests,
	}
	r.CompilerShare = (s.cpu.compilers - earlier.cpu.compilers).Seconds() / r.Seconds
	for _, count := range requests {
		r.Requests += count.Requests
	}
	return r
}
