package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// step is a command line with its expected exit code and a substring of its output. An empty want requires empty
// output.
type step struct {
	line string
	code int
	want string
}

func runSteps(t *testing.T, c *kfake.Cluster, steps []step) {
	t.Helper()
	for _, s := range steps {
		if code, text := ottla(t, c, splitArgs(s.line)...); code != s.code || !strings.Contains(text, s.want) || s.want == "" && text != "" {
			t.Errorf("%s: exit code %d, want %d and %q in\n%s", s.line, code, s.code, s.want, text)
		}
	}
}

func cluster(t *testing.T, opts ...kfake.Opt) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(2), kfake.SeedTopics(1, "orders")}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// TestQuotas sets, lists and deletes quotas, with both `ottla quota` and the syntax of kafka-configs.sh.
func TestQuotas(t *testing.T) {
	const script = "kafka-configs.sh --alter --entity-type "
	runSteps(t, cluster(t), []step{
		{"quota list", exitOK, "no quotas\n"},
		{"quota set --client-id mailer producer_byte_rate=5000000 request_percentage=0.5", exitOK, "-     mailer     -   producer_byte_rate  5000000\n"},
		{"quota set --user alice --client-id mailer consumer_byte_rate=1e3", exitOK, "alice  mailer     -   consumer_byte_rate  1000\n"},
		{"quota set --default user --client-id mailer --validate-only request_percentage=7", exitOK, "<default>"},
		{"quota list --user alice -o json", exitOK, `"consumer_byte_rate": 1000`},
		{"quota list --default user", exitOK, "no quotas\n"},
		{"kafka-configs.sh --describe --entity-type clients", exitOK, "Quota configs for client-id 'mailer' are producer_byte_rate=5000000.0, request_percentage=0.5\n"},
		{"kafka-configs.sh --describe --entity-type clients --entity-name mailer --entity-type users --entity-name alice", exitOK, "for user-principal 'alice', client-id 'mailer' are consumer_byte_rate=1000.0\n"},
		{"kafka-configs.sh --describe --user alice", exitOK, ""},
		{"quota delete --client-id mailer producer_byte_rat", exitFailed, "has no quota producer_byte_rat (did you mean producer_byte_rate?)"},
		{"quota delete --client-id mailer producer_byte_rate", exitOK, "producer_byte_rate\n"},
		{"quota delete --client-id mailer", exitOK, "request_percentage\n"},
		{"quota delete --client-id mailer", exitFailed, "client id mailer has no quotas"},
		{script + "clients --entity-default --entity-type users --entity-name=-bob --add-config request_percentage=1,producer_byte_rate=2", exitOK, "user -bob, default for client ids\n"},
		{"quota list --user=-bob", exitOK, "-bob  <default>  -   request_percentage  1\n"},
		{script + "users --entity-name=-bob --entity-type clients --entity-default --delete-config request_percentage,producer_byte_rate", exitOK, "-bob"},
		{script + "ips --entity-name 10.0.0.7 --add-config connection_creation_rate=1", exitOK, "ip 10.0.0.7\n"},
		{"kafka-configs.sh --describe --entity-type ips --entity-name 10.0.0.7", exitOK, "Quota configs for ip '10.0.0.7' are connection_creation_rate=1.0\n"},
		{script + "ips --entity-name 10.0.0.7 --delete-config connection_creation_rate", exitOK, "ip 10.0.0.7\n"},
		{script + "ips --entity-name 10.0.0.7 --delete-config connection_creation_rate", exitFailed, "current quotas: none"},
	})
}

