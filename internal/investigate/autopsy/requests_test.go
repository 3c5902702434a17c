package autopsy

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"unicode/utf16"

	"ottla/internal/investigate/evidence"
)

const clientPackage = "org/apache/kafka/common/"

// clientWriter writes the objects of a broker's clients into a heap dump. old selects the layout of Kafka before 2.4 on
// Java 8, where strings are char arrays and request headers have no data field.
type clientWriter struct {
	*dumpWriter
	old     bool
	strings map[string]int64
	keys    map[int64]int64
}

func newClientWriter(old bool) *clientWriter {
	w := &clientWriter{newDumpWriter(8), old, map[string]int64{}, map[int64]int64{}}
	w.javaClasses()
	fields := func(refs ...string) (out []dumpFieldOf) {
		for _, name := range refs {
			out = append(out, dumpFieldOf{name, typeObject})
		}
		return out
	}
	if old {
		w.class("java/lang/String", "java/lang/Object", append(fields("value"), dumpFieldOf{"hash", typeInt})...)
		w.class(clientPackage+"protocol/ApiKeys", "java/lang/Object", append(fields("name"), dumpFieldOf{"id", typeShort})...)
		w.class(clientPackage+"requests/RequestHeader", "java/lang/Object", append(fields("apiKey", "clientId"), dumpFieldOf{"correlationId", typeInt}, dumpFieldOf{"apiVersion", typeShort})...)
	} else {
		w.class(clientPackage+"message/RequestHeaderData", "java/lang/Object", append(fields("clientId"), dumpFieldOf{"correlationId", typeInt}, dumpFieldOf{"requestApiKey", typeShort})...)
		w.class(clientPackage+"requests/RequestHeader", "java/lang/Object", append(fields("data"), dumpFieldOf{"size", typeInt})...)
	}
	w.class(clientPackage+"security/auth/KafkaPrincipal", "java/lang/Object", fields("principalType", "name")...)
	w.class(clientPackage+"network/ClientInformation", "java/lang/Object", fields("softwareName", "softwareVersion")...)
	w.class(clientPackage+"network/Selector$SelectorChannelMetadataRegistry", "java/lang/Object", fields("clientInformation")...)
	w.class(clientPackage+"requests/RequestContext", "java/lang/Object", fields("header", "connectionId", "clientAddress", "principal", "clientInformation")...)
	w.class(clientPackage+"network/KafkaChannel", "java/lang/Object", append(fields("id", "metadataRegistry"), dumpFieldOf{"disconnected", typeBoolean})...)
	w.class(clientPackage+"metrics/Sensor", "java/lang/Object", fields("name")...)
	w.flush()
	return w
}

func (w *clientWriter) string(s string) int64 {
	if at := w.strings[s]; at != 0 {
		return at
	}
	values := map[string]int64{}
	plain := !slices.ContainsFunc([]rune(s), func(r rune) bool { return r > 0xff })
	var b []byte
	switch {
	case w.old:
		for _, u := range utf16.Encode([]rune(s)) {
			b = binary.BigEndian.AppendUint16(b, u)
		}
	case plain:
		for _, r := range s {
			b = append(b, byte(r))
		}
	default:
		values["coder"] = 1
		for _, u := range utf16.Encode([]rune(s)) {
			b = binary.LittleEndian.AppendUint16(b, u)
		}
	}
	values["value"] = int64(w.primitives(w.old, b))
	w.strings[s] = int64(w.object("java/lang/String", 24, values))
	return w.strings[s]
}

// primitives writes an array of bytes or chars, and returns its address.
func (w *clientWriter) primitives(chars bool, b []byte) uint64 {
	if !chars {
		return w.bytes(b)
	}
	at := w.next
	w.next += uint64(16 + len(b))
	s := &w.seg
	s.WriteByte(subPrimitives)
	w.id(s, at)
	w.u4(s, 0)
	w.u4(s, uint32(len(b)/2))
	s.WriteByte(typeChar)
	s.Write(b)
	return at
}

func (w *clientWriter) software(name string) int64 {
	if w.old {
		return 0
	}
	return int64(w.object(clientPackage+"network/ClientInformation", 24, map[string]int64{"softwareName": w.string(name), "softwareVersion": w.string("1.0")}))
}

// request writes the heap objects of one request. The number parameter is its correlation id.
func (w *clientWriter) request(api, number int64, clientID, user, address string) {
	header := map[string]int64{"correlationId": number, "clientId": w.string(clientID)}
	if w.old {
		if w.keys[api] == 0 {
			w.keys[api] = int64(w.object(clientPackage+"protocol/ApiKeys", 40, map[string]int64{"id": api, "name": w.string(fmt.Sprint("API ", api))}))
		}
		header["apiKey"] = w.keys[api]
	} else {
		header["requestApiKey"] = api
		header = map[string]int64{"data": int64(w.object(clientPackage+"message/RequestHeaderData", 32, header))}
	}
	w.object(clientPackage+"requests/RequestContext", 56, map[string]int64{
		"header": int64(w.object(clientPackage+"requests/RequestHeader", 24, header)), "connectionId": w.string("10.0.0.1:9092-" + address + ":5000-4"),
		"principal":         int64(w.object(clientPackage+"security/auth/KafkaPrincipal", 24, map[string]int64{"principalType": w.string("User"), "name": w.string(user)})),
		"clientInformation": w.software("librdkafka"),
	})
	if w.seg.Len() > 64<<10 {
		w.flush()
	}
}

