// Package clientlog parses the lines of request and authorizer logs, and counts requests by client in bounded memory.
//
// It must not know where the lines come from, or what follows from the counts (diagnose).
package clientlog

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"ottla/internal/base/clients"
)

// Investigator is the client id of this program's own investigations, which are left out.
const Investigator = "ottla-investigate"

// Request is what one line of a broker's log says of one request that makes or uses a producer.
type Request struct {
	Client
	Init    bool  // InitProducerId; else Produce
	PID     int64 // that was answered; -1: none, or not told
	Topic   string
	TopicID string // instead of Topic, as Kafka prints it; Produce from version 13
}

// The keys of requests, as logs have them.
const (
	apiProduce        = "0"
	apiInitProducerID = "22"
)

// ParseLine reads a line of a request log or an authorizer's log; ok is false for every other line and for other requests.
//
// Kafka has written requests in three forms: up to 2.6 as text ("RequestHeader(apiKey=...)"), from 2.7 as JSON, both by
// RequestChannel; and what an authorizer decided ("Principal = User:x is Allowed ...") by SimpleAclAuthorizer, AclAuthorizer and
// StandardAuthorizer.
func ParseLine(line []byte) (r Request, ok bool) {
	switch i := bytes.Index(line, []byte("ompleted request:")); {
	case i >= 0:
		rest := line[i+len("ompleted request:"):]
		if bytes.HasPrefix(rest, []byte("{\"")) {
			r, ok = parseRequestJSON(rest)
		} else {
			r, ok = parseRequestText(rest)
		}
	default:
		if i = bytes.Index(line, []byte("Principal = ")); i < 0 {
			return Request{}, false
		}
		r, ok = parseAuthorizer(line[i:])
	}
	if r.ClientID == Investigator {
		return Request{}, false // an investigation
	}
	return r, ok
}

func parseRequestJSON(b []byte) (Request, bool) {
	// Most lines are of other requests, and decoding costs more than looking.
	if !bytes.Contains(b, []byte(`"requestApiKey":22,`)) && !bytes.Contains(b, []byte(`"requestApiKey":0,`)) {
		return Request{}, false
	}
	r := Request{PID: -1}
	var api, name, version string
	var request, response []byte
	if !members(b, func(key string, value []byte) {
		switch key {
		case "requestHeader":
			members(value, func(key string, value []byte) {
				switch key {
				case "requestApiKey":
					api = string(value)
				case "clientId":
					r.ClientID = text(value)
				}
			})
		case "request":
			request = value
		case "response":
			response = value
		case "connection":
			r.Address = clients.ConnectionAddress(text(value))
		case "principal":
			r.Principal = text(value)
		case "clientInformation":
			members(value, func(key string, value []byte) {
				switch key {
				case "softwareName":
					name = text(value)
				case "softwareVersion":
					version = text(value)
				}
			})
		}
	}) {
		return Request{}, false
	}
	r.Software = clients.Software(name, version)
	switch api {
	case apiInitProducerID:
		r.Init = true
		r.PID = answeredPID(response)
	case apiProduce:
		var produce struct {
			Topics []struct {
				Name string `json:"name"`
				ID   string `json:"topicId"`
			} `json:"topicData"`
		}
		if json.Unmarshal(request, &produce) == nil && len(produce.Topics) == 1 {
			r.Topic, r.TopicID = produce.Topics[0].Name, produce.Topics[0].ID
		}
	default:
		return Request{}, false
	}
	return r, true
}

// answeredPID is the producer id in an answer to InitProducerId; -1: there is none.
func answeredPID(response []byte) int64 {
	code, answered := "0", int64(-1)
	members(response, func(key string, value []byte) {
		switch key {
		case "errorCode":
			code = string(value)
		case "producerId":
			if pid, err := strconv.ParseInt(string(value), 10, 64); err == nil {
				answered = pid
			}
		}
	})
	if code != "0" {
		return -1
	}
	return answered
}

// producedTo finds the topic in the answer to a Produce, if it is one: at DEBUG the request names none.
func producedTo(answer string) (topic string) {
	const behind = ",partition_responses="
	for {
		_, rest, found := strings.Cut(answer, "{topic=")
		if !found {
			return topic
		}
		name, _, found := strings.Cut(rest[:min(len(rest), topicNameMax+len(behind))], behind)
		if answer = rest; !found || name == "" || strings.ContainsFunc(name, notInTopics) {
			continue
		}
		if topic != "" {
			return "" // several
		}
		topic = name
	}
}

// topicNameMax is the longest name that Kafka allows, in bytes.
const topicNameMax = 249

func notInTopics(c rune) bool {
	return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '.' && c != '_' && c != '-'
}

func parseRequestText(b []byte) (Request, bool) {
	line := string(b)
	r := Request{PID: -1}
	// A client id may hold anything but is followed by what is not.
	header, body, _ := strings.Cut(line, " -- ")
	switch cmp.Or(between(header, "apiKey=", ","), between(header, "api_key=", ",")) { // 0.11 has numbers
	case "INIT_PRODUCER_ID", apiInitProducerID:
		r.Init = true
	case "PRODUCE", apiProduce:
	default:
		return Request{}, false
	}
	if r.ClientID = between(header, "clientId=", ", correlationId="); r.ClientID == "" {
		r.ClientID = strings.TrimSuffix(after(header, "client_id="), "}")
	}
	end := body
	if i := strings.LastIndex(body, " from connection "); i >= 0 {
		end = body[i:]
	}
	r.Address = clients.ConnectionAddress(between(end, " from connection ", ";"))
	r.Principal = between(end, ",principal:", ",listener:")
	r.Software = clients.Software(between(end, "softwareName=", ","), between(end, "softwareVersion=", ")"))
	if r.Init {
		answer := after(body, "response:")
		if pid, err := strconv.ParseInt(between(answer, "producer_id=", ","), 10, 64); err == nil && strings.Contains(answer, "error_code=0") {
			r.PID = pid
		}
	} else {
		r.Topic = producedTo(body)
	}
	return r, true
}

// parseAuthorizer takes what was allowed: an operation that only such requests need where the line does not name the request.
func parseAuthorizer(b []byte) (Request, bool) {
	line := string(b)
	who, what, allowed := strings.Cut(strings.TrimPrefix(line, "Principal = "), " is Allowed ")
	if !allowed {
		return Request{}, false
	}
	r := Request{PID: -1, Client: Client{Principal: who, Address: between(what, " from host = ", " on resource = ")}}
	operation := strings.ToLower(strings.ReplaceAll(between(what, "peration = ", " from host"), "_", ""))
	resource, named, _ := strings.Cut(strings.TrimSpace(after(what, " on resource = ")), " for request = ")
	switch api, _, _ := strings.Cut(named, " "); {
	case api == "InitProducerId" || api == "INIT_PRODUCER_ID", api == "" && operation == "idempotentwrite":
		r.Init = true
	case api == "Produce" || api == "PRODUCE", api == "" && operation == "write" && strings.HasPrefix(resource, "Topic:"):
		// up to 2.0 Topic:name, then Topic:LITERAL:name
		topic := strings.TrimPrefix(resource, "Topic:")
		if _, name, two := strings.Cut(topic, ":"); two {
			topic = name
		}
		r.Topic, _, _ = strings.Cut(topic, " (")
	default:
		return Request{}, false
	}
	return r, true
}

func after(s, start string) string {
	_, rest, _ := strings.Cut(s, start)
	return rest
}

func between(s, start, end string) string {
	rest := after(s, start)
	if i := strings.Index(rest, end); i >= 0 {
		return rest[:i]
	}
	return ""
}
