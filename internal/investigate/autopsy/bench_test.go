package autopsy

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"ottla/internal/investigate/logline"
)

// BenchmarkText measures the speed of parsing text, which matters because logs can be gigabytes long.
func BenchmarkText(b *testing.B) {
	for _, text := range []struct {
		name string
		line func(i int) string
	}{
		{"requests as JSON", func(i int) string {
			return fmt.Sprintf(`[2026-01-31 12:00:%02d,%03d] DEBUG Completed request:{"isForwarded":false,"requestHeader":{"requestApiKey":22,"requestApiVersion":4,"correlationId":%d,"clientId":"producer-%d","requestApiKeyName":"INIT_PRODUCER_ID"},"request":{"transactionalId":null},"response":{"errorCode":0,"producerId":%d},"connection":"10.0.0.1:9092-10.0.0.7:5000-4","totalTimeMs":1.024,"securityProtocol":"SASL_SSL","principal":"User:audit","listener":"CLIENT","clientInformation":{"softwareName":"apache-kafka-java","softwareVersion":"3.6.2"}} (kafka.request.logger)`, i/1000%60, i%1000, i, i, i)
		}},
		{"requests as text", func(i int) string {
			return fmt.Sprintf(`[2026-01-31 12:00:%02d,%03d] DEBUG Completed request:RequestHeader(apiKey=PRODUCE, apiVersion=8, clientId=producer-%d, correlationId=%d) -- {acks=-1,timeout=30000,numPartitions=1},response:{responses=[{topic=payments.audit,partition_responses=[{partition=0,error_code=0}]}],throttle_time_ms=0} from connection 10.0.0.1:9092-10.0.0.7:5000-4;totalTime:5.1,securityProtocol:SASL_SSL,principal:User:audit,listener:CLIENT,clientInformation:ClientInformation(softwareName=apache-kafka-java, softwareVersion=2.5.0) (kafka.request.logger)`, i/1000%60, i%1000, i, i)
		}},
		{"an authorizer", func(i int) string {
			return fmt.Sprintf(`[2026-01-31 12:00:%02d,%03d] DEBUG Principal = User:audit is Allowed Operation = Write from host = 10.0.0.7 on resource = Topic:LITERAL:payments.audit for request = Produce with resourceRefCount = 1 (kafka.authorizer.logger)`, i/1000%60, i%1000)
		}},
		{"a broker", func(i int) string {
			return fmt.Sprintf(`[2026-01-31 12:00:%02d,%03d] INFO [UnifiedLog partition=payments.audit-%d, dir=/var/lib/kafka] Rolled new log segment at offset %d in 3 ms. (kafka.log.UnifiedLog)`, i/1000%60, i%1000, i%100, i)
		}},
		{"requests in a container", func(i int) string {
			return fmt.Sprintf(`2026-01-31T12:00:%02d.%03d000000Z stdout F [2026-01-31 12:00:%02d,%03d] DEBUG Completed request:{"requestHeader":{"requestApiKey":1,"clientId":"c"},"request":{}} (kafka.request.logger)`, i/1000%60, i%1000, i/1000%60, i%1000)
		}},
		{"prose", func(i int) string {
			return fmt.Sprintf("the broker %d of the cluster was seen to answer no request for some time, and nobody knows why", i)
		}},
		{"numbers", func(i int) string { return strings.Repeat(fmt.Sprintf("%d,", i), 12) }},
		{"code", func(i int) string {
			return fmt.Sprintf("\tif x := f(%d); x != nil { return fmt.Errorf(\"a: %%w\", x) }", i)
		}},
	} {
		b.Run(text.name, func(b *testing.B) {
			var log bytes.Buffer
			for i := 0; log.Len() < 2<<20; i++ {
				log.WriteString(text.line(i) + "\n")
			}
			b.SetBytes(int64(log.Len()))
			for b.Loop() {
				f := &file{path: "x.log", mod: time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC)}
				if _, _, err := readText(f, bytes.NewReader(log.Bytes()), logline.AnyOrder, &coordinated{}, func() error { return nil }); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
