package clustertool

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
)

const (
	// probeTime limits the tests and measurements. With the cleanup and the settings, a probe ends within a minute.
	probeTime  = 40 * time.Second
	removeTime = 10 * time.Second
	// Each kind of request is timed samplesMax times, or until sampleTime has passed.
	samplesMax = 15
	sampleTime = 2 * time.Second
	// inFlightBytes is what a default Java producer has in flight for a partition: five batches of 16 KiB.
	inFlightBytes = 5 * 16 << 10
	largeBytes    = 1 << 20
	// transactionCommits is how many commits a transaction with an offset waits for; see docs/reference/cluster.md.
	transactionCommits = 5
)

// The verdicts of a probe.
const (
	Fit     = "fit"
	Unfit   = "unfit"
	Unknown = "unknown" // a request failed, or the probe was interrupted
)

// ProbeResult is the result of Probe. Clients and Cost are nil unless the store is fit.
type ProbeResult struct {
	Verdict   string          `json:"verdict"`
	Problem   string          `json:"problem,omitempty"`
	Passed    []string        `json:"passed"` // the tests: "startup" and "contract"
	Latencies []Latency       `json:"latencies"`
	Clients   *ClientEstimate `json:"clients"`
	Cost      *VolumeCost     `json:"cost"`   // nil for a directory
	Bucket    *Bucket         `json:"bucket"` // nil for a directory, or if the store was not reached
	Scratch   string          `json:"scratch"`
	// Left lists the objects that may remain, and LeftProblem says why.
	Left        []string `json:"left"`
	LeftProblem string   `json:"left_problem,omitempty"`
}

// Latency is the duration of one kind of request, including its retries.
type Latency struct {
	Request      string  `json:"request"`
	Bytes        int     `json:"bytes"`
	Samples      int     `json:"samples"`
	MedianMillis float64 `json:"median_ms"`
	MaxMillis    float64 `json:"max_ms"`
}

// ClientEstimate is the most that clients with default settings get from a volume without store.log.
type ClientEstimate struct {
	CommitMillis            float64 `json:"commit_ms"` // between two commits of a busy volume
	IdleAckMillis           float64 `json:"idle_ack_ms"`
	BusyAckMillis           float64 `json:"busy_ack_ms"`
	PartitionBytesPerSecond float64 `json:"partition_bytes_per_second"`
	WaitsPerSecond          float64 `json:"waits_per_second"` // records or offset commits, one after the other
	TransactionsPerSecond   float64 `json:"transactions_per_second"`
}

// VolumeCost is the daily cost of the commits of a volume that is never idle.
type VolumeCost struct {
	Requests float64 `json:"requests"`
	Prices   Prices  `json:"prices"`
}

// Probe tests whether brokers can share the store at location, and measures it. It writes only below a scratch prefix,
// which it removes also if ctx is cancelled. It returns an error only if the store cannot be opened.
func Probe(ctx context.Context, location string, logger *slog.Logger) (ProbeResult, error) {
	store, err := openStore(location, logger)
	if err != nil {
		return ProbeResult{}, err
	}
	return probe(ctx, store), nil
}

func probe(ctx context.Context, store *objects.Observer) ProbeResult {
	scratch := objects.NewScratch(store)
	r := ProbeResult{
		Verdict:   Fit,
		Scratch:   scratch.Prefix,
		Passed:    []string{},
		Latencies: []Latency{},
		Left:      []string{},
	}
	limited, cancel := context.WithTimeoutCause(ctx, probeTime, fmt.Errorf("the tests did not finish in %s", probeTime))
	defer cancel()
	err := r.test(limited, scratch)

	store.SetPatience(membership.StorePatience) // forgets the requests that ran out of retries
	removing, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTime)
	defer cancel()
	if left, err := scratch.Remove(removing); err != nil {
		r.Left = append(r.Left, left...)
		r.LeftProblem = err.Error()
	}

	// If the tests have not reached the store, the requests for its settings would fail in the same way.
	reached := len(r.Passed) > 0 || errors.Is(err, objects.ErrUnfit)
	if ctx.Err() == nil && reached {
		r.Bucket = inspectBucket(ctx, store)
	}
	switch {
	case errors.Is(err, objects.ErrUnfit):
		r.Verdict = Unfit
		r.Problem = err.Error()
	case r.Bucket.danger() != "":
		r.Verdict = Unfit
		r.Problem = r.Bucket.danger()
	case ctx.Err() != nil:
		r.Verdict = Unknown
		r.Problem = "the probe was interrupted"
	case err != nil:
		r.Verdict = Unknown
		r.Problem = err.Error()
	default:
		r.estimate(pricesOf(store))
	}
	return r
}

