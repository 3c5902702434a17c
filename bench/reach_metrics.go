package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/bench/bed"
	"ottla/internal/base/timing"
	"ottla/internal/base/versions"
	"ottla/test/harness"
)

// The limits on the cost of the series for groups and topics, at one scrape in each scrapeInterval.
const (
	scrapeInterval   = 15 * time.Second
	scrapeSecondsMax = 1
	seriesMBMax      = 20
	seriesPercentMax = 4 // of a core
)

// versionWithoutSeries is the last version without the series. metrics.names.enable=false could not replace it, because
// the broker then still tracks the groups, to count their lost records.
const versionWithoutSeries = string(versions.V0_6)

// watched is a broker whose cost is measured.
type watched struct {
	*harness.Broker
	scrapes latencies
	page    []byte // of the last scrape
	cpu     time.Duration
	private []float64 // MB, after each scrape
	heap    float64   // MB, after a collection
}

// metricsCost returns a section that runs two brokers on copies of the same data, one of them without the series for
// groups and topics. They run at the same time, so that other work on the machine disturbs both alike.
func metricsCost(groups int) func(context.Context, *rig) error {
	return func(ctx context.Context, r *rig) error {
		load := lagLoad{topics: max(r.partitions/lagPartitions, 1), groups: groups}
		with, without, err := r.startPair(ctx, load)
		if err != nil {
			return err
		}
		if err := with.Poll(ctx, func() error { return with.checkSeries(ctx, load) }); err != nil {
			fmt.Println(err) // After a timeout, the rig reports only that.
			return err
		}
		rounds := max(int(cmp.Or(r.duration, 2*time.Minute)/scrapeInterval), 1)
		err = each(ctx, []*watched{with, without}, func(ctx context.Context, w *watched) error {
			return w.measure(ctx, load, rounds)
		})
		if err != nil {
			return err
		}
		if len(without.values("ottla_group_lag_offsets"))+len(without.values("ottla_topic_size_bytes")) > 0 {
			return errors.New("the broker to compare with also has the series")
		}
		measured := time.Duration(rounds) * scrapeInterval
		percent := func(w *watched) float64 { return 100 * w.cpu.Seconds() / measured.Seconds() }
		for _, w := range []*watched{without, with} {
			fmt.Printf("%d lines: scrapes: %s; %.2f %% of a core; heap %.1f MB; median private memory %.1f MB\n",
				bytes.Count(w.page, []byte("\n")), w.scrapes, percent(w), w.heap, w.private[len(w.private)/2])
		}
		r.limit("the live heap of the series", with.heap-without.heap, seriesMBMax, "MB")
		if !r.untimed {
			r.limit("the median time of a scrape", with.scrapes.percentile(50).Seconds(), scrapeSecondsMax, "s")
			r.limit("the processor time of the series", percent(with)-percent(without), seriesPercentMax, "% of a core")
		}
		return nil
	}
}

