package diagnose

import (
	"regexp"
	"strings"

	"ottla/internal/investigate/evidence"
)

// place is the platform that hosts a cluster, as inferred from the brokers' host names. It determines how broker
// settings are changed.
type place struct {
	name               string
	cluster, namespace string // set only for Strimzi
}

var strimziHost = regexp.MustCompile(`\.([a-z0-9][a-z0-9.-]*)-kafka-brokers\.([a-z0-9][a-z0-9-]*)\.svc`)

const (
	placeStrimzi       = "Strimzi"
	placeMSK           = "Amazon MSK" // provisioned clusters, with Standard or Express brokers
	placeMSKServerless = "Amazon MSK Serverless"
	placeConfluent     = "Confluent Cloud"
	placeAiven         = "Aiven"
	placeEventHubs     = "Azure Event Hubs"
)

func placeOf(brokers []evidence.Broker) place {
	for i := range brokers {
		host := strings.ToLower(brokers[i].Host)
		if m := strimziHost.FindStringSubmatch(host); m != nil {
			return place{placeStrimzi, m[1], m[2]}
		}
		switch {
		case strings.HasSuffix(host, ".amazonaws.com") && strings.Contains(host, ".kafka-serverless."):
			return place{name: placeMSKServerless}
		case strings.HasSuffix(host, ".amazonaws.com") && strings.Contains(host, ".kafka."):
			return place{name: placeMSK}
		case strings.HasSuffix(host, ".confluent.cloud"):
			return place{name: placeConfluent}
		case strings.HasSuffix(host, ".aivencloud.com"):
			return place{name: placeAiven}
		case strings.HasSuffix(host, ".servicebus.windows.net"):
			return place{name: placeEventHubs}
		}
	}
	return place{}
}

// provided reports whether only the provider can change broker settings.
func (p place) provided() bool {
	switch p.name {
	case placeMSKServerless, placeConfluent, placeAiven, placeEventHubs:
		return true
	}
	return false
}

// managed reports whether only the provider can start brokers and access their files.
func (p place) managed() bool { return p.provided() || p.name == placeMSK }
