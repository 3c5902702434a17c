package main

import (
	"fmt"
	"slices"

	"ottla/bench/results"
	"ottla/test/harness"
	"ottla/test/kit/relay"
)

// fetcherID is part of the client id with which a follower of Kafka fetches from its leader.
const fetcherID = "-fetcher-"

// clusterResultsTable returns the table for this run. Each delay has a separate one, so that no figure replaces one of
// another network, and none reaches the summary.
func (o options) clusterResultsTable() results.Section {
	t := clusterTable
	if o.delay > 0 {
		t.Name = fmt.Sprintf("%s --delay %s", t.Name, o.delay)
		t.Title = fmt.Sprintf("%s, and a delay of %s", t.Title, o.delay)
		t.About = "The same clusters have this delay in each direction between the brokers and PostgreSQL, between its primary and its standby, and between Kafka's leaders and followers."
	}
	return t
}

// delayReplication makes the other brokers of Kafka reach this one through a line. Only fetchers get the delay, because
// the calls between Ottla's brokers, such as those for the markers of transactions, have none either.
func (s *system) delayReplication(o *harness.KafkaOptions) error {
	line := &relay.Line{Delay: s.delay, Only: fetcherID}
	near := ""
	if err := harness.FreeAddresses(&o.Address, &line.Target, &near); err != nil {
		return err
	}
	if err := line.Listen(near); err != nil {
		return err
	}
	s.lines = append(s.lines, line)
	o.Listeners = []string{"PEERS://" + line.Target}
	o.Settings = append(o.Settings, "inter.broker.listener.name=PEERS",
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PEERS:PLAINTEXT",
		"advertised.listeners=PLAINTEXT://"+o.Address+",PEERS://"+near)
	return nil
}

// checkDelayed fails if Kafka should have replicated through its lines, but has not.
func (s *system) checkDelayed() error {
	if len(s.lines) > 0 && !slices.ContainsFunc(s.lines, func(l *relay.Line) bool { return l.Delayed() > 0 }) {
		return fmt.Errorf("the replication had no delay, because no client id between the brokers contains %s", fetcherID)
	}
	return nil
}
