package advice

import (
	"slices"
	"strings"

	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

// This file marks the steps that the scanning account may not run.

const (
	describeCluster = "DESCRIBE_CONFIGS on Cluster"
	describeTopic   = "DESCRIBE_CONFIGS on Topic"
)

// stepPermissions has the permissions that the commands of remedies need.
var stepPermissions = []struct{ command, needs string }{
	{"--alter --entity-type brokers", evidence.AlterClusterConfigs},
	{"--alter --entity-type broker-loggers", evidence.AlterClusterConfigs},
	{"--alter --entity-type users", evidence.AlterClusterConfigs},
	{"--alter --entity-type clients", evidence.AlterClusterConfigs},
	{"--alter --entity-type ips", evidence.AlterClusterConfigs},
	{"ottla quota set", evidence.AlterClusterConfigs},
	{"--alter --entity-type topics", evidence.AlterTopicConfigs},
	{"ottla topic roll", evidence.AlterTopicConfigs},
	{"ottla topic roll", evidence.AlterCluster},
	{"kafka-acls.sh", evidence.AlterCluster},
	{"kafka-delete-records.sh", evidence.DeleteTopic},
	{"--delete --topic", evidence.DeleteTopic},
	{"rpk topic delete", evidence.DeleteTopic},
	{"ottla group delete", evidence.DeleteGroup},
}

// denialsOf returns the permissions that the account is known to lack. Kafka grants the permission to read along with
// the one to change, so a denied read adds to those that the brokers have reported.
func denialsOf(s *evidence.Scan) []evidence.Denial {
	denials := slices.Clone(s.Denials)
	lacks := func(source, permission string) bool {
		line := s.Source(source)
		return line != nil && strings.Contains(line.Permission, permission)
	}
	if lacks(evidence.SourceConfigs, describeCluster) {
		denials = append(denials, evidence.Denial{Permission: evidence.AlterClusterConfigs})
	}
	if lacks(evidence.SourceACLs, "DESCRIBE on Cluster") {
		denials = append(denials, evidence.Denial{Permission: evidence.AlterCluster})
	}
	if lacks(evidence.SourceConfigs, describeTopic) {
		for i := range s.Topics {
			if t := &s.Topics[i]; !setup.HasReadConfigs(t) {
				denials = append(denials, evidence.Denial{Permission: evidence.AlterTopicConfigs, Topic: t.Name})
			}
		}
	}
	return denials
}

// markDenied sets Remedy.Needs in the remedies that the scanning account may not run.
func markDenied(s *evidence.Scan, remedies []Remedy) {
	denials := denialsOf(s)
	// An account with all operations on the cluster may delete any topic, whatever a broker reports for the topic.
	mayAdminister := !slices.Contains(denials, evidence.Denial{Permission: evidence.AlterCluster})
	for i := range remedies {
		r := &remedies[i]
		words := strings.Fields(r.Command)
		if slices.Contains(words, "--zookeeper") { // It bypasses the brokers' ACLs.
			continue
		}
		var needs []string
		for _, p := range stepPermissions {
			applies := func(d evidence.Denial) bool {
				named := d.Topic == "" || d.Topic == r.Leak || slices.Contains(words, d.Topic)
				return d.Permission == p.needs && named
			}
			exempt := r.ID == idDeleteTopic && mayAdminister
			if strings.Contains(r.Command, p.command) && !exempt && slices.ContainsFunc(denials, applies) {
				needs = calc.AppendUnique(needs, p.needs)
			}
		}
		r.Needs = strings.Join(needs, ", ")
	}
}
