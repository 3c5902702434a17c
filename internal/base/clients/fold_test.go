package clients

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

func TestFold(t *testing.T) {
	for id, want := range map[string]string{
		"producer-17":             "producer-*",
		"mailer-7d9f8c6b5d-x2k4q": "mailer-*-*",
		"mailer-bcdf5b6c7-zwxkq":  "mailer-*-*",
		"mailer-5d6f7b8-24567":    "mailer-*-*",
		// older versions stored ids that were only partly normalised
		"mailer-*-x2k4q":                          "mailer-*-*",
		"Mail-7d9f8c6b5d-x2k4q":                   "Mail-*-*",
		"mailer-7d9f8c6b5d-x2k4q-producer-3":      "mailer-*-*-producer-*",
		"mailer-7d9f8c6b5d-x2k4q.shop.svc":        "mailer-*-*.shop.svc",
		"sarama@mailer-7d9f8c6b5d-x2k4q":          "sarama@mailer-*-*",
		"backup-8wz5n":                            "backup-*",
		"report-29471040-tq7lm":                   "report-*-*",
		"render-3-b9xkc":                          "render-*-*",
		"ledger-0":                                "ledger-*",
		"ledger-12.ledger.shop.svc":               "ledger-*.ledger.shop.svc",
		"worker-a3f9c1":                           "worker-*",
		"worker_E4B7A2C":                          "worker_*",
		"worker-fedcba":                           "worker-*",
		"fb3c9a7d21e0":                            "*",
		"api-01ARZ3NDEKTSV4RRFFQ69G5FAV":          "api-*",
		"api-01arz3ndektsv4rrffq69g5fav":          "api-*",
		"api-V1StGXR8_Z5jdHi6B-myT":               "api-*",
		"api-V1StGXR8_Z5jdHi6B-myT-producer":      "api-*-producer",
		"api-0ujtsYcgvSTl8PAuAdqWYSMnLOv":         "api-*", // a KSUID
		"api-9m4e2mr0ui3e8a215n4g":                "api-*", // an xid
		strings.Repeat("order-", 9) + "7d9fx2k4q": strings.Repeat("order-", 9) + "*",
	} {
		if got := Fold(id); got != want {
			t.Errorf("Fold(%q) = %q, want %q", id, got, want)
		}
	}
}

func TestFoldKeepsNames(t *testing.T) {
	for id := range strings.FieldsSeq(`
		rdkafka sarama kgo kafkajs s3-sink ec2-reaper k8s-events log4j-appender i18n-sync oauth2-proxy team1 db01 node-db01
		payments-v2 payments-v3 shop-b2b shop-b2c shop-b2b2c gateway-http gateway-https gateway-http2 gateway-grpc gateway-grpcs
		gateway-smtps bridge-mqtt5 bridge-mqtts cdc-pgsql cdc-mssql cdc-mysql orders-cdcv2 certs-pkcs8 net-tcpv6 net-dhcp6
		orders-facade orders-decade shop-cafe24 news-feed01 meet-face2face orders-added orders-batch orders-prod1 orders-stage
		orders-retry orders-dlq orders-sync orders-crypt orders-eu-west orders-us-east1 agg-180d agg-365d sha256-worker x509-check
		base64-decoder utf8mb4-import nightly-scripts-https order-service-producer inventory-reservation payment_service_prod1
		OrderServiceProducer1 PaymentGatewayService InventorySyncWorkerEU FraudDetectionStreams Shop.Billing.Invoices
		Checkout-Api-Producer Billing_Export_Worker PAYMENT_SERVICE_PROD1 CRMToERPOrderExporter OrderS3ToDynamoDbSync
		KafkaMirrorMaker2Prod XmlHttpRequestHandler AWSLambdaOrderHandler customerNotifications myApp-orderEvents-dev
		SAP-IDoc-Adapter-Prod IoTTelemetryIngestV2 ClickhouseSinkConnector RechnungsversandDienst Zahlungsverkehr-Prod1
		internationalization elasticsearchindexer postgresqlcdcsource kubernetesjobwatcher JDBCSourceConnectorOracle19c
		connector-producer-jdbc-sink debezium-postgres console-producer _confluent-ksql-default_query strimzi-topic-operator
		filebeat logstash fluent-bit telegraf otel-collector akhq kafka-ui faust-app spark-kafka-source 请求服务 é1`) {
		if got := Fold(id); got != id {
			t.Errorf("Fold(%q) = %q", id, got)
		}
	}
}

