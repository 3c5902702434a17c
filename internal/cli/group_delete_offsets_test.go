package cli

import "testing"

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
