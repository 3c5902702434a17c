package console

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
	"ottla/internal/protocol/sources"
)

// diskFullShare is the used fraction of a disk at which the page shows a warning.
const diskFullShare = 0.9

type brokerPage struct {
	Cluster               *query.Cluster
	Partitions            int
	Leads                 map[int32]int // number of partitions that each broker leads
	Leaderless, OutOfSync int
	Uncounted             bool // Records is unknown, because the offsets of some partitions are
	Records               Trend
	Counters              *counters // traffic and rejection counters; nil if unavailable or not Ottla
	Charts                charts
	Disks                 []query.Disk
	Quotas                []query.Quota
	Pager                 pager
	Hanging               []query.OpenTransaction
	Missing               struct{ Disks, Quotas, Hanging, Sources string }
	Crowded               []sources.Crowding
	Steps                 []step
	NotChecked            bool // the search for hanging transactions skipped some partitions
}

type counters struct {
	Received, Sent, Requests, Refusals Trend
	LoginsRefused, AccessRefused       int64
}

// step is an action that the page recommends to the operator.
type step struct{ Text, Link, Command string }

func (r *request) broker() (err error) {
	p := &brokerPage{Leads: map[int32]int{}}
	if p.Cluster, err = r.cluster.Cluster(r.ctx); err != nil {
		return err
	}
	p.countPartitions()
	p.Disks, err = r.cluster.Disks(r.ctx, p.Cluster)
	p.Missing.Disks = r.errorText(err)
	var blind blindSpots
	blind.add("disks", err)
	quotas, err := r.cluster.Quotas(r.ctx)
	p.Missing.Quotas = r.errorText(r.needing(err, need("DESCRIBE_CONFIGS", "cluster", "")))
	if !query.IsUnsupported(err) { // such a broker has no quotas to show
		blind.add("quotas", err)
	}
	p.Quotas, p.Pager = paged(r, quotas)
	written, _ := r.cluster.Written(r.ctx, p.Cluster)
	p.Records = r.growth("cluster", "", written)
	p.Uncounted = written == query.Unknown
	p.Hanging, err = r.cluster.Hanging(r.ctx, p.Cluster)
	p.NotChecked = errors.Is(err, query.ErrNotChecked)
	if !p.NotChecked {
		blind.add("hanging transactions", err)
	}
	p.Hanging = p.Hanging[:min(len(p.Hanging), rowsMax)]
	p.Missing.Hanging = r.errorText(err)
	var leaks []sources.Advice
	var traffic *sources.Report
	if report, err := r.cluster.Sources(r.ctx, applicationsShown); err == nil {
		p.Counters = r.counters(&report)
		leaks = report.Advice()
		traffic = &report
		p.Crowded = report.Crowded
		if err := report.Incomplete(); err != nil {
			p.Missing.Sources = err.Error()
		}
	} else if unavailable(err) {
		p.Missing.Sources = err.Error()
	} else if query.IsDenied(err) {
		blind.add("producer leaks and failed logins", err)
	}
	p.Steps = r.steps(p, leaks)
	p.Charts = r.brokerCharts(p.Cluster.Topics, p.Records, traffic)
	if p.Missing.Sources != "" || (traffic != nil && len(traffic.Brokers) > 0) { // it may be a cluster of Ottla
		p.Steps = append(p.Steps, r.clusterSteps(p.Cluster)...)
	}
	p.Steps = append(p.Steps, blind...)
	if len(p.Steps) == 0 && r.cluster.MayHide(r.ctx, kmsg.ACLResourceTypeTopic) {
		text := "Only the topics that you are allowed to see were checked. "
		p.Steps = []step{{Text: text + r.howToGet(need("DESCRIBE", "topic", "*"))}}
	}
	return r.show("broker", "broker", "Broker", p)
}

// blindSpots has a step for each check without a result, so that the page does not report health.
type blindSpots []step