// someRequests writes the requests of a client that creates a producer for each record, and of a long-lived one.
func (w *clientWriter) someRequests(leaked, healthy int) {
	for range leaked {
		w.request(apiInitProducerID, 3, "invoice-mailer", "mailer", "10.0.0.7")
		w.request(apiProduce, 4, "invoice-mailer", "mailer", "10.0.0.7")
	}
	for i := range healthy {
		w.request(apiProduce, int64(70_000+i), "größe-Ω", "ANONYMOUS", "10.0.0.8")
	}
}

func TestADumpNamesTheApplication(t *testing.T) {
	for _, old := range []bool{false, true} {
		w := newClientWriter(old)
		w.someRequests(20, 500)
		w.object(clientPackage+"network/KafkaChannel", 100, map[string]int64{"id": w.string("10.0.0.1:9092-10.0.0.9:5000-4")})
		w.object(clientPackage+"network/KafkaChannel", 100, map[string]int64{"id": w.string("10.0.0.1:9092-10.0.0.9:5001-4"), "disconnected": 1})
		// a connection to another broker
		w.object(clientPackage+"network/KafkaChannel", 100, map[string]int64{"id": w.string("2")})
		for _, name := range []string{"Produce-CN%3Dx:job-1", "Produce-CN%3Dx:job-2", "ProduceThrottleTime-CN%3Dx:job-2", "Fetch-:reader", "Produce-", "connections"} {
			w.object(clientPackage+"metrics/Sensor", 80, map[string]int64{"name": w.string(name)})
		}
		w.partition("invoices", 3, 5000, 3000, 1)
		whole := w.end()
		d, h := readDumpBytes(t, whole)
		software := "librdkafka 1.0"
		if old {
			software = ""
		}
		from := "heap dump x.hprof"
		want := []evidence.Attribution{
			{From: from, ClientID: "invoice-mailer", Principal: "User:mailer", Address: "10.0.0.7", Software: software, Inits: 20, Produces: 20, Early: 40},
			{From: from, ClientID: "größe-Ω", Principal: "User:ANONYMOUS", Address: "10.0.0.8", Software: software, Produces: 500},
			{From: from, Address: "10.0.0.9", Connections: 1},
			{From: from, ClientID: "job-*", ClientIDs: 2, Principal: "User:CN=x"},
		}
		if !reflect.DeepEqual(d.Clients, want) {
			t.Errorf("old %v:\ngot  %+v\nwant %+v", old, d.Clients, want)
		}
		if d.Partitions[0].Topic != "invoices" && !old {
			t.Errorf("%+v", d.Partitions[0])
		}
		r := checkReport(t, &Evidence{At: testNow, Dumps: []Dump{*d}, Histograms: []Histogram{*h}})
		if len(r.Who) != 1 || r.Who[0].Name != "invoice-mailer" || r.Who[0].Confidence != evidence.Likely {
			t.Errorf("old %v: %s: %+v", old, r.Level, r.Who)
		}
		for _, m := range r.Remedies {
			if m.ID == "R0-who" {
				t.Error("got the remedy R0-who, although the application is known")
			}
		}
		// A truncated dump may yield fewer clients, but no wrong names.
		for n := len(whole) / 5; n < len(whole); n += len(whole) / 5 {
			cut, _ := readDumpBytes(t, whole[:n])
			for _, c := range cut.Clients {
				if c.ClientID != "" && c.ClientID != "invoice-mailer" && c.ClientID != "größe-Ω" && c.ClientID != "job-*" && c.ClientID != "job-1" {
					t.Errorf("%d of %d bytes name %+v", n, len(whole), c)
				}
			}
		}
	}
}

// Only a bounded sample of the requests is resolved, and the scaled counts remain about right.
func TestRequestsOfADumpAreSampled(t *testing.T) {
	w := newClientWriter(false)
	w.someRequests(3*rootsMax, 3*rootsMax)
	d, _ := readDumpBytes(t, w.end())
	if len(d.Clients) != 2 || d.Clients[0].ClientID != "invoice-mailer" || d.Clients[1].ClientID == "" {
		t.Fatalf("%+v", d.Clients)
	}
	for got, want := range map[int64]int64{d.Clients[0].Inits: 3 * rootsMax, d.Clients[0].Produces: 3 * rootsMax, d.Clients[1].Produces: 3 * rootsMax} {
		if got < want*8/10 || got > want*12/10 {
			t.Errorf("about %d, want %d: %+v", got, want, d.Clients)
		}
	}
	var r sampled[*object]
	for i := range int64(50 * rootsMax) {
		r.put(i*8, &object{}, rootsMax)
	}
	if len(r.kept) > rootsMax || len(r.kept) < rootsMax/4 {
		t.Errorf("%d roots are kept", len(r.kept))
	}
}

// A request log among the inputs identifies the application.
func TestARequestLogNamesTheApplication(t *testing.T) {
	e, err := Read(t.Context(), []string{"../collect/testdata/logs/request-4.3.1.log", "../collect/testdata/logs/authorizer-2.3.1.log"}, Options{Now: testNow})
	if err != nil || len(e.Logs) != 2 || len(e.Problems) > 0 {
		t.Fatalf("%v, %+v", err, e)
	}
	d, h := readDumpBytes(t, someDump(8))
	e.Dumps, e.Histograms = []Dump{*d}, []Histogram{*h}
	if r := checkReport(t, e); len(r.Who) == 0 || r.Who[0].What != "client id" || r.Who[0].Name != "example-orders-*" {
		t.Errorf("%s: %+v", r.Level, r.Who)
	}
}
