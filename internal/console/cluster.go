package console

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/overview"
)

type clusterPage struct {
	Cluster     *query.Cluster
	Report      *overview.Report // nil if the brokers do not support it
	Problems    []string
	Brokers     []clusterBroker
	Volumes     []clusterVolume
	HasDatabase bool // a broker has reported one
	Pager       pager
	Served      int // volumes with an owner
	// The totals are negative or unknown unless they cover all volumes, or all online brokers.
	NeededBytes, StoreBytes int64
	Requests, Failures      total
}

type clusterBroker struct {
	overview.Broker
	Volumes            int
	Requests, Failures Trend
	Latency            string
}

type clusterVolume struct {
	overview.Volume
	Written, Requests Trend
}

// total is a sum of rates, which is unknown if one of them is.
type total struct {
	perSecond          float64
	measuring, missing bool
}

func (t *total) add(part Trend) {
	t.perSecond += part.PerSecond
	t.measuring = t.measuring || !part.Known
}

// String returns the formatted rate.
func (t total) String() string {
	if t.missing {
		return unknown
	}
	return Trend{Known: !t.measuring, PerSecond: t.perSecond}.String()
}

func (r *request) showCluster() (err error) {
	p := &clusterPage{}
	if p.Cluster, err = r.cluster.Brokers(r.ctx); err != nil {
		return err
	}
	if p.Report, err = r.cluster.Overview(r.ctx, p.Cluster); err == nil {
		r.describeVolumes(p)
		r.describeBrokers(p)
	} else if !errors.Is(err, overview.ErrUnsupported) {
		return err
	}
	return r.show("cluster", "cluster", "Cluster", p)
}

func (r *request) describeVolumes(p *clusterPage) {
	for _, v := range p.Report.Volumes {
		row := clusterVolume{Volume: v}
		if v.Owner >= 0 {
			p.Served++
		}
		if u := v.Use; u != nil {
			counters := fmt.Sprint(v.Number, "/", u.Epoch)
			row.Written = r.growth("volume bytes", counters, u.Bytes)
			row.Requests = r.growth("volume requests", counters, u.Requests)
		}
		p.Volumes = append(p.Volumes, row)
	}
	p.NeededBytes, p.StoreBytes = storeSizes(p.Report.Volumes)
	p.Volumes, p.Pager = paged(r, p.Volumes)
}

// storeSizes returns the total sizes of the volumes, each of which may be query.Unknown.
func storeSizes(volumes []overview.Volume) (needed, stored int64) {
	swept := true
	for _, v := range volumes {
		if v.Use == nil {
			return query.Unknown, query.Unknown
		}
		needed += v.Use.NeededBytes
		stored += v.Use.StoreBytes
		swept = swept && !v.Use.Swept.IsZero()
	}
	if !swept {
		stored = query.Unknown
	}
	return needed, stored
}

func (r *request) describeBrokers(p *clusterPage) {
	p.Problems = clusterProblems(p.Report)
	owned := map[int32]int{}
	for _, v := range p.Report.Volumes {
		owned[v.Owner]++
	}
	for _, b := range p.Report.Brokers {
		row := clusterBroker{Broker: b, Volumes: owned[b.ID]}
		if a := b.Activity; a != nil {
			// The counters restart with the broker, so each run has its own series.
			counters := fmt.Sprint(b.ID, "/", a.Started)
			row.Requests = r.growth("store requests", counters, a.Requests)
			row.Failures = r.growth("store failures", counters, a.Failures)
			commits := r.growth("commits", counters, a.Commits)
			commitTime := r.growth("commit time", counters, a.CommitMicros)
			row.Latency = latency(commits, commitTime)
			p.HasDatabase = p.HasDatabase || a.Database != nil
			p.Requests.add(row.Requests)
			p.Failures.add(row.Failures)
			if row.Failures.Known && row.Failures.PerSecond > 0 && a.FailingSeconds == 0 {
				p.Problems = append(p.Problems,
					fmt.Sprintf("Some requests of broker %d to the store failed in the last half minute.", b.ID))
			}
		} else if !b.Offline {
			// A sum without this broker would be too low.
			p.Requests.missing = true
			p.Failures.missing = true
		}
		p.Brokers = append(p.Brokers, row)
	}
}

