package bed

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"ottla/bench/results"
	"ottla/internal/investigate/measure"
	"ottla/test/harness"
)

const (
	startMax  = 5 * time.Minute // a Kafka that was killed reads all logs again
	stopMax   = 2 * time.Minute
	lookEvery = 10 * time.Millisecond
	// never is a number of messages that no log reaches: it is fsynced when the kernel likes, as Kafka ships it.
	never = "log.flush.interval.messages=9223372036854775807"
	each  = "log.flush.interval.messages=1"
)

// shared is what Ottla and Kafka are both told, beside addresses, files and a login: to delete files soon, so that a measurement
// can wait for it; not to wait for further members of a new group; and one cipher, as each would choose another.
var shared = []string{
	"log.segment.delete.delay.ms=100",
	"group.initial.rebalance.delay.ms=0",
	"ssl.enabled.protocols=TLSv1.3",
	"ssl.cipher.suites=TLS_AES_128_GCM_SHA256",
	"sasl.enabled.mechanisms=SCRAM-SHA-512",
}

// kafkaOnly is what Kafka needs for SCRAM.
const kafkaOnly = "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=" +
	"org.apache.kafka.common.security.scram.ScramLoginModule required;"

const kafkaHeap = "1g"

// printFullHeap makes the JVM print its first OutOfMemoryError, which it does before it runs the given command. Kafka
// only logs that error, and the benchmark's jars discard its log.
const printFullHeap = "-XX:OnOutOfMemoryError=true"

// jvm returns the options of kafka-server-start.sh, and printFullHeap.
func jvm(heap string) []string {
	return strings.Fields("-Xmx" + heap + " -Xms" + heap + " -server -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent -Djava.awt.headless=true " + printFullHeap)
}

// Setup says what the brokers are told.
func Setup() []results.Setting {
	return []results.Setting{
		{Name: "Both brokers", Value: strings.Join(shared, " ")},
		{Name: "Kafka, also", Value: "process.roles=broker,controller " + strings.Join(harness.KafkaSingle, " ") + " " + kafkaOnly},
		{Name: "Kafka's JVM", Value: strings.Join(jvm(kafkaHeap), " ")},
		{Name: "Kafka with fsync", Value: each},
		{Name: "Ottla without fsync", Value: never},
		{Name: "MirrorMaker 2", Value: strings.Join(mirrorTuning, " ")},
		{Name: "MirrorMaker's JVM", Value: strings.Join(harness.MirrorMakerJVM, " ")},
	}
}

// Options of a broker.
type Options struct {
	Heap   string   // Kafka's; empty: 1g
	Config []string // further lines of server.properties
}

// Broker is a broker with a data directory. It keeps both, and its addresses, when it is started again.
type Broker struct {
	Kind    results.Broker
	Addr    string
	Secured string // the address where clients log in with SCRAM over TLS
	HTTP    string // of Ottla's metrics and profiles
	Data    string
	Ready   time.Duration // from the last start of the process to its first answers

	kafka   *harness.Kafka // nil for other kinds
	launch  func(context.Context) (*harness.Process, error)
	process *harness.Process // of the last start
	mirror  *harness.Process // the MirrorMaker that writes to this broker, or nil
}

// NewBroker makes a broker with an empty data directory, and starts it.
func (b *Bed) NewBroker(ctx context.Context, kind results.Broker, o Options) (_ *Broker, err error) {
	k := &Broker{Kind: kind, Data: b.File(string(kind))}
	if err := errors.Join(os.Mkdir(k.Data, 0o755), harness.FreeAddresses(&k.Addr, &k.Secured, &k.HTTP)); err != nil {
		return nil, err
	}
	settings := append([]string{"ssl.keystore.type=PEM", "ssl.keystore.location=" + b.program("broker.pem")}, shared...)
	if kind == results.OttlaNoFsync || kind == results.OttlaBefore {
		settings = append(settings, never)
	}
	settings = append(settings, o.Config...)
	switch kind {
	case results.Null, results.NullDisk, results.NullLog:
		err = k.asNull()
	case results.Kafka: // Become turns fsync on.
		err = k.asKafka(ctx, b.libs, cmp.Or(o.Heap, kafkaHeap), settings)
	case results.OttlaBefore, results.OttlaBeforeFsync:
		k.asOttla(b.Before, settings)
	default:
		k.asOttla(b.program("ottla"), settings)
	}
	if err == nil {
		err = k.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, k.Discard())
	}
	return k, nil
}

