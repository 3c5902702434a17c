package catalog

import "errors"

// inertBrokerKeys are broker keys that Kafka lets clients change at run time, and that tune something Ottla does not
// have. They are stored and reported back, so that a request with one of them does not fail as a whole. For example,
// kafka-reassign-partitions.sh --throttle sets the rates. Keys that promise a limit or a protection do not belong here.
var inertBrokerKeys = func() map[string]StaticConfig {
	keys := map[string]StaticConfig{}
	add := func(typ ConfigType, minimum int64, doc string, names ...string) {
		rule := &topicKey{typ: typ, min: minimum}
		check := func(value string) error {
			if refused := rule.checkRange(value); refused != "" {
				return errors.New(refused)
			}
			return nil
		}
		for _, name := range names {
			keys[name] = StaticConfig{Name: name, Type: typ, Null: true, NoValue: true, Dynamic: true, Check: check, Doc: doc}
		}
	}
	add(TypeLong, 0, noReplication,
		"leader.replication.throttled.rate", "follower.replication.throttled.rate", "replica.alter.log.dirs.io.max.bytes.per.second")
	add(TypeInt, 1, noReplication, "num.replica.fetchers")
	add(TypeInt, 1, "Has no effect: the broker does not use thread pools.",
		"background.threads", "num.io.threads", "num.network.threads", "num.recovery.threads.per.data.dir")
	add(TypeBoolean, 0, oneFormat, "log.message.downconversion.enable")
	return keys
}()