// TestQuotaUsage checks that invalid command lines are usage errors.
func TestQuotaUsage(t *testing.T) {
	runSteps(t, cluster(t), []step{
		{"quota set producer_byte_rate=1", exitUsage, "specify an entity"},
		{"quota set --user alice", exitUsage, "at least one QUOTA=VALUE"},
		{"quota set --user '' producer_byte_rate=1", exitUsage, "--user is empty"},
		{"quota set --user alice --default user producer_byte_rate=1", exitUsage, "mutually exclusive"},
		{"quota set --default usr producer_byte_rate=1", exitUsage, "did you mean user?"},
		{"quota set --user alice producer_byte_rate=5MX", exitUsage, `"5MX" is not a size`},
		{"quota set --user alice request_percentage=5MB", exitUsage, `"5MB" is not a number`},
		{"quota set --user alice producer_byte_rate=0", exitUsage, "must be above 0"},
		{"quota set --user alice producer_byte_rate=NaN", exitUsage, "is not a number"},
		{"quota set --user alice producer_byte_rate=1 producer_byte_rate=2", exitUsage, "specified twice"},
		{"kafka-configs.sh --describe", exitUsage, "specify --entity-type"},
		{"kafka-configs.sh --entity-type topics --entity-name orders", exitUsage, "specify either --describe or --alter"},
		{"kafka-configs.sh --describe --entity-type topic --entity-default", exitUsage, "topics do not support --entity-default"},
		{"kafka-configs.sh --alter --entity-type brokers --add-config a=b", exitUsage, "requires --entity-name"},
		{"kafka-configs.sh --describe --entity-type broker-loggers", exitUsage, "requires --entity-name"},
		{"kafka-configs.sh --describe --entity-type brokers --entity-name x", exitUsage, "not a broker id"},
		{"kafka-configs.sh --describe --entity-type tpics", exitUsage, "did you mean topics?"},
		{"kafka-configs.sh --describe --entity-type users --entity-type ips", exitUsage, "users and clients can be combined"},
		{"kafka-configs.sh --zookeeper x:2181 --describe --entity-type users", exitUsage, "connects to brokers, not ZooKeeper"},
		{"broker describe --loggers", exitUsage, "requires a broker id"},
		{"broker alter 1", exitUsage, "nothing to change"},
	})
}

// TestQuotasOfOtherClusters checks the errors from clusters that do not support the quota API or a quota key.
func TestQuotasOfOtherClusters(t *testing.T) {
	runSteps(t, cluster(t, kfake.MaxVersions(kversion.V2_5_0())), []step{
		{"quota list", exitFailed, "managing quotas needs Kafka 2.6 or later"},
		{"quota set --user alice producer_byte_rate=1", exitFailed, "kafka-configs.sh --zookeeper"},
	})
	w := startSecuredBroker(t)
	for line, want := range map[string]string{
		"quota set --user alice producer_byte_rat=1":   "did you mean producer_byte_rate?",
		"quota set --ip 10.0.0.7 producer_byte_rate=1": "Invalid configuration key",
	} {
		args := append(strings.Fields(line), "-b", "SASL_PLAINTEXT://"+w[1], "-X", "sasl.mechanism=SCRAM-SHA-256", "-X", "user=admin", "-X", "pass=secret")
		if code, _, errs := client(nil, "", args...); code != exitFailed || !strings.Contains(errs, want) {
			t.Errorf("%s: exit code %d, want %q in\n%s", line, code, want, errs)
		}
	}
}

// TestPasswordIsNotPrinted checks that errors omit a password given for the wrong entity or with a mistyped key.
func TestPasswordIsNotPrinted(t *testing.T) {
	c := cluster(t)
	for _, line := range []string{
		"users --entity-default --add-config SCRAM-SHA-256=[password=hidden]", "users --entity-name a --add-config SHA-512=[password=hidden]",
		"users --entity-name a --entity-type clients --entity-name b --add-config SCRAM-SHA-256=[iterations=4096,password=hidden]",
	} {
		if code, text := ottla(t, c, splitArgs("kafka-configs.sh --alter --entity-type "+line)...); code != exitUsage || strings.Contains(text, "hidden") || !strings.Contains(text, "password") {
			t.Errorf("%s: exit code %d: %s", line, code, text)
		}
	}
}

