package collect

import (
	"cmp"
	"encoding/base64"
	"net/url"
	"slices"
	"strings"

	"ottla/internal/base/clients"
	"ottla/internal/investigate/evidence"
	"ottla/internal/protocol/batch"
)

// Limits on reading sender names from record headers.
const (
	senderNameBytes = 100 // bytes kept of each name
	// senderBatches is the number of new producers to inspect. One batch of each is read.
	senderBatches = 100
	// senderRecords is the number of records to inspect per batch. A few are enough, because one application wrote them
	// all.
	senderRecords = 3
)

// senderHeader describes a record header that identifies the sender.
type senderHeader struct {
	kind evidence.SenderKind
	read func(value string) string // extracts the name from the value; returns "" if there is none
}

// senderHeaders maps the lower-case keys of the headers whose values a scan reads by default.
// docs/reference/investigation.md links to this list.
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
	// set by Spring Kafka on dead-letter records
	"kafka_dlt-original-consumer-group": {evidence.SenderGroup, asIs},
	"__typeid__":                        {evidence.SenderClass, asIs}, // Spring's JsonSerializer
}

// ownHeaders lists common keys of custom headers that identify the sender, in lower case and without separators or a
// leading x.
var ownHeaders = []string{
	"servicename", "applicationname", "appname", "producername", "sourceservice", "sourceapplication",
	"producerservice", "producerapplication",
}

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

// plainAddress strips the user, query and fragment from a URI reference, since they may be secret or specific to one
// record.
func plainAddress(value string) string {
	u, err := url.Parse(value)
	if err != nil {
		return ""
	}
	u.User = nil
	u.RawQuery = ""
	u.ForceQuery = false
	u.Fragment = ""
	u.RawFragment = ""
	return u.String()
}

// fullAddress is like plainAddress, but returns "" unless the value has a scheme.
func fullAddress(value string) string {
	if !strings.Contains(value, "://") {
		return ""
	}
	return plainAddress(value)
}

// skyWalkingParent returns the sending service, which is the fifth of the eight fields of an sw8 header.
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

// baggageService returns the service name in a W3C baggage header. It also accepts a Sentry release of the form
// name@version.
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

// sendersOf counts the sender names in one batch of each new producer. read is the number of producers inspected.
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
		// ParseTrusted skips the checksum, which is verified only for the few batches that are inspected.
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
		return cmp.Or(cmp.Compare(b.Producers, a.Producers), cmp.Compare(a.Header, b.Header),
			cmp.Compare(a.Name, b.Name))
	})
	return senders[:min(len(senders), evidence.SendersMax)], int64(len(seen))
}

// sendersIn returns the sender names in the first records of a batch.
func sendersIn(b batch.Batch) map[evidence.Sender]struct{} {
	out := map[evidence.Sender]struct{}{}
	n := 0
	_ = b.Records(func(r batch.Record) error { // on a corrupt record, keep the names found so far
		n++
		if n > senderRecords {
			return errEnough
		}
		for _, h := range r.Headers {
			known, names := senderHeaderOf(h.Key)
			if !names {
				continue
			}
			if name := strings.TrimSpace(known.read(string(h.Value))); name != "" {
				sender := evidence.Sender{
					Header: clients.Text([]byte(h.Key), headerKeyBytes),
					Kind:   known.kind,
					Name:   clients.Text([]byte(clients.Family(name)), senderNameBytes),
				}
				out[sender] = struct{}{}
			}
		}
		return nil
	})
	return out
}