// startPair fills a data directory, and starts a broker with the series on it, and one without them on a copy.
func (r *rig) startPair(ctx context.Context, load lagLoad) (with, without *watched, err error) {
	r.cluster.Store = ""
	o := harness.Options{Settings: append([]string{"http.pprof.enable=true"}, r.settings...)}
	first, err := r.cluster.AddWith(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	if err := errors.Join(load.fill(ctx, first.Address), first.Stop(ctx)); err != nil {
		return nil, nil, err
	}
	same := first.Options
	other := first.Options
	other.Address = ""
	other.Data = first.Data + "-copy"
	other.Log = filepath.Join(r.dir, "without.log")
	other.Binary = r.before
	if other.Binary == "" {
		other.Binary, err = harness.Released(ctx, versionWithoutSeries)
	}
	if err := errors.Join(err, os.CopyFS(other.Data, os.DirFS(same.Data))); err != nil {
		return nil, nil, err
	}
	if with, err = r.startWatched(ctx, same); err != nil {
		return nil, nil, err
	}
	without, err = r.startWatched(ctx, other)
	return with, without, err
}

func (r *rig) startWatched(ctx context.Context, o harness.Options) (*watched, error) {
	if err := harness.FreeAddresses(&o.HTTP); err != nil {
		return nil, err
	}
	b, err := harness.Start(ctx, o)
	if err != nil {
		return nil, err
	}
	r.cluster.Brokers = append(r.cluster.Brokers, b)
	_, err = b.Await(ctx, "all partitions are loaded")
	return &watched{Broker: b}, err
}

// checkSeries returns an error until each group is counted, and those that are shown have their whole lag.
func (w *watched) checkSeries(ctx context.Context, load lagLoad) (err error) {
	if w.page, err = w.get(ctx, "/metrics"); err != nil {
		return err
	}
	lags := w.values("ottla_group_lag_offsets")
	omitted := w.values(`ottla_metrics_omitted{what="groups"}`)
	complete := len(lags) > 0 && slices.Equal(omitted, []float64{float64(load.groups - len(lags))})
	if complete && slices.Min(lags) == lagOffsets && slices.Max(lags) == lagOffsets {
		return nil
	}
	timing.Sleep(ctx, time.Second) // Scrapes without a pause would take the processor from the broker.
	return fmt.Errorf("%d of %d groups have a lag, and %v are omitted; each lag must be %d",
		len(lags), load.groups, omitted, lagOffsets)
}

// measure lets some groups advance, and scrapes, once in each round. A first round is not measured, because it loads
// the groups.
func (w *watched) measure(ctx context.Context, load lagLoad, rounds int) error {
	var before time.Duration
	start := time.Now()
	for round := range rounds + 1 {
		if err := load.commit(ctx, w.Address, 0, min(load.groups, activeGroups), lagChunk, int64(round+2)); err != nil {
			return err
		}
		if !timing.Sleep(ctx, time.Until(start.Add(time.Duration(round+1)*scrapeInterval))) {
			return context.Cause(ctx)
		}
		sent := time.Now()
		page, err := w.get(ctx, "/metrics")
		w.page = page
		w.scrapes = append(w.scrapes, time.Since(sent))
		used, memoryErr := bed.ReadMemory(w.Pid())
		cpu, cpuErr := bed.ProcessCPU([]int{w.Pid()})
		if err := errors.Join(err, memoryErr, cpuErr); err != nil {
			return err
		}
		if round == 0 {
			before = cpu
		}
		w.cpu = cpu - before
		w.private = append(w.private, used.Private*mib/1e6)
	}
	slices.Sort(w.private)
	return w.measureHeap(ctx)
}

// measureHeap forces two collections, because pools survive the first. Resident memory could not be compared: it
// varies by half of the heap from one collection to the next.
func (w *watched) measureHeap(ctx context.Context) (err error) {
	var profile []byte
	for range 2 {
		if profile, err = w.get(ctx, "/debug/pprof/heap?gc=1&debug=1"); err != nil {
			return err
		}
	}
	_, rest, _ := strings.Cut(string(profile), "# HeapAlloc = ")
	if _, err := fmt.Sscan(rest, &w.heap); err != nil {
		return fmt.Errorf("failed to read HeapAlloc in the heap profile: %w", err)
	}
	w.heap /= 1e6
	return os.WriteFile(w.Log+".heap", profile, 0o644) // It is kept with the log if a limit is missed.
}

// get returns a page of the broker. Like Prometheus, it accepts gzip.
func (w *watched) get(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+w.HTTP+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the broker responds to %s with %s", path, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// values returns the values of the series in the last scrape that start with prefix.
func (w *watched) values(prefix string) (values []float64) {
	for lines := bufio.NewScanner(bytes.NewReader(w.page)); lines.Scan(); {
		line := lines.Text()
		value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
		if err == nil && strings.HasPrefix(line, prefix) {
			values = append(values, value)
		}
	}
	return values
}