// TestBrokerConfigs sets and unsets config values. Other values must be preserved, even on a cluster without
// IncrementalAlterConfigs.
func TestBrokerConfigs(t *testing.T) {
	for name, versions := range map[string]*kversion.Versions{"newest": kversion.Stable(), "2.2": kversion.V2_2_0()} {
		t.Run(name, func(t *testing.T) {
			c := cluster(t, kfake.MaxVersions(versions))
			runSteps(t, c, []step{
				{"broker describe 0", exitOK, "no dynamic configuration is set for broker 0\n"},
				{"broker alter 0 --set log.retention.ms=1000", exitOK, " for broker 0.\n"},
				{"broker alter 0 --set message.max.bytes=2000000", exitOK, " for broker 0.\n"},
				{"broker describe 0", exitOK, "log.retention.ms=1000  (DYNAMIC_BROKER_CONFIG)\nmessage.max.bytes=2000000  (DYNAMIC"},
				{"broker alter 0 --unset log.retention.ms", exitOK, " for broker 0.\n"},
				{"broker alter 0 --unset log.retention.ms", exitFailed, "log.retention.ms is not set, so"},
				{"broker alter 0 --unset log.retention.ms=1000", exitFailed, "specify only its key: log.retention.ms"},
				{"broker alter 0 --unset mesage.max.bytes", exitFailed, "(did you mean message.max.bytes?)"},
				{"broker describe 0 -o json", exitOK, `"value": "2000000"`},
				{"broker describe 7", exitFailed, "broker 7: the cluster has no such broker, or it is down\n"},
				{"topic alter orders --set retention.ms=5 --set segment.ms=6", exitOK, "orders\n"},
				{"kafka-configs.sh --alter --entity-type topics --entity-name orders --add-config cleanup.policy=[compact,delete],max.message.bytes=7 --delete-config segment.ms", exitOK, "Set cleanup.policy for topic orders.\nSet max.message.bytes=7 for topic orders.\nUnset segment.ms for topic orders.\n"},
				{"kafka-configs.sh --describe --topic orders", exitOK, "  cleanup.policy=compact,delete sensitive=false"},
				{"kafka-configs.sh --describe --topic orders", exitOK, "  retention.ms=5 sensitive=false"},
				{"kafka-configs.sh --describe --topic orders -o json", exitOK, `"partition_list"`},
			})
		})
	}
}

// Kafka describes neither a throttle nor an unknown key with a type.
func TestThrottleIsNoUnknownKey(t *testing.T) {
	t.Parallel()
	c := cluster(t)
	c.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(request kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		resp := request.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "0"}}
		return resp, nil, true
	})
	for key, warns := range map[string]bool{"follower.replication.throttled.rate": false, "follower.replication.throttle.rate": true} {
		code, text := ottla(t, c, "broker", "alter", "0", "--set", key+"=1000")
		if code != exitOK || strings.Contains(text, "has no effect") != warns {
			t.Errorf("%s: exit code %d, want 0, and a warning: %v\n%s", key, code, warns, text)
		}
	}
}

// TestRetry simulates an overloaded broker that fails twice and accepts the third request.
func TestRetry(t *testing.T) {
	t.Parallel()
	c := cluster(t)
	asked := 0
	c.ControlKey(int16(kmsg.AlterClientQuotas), func(request kmsg.Request) (kmsg.Response, error, bool) {
		if asked++; asked > 2 {
			return nil, nil, false
		}
		c.KeepControl()
		resp, entry := request.ResponseKind().(*kmsg.AlterClientQuotasResponse), kmsg.NewAlterClientQuotasResponseEntry()
		entry.ErrorCode = []int16{kerr.UnknownServerError.Code, kerr.RequestTimedOut.Code}[asked-1]
		resp.Entries = append(resp.Entries, entry)
		return resp, nil, true
	})
	runSteps(t, c, []step{{"quota set --user alice producer_byte_rate=1", exitOK, "alice"}, {"quota list", exitOK, "alice"}})
	if asked != 3 {
		t.Errorf("asked %d times, want 3", asked)
	}
}
