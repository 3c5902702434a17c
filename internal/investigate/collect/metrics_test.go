package collect

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/evidence"
)

func TestReadMetrics(t *testing.T) {
	for _, test := range []struct {
		name, text string
		want       map[string]float64
	}{
		{"client_java 0.x", `# HELP jvm_memory_bytes_max x
# TYPE jvm_memory_bytes_max gauge
jvm_memory_bytes_max{area="heap",} 1.073741824E9
jvm_memory_bytes_max{area="nonheap",} -1.0
jvm_memory_bytes_used{area="heap",} 5.0E8
jvm_memory_bytes_used{area="nonheap",} 9.0E7
jvm_memory_pool_bytes_used{pool="G1 Old Gen",} 4.0E8
jvm_memory_pool_collection_used_bytes{pool="G1 Old Gen",} 3.0E8
jvm_memory_pool_collection_used_bytes{pool="G1 Eden Space",} 0.0
kafka_server_replicamanager_value{name="ProducerIdCount",} 273000.0
kafka_network_requestmetrics_count{name="RequestsPerSec",request="InitProducerId",version="4",} 40.0
kafka_network_requestmetrics_count{name="RequestsPerSec",request="InitProducerId",version="5",} 2.0
kafka_network_requestmetrics_count{name="RequestsPerSec",request="Produce",version="12",} 100.0
kafka_network_requestmetrics_oneminuterate{name="RequestsPerSec",request="InitProducerId",version="5",} 7.0
kafka_network_requestmetrics_count{name="TotalTimeMs",request="InitProducerId",} 42.0
`, map[string]float64{
			evidence.MetricHeapMax: 1073741824, evidence.MetricHeapUsed: 5e8, evidence.MetricHeapAfterGC: 3e8, evidence.MetricProducerIDs: 273000,
			evidence.MetricInits: 42, evidence.MetricProduces: 100,
		}},
		{"client_java 1.x, upper case, a time", `jvm_memory_max_bytes{area="heap"} 2.68435456E8 1700000000000
jvm_memory_used_bytes{area="heap"} 1E8
kafka_server_ReplicaManager_ProducerIdCount 12
kafka_network_RequestMetrics_RequestsPerSec_total{request="InitProducerId",version="4"} 3
`, map[string]float64{evidence.MetricHeapMax: 268435456, evidence.MetricHeapUsed: 1e8, evidence.MetricProducerIDs: 12, evidence.MetricInits: 3}},
		{"the JVM's bean by the exporter's default", `java_lang_Memory_HeapMemoryUsage_max 4.294967296E9
java_lang_Memory_HeapMemoryUsage_used 1.0E9
java_lang_Memory_NonHeapMemoryUsage_max -1.0
java_lang_Memory_NonHeapMemoryUsage_used 1.0E8
`, map[string]float64{evidence.MetricHeapMax: 4294967296, evidence.MetricHeapUsed: 1e9}},
		{"both at once count once", `jvm_memory_bytes_max{area="heap"} 100
java_lang_Memory_HeapMemoryUsage_max 100
`, map[string]float64{evidence.MetricHeapMax: 100}},
		{"Micrometer's pools", `jvm_memory_max_bytes{area="heap",id="G1 Eden Space",} -1.0
jvm_memory_max_bytes{area="heap",id="G1 Old Gen",} 100
jvm_memory_used_bytes{area="heap",id="G1 Eden Space",} 20
jvm_memory_used_bytes{area="heap",id="G1 Old Gen",} 30
`, map[string]float64{evidence.MetricHeapMax: 100, evidence.MetricHeapUsed: 50}},
		{"Redpanda", `redpanda_memory_allocated_memory{shard="0"} 10
redpanda_memory_allocated_memory{shard="1"} 20
redpanda_memory_available_memory{shard="0"} 5
`, map[string]float64{evidence.MetricMemoryUsed: 30, evidence.MetricMemoryAvailable: 5}},
		{"Redpanda, internal", `vectorized_kafka_handler_requests_completed_total{handler="init_producer_id",shard="0"} 3
vectorized_kafka_handler_requests_completed_total{handler="init_producer_id",shard="1"} 4
vectorized_kafka_handler_requests_completed_total{handler="produce",shard="0"} 9
vectorized_cluster_producer_state_manager_producer_manager_total_active_producers{shard="0"} 6
vectorized_cluster_producer_state_manager_evicted_producers{shard="0"} 1
`, map[string]float64{evidence.MetricInits: 7, evidence.MetricProduces: 9, evidence.MetricProducerIDs: 6, evidence.MetricEvicted: 1}},
		{"Ottla", `ottla_producer_entries{place="cold"} 18928
ottla_producer_entries{place="hot"} 20000
ottla_producer_ids_issued_total 20001
ottla_request_seconds_count{api="InitProducerId"} 20001
ottla_request_seconds_count{api="Produce"} 7
ottla_request_seconds_bucket{api="Produce",le="+Inf"} 7
ottla_producer_memory_budget_bytes 3.3554432e+07
`, map[string]float64{evidence.MetricProducerIDs: 20000, evidence.MetricIssued: 20001, evidence.MetricInits: 20001, evidence.MetricProduces: 7, evidence.MetricMemoryAvailable: 33554432}},
		{"an error page", "<html>\n<body>{}</body>", nil},
		{"a line without end, then a good one", "a{" + strings.Repeat("x", 3*metricsLineMax) + "} 1\njvm_memory_bytes_max{area=\"heap\"} 7", map[string]float64{evidence.MetricHeapMax: 7}},
		{"numbers that are none", "jvm_memory_bytes_max{area=\"heap\"} NaN\njvm_memory_bytes_used{area=\"heap\"} +Inf\njvm_memory_bytes_used{area=\"heap\"}", nil},
	} {
		if got, err := readMetrics(strings.NewReader(test.text), nil); err != nil || !maps.Equal(got, test.want) {
			t.Errorf("%s: %v, %v, want %v", test.name, got, err, test.want)
		}
	}
}

