package cli

import (
	"strings"
	"testing"

	"ottla/internal/client/query"
)

func TestDeleteOffsets(t *testing.T) {
	q := ottlaQueue(t)
	q.want(0, "topic create other")
	q.want(0, "group reset-offsets readers --topic jobs --topic other --to-latest --execute")
	q.want(exitUsage, "group delete-offsets readers", "specify --topic")
	q.want(1, "group delete-offsets nobody --topic jobs", "no such group")
	q.want(0, "group delete-offsets readers --topic jobs", "nothing was changed")
	q.want(0, "kafka-consumer-groups.sh --delete-offsets --group readers --topic jobs --dry-run", "nothing was changed")
	q.want(0, "kafka-consumer-groups.sh --delete-offsets --group readers --topic jobs", "jobs,0,3")
	q.want(1, "group delete-offsets readers --topic jobs --execute", "has no offset in the selected partitions")
	q.want(0, "group delete-offsets readers --topic other:0 --execute -o json", `"former": "other,0,0\n"`)
}

func TestAdviceForUnsubscribedTopic(t *testing.T) {
	f := new(clientFlags)
	f.Bootstrap = "broker:9093"
	const command = ": ottla group delete-offsets --topic clicks --execute --bootstrap broker:9093 -- '-a; b'"
	for kind, want := range map[string]string{"classic": "retired, run", query.TypeShare: "retired, stop the members and run"} {
		got := f.unsubscribedAdvice(query.Group{Name: "-a; b", Type: kind}, []string{"clicks"})
		if len(got) != 1 || !strings.HasSuffix(got[0], want+command) {
			t.Errorf("%s: got %q, want a line that ends with %q", kind, got, want+command)
		}
		if text := strings.Join(got, ""); !strings.Contains(text, "check for a dead consumer first") {
			t.Errorf("%s: %q does not warn of a dead consumer", kind, text)
		}
	}
}