// latency formats the mean duration of commits, given their rate and that of their total microseconds.
func latency(commits, micros Trend) string {
	switch {
	case !commits.Known || !micros.Known:
		return Trend{}.String()
	case commits.PerSecond == 0:
		return "no commits"
	}
	return rate(micros.PerSecond/commits.PerSecond/1000) + " ms"
}

func hasDatabase(b overview.Broker) bool { return b.Activity != nil && b.Activity.Database != nil }

// clusterProblems returns a sentence for everything that is wrong with a cluster or unknown about it, the most urgent
// first.
func clusterProblems(r *overview.Report) (out []string) {
	add := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	unserved := 0
	for _, v := range r.Volumes {
		if v.Owner < 0 {
			unserved++
		}
	}
	if unserved > 0 {
		add("%s no owner, so some partitions are unavailable.",
			phrase.Plural(float64(unserved), "volume has", "volumes have"))
	}
	usesDatabase := r.Level > 2 && slices.ContainsFunc(r.Brokers, hasDatabase)
	for _, b := range r.Brokers {
		if b.Unfit != "" {
			add("Broker %d is unfit for volumes: %s", b.ID, phrase.Typed(b.Unfit))
		}
		if sentence := brokerProblem(b, r, usesDatabase); sentence != "" {
			out = append(out, sentence)
		}
	}
	for _, difference := range r.Differences {
		add("Settings differ: %s", phrase.Typed(difference))
	}
	if r.RemovalHeld {
		add("Removal is held by log.removal.hold: retention, compaction and expiry are suspended.")
	}
	if e := r.Erasure; e != nil && e.Overdue {
		add("The erasure of deleted records is overdue.")
	}
	if r.Level > 1 && !r.Assessed {
		add("Unfit brokers and differences of settings are unknown, because the controller did not report them.")
	}
	return out
}

// brokerProblem returns the most urgent problem of a broker other than being unfit, or "" if it has none.
func brokerProblem(b overview.Broker, r *overview.Report, usesDatabase bool) string {
	switch a := b.Activity; {
	case hasDatabase(b) && a.Database.Problem != "" && b.Unfit == "":
		return fmt.Sprintf("Broker %d has a problem with the database: %s", b.ID, phrase.Typed(a.Database.Problem))
	case a != nil && a.FailingSeconds > 0:
		return fmt.Sprintf("Requests of broker %d to the store have been failing for %s. Its log has the error.",
			b.ID, time.Duration(a.FailingSeconds)*time.Second)
	case b.Offline:
		return fmt.Sprintf("Broker %d is offline.", b.ID)
	case b.Unchecked:
		return fmt.Sprintf("The controller has not checked broker %d yet, so it gets no volumes from fit brokers.", b.ID)
	case a == nil && r.Level > 1:
		return fmt.Sprintf("Broker %d did not report its figures. It cannot be reached, or runs an earlier version.", b.ID)
	case a != nil && a.Database == nil && !b.Drained && usesDatabase:
		return fmt.Sprintf("Broker %d has no store.log, so all volumes commit to the store, which is slower.", b.ID)
	case hasDatabase(b) && a.Database.Bypassed != "":
		return fmt.Sprintf("Volumes of broker %d commit to the store, which is slower: %s",
			b.ID, phrase.Typed(a.Database.Bypassed))
	}
	return ""
}

// clusterSteps returns the first problem of an Ottla cluster, for the page of the broker.
func (r *request) clusterSteps(cluster *query.Cluster) []step {
	report, err := r.cluster.Overview(r.ctx, cluster)
	if err != nil {
		if query.IsUnsupported(err) || errors.Is(err, overview.ErrUnsupported) {
			return nil
		}
		return []step{{Text: "Failed to check the cluster. " + r.errorText(err), Link: "/cluster"}}
	}
	if problems := clusterProblems(report); len(problems) > 0 {
		return []step{{Text: problems[0], Link: "/cluster"}}
	}
	return nil
}
