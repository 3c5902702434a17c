package broker

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/protocol/sources"
)

func TestActivityHasOnlyEarlyBatches(t *testing.T) {
	s := newStackWithSources(t)
	topic := s.topic("orders", 1)
	id, _ := s.push("mailer-1", topic, 0, -1, 0)
	s.push("mailer-1", topic, 0, id, 0) // a retry
	for sequence := range int32(20) {
		s.push("mailer-1", topic, 0, id, sequence+1)
	}
	describeCluster := permission{opDescribe, ofCluster, "kafka-cluster"}
	for name, to := range map[string]requestor{"orders": {s, nil}, "(hidden name 1)": {s, []permission{describeCluster}}} {
		a, err := sources.AskActivity(t.Context(), to, 0)
		if err != nil || len(a.Clients) != 1 || a.Clients[0].Source.ClientID != "mailer-*" {
			t.Fatalf("%+v, %v", a, err)
		}
		events := a.Clients[0].Events
		want := sources.Event{Kind: sources.EventBatch, Producer: id, Name: name, Records: 1}
		if len(events) != 1+sources.RecordsMax+1 || events[0].Kind != sources.EventProducer || events[1] != want {
			t.Errorf("got %+v, want the id and then %+v for the first batches", events, want)
		}
	}
	if _, err := sources.AskActivity(t.Context(), requestor{s, []permission{}}, 0); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("without permissions: %v", err)
	}
}
