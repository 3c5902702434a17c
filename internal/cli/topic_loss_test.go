package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wantWarning runs a command, and checks that stderr has each of parts. Without parts, it must have no warning.
func wantWarning(t *testing.T, address, line string, parts ...string) {
	t.Helper()
	code, _, errs := runNamed(t, line+" --bootstrap-server "+address)
	if code != 0 || (len(parts) == 0 && strings.Contains(errs, "warning")) {
		t.Errorf("%s: exit code %d: %s", line, code, errs)
	}
	for _, part := range parts {
		if !strings.Contains(errs, part) {
			t.Errorf("%s: stderr lacks %q: %s", line, part, errs)
		}
	}
}

func TestShorterDefaultWarns(t *testing.T) {
	t.Parallel()
	address := startWith(t, "log.retention.hours=48", "log.retention.check.interval.ms=3600000").Addr()
	check := func(line string, parts ...string) { t.Helper(); wantWarning(t, address, line, parts...) }
	check("ottla topic create a b empty")
	check("ottla topic create own --set retention.ms=30d")
	check("ottla broker alter --set log.retention.ms=1d --validate-only") // All topics are empty.
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, topic := range []string{"a", "b", "own"} {
		for _, age := range []time.Duration{36 * time.Hour, 0} {
			if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-age)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	const byAge, test = "log.retention.ms affects topics a and b:", " --validate-only"
	check("ottla broker alter --set log.retention.ms=1d"+test, byAge, "up to 2 of their 4 records")
	check("ottla broker alter 1 --set log.retention.ms=1d -o json"+test, byAge)
	check("ottla broker alter --set log.retention.bytes=1KiB"+test, "affects topics a, b and own:", "above 1 KiB")
	check("ottla broker alter --set log.cleanup.policy=compact"+test, "Compaction will delete")
	check("ottla broker alter --set log.retention.ms=30d")
	check("ottla broker alter --unset log.retention.ms"+test, byAge, "No record is that old yet") // back to 48 hours
	check("ottla broker alter 1 --set log.retention.ms=60d")
	check("ottla broker alter --set log.retention.ms=1d") // The only broker has its own value.
	check("ottla broker alter 1 --unset log.retention.ms", byAge, "up to 2 of", "'log.retention.ms=5184000000'")
	check("ottla topic alter own --unset retention.ms"+test, "up to 1 of its 2 records")
	const script = "kafka-configs.sh --alter --entity-type brokers --entity-default --add-config log.retention.ms="
	check("ottla "+script+"7200000", byAge)
	check(script+"3600000", byAge)
	check("kafka-configs.sh --alter --topic own --delete-config retention.ms", "up to 1 of its 2 records")
	check("ottla broker alter --set log.removal.hold=true")
	check("ottla broker alter --unset log.removal.hold", "log.removal.hold affects topics a, b and own:")
}

func TestUnreadTopicsAreNotSafe(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "secret"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	denied := make(chan kmsg.ConfigResourceType, 1)
	denied <- kmsg.ConfigResourceTypeTopic
	cluster.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		kind := <-denied
		denied <- kind
		asked := r.(*kmsg.DescribeConfigsRequest).Resources[0]
		resp := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{
			{ResourceType: kind, ResourceName: asked.ResourceName, ErrorCode: kerr.TopicAuthorizationFailed.Code},
		}
		return resp, nil, asked.ResourceType == kind
	})
	const line = "ottla broker alter --set log.retention.ms=1h --validate-only"
	wantWarning(t, cluster.ListenAddrs()[0], line, "can delete records", "settings of 1 topic could not be read", "ACLs hide")
	<-denied
	denied <- kmsg.ConfigResourceTypeBroker
	wantWarning(t, cluster.ListenAddrs()[0], line, "failed to check whether this change deletes records")
}

func TestUnknownOutcomeWarnsOfLoss(t *testing.T) {
	t.Parallel()
	simulate(t, testUnknownOutcomeWarnsOfLoss)
}

func testUnknownOutcomeWarnsOfLoss(t *testing.T) {
	for code, warns := range map[*kerr.Error]bool{kerr.UnknownServerError: true, kerr.PolicyViolation: false} {
		q, cluster := fakeQueue(t)
		cluster.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			req := r.(*kmsg.IncrementalAlterConfigsRequest)
			resp, asked := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse), req.Resources[0]
			resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{
				{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, ErrorCode: code.Code},
			}
			return resp, nil, !req.ValidateOnly
		})
		for _, line := range []string{"topic alter jobs --set retention.ms=1h", "broker alter --set log.retention.ms=1h"} {
			if got := q.want(1, line); strings.Contains(got, "can delete records") != warns {
				t.Errorf("%s after %s: want a warning: %v; got\n%s", line, code.Message, warns, got)
			}
		}
	}
}
