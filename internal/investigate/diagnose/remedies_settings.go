package diagnose

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
)

// The values of evidence.Value.Source for dynamic broker settings.
const (
	sourceOwn     = "dynamic-broker"
	sourceCluster = "dynamic-default-broker"
)

const (
	unknownBroker = -1
	everyBroker   = -2
	// remedyBrokersMax is the maximum number of brokers for which a remedy prints a command to verify a changed
	// setting.
	remedyBrokersMax = 5
	// printedBefore explains how to undo a change to a setting whose old value the scan did not read. The remedy's
	// commands print that value before they change it.
	printedBefore = "If the command printed an earlier value, set that value again instead."
)

var propertiesFile = unknown("SERVER_PROPERTIES", "path of the server.properties of this broker")

// setting is a scope, one broker or the whole cluster, in which a dynamic value is set. Kafka prefers the broker's own
// dynamic value, then that of the cluster, then the one in server.properties.
type setting struct {
	broker int32  // a broker id, or everyBroker for the cluster-wide default
	was    string // the value before the remedy; empty if it was unset
	dead   bool   // the broker does not respond, so its per-broker config cannot be changed yet
}

func (s *setting) entity() string {
	switch s.broker {
	case everyBroker:
		return "--entity-type brokers --entity-default"
	case unknownBroker:
		return "--entity-type brokers --entity-name " + unknown("BROKER_ID", "node.id of this broker")
	}
	return fmt.Sprintf("--entity-type brokers --entity-name %d", s.broker)
}

// setBrokers gives a remedy the commands that change a broker setting, which depend on where the cluster runs.
func (t *treatment) setBrokers(r *Remedy, x *expiry, number string) {
	assignment := x.key + "=" + number
	switch {
	case t.place.provided():
		r.Effect = prose(r.Effect,
			fmt.Sprintf("Ask %s to set %s, and send them this report.", t.place.name, assignment))
		return
	case t.place.name == placeStrimzi:
		r.Command = t.place.patchKafka("config", x.key, number)
		r.Undo = t.place.patchKafka("config", x.key, t.wasSet(x.key))
		if !t.life.read {
			r.Undo = lines(r.Undo, comments(unreadUndo))
		}
		r.Why += " Strimzi's operator may revert a value that is set elsewhere."
	case x.dynamic:
		where := t.effectiveScopes(x.key)
		r.Command, r.Undo = t.alterBrokers(x.key, number, where)
		if where[len(where)-1].broker != everyBroker {
			r.Why += " A broker's own dynamic value overrides that of the cluster."
		}
		if !t.life.read {
			r.Undo = lines(r.Undo, comments(unreadUndo))
		}
	case t.place.name == placeMSK:
		r.Command = updateMSK("the revision with " + assignment)
		r.Undo = updateMSK("the previous revision")
		r.Why += " On Amazon MSK, the key goes into a new revision of the configuration, and MSK restarts the brokers."
	default:
		head := comments("On the machine of each broker, one after the other:")
		tail := lines("sh -c "+unknown("RESTART", "the command that restarts this broker"),
			comments("Before the next broker, wait until this prints nothing:")+t.underReplicated())
		r.Command = lines(head+addProperty(assignment), tail)
		r.Undo = lines(head+dropProperty(assignment), tail)
	}
	checked := 0
	for i := range t.s.Brokers {
		if id := t.s.Brokers[i].ID; len(t.s.Bootstrap) > 0 && !t.missing(id) && checked < remedyBrokersMax {
			show := t.configs(fmt.Sprintf("--describe --all --entity-type brokers --entity-name %d", id))
			r.Check = lines(r.Check, show+" | grep '"+assignment+" '")
			checked++
		}
	}
	// A scan that cannot read the setting would keep assuming the given value, so the check passes the new one.
	after := t.shell
	if after.given.BrokerConfigs[x.key] != "" {
		after.given.BrokerConfigs = after.given.BrokerConfigs.With(evidence.BrokerConfigs{x.key: number})
		r.Effect = prose(r.Effect, "After this step, pass --broker-config "+assignment+" to each scan.")
	}
	r.Check = lines(r.Check, after.follow())
}

// effectiveScopes returns the scopes in which a key must be set to take effect: each broker that has its own value, and
// the cluster unless all brokers have one.
func (t *treatment) effectiveScopes(key string) []setting {
	cluster := setting{broker: everyBroker}
	own := []setting(nil)
	for i := range t.s.Brokers {
		b := &t.s.Brokers[i]
		switch v := b.Configs[key]; v.Source {
		case sourceOwn:
			own = append(own, setting{broker: b.ID, was: v.Value, dead: t.missing(b.ID)})
			cluster.was = cmp.Or(v.Cluster, cluster.was)
		case sourceCluster:
			cluster.was = v.Value
		}
	}
	if len(own) > 0 && len(own) >= max(len(t.s.Brokers), t.s.Cluster.BrokersLeast) && len(t.v.Missing) == 0 {
		return own
	}
	return append([]setting{cluster}, own...)
}