func (r *ProbeResult) test(ctx context.Context, scratch *objects.Scratch) error {
	if err := objects.Check(ctx, scratch); err != nil {
		return err
	}
	r.Passed = append(r.Passed, "startup")
	s := objects.Retrying(scratch)
	if err := objects.Contract(ctx, s); err != nil {
		return err
	}
	r.Passed = append(r.Passed, "contract")
	return r.measure(ctx, s)
}

// measure times the requests that brokers send, one at a time. The first kind is a commit.
func (r *ProbeResult) measure(ctx context.Context, s objects.Store) error {
	data := make([]byte, largeBytes)
	_, _ = rand.Read(data) // never fails
	name := func(size, i int) string { return "timed/" + strconv.Itoa(size) + "/" + strconv.Itoa(i) }
	create := func(size int) func(int) error {
		return func(i int) error { return except(s.Create(ctx, name(size, i), data[:size]), fs.ErrExist) }
	}
	get := func(name string) error {
		_, err := s.Get(ctx, name, 0, -1)
		return err
	}
	for _, kind := range []struct {
		request string
		bytes   int
		do      func(i int) error
	}{
		{"create", inFlightBytes, create(inFlightBytes)},
		{"create", largeBytes, create(largeBytes)},
		{"read", largeBytes, func(int) error { return get(name(largeBytes, 0)) }},
		{"read missing", 0, func(int) error { return except(get("timed/missing"), fs.ErrNotExist) }},
		{"list", 0, func(int) error {
			_, err := s.List(ctx, "timed/", "", samplesMax)
			return err
		}},
		{"delete", 0, func(i int) error { return s.Delete(ctx, []string{name(inFlightBytes, i)}) }},
	} {
		took, err := sampleMillis(kind.do)
		if err != nil {
			return err
		}
		r.Latencies = append(r.Latencies, Latency{
			Request:      kind.request,
			Bytes:        kind.bytes,
			Samples:      len(took),
			MedianMillis: took[len(took)/2],
			MaxMillis:    took[len(took)-1],
		})
	}
	return nil
}

// sampleMillis times do at least once, and returns the sorted durations. It passes the number of each sample.
func sampleMillis(do func(i int) error) (took []float64, err error) {
	first := time.Now()
	for i := range samplesMax {
		began := time.Now()
		if err := do(i); err != nil {
			return nil, err
		}
		took = append(took, float64(time.Since(began).Microseconds())/1000)
		if time.Since(first) >= sampleTime {
			break
		}
	}
	slices.Sort(took)
	return took, nil
}

// except returns err, or nil if that is the expected error.
func except(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}

// estimate derives the clients' rates from the latency of a commit. A busy volume starts a commit after the default
// interval, or when the previous one has finished if that is later. A directory has no interval.
func (r *ProbeResult) estimate(prices Prices) {
	upload := r.Latencies[0].MedianMillis
	period := max(upload, 0.001) // in milliseconds; the minimum prevents a division by zero
	if r.Bucket != nil {
		period = max(period, float64(volume.IntervalDefault.Milliseconds()))
		interval := time.Duration(period * float64(time.Millisecond))
		r.Cost = &VolumeCost{Requests: prices.commits(interval), Prices: prices}
	}
	commits := 1000 / period
	r.Clients = &ClientEstimate{
		CommitMillis:            period,
		IdleAckMillis:           upload,
		BusyAckMillis:           period + upload,
		PartitionBytesPerSecond: inFlightBytes * commits,
		WaitsPerSecond:          commits,
		TransactionsPerSecond:   commits / transactionCommits,
	}
}
