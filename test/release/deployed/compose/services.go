//go:build linux

package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const clusterID = "b3R0bGEtY29tcG9zZS02OQ"

// launchers checks the commands that start others. They must find the image's nc, and leave no process behind.
const launchers = `set -ex
status() { local want=$1 got=0; shift; "$@" || got=$?; [ $got = $want ]; }
timeout 60s sh -c 'nc -z localhost 9092'
env -u HOME A=b timeout -s KILL 1m nc -zv localhost 9092
echo 9092 | xargs -n 1 nc -z localhost
env sh -c 'nc -z localhost 9092'
[ "$(echo input | timeout 60 cat)" = input ]
status 1 timeout 60 nc -z localhost 9
status 7 timeout 60 sh -c 'exit 7'
status 124 timeout 0.1 sleep 600
status 124 timeout -s INT 0.1 sleep 600
status 137 timeout -s CONT -k 0.1 0.1 sleep 600
status 124 timeout -k 600 0.1 sleep 600
for i in {1..20}; do status 143 timeout 600 sh -c 'kill $$'; done
status 125 timeout soon true
status 125 timeout -s NONE 60 true
status 127 timeout 60 no-such-command
for stat in /proc/[0-9]*/stat; do read -r _ _ _ parent _ <$stat || continue; [ $parent != 1 ]; done`

// expectation is what a service of testdata/services.yaml must do. One without endpoints must refuse to start.
type expectation struct {
	endpoints []endpoint
	denied    []endpoint        // clients that must get no metadata
	settings  map[string]string // as the broker describes them
	clusterID string
	logs      []string
	omits     []string // from the log, in addition to the secret
	script    string   // must succeed in the container, after the topic has been created
}

func at(addresses ...string) (endpoints []endpoint) {
	for _, address := range addresses {
		endpoints = append(endpoints, endpoint{address: address})
	}
	return endpoints
}

func expectations(withCertificate *tls.Config) map[string]expectation {
	const local = "localhost:9092"
	withoutCertificate := withCertificate.Clone()
	withoutCertificate.Certificates = nil
	return map[string]expectation{
		"defaults": {endpoints: at(local), omits: []string{"ignored"},
			script: `[ "$(id -u)" = 1000 ] && [ "$PWD" = / ] && [ -f /var/lib/kafka/data/meta.properties ]`},
		"kraft": {endpoints: at("events:9092", "localhost:19092"), clusterID: clusterID,
			settings: map[string]string{"log.retention.ms": "-1", "num.partitions": "5", "node.id": "7"},
			logs:     []string{"KAFKA_SHOE_SIZE"}, omits: []string{"KAFKA_PORT"}},
		"zookeeper-era": {endpoints: at("queue:9092", "127.0.0.1:29092"), logs: []string{"joins no other"},
			script: "kafka-topics --bootstrap-server queue:9092 --list | grep -x " + topic},
		"prefixed":     {endpoints: at("prefixed:9095"), settings: map[string]string{"message.max.bytes": "2000000"}},
		"bitnami":      {endpoints: at("bitnami:9092")},
		"bitnami-data": {endpoints: at("bitnami-data:9092"), script: launchers},
		"scripted":     {endpoints: at("scripted:9096")},
		"jaas": {endpoints: []endpoint{{address: local, user: "alice", password: secret}}, denied: []endpoint{
			{address: local}, {address: local, user: "alice", password: "wrong"},
			{address: local, user: "bob", password: secret},
		}},
		"underscores": {endpoints: []endpoint{{address: "underscores:9092", user: "alice", password: secret}},
			denied: at("underscores:9092")},
		"jks": {endpoints: []endpoint{{address: local, tls: withCertificate}},
			denied: []endpoint{{address: local}, {address: local, tls: withoutCertificate}}},
		"minimal": {endpoints: at(local), logs: []string{"KAFKA_LISTENERS"}},

		"three-voters":     {logs: []string{"compose-cluster.yaml"}},
		"only-controller":  {logs: []string{"compose-cluster.yaml"}},
		"only-broker":      {logs: []string{"compose-cluster.yaml"}},
		"replicated":       {logs: []string{"compose-cluster.yaml"}},
		"unknown-security": {logs: []string{"KAFKA_SSL_CLIENT_AUTHENTICATION"}},
		"missing-jaas":     {logs: []string{"/etc/kafka/jaas.conf"}},
		"kafka-data":       {logs: []string{"ottla migrate"}},
	}
}

