package clustertool

import (
	"time"

	"ottla/internal/cluster/objects"
)

// Prices are a provider's list prices in US dollars. Deletions are free with all providers.
type Prices struct {
	Service string  `json:"service"`
	Class   string  `json:"class"` // the storage class and the region
	GBMonth float64 `json:"gb_month"`
	Write   float64 `json:"write"` // of one request, also of one that lists
	Read    float64 `json:"read"`
}

// pricesOf returns the prices of the store's provider. A directory gets those of S3, to show what a bucket would cost.
// Each class survives the loss of a zone.
func pricesOf(store objects.Store) Prices {
	provider := ""
	if bucket, ok := objects.InspectorOf(store); ok {
		provider = bucket.Provider()
	}
	switch provider {
	case "google":
		return Prices{
			Service: "Google Cloud Storage",
			Class:   "Standard in us-east1",
			GBMonth: 0.020,
			Write:   0.005 / 1000,
			Read:    0.0004 / 1000,
		}
	case "azure":
		return Prices{
			Service: "Azure Blob Storage",
			Class:   "Hot with ZRS in East US",
			GBMonth: 0.026,
			Write:   0.0625 / 10_000,
			Read:    0.004 / 10_000,
		}
	}
	return Prices{
		Service: "S3",
		Class:   "Standard in us-east-1",
		GBMonth: 0.023,
		Write:   0.005 / 1000,
		Read:    0.0004 / 1000,
	}
}

// storage returns the daily cost of stored bytes.
func (p Prices) storage(bytes int64) float64 {
	const daysPerMonth = 30
	return float64(bytes) / bytesPerGB * p.GBMonth / daysPerMonth
}

// commits returns the daily cost of one upload in each period.
func (p Prices) commits(period time.Duration) float64 {
	return secondsPerDay / period.Seconds() * p.Write
}