// The random part of a client id can look like a word by chance, and Fold then keeps it. This must be so rare that a
// quota on the normalised id still throttles a producer leak.
func TestFoldGeneratedNames(t *testing.T) {
	const (
		count     = 2000
		missedMax = count / 200
		hex       = "0123456789abcdef"
		base62    = digits + "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	)
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct{ pattern, alphabet, want string }{
		{"mailer-7d9f8c6b5d-#####", podAlphabet, "mailer-*-*"},
		{"mailer-##########-#####", podAlphabet, "mailer-*-*"},
		{"mailer-########-x2k4q", "456789bcdf", "mailer-*-*"},
		{"mailer-#####", podAlphabet, "mailer-*"},
		{"mailer-29471040-#####", podAlphabet, "mailer-*-*"},
		{"mailer-######", hex, "mailer-*"},
		{"mailer-########", hex, "mailer-*"},
		{"############", hex, "*"},
		{"mailer-01########################", ulidAlphabet, "mailer-*"},
		{"mailer-#####################", base62 + "-_", "mailer-*"},
		{"OrderService_#####################-producer", base62 + "-_", "OrderService_*-producer"},
		{"mailer-###########################", base62, "mailer-*"},
	} {
		var missed []string
		for range count {
			id := strings.Map(func(r rune) rune {
				if r == '#' {
					return rune(c.alphabet[random.IntN(len(c.alphabet))])
				}
				return r
			}, c.pattern)
			if got := Fold(id); got != c.want {
				missed = append(missed, id+" as "+got)
			}
		}
		if len(missed) > missedMax {
			t.Errorf("%s: %d of %d are not folded to %s, such as %q", c.pattern, len(missed), count, c.want, missed[:5])
		}
		t.Logf("%s: %d of %d missed", c.pattern, len(missed), count)
	}
}

// FuzzFoldNumbers compares FoldNumbers with a reference implementation. The output of FoldNumbers must not change, or
// stored quotas would stop matching their clients.
func FuzzFoldNumbers(f *testing.F) {
	for _, id := range []string{
		"producer-17", "mailer-7d9f8c6b5d-x2k4q", "w-a3f9c1", "w-a3f9c1b7", "w-3f9c1b7a", "w7f3a9c1b77-1", "é1-1é-1", "1.2_3", "s3",
		"a-550e8400-e29b-41d4-a716-446655440000-2", "api-01ARZ3NDEKTSV4RRFFQ69G5FAV",
	} {
		f.Add(id)
	}
	long := regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:xdigit:]]*[0-9][[:xdigit:]]{7,}`)
	word := regexp.MustCompile(`([[:alnum:]]|[^[:ascii:]])+`)
	f.Fuzz(func(t *testing.T, id string) {
		want := word.ReplaceAllStringFunc(long.ReplaceAllString(id, "*"), func(w string) string {
			if strings.ContainsFunc(w, func(r rune) bool { return r > unicode.MaxASCII || !unicode.IsDigit(r) }) {
				return w
			}
			return "*"
		})
		if got := FoldNumbers(id); got != want {
			t.Errorf("FoldNumbers(%q) = %q, want %q", id, got, want)
		}
		if folded := Fold(id); FoldNumbers(folded) != folded {
			t.Errorf("no quota could be set for Fold(%q) = %q", id, folded)
		}
	})
}
