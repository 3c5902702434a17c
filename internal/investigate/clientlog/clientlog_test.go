package clientlog

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"ottla/internal/investigate/evidence"
)

func TestLogLines(t *testing.T) {
	for _, test := range []struct {
		line string
		want Request
	}{
		{`[2026-01-31 12:00:00,123] DEBUG Completed request:RequestHeader(apiKey=INIT_PRODUCER_ID, apiVersion=3, clientId=a, correlationId=1, b, correlationId=2) -- {transactional_id=null},response:{throttle_time_ms=0,error_code=0,producer_id=7,producer_epoch=0} from connection 10.0.0.1:9092-10.0.0.7:5000-4;totalTime:5.1,securityProtocol:SASL_SSL,principal:User:CN=x,O=y,listener:L,clientInformation:ClientInformation(softwareName=apache-kafka-java, softwareVersion=2.5.0) (kafka.request.logger)`,
			Request{Client: Client{ClientID: "a", Principal: "User:CN=x,O=y", Address: "10.0.0.7", Software: "apache-kafka-java 2.5.0"}, Init: true, PID: 7}},
		{`Completed request:{api_key=22,api_version=0,correlation_id=1,client_id=producer-1} -- {transactional_id=null},response:{error_code=51,producer_id=-1} from connection 10.0.0.1:9092-0:0:0:0:0:0:0:1:5000-4;totalTime:1,principal:User:a,listener:L`,
			Request{Client: Client{ClientID: "producer-1", Principal: "User:a", Address: "0:0:0:0:0:0:0:1"}, Init: true, PID: -1}},
		{`Principal = User:a is Allowed Operation = Write from host = 10.0.0.7 on resource = Topic:orders (kafka.authorizer.logger)`,
			Request{Client: Client{Principal: "User:a", Address: "10.0.0.7"}, PID: -1, Topic: "orders"}},
		{`Principal = User:a is Denied Operation = Write from host = 10.0.0.7 on resource = Topic:orders`, Request{}},
		{`Principal = User:a is Allowed operation = WRITE from host = 10.0.0.7 on resource = Topic:LITERAL:o for request = AddPartitionsToTxn with resourceRefCount = 1`, Request{}},
		{`Completed request:{"requestHeader":{"requestApiKey":22,"clientId":"x"`, Request{}}, // truncated
		{`Completed request:{"requestHeader":{"requestApiKey":1,"clientId":"x"}}`, Request{}},
		{`Completed request:`, Request{}},
		{``, Request{}},
	} {
		got, ok := ParseLine([]byte(test.line))
		if got != test.want || ok != (test.want != Request{}) {
			t.Errorf("%.60s...: %+v, %v", test.line, got, ok)
		}
	}
}

// Generated client ids are counted as one client with many ids. A constant id is reported unchanged, even if it ends in
// a number.
func TestTally(t *testing.T) {
	tally := NewTally()
	for i := range 300 {
		tally.Add(Request{Client: Client{ClientID: fmt.Sprintf("producer-%d", i%150), Address: "10.0.0.7"}, Init: true, Topic: "audit"})
	}
	steady := Client{ClientID: "orders-1", Address: "10.0.0.8"}
	for _, topic := range []string{"orders", "invoices", "invoices", "", "invoices", "refunds"} {
		tally.Add(Request{Client: steady, Topic: topic})
	}
	tally.Of(steady).Match("refunds")
	got, left := tally.Attributions(10)
	want := []evidence.Attribution{
		{ClientID: "producer-*", ClientIDs: 150, Address: "10.0.0.7", Topic: "audit", Inits: 300},
		{ClientID: "orders-1", Address: "10.0.0.8", Produces: 6, Matched: 1, Topics: []evidence.TopicUse{{Topic: "refunds", Produces: 1, Matched: 1}, {Topic: "invoices", Produces: 3}, {Topic: "orders", Produces: 1}}},
	}
	slices.Reverse(want) // clients with matched producer ids come first
	if left != 0 || !reflect.DeepEqual(got, want) {
		t.Errorf("%d left\ngot  %+v\nwant %+v", left, got, want)
	}
	if one, left := tally.Attributions(1); len(one) != 1 || left != 1 {
		t.Errorf("%+v, %d left", one, left)
	}
}

func TestManyTopicsOfOneClient(t *testing.T) {
	tally := NewTally()
	for i := range 3 * evidence.AttributionTopicsMax {
		tally.Add(Request{Topic: fmt.Sprint("t", i)})
	}
	if got, _ := tally.Attributions(1); len(got[0].Topics) != evidence.AttributionTopicsMax || !got[0].TopicsLeftOut || got[0].Topic != "" {
		t.Errorf("%+v", got)
	}
}

func TestATallyStaysBounded(t *testing.T) {
	tally := NewTally()
	for i := range idsMax + 1000 {
		tally.Of(Client{ClientID: fmt.Sprintf("x-%d", i)}).Inits++
	}
	for i := range ClientsMax + ClientsMax/2 {
		tally.Of(Client{Address: fmt.Sprintf("10.%d.%d.%d", i>>16, i>>8&255, i&255)}).Produces++
	}
	tally.Of(Client{ClientID: strings.Repeat("long", 1000)})
	got, left := tally.Attributions(5)
	if len(tally.counts) > ClientsMax || len(tally.ids) > idsMax || got[0].Inits != idsMax+1000 || got[0].ClientIDs != idsMax || int64(len(got))+left != ClientsMax+ClientsMax/2+2 {
		t.Errorf("%d clients, %d ids, %d left, first %+v", len(tally.counts), len(tally.ids), left, got[0])
	}
	for c := range tally.counts {
		if len(c.ClientID) > nameMax+40 {
			t.Errorf("%d bytes of a name are kept", len(c.ClientID))
		}
	}
}

// JSON syntax inside a client id is not mistaken for a field of the request, and a truncated line is rejected.
func TestRequestAsJSON(t *testing.T) {
	const line = `Completed request:{"requestHeader":{"requestApiKey":22,"clientId":"a\",\"principal\":\"User:b}{","x":[1,{"clientId":"c"}]}, "request" : {"principal":"d"},"response":{"errorCode":0,"producerId":7},"principal":"User:é","connection":"1:2-10.0.0.7:3-4"} (kafka.request.logger)`
	want := Request{Client: Client{ClientID: `a","principal":"User:b}{`, Principal: "User:é", Address: "10.0.0.7"}, Init: true, PID: 7}
	if r, ok := ParseLine([]byte(line)); !ok || r != want {
		t.Errorf("%+v, %v", r, ok)
	}
	for n := range strings.LastIndexByte(line, '}') {
		if r, ok := ParseLine([]byte(line[:n])); ok {
			t.Errorf("the first %d bytes: %+v", n, r)
		}
	}
}

// The topic is reported only if the response contains exactly one. Many unterminated "{topic=" prefixes must not take
// quadratic time.
func TestTopicOfResponse(t *testing.T) {
	const one, other = "{topic=a.b,partition_responses=[x]}", "{topic=c,partition_responses=[]}"
	for answer, want := range map[string]string{"": "", one: "a.b", one + other: "", "{topic={topic=c,partition_responses=": "c", "{topic=a b,partition_responses=": "", strings.Repeat("{topic=", 1<<17) + one: "a.b"} {
		if got := producedTo(answer); got != want {
			t.Errorf("%.50s: %q, want %q", answer, got, want)
		}
	}
}