// Attach returns a Broker for a process that the caller has started, and will stop.
func Attach(kind results.Broker, b *harness.Broker) *Broker {
	return &Broker{Kind: kind, Addr: b.Address, HTTP: b.HTTP, process: b.Process}
}

func (k *Broker) asNull() error {
	self, err := os.Executable()
	k.launch = func(context.Context) (*harness.Process, error) {
		return harness.StartProcess(exec.Command(self, "null", k.Addr, string(k.Kind), k.Data), k.Data+".log")
	}
	return err
}

func (k *Broker) asKafka(ctx context.Context, libs, heap string, settings []string) (err error) {
	k.kafka, err = harness.NewKafka(ctx, harness.KafkaOptions{
		Dir: k.Data + ".kafka", Data: k.Data, Address: k.Addr, Listeners: []string{"SASL_SSL://" + k.Secured},
		Settings: append(settings, kafkaOnly), Users: []string{user + ":" + password}, ClassPath: libs + "/*",
		JVM: jvm(heap),
	})
	k.launch = func(ctx context.Context) (*harness.Process, error) {
		err := k.kafka.Launch(ctx)
		return k.kafka.Process, err
	}
	return err
}

func (k *Broker) asOttla(binary string, settings []string) {
	k.launch = func(context.Context) (*harness.Process, error) {
		b, err := harness.Launch(harness.Options{
			Binary: binary, Data: k.Data, Log: k.Data + ".log", HTTP: k.HTTP,
			Listeners: []string{"PLAINTEXT://" + k.Addr, "SASL_SSL://" + k.Secured},
			Settings:  append(settings, "http.pprof.enable=true"),
			Env:       []string{"OTTLA_BOOTSTRAP_USER=" + user + ":" + password},
		})
		if err != nil {
			return nil, err
		}
		return b.Process, nil
	}
}

// Start starts the process, and returns when it responds.
func (k *Broker) Start(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startMax)
	defer cancel()
	if k.process, err = k.launch(ctx); err != nil {
		return err
	}
	if err := k.process.AwaitMetadata(ctx, k.Addr); err != nil {
		return fmt.Errorf("failed to start %s: %w", k.Kind, err)
	}
	k.Ready = time.Since(k.process.Started)
	return nil
}

// Await calls a function until it is true.
func (k *Broker) Await(ctx context.Context, most time.Duration, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	return k.process.Poll(ctx, func() error {
		if !done() {
			return errors.New("the condition does not hold")
		}
		return nil
	})
}

// Alive tells whether the process runs.
func (k *Broker) Alive() bool { return k.process != nil && k.process.Alive() }

// RanOutOfMemory reports whether Kafka's JVM has printed that its heap is full.
func (k *Broker) RanOutOfMemory() bool {
	_, found := k.process.Find("java.lang.OutOfMemoryError")
	return found
}

// Stop ends the process as an operator does.
func (k *Broker) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopMax)
	defer cancel()
	if k.kafka != nil {
		return k.kafka.Stop(ctx)
	}
	return k.process.Stop(ctx)
}

// Kill ends the process as a crash does.
func (k *Broker) Kill() {
	if k.mirror != nil {
		k.mirror.Kill()
	}
	if k.process != nil {
		k.process.Kill()
	}
}

// Discard ends the process, if it runs, and removes its data: the disk is small.
func (k *Broker) Discard() error {
	k.Kill()
	return os.RemoveAll(k.Data)
}

// PID returns the id of the measured process: the broker's MirrorMaker if it has one, or else the broker.
func (k *Broker) PID() int { return cmp.Or(k.mirror, k.process).Pid() }

// Usage is the processor time that the process has taken, in steps of 10 ms, and its resident memory.
func (k *Broker) Usage() (measure.Process, error) { return measure.ReadProcess(k.PID()) }

func newLines(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 1<<20)
	return lines
}
