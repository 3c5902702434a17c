package collect

import (
	"encoding/base64"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// withHeaders returns a producer's first batch, which contains one record with the given headers.
func withHeaders(t *testing.T, offset int64, epoch int16, headers ...batch.RecordHeader) []byte {
	t.Helper()
	b, err := batch.Build(nil, batch.Header{BaseOffset: offset, ProducerID: 100 + offset, ProducerEpoch: epoch}, batch.CodecLZ4, []batch.Record{{Offset: offset, Value: []byte("secret"), Headers: headers}})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestSenderHeaders(t *testing.T) {
	code := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	parent := strings.Join([]string{"1", code("trace"), code("segment"), "3", code("invoice-mailer"), code("instance"), code("/secret"), code("10.0.0.1:9092")}, "-")
	for _, c := range []struct {
		key, value string
		kind       evidence.SenderKind
		name       string
	}{
		{"ce_source", "https://joe:secret@shop.example.com/invoice-mailer?customer=secret#secret", evidence.SenderApplication, "https://shop.example.com/invoice-mailer"},
		{"ce_source", "/orders/550e8400-e29b-41d4-a716-446655440000", evidence.SenderApplication, "/orders/*"},
		{"sw8", parent, evidence.SenderApplication, "invoice-mailer"},
		{"sw8", "1-2-3", "", ""},
		{"Pinpoint-pAppName", "invoice-mailer", evidence.SenderApplication, "invoice-mailer"},
		{"SourceAddress", "rabbitmq://shop/Desk_InvoiceMailer_bus?temporary=true", evidence.SenderApplication, "rabbitmq://shop/Desk_InvoiceMailer_bus"},
		{"SourceAddress", "1 Secret Street", "", ""},
		{"baggage", "user=secret,service.name=invoice%20mailer;ttl=1", evidence.SenderUpstream, "invoice mailer"},
		{"baggage", "sentry-public_key=secret,sentry-release=invoice-mailer%401.2.3", evidence.SenderUpstream, "invoice-mailer"},
		{"baggage", "sentry-release=1.2.3,user=secret", "", ""},
		{"__connect.errors.connector.name", "s3-archive", evidence.SenderConnector, "s3-archive"},
		{"kafka_dlt-original-consumer-group", "invoice-mailer", evidence.SenderGroup, "invoice-mailer"},
		{"__TypeId__", "com.example.billing.Invoice", evidence.SenderClass, "com.example.billing.Invoice"},
		{"X-Service-Name", "invoice-mailer\x1b[31m", evidence.SenderApplication, "invoice-mailer?[31m"},
		{"application.name", strings.Repeat("long ", 100), evidence.SenderApplication, strings.Repeat("long ", 20) + "... (499 bytes)"},
		{"traceparent", "secret", "", ""}, {"source", "secret", "", ""}, {"customer-name", "secret", "", ""}, {"ce_subject", "secret", "", ""},
	} {
		var want []evidence.Sender
		if c.name != "" {
			want = []evidence.Sender{{Header: c.key, Kind: c.kind, Name: c.name, Producers: 1}}
		}
		got, read := sendersOf(withHeaders(t, 1, 0, batch.RecordHeader{Key: c.key, Value: []byte(c.value)}))
		if read != 1 || len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %s: of %d: %+v", c.key, c.value, read, got)
		}
		if strings.Contains(fmt.Sprint(got), "secret") {
			t.Errorf("%s reveals more than the sender's name: %+v", c.key, got)
		}
	}
}

// Senders are counted per producer, not per header. Producers with an epoch above 0 are not new, and are ignored.
func TestSendersAreCountedByProducer(t *testing.T) {
	var records []byte
	for i := range int64(60) {
		name := "invoice-mailer"
		if i%3 == 0 {
			name = fmt.Sprint("job-", i)
		}
		records = append(records, withHeaders(t, i, int16(i%2), batch.RecordHeader{Key: "ce_source", Value: []byte(name)}, batch.RecordHeader{Key: "ce_source", Value: []byte(name)})...)
	}
	got, read := sendersOf(append(records, 1, 2, 3))
	want := []evidence.Sender{{Header: "ce_source", Kind: evidence.SenderApplication, Name: "invoice-mailer", Producers: 20}, {Header: "ce_source", Kind: evidence.SenderApplication, Name: "job-*", Producers: 10}}
	if read != 30 || !reflect.DeepEqual(got, want) {
		t.Errorf("of %d: %+v", read, got)
	}
}
