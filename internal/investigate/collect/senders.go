package collect

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"ottla/internal/batch"
	"ottla/internal/clients"
	"ottla/internal/investigate/evidence"
)

// Limits of senders.
const (
	senderNameBytes = 100 // of a name that is kept
	// senderBatches is how many newborn producers are looked into, one batch of each.
	senderBatches = 100
	// senderRecords is how many records of a batch are looked at: one application has written all of them.
	senderRecords = 3
)

// senderHeader is a header whose purpose is to name who sent a record.
type senderHeader struct {
	kind evidence.SenderKind
	read func(value string) string // the name in the value, empty if there is none
}

// senderHeaders are all whose values are read without being asked for, by their names in lower case. docs/investigate.md lists them.
var senderHeaders = map[string]senderHeader{
	"ce_source":                       {evidence.SenderApplication, plainAddress},     // CloudEvents in binary mode
	"sw8":                             {evidence.SenderApplication, skyWalkingParent}, // Apache SkyWalking
	"pinpoint-pappname":               {evidence.SenderApplication, asIs},
	"sourceaddress":                   {evidence.SenderApplication, fullAddress}, // MassTransit
	"nservicebus.originatingendpoint": {evidence.SenderApplication, asIs},
	"rbs2-sender-address":             {evidence.SenderApplication, asIs},        // Rebus
	"baggage":                         {evidence.SenderUpstream, baggageService}, // OpenTelemetry, Sentry
	"__debezium.context.connectorlogicalname": {evidence.SenderConnector, asIs},
	"__connect.errors.connector.name":         {evidence.SenderConnector, asIs}, // Kafka Connect, in dead letters
	"kafka_dlt-original-consumer-group":       {evidence.SenderGroup, asIs},     // Spring, in dead letters
	"__typeid__":                              {evidence.SenderClass, asIs},     // Spring's JsonSerializer
}

// ownHeaders are what organisations call a header of their own for the same purpose, in lower case and without separators and a leading x.
var ownHeaders = []string{"servicename", "applicationname", "appname", "producername", "sourceservice", "sourceapplication", "producerservice", "producerapplication"}

var headerSeparators = strings.NewReplacer("-", "", "_", "", ".", "")

func senderHeaderOf(key string) (senderHeader, bool) {
	key = strings.ToLower(key)
	if h, ok := senderHeaders[key]; ok {
		return h, true
	}
	if slices.Contains(ownHeaders, strings.TrimPrefix(headerSeparators.Replace(key), "x")) {
		return senderHeader{evidence.SenderApplication, asIs}, true
	}
	return senderHeader{}, false
}

func asIs(value string) string { return value }

// plainAddress is a URI or a part of one, without what may be secret or about a single record.
func plainAddress(value string) string {
	u, err := url.Parse(value)
	if err != nil {
		return ""
	}
	u.User, u.RawQuery, u.ForceQuery, u.Fragment, u.RawFragment = nil, "", false, "", ""
	return u.String()
}

// fullAddress is plainAddress where there is no doubt that it is one.
func fullAddress(value string) string {
	if !strings.Contains(value, "://") {
		return ""
	}
	return plainAddress(value)
}

// skyWalkingParent is the fifth of the eight fields of the header sw8, the service that sends.
func skyWalkingParent(value string) string {
	fields := strings.Split(value, "-")
	if len(fields) != 8 {
		return ""
	}
	name, err := base64.StdEncoding.DecodeString(fields[4])
	if err != nil {
		return ""
	}
	return string(name)
}

// baggageService is what the W3C header baggage says of a service. Sentry's member is a release, called name@version where it has a name.
func baggageService(value string) string {
	for member := range strings.SplitSeq(value, ",") {
		member, _, _ = strings.Cut(member, ";")
		key, text, _ := strings.Cut(member, "=")
		text, err := url.PathUnescape(strings.TrimSpace(text))
		if err != nil {
			continue
		}
		switch strings.TrimSpace(key) {
		case "service.name":
			return text
		case "sentry-release":
			if name, _, named := strings.Cut(text, "@"); named {
				return name
			}
		}
	}
	return ""
}

// sendersOf counts the names of senders in the records of newborn producers, one batch of each; read is how many producers that were.
func sendersOf(records []byte) (senders []evidence.Sender, read int64) {
	counts := map[evidence.Sender]int64{}
	seen := map[int64]bool{}
	unfolded := 0
	for len(records) > 0 && len(seen) < senderBatches && unfolded < fingerprintUnfolded {
		b, err := batch.ParseTrusted(records)
		if err != nil {
			break
		}
		records = records[b.Size():]
		if h := b.Header(); !newborn(h) || h.RecordCount <= 0 || seen[h.ProducerID] {
			continue
		}
		if _, err := batch.Parse(b.Bytes()); err != nil {
			continue
		}
		plainBatch, err := unfold(b.Bytes())
		if err != nil {
			continue
		}
		unfolded += plainBatch.Size()
		seen[b.Header().ProducerID] = true
		for s := range sendersIn(plainBatch) {
			if _, counted := counts[s]; counted || len(counts) < 10*evidence.SendersMax {
				counts[s]++
			}
		}
	}
	for s, n := range counts {
		s.Producers = n
		senders = append(senders, s)
	}
	slices.SortFunc(senders, func(a, b evidence.Sender) int {
		return cmp.Or(cmp.Compare(b.Producers, a.Producers), cmp.Compare(a.Header, b.Header), cmp.Compare(a.Name, b.Name))
	})
	return senders[:min(len(senders), evidence.SendersMax)], int64(len(seen))
}

// sendersIn are the names in the first records of a batch.
func sendersIn(b batch.Batch) map[evidence.Sender]struct{} {
	out := map[evidence.Sender]struct{}{}
	n := 0
	_ = b.Records(func(r batch.Record) error { // what came before a damaged record counts
		if n++; n > senderRecords {
			return errEnough
		}
		for _, h := range r.Headers {
			known, names := senderHeaderOf(h.Key)
			if !names {
				continue
			}
			if name := strings.TrimSpace(known.read(string(h.Value))); name != "" {
				out[evidence.Sender{Header: clients.Text([]byte(h.Key), headerKeyBytes), Kind: known.kind, Name: clients.Text([]byte(clients.Family(name)), senderNameBytes)}] = struct{}{}
			}
		}
		return nil
	})
	return out
}
