//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// runningLine is in the log line that all modules of Testcontainers wait for.
const runningLine = "Transitioning from RECOVERY to RUNNING"

// mappedPort stands for the random port under which an engine publishes a container's port.
const mappedPort = "32771"

// module describes what a Kafka module of Testcontainers does. It starts a shell that waits for a script, finds out
// the published port, and copies in the script, which advertises that port and starts the broker.
type module struct {
	env        []string
	entrypoint []string
	command    []string
	port       int    // the published one
	path       string // of the script
	script     []string
	endpoints  []endpoint
	zooKeeper  bool // the module starts ZooKeeper in the container, instead of using KRaft
}

var kraftEnv = []string{
	"KAFKA_NODE_ID=1", "KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094",
	"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
}

var moduleEnv = []string{
	"KAFKA_INTER_BROKER_LISTENER_NAME=BROKER",
	"KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1",
	"KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1", "KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1",
	"KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0", "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807",
}

const moduleProtocols = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"

func awaitFile(path string) string { return "while [ ! -f " + path + " ]; do sleep 0.1; done; " }

// javaModule follows org.testcontainers.kafka 2.0.5, after a call of withListener("kafka:19092"). KafkaContainer and
// ConfluentKafkaContainer differ only in the script that they run.
func javaModule(run string) module {
	const path = "/tmp/testcontainers_start.sh"
	return module{
		env: []string{
			"CLUSTER_ID=" + clusterID, moduleProtocols + ",TC-0:PLAINTEXT",
			"KAFKA_LISTENERS=CONTROLLER://0.0.0.0:9094,BROKER://0.0.0.0:9093,TC-0://kafka:19092,PLAINTEXT://0.0.0.0:9092",
		},
		command: []string{"sh", "-c", awaitFile(path) + path},
		port:    9092,
		path:    path,
		script: []string{
			"export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:" + mappedPort + ",BROKER://" + containerID +
				":9093,TC-0://kafka:19092",
			run,
		},
		endpoints: at("localhost:"+mappedPort, containerID+":9093", "kafka:19092"),
	}
}

// goModule follows modules/kafka of testcontainers-go 0.40.0.
func goModule() module {
	const path, dir = "/usr/sbin/testcontainers_start.sh", "/etc/confluent/docker/"
	const listeners = "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094"
	return module{
		env: []string{
			"KAFKA_BROKER_ID=1", moduleProtocols, "KAFKA_LISTENERS=" + listeners,
			"KAFKA_REST_BOOTSTRAP_SERVERS=" + listeners,
			"CLUSTER_ID=test-cluster", // Users pass WithClusterID such a name, which is not a UUID.
		},
		entrypoint: []string{"sh"},
		command:    []string{"-c", awaitFile(path) + "bash " + path},
		port:       9093,
		path:       path,
		script: []string{
			"source " + dir + "bash-config",
			"export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:" + mappedPort + ",BROKER://" +
				containerID + ":9092",
			"sed -i /KAFKA_ZOOKEEPER_CONNECT/d " + dir + "configure",
			`echo 'kafka-storage format --ignore-formatted -t "$(kafka-storage random-uuid)" ` +
				`-c /etc/kafka/kafka.properties' >>` + dir + "configure",
			"echo >" + dir + "ensure",
			dir + "configure",
			dir + "launch",
		},
		endpoints: at("localhost:"+mappedPort, containerID+":9092"),
	}
}

// nodeModule follows @testcontainers/kafka, which uses KRaft only if the image's tag is a recent version of Confluent.
func nodeModule(zooKeeper bool) module {
	const path, listeners = "/testcontainers_start.sh", "KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092"
	m := module{
		env:        []string{"KAFKA_BROKER_ID=1", "KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false"},
		entrypoint: []string{"sh"},
		command:    []string{"-c", awaitFile(path) + path},
		port:       9093,
		path:       path,
		script: []string{
			"export KAFKA_ADVERTISED_LISTENERS=BROKER://" + containerID + ":9092,PLAINTEXT://localhost:" + mappedPort,
		},
		endpoints: at("localhost:"+mappedPort, containerID+":9092"),
		zooKeeper: zooKeeper,
	}
	if zooKeeper {
		m.env = append(m.env, listeners, strings.TrimSuffix(moduleProtocols, ",CONTROLLER:PLAINTEXT"),
			"KAFKA_ZOOKEEPER_CONNECT=localhost:2181")
		// The image's user may not write the file in /, which the script survives.
		m.script = append(m.script, "echo >/etc/confluent/docker/ensure",
			"echo clientPort=2181 2>&- >zookeeper.properties",
			"zookeeper-server-start zookeeper.properties &")
	} else {
		m.env = append(m.env, listeners+",CONTROLLER://0.0.0.0:9094", moduleProtocols, "CLUSTER_ID="+clusterID)
	}
	m.script = append(m.script, "/etc/confluent/docker/run")
	return m
}

func (l *lab) checkModule(ctx context.Context, m module) error {
	s := service{
		Image:       kafkaImage,
		Hostname:    containerID,
		Entrypoint:  m.entrypoint,
		Command:     m.command,
		Ports:       []port{{Target: m.port, Published: mappedPort}},
		Environment: map[string]*string{},
	}
	if !m.zooKeeper {
		m.env = append(m.env, kraftEnv...)
	}
	for _, variable := range append(m.env, moduleEnv...) {
		name, value, _ := strings.Cut(variable, "=")
		s.Environment[name] = &value
	}
	p, err := l.newProject(file{Services: map[string]service{"kafka": s}}, "kafka")
	if err != nil {
		return err
	}
	defer p.network.Close()
	c, err := p.start("kafka")
	if err != nil {
		return err
	}
	// The shell must not find an incomplete script.
	script, path := "#!/bin/bash\n"+strings.Join(m.script, "\n")+"\n", c.Path(m.path)
	if err := errors.Join(os.WriteFile(path+".new", []byte(script), 0o755), os.Rename(path+".new", path)); err != nil {
		return err
	}
	if _, err := c.Await(ctx, runningLine); err != nil {
		return err
	}
	if line, found := c.Find("not found", "No such file", "Permission denied"); found {
		return fmt.Errorf("a step of the script failed: %s", line.Text)
	}
	if m.zooKeeper { // The module waits for each exposed port, with more than one connection.
		const twice = "for i in 1 2; do until nc -vz -w 1 localhost 2181; do sleep 0.1; done; done"
		if _, err := c.Exec(ctx, "sh", "-c", twice); err != nil {
			return err
		}
	}
	if err := p.exchange(ctx, &ledger{partitions: 1}, m.endpoints...); err != nil {
		return c.Failure("does not serve", err)
	}
	return c.awaitHealthy(ctx)
}
