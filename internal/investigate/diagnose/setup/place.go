package setup

import (
	"regexp"
	"strings"

	"ottla/internal/investigate/evidence"
)

// Place is the platform that hosts a cluster, as inferred from the brokers' host names. It determines how broker
// settings are changed.
type Place struct {
	Name               string
	Cluster, Namespace string // set only for Strimzi
}

var strimziHost = regexp.MustCompile(`\.([a-z0-9][a-z0-9.-]*)-kafka-brokers\.([a-z0-9][a-z0-9-]*)\.svc`)

const (
	PlaceStrimzi       = "Strimzi"
	PlaceMSK           = "Amazon MSK" // provisioned clusters, with Standard or Express brokers
	PlaceMSKServerless = "Amazon MSK Serverless"
	placeConfluent     = "Confluent Cloud"
	placeAiven         = "Aiven"
	placeEventHubs     = "Azure Event Hubs"
)

func PlaceOf(brokers []evidence.Broker) Place {
	for i := range brokers {
		host := strings.ToLower(brokers[i].Host)
		if m := strimziHost.FindStringSubmatch(host); m != nil {
			return Place{PlaceStrimzi, m[1], m[2]}
		}
		switch {
		case strings.HasSuffix(host, ".amazonaws.com") && strings.Contains(host, ".kafka-serverless."):
			return Place{Name: PlaceMSKServerless}
		case strings.HasSuffix(host, ".amazonaws.com") && strings.Contains(host, ".kafka."):
			return Place{Name: PlaceMSK}
		case strings.HasSuffix(host, ".confluent.cloud"):
			return Place{Name: placeConfluent}
		case strings.HasSuffix(host, ".aivencloud.com"):
			return Place{Name: placeAiven}
		case strings.HasSuffix(host, ".servicebus.windows.net"):
			return Place{Name: placeEventHubs}
		}
	}
	return Place{}
}

// Provided reports whether only the provider can change broker settings.
func (p Place) Provided() bool {
	switch p.Name {
	case PlaceMSKServerless, placeConfluent, placeAiven, placeEventHubs:
		return true
	}
	return false
}

// Managed reports whether only the provider can start brokers and access their files.
func (p Place) Managed() bool { return p.Provided() || p.Name == PlaceMSK }

// LikeKafka reports whether a vendor's brokers are those of Apache Kafka, or may be built from its source.
func LikeKafka(vendor evidence.Vendor) bool {
	switch vendor {
	case evidence.VendorRedpanda, evidence.VendorOttla, evidence.VendorWarpStream, evidence.VendorKfake:
		return false
	}
	return true
}
