package advice

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/diagnose/calc"
	"ottla/internal/investigate/diagnose/judge"
	"ottla/internal/investigate/explain"
)

// This file has the steps that lead from a leak to the application's process. They need no access to Kafka.

const (
	// searchedAddressesMax is the number of addresses in a search. A few pods are enough to show their owner.
	searchedAddressesMax = 5
	// logMargin allows for the time between the creation of a producer and its first record, and for clock skew.
	logMargin = 5 * time.Minute
	// explainCode prints the way from a process to the code that creates the producers.
	explainCode = "ottla investigate explain " + explain.CodePage + "  # then, from the process to the line of code"
)

// findProcesses returns a step for each running leak: the pods of its addresses, or else a search in the logs. The
// short report has the first step for pods, and the search for the leak unnamed, which may be nil.
func (t *treatment) findProcesses(unnamed *leaker) (out []Remedy) {
	firstPods := true
	for _, l := range t.active() {
		if addresses := l.podAddresses(); len(addresses) > 0 {
			r := findPods(&l, addresses)
			r.Priority = nextIf(firstPods)
			firstPods = false
			out = append(out, r)
		} else if l.topic != nil && len(l.topic.Leaked.IDs) > 0 && explain.LogsProducerID(l.library) {
			r := t.searchLogs(l.topic)
			r.Priority = nextIf(unnamed != nil && unnamed.name == l.name)
			out = append(out, r)
		}
	}
	return out
}

// searchLogs returns the step that finds a topic's leaked ids in the logs of applications.
func (t *treatment) searchLogs(topic *judge.Topic) Remedy {
	leaked := topic.Leaked
	var ids []string
	for _, id := range leaked.IDs {
		ids = append(ids, strconv.FormatInt(id, 10))
	}
	// The words after the id keep 12 from matching 123.
	line := func(id string) string { return "ProducerId set to " + id + " with epoch" }
	pattern := "'" + line("("+strings.Join(ids, "|")+")") + "'"
	// Applications set the times of records, which may therefore be missing or in the future.
	since := leaked.Since
	if since.Unix() <= 0 || since.After(t.Scan.Ended) {
		since = t.Scan.Ended.Add(-min(leaked.Span, calc.Day))
	}
	since = since.Add(-logMargin).UTC().Truncate(time.Minute)
	r := Remedy{
		ID:    "R0-logs",
		Kind:  KindWho,
		Leak:  topic.Name,
		Title: "Search your applications' logs for the producers of " + topic.Name + ". This needs no access to Kafka.",
		Effect: fmt.Sprintf("In a log tool, search for %q after %s. Only Java and kafka-python log that, at INFO.",
			line(ids[0]), phrase.Moment(since, t.Scan.Ended)),
		Why: "These ids are from the latest records of the leak. Other clusters issue the same numbers, so check the time and the cluster of a match. A healthy process that has just started may match too, but only a leaking one keeps logging new ids.",
		Command: lines(
			"grep -E "+pattern+" --recursive "+unknown("LOGS", "a directory with logs of applications"),
			"kubectl logs -n "+unknown("NAMESPACE", "a namespace of applications")+
				" -l '!no-such-label' --all-containers --prefix --ignore-errors --tail=-1 --since-time="+
				since.Format(time.RFC3339)+" | grep -E "+pattern,
			explainCode),
	}
	if leaked.Copied {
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
			out = calc.AppendUnique(out, address.WithZone("").Unmap().String())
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