func FuzzReadMetrics(f *testing.F) {
	f.Add("jvm_memory_bytes_max{area=\"heap\",} 1.0E9 5\n# x\nkafka_server_replicamanager_value{name=\"ProducerIdCount\",} 3")
	f.Add("{} } {\n\n\x00 1")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := readMetrics(strings.NewReader(text), nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, v := range got {
			if v < 0 || v != v {
				t.Errorf("%s = %v", name, v)
			}
		}
	})
}

// The series are those of Kafka's beans by the exporter's default and by the rules that Kafka's charts and Strimzi ship.
func TestClientsOfMetrics(t *testing.T) {
	for name, text := range map[string]string{
		"default": `kafka_server_produce_throttle_time{client_id="producer-1",user="",} 0.0
kafka_server_produce_byte_rate{client_id="producer-1",user="",} 12.0
kafka_server_produce_throttle_time{client_id="producer-2",user="",} NaN
kafka_server_produce_throttle_time{client_id="producer-3",user="",} 0.0
kafka_server_fetch_throttle_time{client_id="reader",user="",} 0.0
kafka_server_socket_server_metrics_connections{clientSoftwareName="apache-kafka-java",clientSoftwareVersion="3.7.0",listener="PLAINTEXT",networkProcessor="1",} 3.0
kafka_server_socket_server_metrics_connections{clientSoftwareName="apache-kafka-java",clientSoftwareVersion="3.7.0",listener="PLAINTEXT",networkProcessor="2",} 4.0
kafka_server_socket_server_metrics_connection_count{listener="PLAINTEXT",networkProcessor="2",} 4.0
`,
		"rules": `kafka_server_quota_byte_rate{resource="Produce", user="", clientId="producer-1"} 1
kafka_server_quota_byte_rate{resource="Fetch", user="", clientId="Produce"} 1
kafka_server_quota_byte_rate{resource="Produce", user="", clientId="producer-3"} 1
kafka_server_socketservermetrics_connections_software{client_software_name="apache-kafka-java",client_software_version="3.7.0"} 7
`,
	} {
		who := &metricClients{from: "metrics", tally: clientlog.NewTally()}
		if _, err := readMetrics(strings.NewReader(text), who); err != nil {
			t.Fatal(err)
		}
		got, _ := who.tally.Attributions(10)
		want := []evidence.Attribution{{From: "metrics", Software: "apache-kafka-java 3.7.0", Connections: 7}, {From: "metrics", ClientID: "producer-*", ClientIDs: 2}}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, want)
		}
	}
	who := &metricClients{tally: clientlog.NewTally()}
	if _, err := readMetrics(strings.NewReader(`kafka_server_produce_byte_rate{client_id="a \"b\" {c}",user="CN%3Dmailer%2CO%3Dx"} 1`), who); err != nil {
		t.Fatal(err)
	}
	if got, _ := who.tally.Attributions(10); len(got) != 1 || got[0].ClientID != `a "b" {c}` || got[0].Principal != "User:CN=mailer,O=x" {
		t.Errorf("%+v", got)
	}
}
