package advice

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
)

const (
	unknownBroker = -1
	EveryBroker   = -2
	// remedyBrokersMax is the maximum number of brokers for which a remedy prints a command to verify a changed
	// setting.
	remedyBrokersMax = 5
	// printedBefore explains how to undo a change to a setting whose old value the scan did not read. The remedy's
	// commands print that value before they change it.
	printedBefore = "If the command printed an earlier value, set that value again instead."
)

var propertiesFile = unknown("SERVER_PROPERTIES", "path of the server.properties of this broker")

// Setting is a scope, one broker or the whole cluster, in which a dynamic value is set. Kafka prefers the broker's own
// dynamic value, then that of the cluster, then the one in server.properties.
type Setting struct {
	Broker int32  // a broker id, or EveryBroker for the cluster-wide default
	was    string // the value before the remedy; empty if it was unset
	dead   bool   // the broker does not respond, so its per-broker config cannot be changed yet
}

func (s *Setting) Entity() string {
	switch s.Broker {
	case EveryBroker:
		return "--entity-type brokers --entity-default"
	case unknownBroker:
		return "--entity-type brokers --entity-name " + unknown("BROKER_ID", "node.id of this broker")
	}
	return fmt.Sprintf("--entity-type brokers --entity-name %d", s.Broker)
}

// setBrokers gives a remedy the commands that change a broker setting, which depend on where the cluster runs.
func (t *treatment) setBrokers(r *Remedy, x *expiry, number string) {
	assignment := x.key + "=" + number
	switch {
	case t.place.Provided():
		r.Effect = phrase.Prose(r.Effect,
			fmt.Sprintf("Ask %s to set %s, and send them this report.", t.place.Name, assignment))
		return
	case t.place.Name == setup.PlaceStrimzi:
		r.Command = t.patchKafka("config", x.key, number)
		r.Undo = t.patchKafka("config", x.key, t.wasSet(x.key))
		if !t.Life.Read {
			r.Undo = lines(r.Undo, comments(unreadUndo))
		}
		r.Why += " Strimzi's operator may revert a value that is set elsewhere."
	case x.dynamic:
		where := t.effectiveScopes(x.key)
		r.Command, r.Undo = t.alterBrokers(x.key, number, where)
		if where[len(where)-1].Broker != EveryBroker {
			r.Why += " A broker's own dynamic value overrides that of the cluster."
		}
		if !t.Life.Read {
			r.Undo = lines(r.Undo, comments(unreadUndo))
		}
	case t.place.Name == setup.PlaceMSK:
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
	for i := range t.Scan.Brokers {
		if id := t.Scan.Brokers[i].ID; len(t.Scan.Bootstrap) > 0 && !t.unreachable(id) && checked < remedyBrokersMax {
			show := t.Configs(fmt.Sprintf("--describe --all --entity-type brokers --entity-name %d", id))
			r.Check = lines(r.Check, show+" | grep '"+assignment+" '")
			checked++
		}
	}
	r.Check = lines(r.Check, t.followWith(r, x.key, number))
}

// followWith is like follow, after r has changed a setting. A scan that cannot read the setting would keep assuming a
// given value, so the command passes the new one, and the effect of r gets a sentence on that.
func (sh shell) followWith(r *Remedy, key, number string) string {
	if sh.given.BrokerConfigs[key] != "" {
		sh.given.BrokerConfigs = sh.given.BrokerConfigs.With(evidence.BrokerConfigs{key: number})
		r.Effect = phrase.Prose(r.Effect, "After this step, pass --broker-config "+key+"="+number+" to each scan.")
	}
	return sh.follow()
}

// effectiveScopes returns the scopes in which a key must be set to take effect: each broker that has its own value, and
// the cluster unless all brokers have one.
func (t *treatment) effectiveScopes(key string) []Setting {
	cluster := Setting{Broker: EveryBroker}
	own := []Setting(nil)
	for i := range t.Scan.Brokers {
		b := &t.Scan.Brokers[i]
		switch v := b.Configs[key]; v.Source {
		case setup.SourceOwn:
			own = append(own, Setting{Broker: b.ID, was: v.Value, dead: t.unreachable(b.ID)})
			cluster.was = cmp.Or(v.Cluster, cluster.was)
		case setup.SourceCluster:
			cluster.was = v.Value
		}
	}
	if len(own) > 0 && len(own) >= max(len(t.Scan.Brokers), t.Scan.Cluster.BrokersLeast) && len(t.Missing) == 0 {
		return own
	}
	return append([]Setting{cluster}, own...)
}

// alter returns two kafka-configs.sh commands: one sets a config of a broker or topic, and the other restores the old
// value.
func (sh *shell) alter(entity, key, number, was string) (do, undo string) {
	back := " --delete-config " + key
	if was != "" {
		back = " --add-config " + phrase.ShellWordASCII(key+"="+was)
	}
	do = sh.Configs("--alter " + entity + " --add-config " + key + "=" + number)
	undo = sh.Configs("--alter " + entity + back)
	return do, undo
}

func (sh *shell) alterBrokers(key, number string, where []Setting) (do, undo string) {
	for _, s := range where {
		set, back := sh.alter(s.Entity(), key, number, s.was)
		if s.dead {
			set = comments(fmt.Sprintf("When broker %d responds again:", s.Broker)) + set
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
	if !setup.HasReadConfigs(new(t.topicNamed(topic))) {
		r.Undo = lines(r.Undo, comments(unreadUndo))
	}
	r.Check = t.Configs("--describe "+entity) + " | grep '" + key + "=" + number + " '"
	return r
}

// topicNamed returns the topic with this name, or the zero value if the scan lacks it.
func (t *treatment) topicNamed(name string) evidence.Topic {
	for i := range t.Scan.Topics {
		if t.Scan.Topics[i].Name == name {
			return t.Scan.Topics[i]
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
	for i := range t.Scan.Brokers {
		if was := t.Scan.Brokers[i].Configs[key]; was.Value != "" && was.Source != "default" {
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
func (t *treatment) patchKafka(part, key, text string) string {
	var value any
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		value = n
	} else if text != "" {
		value = text
	}
	body := quoteJSON(map[string]any{"spec": map[string]any{"kafka": map[string]any{part: map[string]any{key: value}}}})
	return fmt.Sprintf("kubectl -n %s patch kafka %s --type merge -p %s",
		phrase.ShellWordASCII(t.place.Namespace), phrase.ShellWordASCII(t.place.Cluster), body)
}

func quoteJSON(v any) string {
	body, err := json.Marshal(v)
	if err != nil {
		panic("BUG: an argument has no JSON form: " + err.Error())
	}
	return phrase.ShellWordASCII(string(body))
}

// unlessShorter returns the condition of a step that sets a key to a value which may be above the current one.
func unlessShorter(key, number string) string {
	return fmt.Sprintf("First look up %s, which was not read. Skip this step if it is %s or less.", key, number)
}

// keepIfShorter is like unlessShorter, for a step that has other parts.
func keepIfShorter(key, number string) string {
	return fmt.Sprintf("%s was not read. If it is %s or less, omit the commands that set it.", key, number)
}

// unreadUndo is the comment in front of a command that removes a setting whose earlier value is unknown.
const unreadUndo = "The configuration was not read. If the key had a value, set that again instead."
