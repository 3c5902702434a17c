package main

import (
	"context"
	"fmt"
	"sync"
)

const kafkaShareConsole = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"

// shareSettings shorten the waits for assignments, locks and compaction, and let ACLs restrict single resources.
var shareSettings = []string{
	"offsets.topic.num.partitions=4", "transaction.state.log.num.partitions=4", "log.cleaner.backoff.ms=100",
	"group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200",
	"group.share.assignment.interval.ms=0",
	"group.share.min.record.lock.duration.ms=1000", "group.share.record.lock.duration.ms=600000",
	"group.share.max.record.lock.duration.ms=600000",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"allow.everyone.if.no.acl.found=true",
}

// shareScenarios describes the independent methods of java/Shares.java.
var shareScenarios = map[string]string{
	"implicit":       "acknowledges implicitly",
	"explicit":       "accepts, releases and rejects",
	"callbacks":      "gets a callback for each kind of commit",
	"limit":          "releases up to the delivery limit",
	"renew":          "renews a lock",
	"expiry":         "loses an expired lock",
	"several":        "has more consumers than partitions",
	"recordLimit":    "divides a batch with record_limit",
	"committed":      "reads only committed records",
	"compaction":     "has records compacted in flight",
	"deletion":       "has records deleted in flight",
	"administration": "is listed, described, reset and deleted",
	"permissions":    "needs each of its permissions",
}

// shares checks share groups with the Java client and Kafka's tools, on a separate broker with shareSettings.
func (s *suite) shares(ctx context.Context) {
	if s.broker.launch == nil {
		s.check(ctx, "share groups", func(context.Context) error {
			return fmt.Errorf("%w: the suite starts no broker", errSkip)
		})
		return
	}
	other := *s
	other.onOtherBroker(ctx, "share", []part{{run: (*suite).shareChecks}}, shareSettings...)
}

func (s *suite) shareChecks(ctx context.Context) {
	// This one runs first and alone, so that the scenarios with short locks find a warm JVM.
	holding := s.shareScenario(ctx, "held", "hold", "holds records")
	var running sync.WaitGroup
	for method, what := range shareScenarios {
		running.Go(func() { s.shareScenario(ctx, method, method, what) })
	}
	s.shareToolsWithMember(ctx)
	s.shareTools(ctx)
	running.Wait()
	if holding {
		s.killAndRestart(ctx)
		s.shareScenario(ctx, "held", "resume", "continues after kill -9 of the broker")
	}
}

// shareScenario runs a method of java/Shares.java for the topic and group with the given name.
func (s *suite) shareScenario(ctx context.Context, name, method, what string) bool {
	ctx = about(ctx, subject{
		Group:   "clients",
		Client:  inProcess["java"],
		Version: s.versions["java"],
		Area:    "reads in a share group",
	})
	return s.check(ctx, "java share group "+what, func(ctx context.Context) error {
		_, err := s.jvm.call(ctx, map[string]any{
			"command": "share", "bootstrap": s.broker.bootstrap, "name": name, "method": method,
		})
		return err
	})
}

// shareToolsWithMember inspects the group of the scenario hold.
func (s *suite) shareToolsWithMember(ctx context.Context) {
	const tool, group = kafkaShareGroups, " --group held"
	s.steps(ctx, []step{
		{"kafka-share-groups --list, with groups", tool, "--list", 0, []string{`^held$`}},
		{"kafka-share-groups --list --state", tool, "--list --state stable", 0, []string{`^held\s+Stable`, `!Empty`}},
		{"kafka-groups --list --share", kafkaGroups, "--list --share", 0, []string{`^held\s+Share\s+share`}},
		{"kafka-consumer-groups --list omits share groups", kafkaConsumerGroups, "--list", 0, []string{`!held|Error`}},
		// Kafka still reports the start offset from before the last acknowledgement.
		{"kafka-share-groups --describe --offsets", tool, "--describe --offsets --verbose" + group, 0,
			[]string{`^held\s+held\s+0\s+\d+\s+[01]\s+2\s*$`}},
		{"kafka-share-groups --describe --members", tool, "--describe --members --verbose" + group, 0,
			[]string{`^held\s+\S{22}\s+/127\.0\.0\.1\s+consumer-held-\d+\s+1\s+3\s+held:0\s*$`}},
		{"kafka-share-groups --describe --state", tool, "--describe --state --verbose" + group, 0,
			[]string{`^held\s+\S+\s+\(` + s.groupCoordinator(ctx, "held") + `\)\s+Stable\s+3\s+3\s+1\s*$`}},
		{
			"kafka-share-groups --reset-offsets, with a member", tool,
			"--reset-offsets --to-earliest --all-topics --execute" + group, 1,
			[]string{`'held' is not empty`},
		},
		{
			"kafka-share-groups --delete-offsets, with a member", tool, "--delete-offsets --topic held" + group, 0,
			[]string{`^Error: `, `!Successful`},
		},
		{
			"kafka-share-groups --delete, with a member", tool, "--delete" + group, 0,
			[]string{`'held' could not be deleted`},
		},
	})
}

