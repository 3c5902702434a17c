//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
)

// brokerImage matches the images of Kafka brokers, but not those of tools such as kafka-ui.
var brokerImage = regexp.MustCompile(`(^|/)(kafka|kafka-native|cp-kafka|cp-enterprise-kafka|cp-server|confluent-local)([:@]|$)`)

// checkForeign runs the Kafka service of another project's file, with only its image changed. It must pass its health
// check, or the image's, and serve on each advertised listener without a login, before and after a restart.
func (l *lab) checkForeign(ctx context.Context, f file) error {
	var names []string
	for name, s := range f.Services {
		if brokerImage.MatchString(s.Image) || (s.Image == "" && s.variable("KAFKA_PROCESS_ROLES") != "") {
			names = append(names, name)
		}
	}
	if len(names) != 1 {
		return fmt.Errorf("want one service with an image of Kafka, found %q", names)
	}
	name := names[0]
	s := f.Services[names[0]]
	s.Image = kafkaImage
	f.Services = map[string]service{name: s}
	p, err := l.newProject(f, name)
	if err != nil {
		return err
	}
	defer p.network.Close()
	endpoints, err := p.plaintextEndpoints(name)
	if err != nil {
		return err
	}
	_, err = p.serve(ctx, name, endpoints)
	return err
}

// plaintextEndpoints returns the addresses that Kafka would advertise for the service's plaintext listeners.
func (p *project) plaintextEndpoints(name string) (endpoints []endpoint, err error) {
	s := p.Services[name]
	list := func(key string) []string {
		value := s.variable("KAFKA_"+key, "KAFKA_CFG_"+key)
		return strings.Fields(strings.ReplaceAll(value, ",", " "))
	}
	hostname := cmp.Or(s.Hostname, containerID)
	p.address[hostname] = p.hosts[name].IP
	listeners := list("ADVERTISED_LISTENERS")
	if len(listeners) == 0 {
		listeners = list("LISTENERS")
	}
	if len(listeners) == 0 { // Kafka's and Confluent's images then advertise localhost, and Bitnami's its host name.
		listeners = []string{"PLAINTEXT://localhost:9092"}
		for key := range s.Environment {
			if strings.HasPrefix(key, "KAFKA_CFG_") {
				listeners = []string{"PLAINTEXT://:9092"}
			}
		}
	}
	for _, listener := range listeners {
		label, address, _ := strings.Cut(listener, "://")
		plaintext := label == "PLAINTEXT" || slices.Contains(list("LISTENER_SECURITY_PROTOCOL_MAP"), label+":PLAINTEXT")
		if !plaintext || slices.Contains(list("CONTROLLER_LISTENER_NAMES"), label) {
			continue
		}
		host, number, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		e := endpoint{address: net.JoinHostPort(cmp.Or(host, hostname), number)}
		if isMachine(host) && !slices.ContainsFunc(s.Ports, func(p port) bool { return p.Published == number }) {
			e.from = p.hosts[name] // Only the container itself can use this listener.
		}
		endpoints = append(endpoints, e)
	}
	if len(endpoints) == 0 {
		return nil, fmt.Errorf("none of the listeners %q is plaintext", listeners)
	}
	return endpoints, nil
}