// alter returns two kafka-configs.sh commands: one sets a config of a broker or topic, and the other restores the old
// value.
func (sh *shell) alter(entity, key, number, was string) (do, undo string) {
	back := " --delete-config " + key
	if was != "" {
		back = " --add-config " + phrase.ShellWordASCII(key+"="+was)
	}
	do = sh.configs("--alter " + entity + " --add-config " + key + "=" + number)
	undo = sh.configs("--alter " + entity + back)
	return do, undo
}

func (sh *shell) alterBrokers(key, number string, where []setting) (do, undo string) {
	for _, s := range where {
		set, back := sh.alter(s.entity(), key, number, s.was)
		if s.dead {
			set = comments(fmt.Sprintf("When broker %d responds again:", s.broker)) + set
		}
		do = lines(do, set)
		undo = lines(undo, back)
	}
	return do, undo
}

// setTopic gives a remedy the commands that change a topic's setting.
func (t *treatment) setTopic(topic, key, number string, r Remedy) Remedy {
	entity := "--entity-type topics --entity-name" + value(topic)
	was := ""
	if v := t.topicNamed(topic).Configs[key]; v.Source == "dynamic-topic" {
		was = v.Value
	}
	r.Command, r.Undo = t.alter(entity, key, number, was)
	if !hasReadConfigs(new(t.topicNamed(topic))) {
		r.Undo = lines(r.Undo, comments(unreadUndo))
	}
	r.Check = t.configs("--describe "+entity) + " | grep '" + key + "=" + number + " '"
	return r
}

// topicNamed returns the topic with this name, or the zero value if the scan lacks it.
func (t *treatment) topicNamed(name string) evidence.Topic {
	for i := range t.s.Topics {
		if t.s.Topics[i].Name == name {
			return t.s.Topics[i]
		}
	}
	return evidence.Topic{}
}

// setRedpanda returns r with the rpk commands that set, verify and restore a Redpanda cluster property. If the old
// value is unknown, the undo command sets an empty value, which restores the default.
func (t *treatment) setRedpanda(key string, n int64, check string, r Remedy) Remedy {
	get := "rpk cluster config get " + key
	was := t.wasSet(key)
	r.Command = lines(get, fmt.Sprintf("rpk cluster config set %s %d", key, n))
	r.Check = lines(get, check)
	r.Undo = "rpk cluster config set " + key + " " + phrase.ShellWordASCII(was)
	if was == "" {
		r.Undo = comments(printedBefore) + r.Undo
	}
	return r
}

// wasSet returns the value of a config key on the first broker that overrides its default, or "" if none does.
func (t *treatment) wasSet(key string) string {
	for i := range t.s.Brokers {
		if was := t.s.Brokers[i].Configs[key]; was.Value != "" && was.Source != "default" {
			return was.Value
		}
	}
	return ""
}

// addProperty returns a command that appends a line to server.properties, even if the file lacks a final newline. If a
// key occurs twice, Kafka uses the last value.
func addProperty(assignment string) string {
	return `printf '\n%s\n' ` + assignment + " >> " + propertiesFile
}

// dropProperty returns a command that removes exactly the line that addProperty added.
func dropProperty(assignment string) string {
	return "sed -i '/^" + regexp.QuoteMeta(assignment) + "$/d' " + propertiesFile
}

func updateMSK(revision string) string {
	return "aws kafka update-cluster-configuration --cluster-arn " + unknown("CLUSTER_ARN", "the cluster") +
		" --current-version " + unknown("CLUSTER_VERSION", "CurrentVersion of aws kafka describe-cluster") +
		" --configuration-info Arn=" + unknown("CONFIGURATION_ARN", "the configuration") +
		",Revision=" + unknown("REVISION", revision)
}

// patchKafka returns a command that sets a key in a section of Strimzi's Kafka resource. An empty text removes the key.
func (p *place) patchKafka(part, key, text string) string {
	var value any
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		value = n
	} else if text != "" {
		value = text
	}
	body := quoteJSON(map[string]any{"spec": map[string]any{"kafka": map[string]any{part: map[string]any{key: value}}}})
	return fmt.Sprintf("kubectl -n %s patch kafka %s --type merge -p %s",
		phrase.ShellWordASCII(p.namespace), phrase.ShellWordASCII(p.cluster), body)
}

func quoteJSON(v any) string {
	body, err := json.Marshal(v)
	if err != nil {
		panic("BUG: an argument has no JSON form: " + err.Error())
	}
	return phrase.ShellWordASCII(string(body))
}
