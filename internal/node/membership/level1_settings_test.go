package membership

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"ottla/internal/cluster/member"
)

func TestPublishedSettingsAreSmallAndWithoutSecrets(t *testing.T) {
	published := PublishedSettings(testConfig(t, "bootstrap.user=admin:hidden", "broker.rack=a", "console.hosts="+strings.Repeat("h", 100_000),
		`listener.name.plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_a="hidden";`))
	text, err := json.Marshal(published)
	if err != nil || len(text) > publishedBytesMax || strings.Contains(string(text), "hidden") || published["broker.rack"] != "a" {
		t.Errorf("%.2000s, %v", text, err)
	}
}

// During a rolling upgrade, a standby that runs an earlier version publishes no settings.
func TestSettingsOfAnEarlierVersion(t *testing.T) {
	e := member.Entry{ID: 7, Listeners: map[string]string{"PLAINTEXT": "b:9092"}}
	var got []string
	for _, s := range settingsOf(&e, testConfig(t, "broker.rack=a", "log.retention.hours=5").Static()) {
		got = append(got, fmt.Sprintf("<%s=%s>", s.Name, s.Value))
	}
	for _, want := range []string{"<node.id=7>", "<broker.rack=>", "<listeners=>", "<advertised.listeners=PLAINTEXT://b:9092>", "<log.retention.hours=5>"} {
		if !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("%s is missing", want)
		}
	}
}