func (l *lab) checkService(ctx context.Context, f file, name string, want expectation) (err error) {
	p, err := l.newProject(f, name)
	if err != nil {
		return err
	}
	defer p.network.Close()
	var c *container
	if want.endpoints == nil {
		c, err = p.refuse(ctx, name)
	} else if c, err = p.serve(ctx, name, want.endpoints); err == nil {
		err = p.inspect(ctx, c, want)
	}
	if err != nil {
		return err
	}
	for _, text := range want.logs {
		if _, found := c.Find(text); !found {
			return c.Failure("has a wrong log", fmt.Errorf("it lacks %q", text))
		}
	}
	if line, found := c.Find(append(want.omits, secret)...); found {
		return fmt.Errorf("the log must not have the line %q", line.Text)
	}
	return nil
}

// refuse requires that a service exits with an error, and without having been ready.
func (p *project) refuse(ctx context.Context, name string) (*container, error) {
	c, err := p.start(name)
	if err != nil {
		return nil, err
	}
	if _, err := c.Await(ctx, "msg=ready", runningLine); err == nil || c.Alive() || c.Wait() == nil {
		return nil, c.Failure("was not refused", errors.New("want an exit with an error"))
	}
	return c, nil
}

func (p *project) inspect(ctx context.Context, c *container, want expectation) error {
	for _, e := range want.denied {
		client, err := p.client(e, kgo.RequestRetries(0))
		if err != nil {
			return err
		}
		err = client.Ping(ctx)
		client.Close()
		if err == nil || ctx.Err() != nil {
			return fmt.Errorf("the client with the user %q and TLS %t was not rejected", e.user, e.tls != nil)
		}
	}
	if want.script != "" {
		if _, err := c.Exec(ctx, "bash", "-o", "pipefail", "-c", want.script); err != nil {
			return err
		}
	}
	return p.admin(want.endpoints[0], func(admin *kadm.Client) error {
		metadata, err := admin.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		if want.clusterID != "" && metadata.Cluster != want.clusterID {
			return fmt.Errorf("the cluster id is %s, want %s", metadata.Cluster, want.clusterID)
		}
		resources, err := admin.DescribeBrokerConfigs(ctx, metadata.Brokers.NodeIDs()...)
		got := map[string]string{}
		for _, resource := range resources {
			for _, setting := range resource.Configs {
				got[setting.Key] = setting.MaybeValue()
			}
		}
		for key, value := range want.settings {
			if got[key] != value {
				err = errors.Join(err, fmt.Errorf("%s is %q, want %q", key, got[key], value))
			}
		}
		return err
	})
}

// checkUnhealthy requires that the health check of a service fails while its container runs no broker.
func (l *lab) checkUnhealthy(ctx context.Context, f file, name string) error {
	s := f.Services[name]
	s.Entrypoint = []string{"sleep", "3600"}
	s.Command = nil
	f.Services = map[string]service{name: s}
	p, err := l.newProject(f, name)
	if err != nil {
		return err
	}
	defer p.network.Close()
	c, err := p.start(name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // Docker's default timeout, after which a check has failed
	defer cancel()
	if out, err := c.Exec(ctx, c.health...); err == nil {
		return fmt.Errorf("%q passes without a broker: %s", strings.Join(c.health, " "), out)
	}
	return nil
}

// timeToReady returns the median time from the start of a new container to the line that Testcontainers waits for.
func (l *lab) timeToReady(ctx context.Context, f file, starts int) (time.Duration, error) {
	p, err := l.newProject(f, "defaults")
	if err != nil {
		return 0, err
	}
	defer p.network.Close()
	var times []time.Duration
	for range starts {
		c, err := p.start("defaults")
		if err != nil {
			return 0, err
		}
		line, err := c.Await(ctx, runningLine)
		if err != nil {
			return 0, err
		}
		if _, err := c.Exec(ctx, c.health...); err != nil {
			return 0, fmt.Errorf("the broker logged %q too early: %w", runningLine, err)
		}
		c.Kill()
		times = append(times, line.At.Sub(c.Started))
	}
	slices.Sort(times)
	return times[starts/2], nil
}