func (b *blindSpots) add(subject string, err error) {
	if query.IsDenied(err) {
		*b = append(*b, step{Text: "Not checked: " + subject + ". You lack the permission; see below."})
	} else if err != nil {
		*b = append(*b, step{Text: "Not checked: " + subject + ". The check failed; see below."})
	}
}

// unavailable reports whether err is a failure of the cluster, and not a lack of permission or support.
func unavailable(err error) bool {
	return err != nil && !query.IsDenied(err) && !query.IsUnsupported(err) && !errors.Is(err, sources.ErrUnsupported)
}

func (p *brokerPage) countPartitions() {
	for _, t := range p.Cluster.Topics {
		p.Partitions += len(t.Partitions)
		for _, partition := range t.Partitions {
			p.Leads[partition.Leader]++
			if partition.Leader < 0 {
				p.Leaderless++
			} else if len(partition.InSync) < len(partition.Replicas) {
				p.OutOfSync++
			}
		}
	}
}

func (r *request) counters(report *sources.Report) *counters {
	// sums over different brokers give no rate
	b := &report.Broker
	brokers := fmt.Sprint(report.Brokers)
	return &counters{
		r.growth("received", brokers, b.ReceivedBytes), r.growth("sent", brokers, b.SentBytes),
		r.growth("requests", brokers, b.Requests), r.growth("logins", brokers, b.LoginsRefused),
		b.LoginsRefused, b.AccessRefused,
	}
}

// steps returns the recommended actions, the most urgent first.
func (r *request) steps(p *brokerPage, leaks []sources.Advice) (out []step) {
	if p.Leaderless > 0 {
		out = append(out, step{
			Text: fmt.Sprintf("%s without a leader. Start the brokers that are missing.",
				phrase.Plural(float64(p.Leaderless), "partition is", "partitions are")),
		})
	}
	if p.Missing.Sources != "" {
		out = append(out, step{Text: "The check for leaks is incomplete: " + p.Missing.Sources})
	}
	for _, c := range p.Crowded {
		out = append(out, step{Text: c.Finding()})
	}
	for _, d := range p.Disks {
		if d.LacksLeader() {
			continue // a volume has no owner, which is not this broker's fault
		}
		if d.Err != nil {
			out = append(out, step{Text: fmt.Sprintf("Check broker %d and its disk: %v.", d.Broker, d.Err)})
		} else if used := 1 - float64(d.Free)/float64(d.Total); d.Total > 0 && used >= diskFullShare {
			out = append(out, step{
				Text: fmt.Sprintf("The disk of broker %d is %s full. Add disk space, or shorten the retention of large topics.", d.Broker, phrase.Percent(used)),
				Link: "/topics",
			})
		}
	}
	for _, t := range p.Hanging[:min(len(p.Hanging), readersShown)] {
		out = append(out, step{
			Text: fmt.Sprintf("A hanging transaction blocks read_committed consumers of %s, partition %d. Abort it:", t.Topic, t.Partition),
			Command: r.command("txn abort --topic %s --partition %d --start-offset %d",
				phrase.ShellWord(t.Topic), t.Partition, t.StartOffset),
		})
	}
	if p.NotChecked {
		out = append(out, step{
			Text:    "Some partitions were not checked for hanging transactions. Check them all:",
			Command: r.command("txn hanging"),
		})
	}
	if p.OutOfSync > 0 {
		out = append(out, step{
			Text: fmt.Sprintf("%s replicas that are out of sync. Look for a broker that is down or slow.",
				phrase.Plural(float64(p.OutOfSync), "partition has", "partitions have")),
		})
	}
	for _, leak := range leaks {
		out = append(out, step{Text: leak.Finding, Link: "/producers"})
	}
	if p.Counters != nil && p.Counters.Refusals.Known && p.Counters.Refusals.PerSecond > 0 {
		out = append(out, step{Text: "Clients are failing to authenticate. The broker's log lists the users and their addresses."})
	}
	return out
}
