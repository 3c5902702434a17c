package advice

import (
	"testing"

	"ottla/internal/investigate/evidence"
)

func TestMarkDenied(t *testing.T) {
	sh := NewShell(&evidence.Scan{})
	var (
		noAlter  = evidence.Denial{Permission: evidence.AlterCluster}
		noDelete = evidence.Denial{Permission: evidence.DeleteTopic, Topic: "a.b"}
		noGroups = evidence.Denial{Permission: evidence.DeleteGroup}
		noQuotas = evidence.Denial{Permission: evidence.AlterClusterConfigs}
	)
	deleteTopic := Remedy{ID: idDeleteTopic, Leak: "a.b", Command: sh.topics("--delete --topic" + value(topicPattern("a.b")))}
	trim := Remedy{Leak: "a.b", Command: sh.kafka("kafka-delete-records.sh", "--offset-json-file trim.json")}
	otherTrim := Remedy{Leak: "c", Command: trim.Command}
	const quota = "--alter --entity-type users --entity-name u"
	for name, c := range map[string]struct {
		remedy  Remedy
		denials []evidence.Denial
		want    string
	}{
		"a topic":                 {deleteTopic, []evidence.Denial{noAlter, noDelete}, evidence.DeleteTopic},
		"a topic, as an operator": {deleteTopic, []evidence.Denial{noDelete}, ""},
		"records":                 {trim, []evidence.Denial{noDelete}, evidence.DeleteTopic},
		"records of another":      {otherTrim, []evidence.Denial{noDelete}, ""},
		"groups":                  {Remedy{Command: "xargs ottla group delete"}, []evidence.Denial{noGroups}, evidence.DeleteGroup},
		"a quota":                 {Remedy{Command: sh.Configs(quota)}, []evidence.Denial{noQuotas}, evidence.AlterClusterConfigs},
		"a quota in ZooKeeper":    {Remedy{Command: "kafka-configs.sh --zookeeper z " + quota}, []evidence.Denial{noQuotas}, ""},
	} {
		remedies := []Remedy{c.remedy}
		markDenied(&evidence.Scan{Denials: c.denials}, remedies)
		if got := remedies[0].Needs; got != c.want {
			t.Errorf("%s: needs %q, want %q", name, got, c.want)
		}
	}
}
