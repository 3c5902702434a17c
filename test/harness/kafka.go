package harness

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// KafkaVersion is the newest version of Apache Kafka that the checks use.
const KafkaVersion = "4.4.0"

// KafkaSingle holds the settings that let Kafka run as a single broker, without replication. The harness applies them
// to every Kafka by default.
var KafkaSingle = []string{
	"offsets.topic.replication.factor=1",
	"transaction.state.log.replication.factor=1",
	"transaction.state.log.min.isr=1",
	"share.coordinator.state.topic.replication.factor=1",
	"share.coordinator.state.topic.min.isr=1",
}

// KafkaSmall are settings that make Kafka start quickly and fit a small heap. They also disable automatic topic
// creation.
var KafkaSmall = []string{
	"offsets.topic.num.partitions=4",
	"transaction.state.log.num.partitions=4",
	"share.coordinator.state.topic.num.partitions=4",
	"group.initial.rebalance.delay.ms=0",
	"auto.create.topics.enable=false",
	"log.cleaner.dedupe.buffer.size=8388608",
}

// briefJVM are the options of a JVM that does little work.
var briefJVM = []string{"-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}

// KafkaOptions describe a broker of Apache Kafka. Only Dir is required.
//
// Broker 1 is also the controller, or runs ZooKeeper. To add a broker to its cluster, specify another ID and the
// Controller of broker 1. Settings can override those of KafkaSingle.
type KafkaOptions struct {
	ID         int      // 1 by default
	Version    string   // 2.3.1 or later; for versions before 3.3, the harness also starts ZooKeeper
	Dir        string   // the directory that holds server.properties, stdout.log and logs/
	Data       string   // its log directory; Dir/data by default
	Address    string   // the address of the plaintext listener; a free one by default
	Controller string   // the address of its controller or ZooKeeper; a free one by default
	Listeners  []string // additional listeners, as PROTOCOL://HOST:PORT
	Settings   []string // as KEY=VALUE
	Users      []string // as NAME:PASSWORD, for SCRAM-SHA-512; needs Kafka 3.5 or later
	JVM        []string // the options of its JVM; -Xmx512m by default
	ClassPath  string   // replaces the jars of KafkaClassPath; the harness then does not configure logging
}

// Kafka is a broker of Apache Kafka. It keeps its addresses and data when it is started again.
type Kafka struct {
	KafkaOptions
	Java []string // the JVM arguments that set the class path and configure logging

	*Process  `json:"-"` // the most recently started process
	zooKeeper *Process
}

// StartKafka calls NewKafka and Start. The caller must stop or kill the broker.
func StartKafka(ctx context.Context, o KafkaOptions) (*Kafka, error) {
	k, err := NewKafka(ctx, o)
	if err != nil {
		return nil, err
	}
	return k, k.Start(ctx)
}

// NewKafka fetches the jars, writes the configuration, and formats the log directory if it is new.
func NewKafka(ctx context.Context, o KafkaOptions) (k *Kafka, err error) {
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, err
	}
	o.Version = cmp.Or(o.Version, KafkaVersion)
	o.Data = cmp.Or(o.Data, filepath.Join(o.Dir, "data"))
	o.ID = cmp.Or(o.ID, 1)
	if o.ID != 1 && o.Controller == "" {
		return nil, fmt.Errorf("broker %d needs the Controller of broker 1", o.ID)
	}
	if o.JVM == nil {
		o.JVM = []string{"-Xmx512m"}
	}
	for _, address := range []*string{&o.Address, &o.Controller} {
		if *address == "" {
			err = errors.Join(err, FreeAddresses(address))
		}
	}
	k = &Kafka{KafkaOptions: o, Java: []string{"-cp", o.ClassPath}}
	if err := errors.Join(err, os.MkdirAll(k.file("logs"), 0o755), k.writeProperties()); err != nil {
		return nil, err
	}
	if o.ClassPath == "" {
		if k.Java, err = k.withLogging(ctx); err != nil {
			return nil, err
		}
	}
	if _, err := os.Stat(filepath.Join(k.Data, "meta.properties")); err == nil || k.hasZooKeeper() {
		return k, nil
	}
	// Only the class path is passed on, so that the tool does not write to the broker's logs.
	args := slices.Concat(briefJVM, k.Java[len(k.Java)-2:], []string{"kafka.tools.StorageTool", "format",
		"-t", "b3R0bGEtdGVzdC1jbHVzdA", "-c", k.file("server.properties")})
	for _, user := range k.Users {
		name, password, _ := strings.Cut(user, ":")
		args = append(args, "--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", name, password))
	}
	if out, err := exec.CommandContext(ctx, "java", args...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("failed to format %s: %w\n%s", k.Data, err, out)
	}
	return k, nil
}