// shareTools creates, reads, resets and deletes a group.
func (s *suite) shareTools(ctx context.Context) {
	s.check(ctx, "franz-go produces to jobs", func(ctx context.Context) error {
		if err := s.createTopic(ctx, "jobs", 1, map[string]string{"retention.ms": "-1"}); err != nil {
			return err
		}
		var recs []record
		for i := range 10 {
			recs = append(recs, record{
				timestamp: int64(1_700_000_000_000 + i*1000),
				value:     fmt.Appendf(nil, "job%d", i),
			})
		}
		return (&franzClient{s: s}).produce(ctx, "jobs", "", recs)
	})
	const (
		tool, both = kafkaShareGroups, " --group workers --topic jobs"
		describe   = "--describe --group workers"
		row        = `^workers\s+jobs\s+0\s+`
		read       = both + " --timeout-ms 60000 --formatter-property print.delivery=true --command-property fetch.max.wait.ms=100"
	)
	s.steps(ctx, []step{
		{
			"kafka-share-groups --reset-offsets --to-earliest", tool, "--reset-offsets --to-earliest --execute" + both,
			0, []string{row + `0\s*$`},
		},
		{"kafka-console-share-consumer --release", kafkaShareConsole, "--release --max-messages 10" + read, 0,
			[]string{`^Delivery:1\tjob0$`, `^Delivery:1\tjob9$`, `total of 10 messages`}},
		{"kafka-console-share-consumer --reject", kafkaShareConsole, "--reject --max-messages 4" + read, 0,
			[]string{`^Delivery:2\tjob0$`, `^Delivery:2\tjob3$`, `total of 4 messages`}},
		{"kafka-console-share-consumer", kafkaShareConsole, "--max-messages 6" + read, 0,
			[]string{`^Delivery:3\tjob4$`, `^Delivery:3\tjob9$`, `total of 6 messages`}},
		{"kafka-share-groups --describe, no lag", tool, describe, 0, []string{row + `\d+\s+0\s*$`}},
		{
			"kafka-share-groups --reset-offsets --to-datetime", tool,
			"--reset-offsets --to-datetime 2023-11-14T22:13:27.000 --execute" + both, 0,
			[]string{row + `7\s*$`},
		},
		{
			"kafka-share-groups --reset-offsets --dry-run", tool, "--reset-offsets --to-latest --dry-run" + both, 0,
			[]string{row + `10\s*$`},
		},
		{"kafka-share-groups --describe after the reset", tool, describe, 0, []string{row + `7\s+3\s*$`}},
		{"kafka-console-share-consumer after the reset", kafkaShareConsole, "--max-messages 3" + read, 0,
			[]string{`^Delivery:1\tjob7$`, `^Delivery:1\tjob9$`}},
		{"kafka-share-groups --delete-offsets", tool, "--delete-offsets" + both, 0, []string{`^jobs\s+Successful`}},
		{
			"kafka-share-groups --describe, no offsets", tool, describe, 0,
			[]string{`'workers' has no offset information`},
		},
		{"kafka-share-groups --delete", tool, "--delete --group workers", 0, []string{`\('workers'\) was successful`}},
		{"kafka-share-groups --describe, deleted", tool, describe, 0, []string{`GroupIdNotFoundException`}},
	})
}
