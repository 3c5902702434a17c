package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/explain"
)

// This file has the steps that lead from a leak to the application's process. They need no access to Kafka.

const (
	// searchedIDsMax is the number of producer ids in a search. Some may be missing from the logs, or be healthy.
	searchedIDsMax = 4
	// candidatesMax is the number of the latest new producers from which those ids are taken. Older ones may have been
	// rotated out of the logs.
	candidatesMax = 100
	// searchedAddressesMax is the number of addresses in a search. A few pods are enough to show their owner.
	searchedAddressesMax = 5
	// logMargin allows for the time between the creation of a producer and its first record, and for clock skew.
	logMargin = 5 * time.Minute
	// explainCode prints the way from a process to the code that creates the producers.
	explainCode = "ottla investigate explain " + explain.CodePage + "  # then, from the process to the line of code"
)

// leakedIDs are the ids of a few of a topic's latest short-lived producers.
type leakedIDs struct {
	ids    []int64       // the latest first
	since  time.Time     // of the earliest one's first batch
	span   time.Duration // from since to the topic's latest new producer
	copied bool          // another cluster has issued them
}

// leakedIDsOf selects the ids to search for. They come from record batches, so none is a probe of a scan.
func leakedIDsOf(t *topicFacts) (out leakedIDs) {
	var typical []*seen
	for i := range t.sample.producers {
		// A healthy producer that has just started is new too, but it writes more than those of the leak.
		p := &t.sample.producers[i]
		if p.born && p.txn == t.transactional && float64(p.batches) <= t.batchesMedian {
			typical = append(typical, p)
		}
	}
	slices.SortFunc(typical, func(a, b *seen) int {
		return cmp.Or(cmp.Compare(b.first, a.first), cmp.Compare(b.pid, a.pid))
	})
	// The very latest are the likeliest to be healthy: they have had no time to write again, or began while the leak
	// was paused. So divide the candidates into equal parts, and take the earliest of each.
	typical = typical[:min(len(typical), candidatesMax)]
	parts := min(len(typical), searchedIDsMax)
	for part := 1; part <= parts; part++ {
		p := typical[part*len(typical)/parts-1]
		out.ids = append(out.ids, p.pid)
		out.since = time.UnixMilli(p.first)
		out.span = evidence.Between(p.first, typical[0].first)
	}
	out.copied = 2*t.foreign > t.newborn
	return out
}

// findProcesses returns a step for each running leak: the pods of its addresses, or else a search in the logs. The
// short report has the first step for pods, and the search for the leak unnamed, which may be nil.
func (t *treatment) findProcesses(unnamed *leaker) (out []Remedy) {
	firstPods := true
	for _, l := range t.running() {
		if addresses := l.podAddresses(); len(addresses) > 0 {
			r := findPods(&l, addresses)
			r.Priority = nextIf(firstPods)
			firstPods = false
			out = append(out, r)
		} else if l.topic != nil && len(l.topic.leaked.ids) > 0 && explain.LogsProducerID(l.library) {
			r := t.searchLogs(l.topic)
			r.Priority = nextIf(unnamed != nil && unnamed.name == l.name)
			out = append(out, r)
		}
	}
	return out
}

// searchLogs returns the step that finds a topic's leaked ids in the logs of applications.
func (t *treatment) searchLogs(topic *Topic) Remedy {
	var ids []string
	for _, id := range topic.leaked.ids {
		ids = append(ids, strconv.FormatInt(id, 10))
	}
	// The words after the id keep 12 from matching 123.
	line := func(id string) string { return "ProducerId set to " + id + " with epoch" }
	pattern := "'" + line("("+strings.Join(ids, "|")+")") + "'"
	// Applications set the times of records, which may therefore be missing or in the future.
	since := topic.leaked.since
	if since.Unix() <= 0 || since.After(t.s.Ended) {
		since = t.s.Ended.Add(-min(topic.leaked.span, day))
	}
	since = since.Add(-logMargin).UTC().Truncate(time.Minute)
	r := Remedy{
		ID:    "R0-logs",
		Kind:  KindWho,
		Leak:  topic.Name,
		Title: "Search your applications' logs for the producers of " + topic.Name + ". This needs no access to Kafka.",
		Effect: fmt.Sprintf("In a log tool, search for %q after %s. Only Java and kafka-python log that, at INFO.",
			line(ids[0]), phrase.Moment(since, t.s.Ended)),
		Why: "These ids are from the latest records of the leak. Other clusters issue the same numbers, so check the time and the cluster of a match. A healthy process that has just started may match too, but only a leaking one keeps logging new ids.",
		Command: lines(
			"grep -E "+pattern+" --recursive "+unknown("LOGS", "a directory with logs of applications"),
			"kubectl logs -n "+unknown("NAMESPACE", "a namespace of applications")+
				" -l '!no-such-label' --all-containers --prefix --ignore-errors --tail=-1 --since-time="+
				since.Format(time.RFC3339)+" | grep -E "+pattern,
			explainCode),
	}
	if topic.leaked.copied {
		r.Effect += " The records are copied from another cluster, so search the logs of that cluster's applications."
	}
	return r
}

// podAddresses returns the addresses of a leak that a pod can have, in the form that Kubernetes prints. A broker's log
// has IPv6 addresses in their long form, and may add brackets and a zone.
func (l *leaker) podAddresses() (out []string) {
	addresses, _ := l.creatingAddresses()
	for _, text := range addresses {
		address, err := netip.ParseAddr(strings.Trim(text, "/[]"))
		if err == nil && address.IsGlobalUnicast() {
			out = appendUnique(out, address.WithZone("").Unmap().String())
		}
	}
	return out[:min(len(out), searchedAddressesMax)]
}

// findPods returns the step that lists the pods with some addresses. It does not use the field selector status.podIP,
// which takes one address, and misses the second address of a dual-stack pod.
func findPods(l *leaker, addresses []string) Remedy {
	const columns = "NAMESPACE:.metadata.namespace,POD:.metadata.name,HOST_NETWORK:.spec.hostNetwork,IP:.status.podIPs[*].ip"
	var patterns []string
	for _, address := range addresses {
		patterns = append(patterns, regexp.QuoteMeta(address))
	}
	// The pattern keeps the header, and matches whole addresses, so that 10.0.0.1 does not match 10.0.0.12.
	r := Remedy{
		ID:     "R0-pod",
		Kind:   KindWho,
		Leak:   l.name,
		Title:  "Find the pod at " + addresses[0] + ".",
		Effect: "If there is none, the pod has ended, or the address is that of a NAT gateway, a proxy or a machine outside Kubernetes. Pods with HOST_NETWORK show that it is a node's address, which any pod on that node may use.",
		Command: lines(
			"kubectl get pods -A --field-selector status.phase=Running --output 'custom-columns="+columns+
				"' | grep -E '^NAMESPACE|[ ,]("+strings.Join(patterns, "|")+")(,|$)'",
			explainCode),
	}
	if len(addresses) > 1 {
		r.Title = "Find the pods at " + addresses[0] + " and other addresses of the leak."
	}
	return r
}