func (k *Kafka) file(name string) string { return filepath.Join(k.Dir, name) }

func (k *Kafka) hasZooKeeper() bool { return below(k.Version, 3, 3) }

func (k *Kafka) writeProperties() error {
	listeners := "listeners=" + strings.Join(append([]string{"PLAINTEXT://" + k.Address}, k.Listeners...), ",")
	lines := []string{fmt.Sprint("broker.id=", k.ID), "zookeeper.connect=" + k.Controller, listeners}
	if !k.hasZooKeeper() {
		roles := "process.roles=broker"
		if k.ID == 1 {
			roles += ",controller"
			listeners = listeners + ",CONTROLLER://" + k.Controller
		}
		lines = []string{roles, fmt.Sprint("node.id=", k.ID), "controller.quorum.voters=1@" + k.Controller,
			"controller.listener.names=CONTROLLER", listeners,
			"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"}
	}
	lines = slices.Concat(lines, []string{"log.dirs=" + k.Data}, KafkaSingle, k.Settings)
	return os.WriteFile(k.file("server.properties"), []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}

// Start starts the broker, and returns when it serves. If it fails, no process remains.
func (k *Kafka) Start(ctx context.Context) error {
	err := k.Launch(ctx)
	if err == nil {
		err = k.AwaitMetadata(ctx, k.Address)
	}
	if err != nil {
		k.Kill()
	}
	return err
}

// Launch is like Start, but does not wait for the broker. It first kills any processes from the previous start.
func (k *Kafka) Launch(ctx context.Context) error {
	k.Kill()
	if k.hasZooKeeper() {
		if err := k.awaitZooKeeper(ctx); err != nil {
			return err
		}
	}
	args := slices.Concat(k.JVM, k.Java, []string{"kafka.Kafka", k.file("server.properties")})
	p, err := StartProcess(exec.Command("java", args...), k.file("stdout.log"))
	if err == nil {
		k.Process = p
	}
	return err
}

// awaitZooKeeper returns once the broker can register. Broker 1 first starts ZooKeeper.
func (k *Kafka) awaitZooKeeper(ctx context.Context) error {
	if k.ID == 1 {
		return k.startZooKeeper(ctx)
	}
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		err := k.checkUnregistered()
		if err == nil {
			return nil
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

func (k *Kafka) startZooKeeper(ctx context.Context) error {
	host, port, err := net.SplitHostPort(k.Controller)
	if err != nil {
		return err
	}
	config := fmt.Sprintf("clientPortAddress=%s\nclientPort=%s\ndataDir=%s\n", host, port, k.file("zookeeper"))
	if err := os.WriteFile(k.file("zookeeper.properties"), []byte(config), 0o600); err != nil {
		return err
	}
	args := slices.Concat(briefJVM, k.Java, []string{"-Dzookeeper.admin.enableServer=false",
		"-Dzookeeper.4lw.commands.whitelist=dump",
		"org.apache.zookeeper.server.ZooKeeperServerMain", k.file("zookeeper.properties")})
	if k.zooKeeper, err = StartProcess(exec.Command("java", args...), k.file("zookeeper.log")); err != nil {
		return err
	}
	return k.zooKeeper.Poll(ctx, k.checkUnregistered)
}

// checkUnregistered returns nil once ZooKeeper runs, and the session of a killed broker has expired. A broker that
// finds its id still registered exits.
func (k *Kafka) checkUnregistered() error {
	conn, err := net.Dial("tcp", k.Controller)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "dump"); err != nil {
		return err
	}
	dump, err := io.ReadAll(conn)
	if err != nil {
		return err
	}
	registered := bytes.Contains(dump, fmt.Appendf(nil, "/brokers/ids/%d\n", k.ID))
	if !bytes.Contains(dump, []byte("Ephemerals")) || registered {
		return fmt.Errorf("ZooKeeper is not ready, or still has the broker's session: %s", dump)
	}
	return nil
}

// Kill kills the broker and its ZooKeeper. It may be called at any time, and more than once.
func (k *Kafka) Kill() {
	for _, p := range []*Process{k.Process, k.zooKeeper} {
		if p != nil {
			p.Kill()
		}
	}
}

// Stop sends SIGTERM, and fails unless the broker shuts down before ctx is done.
func (k *Kafka) Stop(ctx context.Context) error {
	defer k.Kill()
	err := k.Process.Stop(ctx)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 128+int(syscall.SIGTERM) {
		return nil // This is how a JVM exits after its shutdown hooks.
	}
	return err
}
