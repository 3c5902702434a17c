package autopsy

import (
	"bytes"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// This file identifies the Java process that wrote a line, a file or a heap. Kafka's scripts start ZooKeeper, Connect
// and the tools with the broker's log directory, and ZooKeeper even with its server.log.

// A process is a set of the kinds of Java processes for which there are signs.
type process uint16

// The kinds of processes. If there are signs of several, the first one applies.
const (
	byBroker     process = 1 << iota
	byController         // a KRaft controller that is not also a broker
	byMirrorMaker
	byConnect
	byZooKeeper
	byTool
	byOther
	byServer // a broker or a controller
	byClient // a weak sign, because a broker's plugins use clients too

	// neighbours are the processes whose classes never run in a broker.
	neighbours = byMirrorMaker | byConnect | byZooKeeper | byTool | byOther
)

var processNames = map[process]string{
	byController:  "a KRaft controller",
	byMirrorMaker: "MirrorMaker",
	byConnect:     "Kafka Connect",
	byZooKeeper:   "ZooKeeper",
	byTool:        "a Kafka tool",
	byOther:       "another process",
	byClient:      "a Kafka client",
}

// first returns the kind that applies, which is the lowest bit of p.
func (p process) first() process { return p & -p }

// foreign reports whether p is known not to be a broker.
func (p process) foreign() bool { return p.first()&^(byBroker|byServer) != 0 }

// classSigns maps classes and packages to the processes that use them. The longest match applies.
var classSigns = map[string]process{
	"kafka.server.KafkaServer":    byBroker,
	"kafka.server.BrokerServer":   byBroker,
	"kafka.server.KafkaApis":      byBroker,
	"kafka.server.ReplicaManager": byBroker,
	"kafka.cluster.Partition":     byBroker,
	"kafka.log.LogManager":        byBroker,
	classEntry011:                 byBroker,
	classEntryLog:                 byBroker,
	classEntryJava:                byBroker,

	"kafka.server.ControllerServer": byController,

	"kafka.Kafka":                  byServer,
	"kafka.server":                 byServer,
	"kafka.log":                    byServer,
	"kafka.network":                byServer,
	"kafka.coordinator":            byServer,
	"kafka.controller":             byServer,
	"org.apache.kafka.storage":     byServer,
	"org.apache.kafka.coordinator": byServer,
	"org.apache.kafka.controller":  byServer,
	"org.apache.kafka.raft":        byServer,

	"org.apache.zookeeper.server": byZooKeeper,
	// The threads of the broker's ZooKeeper client log their uncaught errors under this name.
	"org.apache.zookeeper.server.ZooKeeperThread": 0,

	"org.apache.kafka.connect":                    byConnect,
	"org.apache.kafka.connect.mirror.MirrorMaker": byMirrorMaker,
	"kafka.tools.MirrorMaker":                     byMirrorMaker,

	"kafka.tools":                        byTool,
	"org.apache.kafka.tools":             byTool,
	"org.apache.kafka.shell":             byTool,
	"org.apache.kafka.trogdor":           byTool,
	"org.apache.zookeeper.ZooKeeperMain": byTool,

	"org.apache.kafka.clients.producer": byClient,
	"org.apache.kafka.clients.consumer": byClient,
	"org.apache.kafka.clients.admin":    byClient,
	"org.apache.kafka.streams":          byClient,
}

// classSign returns the process that a class, or a method with its class, is a sign of.
func classSign(name string) process {
	if strings.HasPrefix(name, "kafka.admin.") && strings.Contains(name, "Command") { // Brokers use the rest of it.
		return byTool
	}
	for {
		if p, known := classSigns[name]; known {
			return p
		}
		// A nested class or a Scala object can be loaded without an instance of its class, so it only shows a server.
		i := strings.LastIndexAny(name, ".$")
		if i < 0 {
			return 0
		}
		if name[i] == '$' && classSigns[name[:i]]&(byBroker|byController) != 0 {
			return byServer
		}
		name = name[:i]
	}
}

// lineSign returns the process that a line is a sign of. The last class applies, because it is the logger, or the main
// class of a command. A name without a capital letter is not a class, but may be a topic.
func lineSign(b []byte) (sign process) {
	switch {
	case bytes.Contains(b, []byte("Server environment:")): // The layout may omit the logger.
		return byZooKeeper
	case bytes.Contains(b, []byte("process.roles = [controller]")):
		return byController
	case bytes.Contains(b, []byte("process.roles = [")) && bytes.Contains(b, []byte("broker")):
		return byBroker
	}
	for b = b[max(len(b)-signBytesMax, 0):]; sign == 0 && len(b) > 0; {
		start := bytes.LastIndexAny(b, " \t([/") + 1
		if word := b[start:]; bytes.HasPrefix(word, []byte("kafka.")) || bytes.HasPrefix(word, []byte("org.apache.")) {
			if end := bytes.IndexAny(word, ")]:,;"); end >= 0 {
				word = word[:end]
			}
			if slices.ContainsFunc(word, func(c byte) bool { return c >= 'A' && c <= 'Z' }) {
				sign = classSign(string(word))
			}
		}
		b = b[:max(start-1, 0)]
	}
	if sign == byController { // A node with both roles logs as a controller too.
		return byServer
	}
	return sign
}

// signBytesMax is the number of bytes at the end of a line that are searched for a class.
const signBytesMax = 1 << 10

// commandSign returns the process that runs a main class with its arguments.
func commandSign(command string) process {
	class, arguments, _ := strings.Cut(strings.TrimSpace(command), " ")
	switch sign := classSign(class); {
	case sign&neighbours != 0:
		return sign
	case filepath.Base(arguments) == "controller.properties":
		return byController
	case strings.Contains(class, "Kafka") && !strings.Contains(class, "Main"), class == "<unknown>":
		return byServer
	}
	return byOther
}

var (
	// serverFile matches the names of the files that a broker or a controller writes by default.
	serverFile = regexp.MustCompile(`(?i)^(kafkaServer|(server|controller|state-change|log-cleaner|kafka-request|kafka-authorizer)\.log)`)
	nameWords  = regexp.MustCompile(`[a-z]+`)
	// nameSigns has the words of file names. Kafka's scripts write zookeeper-gc.log, zookeeper.out, connect.log,
	// connectDistributed.out, connectStandalone.out and mirrorMaker.out. "controller" is no sign, because brokers write
	// controller.log, and nodes with both roles are often named so.
	nameSigns = map[string]process{
		"zookeeper": byZooKeeper, "zk": byZooKeeper, "connect": byConnect, "connectdistributed": byConnect,
		"connectstandalone": byConnect, "mirrormaker": byMirrorMaker, "maker": byMirrorMaker, "registry": byOther,
		"ksql": byOther, "ksqldb": byOther, "kafka": byServer, "broker": byServer,
	}
)

// nameSign returns the process that the name of a file, a container or a service suggests. The last known word applies,
// as in kafka-connect and connect-demo-kafka-0. ZooKeeper's own scripts put the user and the host after its name.
func nameSign(path string) (sign process) {
	for i, word := range nameWords.FindAllString(strings.ToLower(filepath.Base(path)), -1) {
		switch p := nameSigns[word]; {
		case i == 0 && p == byZooKeeper:
			return p
		case p != 0:
			sign = p
		}
	}
	return sign
}

// dirSign returns the process after which the directory of a file is named, as in /var/log/zookeeper and
// /opt/zookeeper/logs.
func dirSign(path string) process {
	dir := filepath.Dir(path)
	if name := filepath.Base(dir); name == "logs" || name == "log" {
		dir = filepath.Dir(dir)
	}
	words := nameWords.FindAllString(strings.ToLower(filepath.Base(dir)), -1)
	if len(words) == 0 {
		return 0
	}
	return nameSigns[words[len(words)-1]]
}

// writerOf returns the process that wrote a text with the given name and signs, or 0 if that is unknown. Content
// outranks the name. A text with signs of Kafka's server is its own, even if other processes added lines.
func writerOf(name string, signs process) process {
	named := nameSign(name)
	switch {
	case signs&(byBroker|byController|byServer) != 0:
		return (signs &^ neighbours).first()
	case serverFile.MatchString(filepath.Base(name)):
		return byServer
	case signs&neighbours != 0:
		return signs.first()
	case named.foreign():
		return named
	case signs != 0 && (named == 0 || toolName.MatchString(name)):
		return byClient
	}
	return 0
}

// toolName matches a file that is named after one of Kafka's tools, such as kafka-topics.log.
var toolName = regexp.MustCompile(`kafka-(topics|configs|acls|console|consumer|producer|reassign|streams)[^/]*$`)

// wholeHeapClasses is the number of classes from which a histogram is taken to list all classes of its JVM.
const wholeHeapClasses = 200

// owner returns the process whose heap h shows. The result is writer if its classes do not tell.
func (h *Histogram) owner(writer process) process {
	switch whole := h.rows >= wholeHeapClasses && !h.Cut && !h.excerpt; {
	case h.signs&^byClient != 0:
		return h.signs.first()
	case !whole || writer.foreign():
		return writer
	case h.signs == byClient:
		return byClient
	}
	return byOther
}
