package reference

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/node/config"
	"ottla/ottlatest"
	"ottla/test/harness"
)

var (
	kafka   = flag.String("kafka", "", "the `version` of Apache Kafka whose jars are read")
	rewrite = flag.Bool("rewrite", false, "record the inventory of -kafka in testdata")
)

func TestKeysAndVersions(t *testing.T) {
	o := startOttla(t)
	gaps := readGaps(t)
	kinds := map[string]bool{}
	for line := range strings.Lines(inventory(t)) {
		fields := strings.Fields(line)
		item := fields[0] + " " + fields[1]
		kinds[fields[0]] = true
		difference := o.difference(fields)
		switch {
		case difference != "" && !gaps[item]:
			t.Errorf("%s: %s", item, difference)
		case difference == "" && gaps[item]:
			t.Errorf("%s is no longer a gap; remove it from testdata/gaps.txt", item)
		}
		delete(gaps, item)
	}
	for item := range gaps {
		t.Errorf("%s is in testdata/gaps.txt, but Kafka does not have it", item)
	}
	if len(kinds) != 4 {
		t.Errorf("the inventory has %v, want APIs and keys of brokers, groups and topics", kinds)
	}
}

// inventory returns the output of Inventory.java.
func inventory(t *testing.T) string {
	file := "testdata/kafka-" + cmp.Or(*kafka, harness.KafkaVersion) + ".txt"
	recorded, readErr := os.ReadFile(file)
	if *kafka == "" {
		must(t, readErr)
		return string(recorded)
	}
	jars, err := harness.KafkaClassPath(t.Context(), *kafka)
	must(t, err)
	cmd := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", jars, "Inventory.java")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	must(t, err)
	if *rewrite {
		must(t, os.WriteFile(file, out, 0o644))
	} else if readErr == nil && !bytes.Equal(out, recorded) {
		t.Errorf("%s differs from the jars; record it with -rewrite", file)
	}
	return string(out)
}

func readGaps(t *testing.T) map[string]bool {
	text, err := os.ReadFile("testdata/gaps.txt")
	must(t, err)
	gaps := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			gaps[line] = true
		}
	}
	return gaps
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ottla is a running broker with the topic "name".
type ottla struct {
	t      *testing.T
	client *kgo.Client
	apis   map[string]string // the range of versions, by API key
}

func startOttla(t *testing.T) *ottla {
	client, err := kgo.NewClient(kgo.SeedBrokers(ottlatest.Run(t, ottlatest.Topic("name", 1)).Addr()))
	must(t, err)
	t.Cleanup(client.Close)
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	resp, err := req.RequestWith(t.Context(), client)
	must(t, err)
	o := &ottla{t, client, map[string]string{}}
	for _, k := range resp.ApiKeys {
		o.apis[fmt.Sprint(k.ApiKey)] = fmt.Sprintf("%d-%d", k.MinVersion, k.MaxVersion)
	}
	return o
}

// difference compares a line of the inventory with Ottla. It returns "" if they agree.
func (o *ottla) difference(fields []string) string {
	switch kind, name := fields[0], fields[1]; kind {
	case "api":
		if theirs, ours := fields[3], o.apis[fields[2]]; ours != theirs {
			return fmt.Sprintf("Kafka has the versions %s, Ottla has %s", theirs, cmp.Or(ours, "none"))
		}
	case "broker":
		if _, err := config.Load(config.Input{Set: []string{name + "=1"}}); errors.Is(err, config.ErrUnknownKey) {
			return "the key is unknown"
		}
	case "group":
		return o.refusal(kmsg.ConfigResourceTypeGroupConfig, name, fields[2:])
	case "topic":
		return o.refusal(kmsg.ConfigResourceTypeTopic, name, fields[2:])
	default:
		o.t.Fatalf("the inventory has the unknown kind %q", kind)
	}
	return ""
}

// refusal returns the broker's message if it refuses a key at Kafka's default. A key without a default must only be
// known.
func (o *ottla) refusal(kind kmsg.ConfigResourceType, key string, defaults []string) string {
	value := strings.TrimPrefix(slices.Concat(defaults, []string{"1"})[0], "=")
	req := kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: "name", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
	resp, err := req.RequestWith(o.t.Context(), o.client)
	must(o.t, err)
	result := resp.Resources[0]
	message := *cmp.Or(result.ErrorMessage, new(fmt.Sprint("error ", result.ErrorCode)))
	if result.ErrorCode == 0 || len(defaults) == 0 && strings.HasPrefix(message, "Invalid value") {
		return ""
	}
	return message
}
