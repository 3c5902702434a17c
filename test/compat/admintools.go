package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"ottla/internal/base/longtest"
)

// adminOutcome is the expected result of an adminCase.
type adminOutcome int

const (
	changes  adminOutcome = iota // Both tools succeed, and make the same change.
	reads                        // Both succeed, and change nothing.
	fails                        // ottla fails, and leaves the same state as the script, which may exit with 0.
	rejected                     // The script succeeds. ottla fails, and changes nothing.
	extended                     // The script fails, and ottla makes the change. The manual lists these cases.
)

// Values of adminCase.prints.
const (
	sameLines = `\S.*\S`
	sameNames = `\b(?:top|grp|txn|usr)[-.]\w+|__(?:consumer|transaction|share)_\w+`
)

// adminCase is a command line for one of Kafka's administrative scripts. It is run with the script and with ottla's
// version of the script, and want specifies how the results must compare. Each case starts from the state that
// twin.populate creates.
type adminCase struct {
	args   string // FILE is a file with the input
	input  string
	want   adminOutcome
	prints string // a regular expression that must have the same set of matches in both outputs
	short  bool   // The case also runs without LONG_TESTS.
}

func topicCases() []adminCase {
	const create = "--create --topic top-new "
	return []adminCase{
		{args: "--list", want: reads, prints: sameNames, short: true},
		{args: "--list --exclude-internal --command-config FILE", input: "client.id=x", want: reads, prints: sameNames},
		{args: "--list --topic top-a", want: rejected},
		{args: "--describe", want: reads, prints: sameNames},
		{args: "--describe --topic top.b", want: reads, prints: sameNames},
		{args: "--describe --topic top-a,top-b", want: reads, prints: sameNames},
		{args: "--describe --under-replicated-partitions", want: reads, prints: sameLines},
		{args: "--describe --topic none", want: fails},
		{args: create},
		{
			args:  create + "--partitions 010 --replication-factor 1 --config cleanup.policy=compact,delete --config preallocate=true",
			short: true,
		},
		{args: create + "--config retention.ms=1000 --config retention.ms=2000"},
		{args: create + "--partitions 0", want: fails},
		{args: create + "--partitions 2 --partitions 3", want: fails},
		{args: create + "--config no.such.key=1", want: fails},
		{args: create + "--config retention.ms=1000 segment.ms=100000", want: rejected},
		{args: "--create --topic top-a", want: fails},
		{args: "--create --topic top-a --partitions 5 --if-not-exists", want: reads},
		{args: "--alter --topic top-a --partitions 3"},
		{args: "--alter --topic top-a --partitions 1", want: fails},
		{args: "--alter --topic top.b --partitions 3", want: rejected},
		{args: "--alter --topic top-a --partitions 3 --delete-config retention.ms", want: rejected},
		{args: "--alter --topic top-a --partitions 3 --config segment.ms=900000", want: extended},
		{args: "--delete --topic top-c"},
		{args: `--delete --topic top\.b`},
		{args: "--delete --topic top.b", want: rejected},
		{args: "--delete --topic top-a top-b", want: rejected},
		{args: "--delete --topic top-a --topic top-b", want: fails, short: true},
		{args: `--delete --topic top-\a`, want: fails, short: true},
		{args: "--delete --topic none", want: fails},
		{args: "--delete --topic none --if-exists", want: reads},
		{args: "--delete --topic none.* --if-exists", want: reads},
	}
}

func groupCases() []adminCase {
	const (
		reset   = "--reset-offsets --group grp-a "
		execute = reset + "--execute "
		topic   = execute + "--topic top-a "
	)
	return []adminCase{
		{args: "--list --timeout 60000", want: reads, prints: sameNames},
		{args: "--list --state empty --type classic", want: reads, prints: sameNames},
		{args: "--list --state Stable", want: reads, prints: sameNames},
		{args: "--list --type consumer", want: reads, prints: sameNames},
		{args: "--describe --group grp-b --offsets --verbose", want: reads, prints: sameNames},
		{args: "--describe --group grp-b --state", want: reads, prints: "Empty"},
		{args: "--describe --group grp-b --members", want: reads},
		{args: "--describe --all-groups", want: reads, prints: sameNames},
		{args: "--describe --group none", want: fails},
		{args: reset + "--topic top-a --to-earliest", want: reads, short: true},
		{args: reset + "--topic top-a --to-current --dry-run --export", want: reads, prints: sameLines, short: true},
		{args: reset + "--group grp-b --all-topics --to-latest --dry-run --export", want: reads, prints: sameLines},
		{args: topic + "--to-earliest"},
		{args: topic + "--to-latest"},
		{args: topic + "--to-current"},
		{args: topic + "--to-offset 1", short: true},
		{args: topic + "--to-offset 99"},
		{args: topic + "--to-offset -1"},
		{args: topic + "--to-datetime 2020-01-01T03:30:00.000", short: true},
		{args: topic + "--to-datetime 2020-01-01T09:00:00.000+02:00"},
		{args: topic + "--to-datetime 2021-01-01T00:00:00.000Z"},
		{args: topic + "--by-duration PT1H"},
		{args: topic + "--by-duration P15000D"},
		{args: topic + "--shift-by 1", want: fails},
		{args: topic + "--to-earliest --to-latest", want: fails},
		{args: topic + "--to-earliest --dry-run", want: fails},
		{args: topic + "--to-offset 3 --to-offset 4", want: rejected},
		{args: topic + "top-b --to-earliest", want: rejected},
		{args: execute + "--topic top-a:1 --topic top-b --to-offset 7"},
		{args: execute + "--topic top-a:0,1 --to-offset 7"},
		{args: execute + "--topic top-a:9 --to-latest", want: fails},
		{args: execute + "--all-topics --shift-by -2", short: true},
		{args: execute + "--all-topics --shift-by 99"},
		{args: execute + "--to-latest", want: fails},
		{args: execute + "--from-file FILE", input: "top-a,0,0\ntop-a,1,99\ntop-b,0,6\n", short: true},
		{args: execute + "--from-file FILE --topic top-b", input: "top-a,0,7\ntop-b,0,6\n"},
		{
			args:  execute + "--from-file FILE --group grp-b",
			input: "grp-a,top-a,0,7\ngrp-b,top-b,0,6\ngrp-c,top-b,0,1\n",
		},
		{args: "--reset-offsets --all-groups --all-topics --to-latest --execute --export", prints: sameLines},
		{args: "--reset-offsets --group grp-new --topic top-a --to-earliest --execute"},
		{args: "--delete --group grp-a", short: true},
		{args: "--delete --group grp-a --group grp-b"},
		{args: "--delete --group grp-a --group none", want: fails},
		{args: "--delete --group grp-a grp-b", want: rejected},
		{args: "--delete --group grp-a --topic top-a", want: fails},
		{args: "--delete --group grp-a --offsets", want: fails},
		{args: "--delete --all-groups", want: rejected},
		{args: "--delete-offsets --group grp-a --topic top-a"},
	}
}

func configCases() []adminCase {
	const topic, rate = "--alter --topic top-a ", " --add-config consumer_byte_rate=7000000"
	cases := []adminCase{
		{args: "--describe --topic top-a --all", want: reads, prints: sameLines, short: true},
		{
			args:  "--alter --entity-type topics --entity-name top-a --add-config cleanup.policy=[compact,delete],segment.ms=900000",
			short: true,
		},
		{args: topic + "--add-config segment.ms=900000 --delete-config retention.ms"},
		{args: topic + "--add-config segment.ms=900000 --force", want: extended},
		{args: topic + "--add-config segment.ms=900000 --add-config retention.ms=-1", want: extended},
		{args: topic + "--add-config cleanup.policy=compact,delete", want: fails},
		{args: topic + "--add-config retention.ms=-1 --delete-config retention.ms", want: fails},
		{args: topic + "--delete-config segment.ms", want: rejected},
		{args: topic + "--add-config-file FILE", input: "segment.ms=900000", want: rejected},
		{args: "--alter --broker 1 --add-config log.cleaner.backoff.ms=20000"},
		{args: "--alter --broker-defaults --add-config log.cleaner.backoff.ms=20000"},
		{args: "--alter --entity-type brokers --entity-default --add-config log.cleaner.backoff.ms=20000"},
		{args: "--alter --broker-logger 1 --add-config root=DEBUG", want: fails},
		{args: "--alter --group grp-a --add-config consumer.session.timeout.ms=50000"},
		{args: "--alter --client-metrics m --add-config interval.ms=60000", want: fails},
		{args: "--alter --user usr-a" + rate},
		{args: "--alter --client c --user usr-a" + rate},
		{args: "--alter --user-defaults --client-defaults" + rate},
		{args: "--alter --user-defaults --client c" + rate},
		{args: "--alter --user usr-a --client-defaults" + rate},
		{
			args:  "--alter --entity-type clients --entity-type users --entity-default --entity-name usr-a" + rate,
			short: true,
		},
		{args: "--alter --user usr-a --delete-config producer_byte_rate"},
		{args: "--alter --ip 127.0.0.9 --add-config connection_creation_rate=5"},
		{args: "--alter --ip-defaults --add-config connection_creation_rate=5000"},
		{
			args: "--alter --user usr-b --add-config SCRAM-SHA-256=[iterations=5000,password=secret],SCRAM-SHA-512=[password=secret]",
			want: extended,
		},
		{args: "--alter --user usr-b --add-config SCRAM-SHA-256=[iterations=5000,password=secret]"},
		{args: "--alter --user usr-b --add-config SCRAM-SHA-512=[password=secret]"},
		{args: "--alter --user usr-a --delete-config SCRAM-SHA-256"},
	}
	entities := []string{
		"--topic top-a", "--entity-type topics", "--broker 1", "--broker-defaults", "--user usr-a",
		"--entity-type users", "--user-defaults", "--entity-type clients", "--entity-type ips", "--group grp-a --all",
	}
	for _, entity := range entities {
		cases = append(cases, adminCase{args: "--describe " + entity, want: reads, prints: sameLines})
	}
	return cases
}

func offsetCases() []adminCase {
	cases := []adminCase{
		{args: "--topic top.* --time 1577849400000", want: reads, prints: sameLines, short: true},
		{args: "--topic none", want: fails},
		{args: "--topic top-a --partitions 0", want: rejected},
		{args: "--topic-partitions top-a:0", want: rejected},
		{args: "", want: reads, prints: sameNames},
	}
	for _, time := range strings.Fields("earliest latest max-timestamp -1 -2 -3 0 1577849400 9000000000000") {
		cases = append(cases, adminCase{args: "--topic top-a,top.b --time " + time, want: reads, prints: sameLines})
	}
	return cases
}

func deleteRecordsCases() []adminCase {
	const args = "--offset-json-file FILE"
	const first = `{"version":1,"partitions":[{"topic":"top-a","partition":0,"offset":4},`
	return []adminCase{
		{args: args, input: first + `{"topic":"top-b","partition":0,"offset":-1}]}`, short: true},
		{args: args, input: first + `{"topic":"top-b","partition":0,"offset":99}]}`, want: fails},
		{args: args, input: first + `{"topic":"top-a","partition":0,"offset":6}]}`, want: fails},
		{args: args, input: first + `{"topic":"top-b","partition":0}]}`, want: fails},
		{args: args, input: `{"partitions":[{"topic":"top-a","partition":0,"offset":1}]}`, want: reads},
		{args: args, input: `{"version":2,"partitions":[{"topic":"top-a","partition":0,"offset":4}]}`, want: fails},
	}
}

func aclCases() []adminCase {
	const add, remove = "--add --allow-principal User:usr-new ", "--remove --force "
	return []adminCase{
		{args: "--list", want: reads, prints: sameNames},
		{args: "--list --topic top-a", want: reads, prints: sameNames, short: true},
		{args: "--list --topic top-a --resource-pattern-type match", want: reads, prints: sameNames},
		{args: "--list --topic top --resource-pattern-type any", want: reads, prints: sameNames},
		{args: "--list --principal User:usr-b", want: reads, prints: sameNames},
		{args: add + "--topic top-a --topic *"},
		{args: add + "--allow-host 127.0.0.8 --deny-principal User:usr-b --deny-host 127.0.0.9 --operation Read --operation Describe --group g"},
		{args: add + "--cluster --operation AlterConfigs"},
		{args: add + "--delegation-token d --operation Describe"},
		{args: add + "--user-principal User:usr-a --operation CreateTokens"},
		{args: add + "--producer --topic t --transactional-id x --idempotent", short: true},
		{args: add + "--producer --topic t --idempotent --resource-pattern-type prefixed"},
		{args: add + "--producer --consumer --topic t --group g"},
		{args: add + "--consumer --topic t --group g --resource-pattern-type prefixed"},
		{args: add + "--consumer --topic t", want: fails},
		{args: add + "--producer --topic t --operation Delete", want: fails},
		{args: add + "--producer --topic t --deny-principal User:usr-b", want: fails},
		{args: add + "--idempotent --cluster --operation Describe", want: fails},
		{args: add + "--topic t --principal User:usr-b", want: fails},
		{args: add + "--topic t --user User:usr-b", want: extended},
		{args: add + "--group g --operation Write", want: fails},
		{args: add + "--topic t --resource-pattern-type match", want: fails},
		{args: add + "--topic t --deny-host 127.0.0.9", want: rejected},
		{args: remove + "--topic top-a"},
		{args: remove + "--topic top-a --resource-pattern-type match"},
		{args: remove + "--topic top --resource-pattern-type prefixed"},
		{args: remove + "--topic top-a --allow-principal User:usr-a", short: true},
		{args: remove + "--topic top-a --allow-principal User:usr-a --operation Read"},
		{args: remove + "--topic top-a --allow-principal User:usr-a --consumer --group grp-a"},
		{args: remove + "--topic top-a --deny-principal User:usr-b --deny-host 127.0.0.9 --operation Write"},
		{args: remove + "--topic top-a --operation Read", want: rejected},
	}
}

func transactionCases() []adminCase {
	return []adminCase{
		{args: "list", want: reads, prints: sameNames},
		{args: "list --duration-filter 0", want: reads, prints: sameNames},
		{args: "list --duration-filter 3600000", want: reads, prints: sameNames},
		{args: "list --transactional-id-pattern txn", want: reads, prints: sameNames},
		{args: "list --transactional-id-pattern txn.*", want: reads, prints: sameNames},
		{args: "describe --transactional-id txn-a", want: reads, prints: sameNames + "|Ongoing"},
		{args: "describe --transactional-id none", want: fails},
		{args: "describe-producers --topic top-open --partition 0", want: reads},
		{
			args:   "find-hanging --topic top-open --partition 0 --max-transaction-timeout 0",
			want:   reads,
			prints: sameNames,
		},
		{args: "find-hanging --broker-id 1", want: rejected},
		{args: "abort --topic top-open --partition 0 --start-offset 7", want: fails},
		{args: "abort --topic top-open --partition 0 --start-offset 0", want: rejected},
		{args: "forceTerminateTransaction --transactionalId txn-a", short: true},
	}
}

// adminTool is one of Kafka's administrative scripts.
type adminTool struct {
	script, class string
	cases         []adminCase
}

// adminTools compares ottla with Kafka's administrative scripts. Each of the two gets a separate broker, so that
// options such as --all-groups can be compared, and a change to the wrong resource is noticed.
func (s *suite) adminTools(ctx context.Context) {
	if s.options.ottla == "" {
		return
	}
	original, ottla := &twin{suite: *s}, &twin{suite: *s, ottla: true}
	defer original.stop()
	defer ottla.stop()
	for _, tool := range []adminTool{
		{"kafka-topics.sh", kafkaTopics, topicCases()},
		{"kafka-consumer-groups.sh", kafkaConsumerGroups, groupCases()},
		{"kafka-configs.sh", kafkaConfigs, configCases()},
		{"kafka-get-offsets.sh", kafkaGetOffsets, offsetCases()},
		{"kafka-delete-records.sh", kafkaDeleteRecords, deleteRecordsCases()},
		{"kafka-acls.sh", kafkaACLs, aclCases()},
		{"kafka-transactions.sh", kafkaTransactions, transactionCases()},
	} {
		for i, c := range tool.cases {
			if !c.short && !longtest.Enabled() {
				continue
			}
			name := fmt.Sprintf("ottla acts like admin tool %s %d, %q", tool.script, i, c.args)
			s.check(ctx, name, func(ctx context.Context) error {
				file := s.path("admin-input")
				if err := os.WriteFile(file, []byte(c.input), 0o600); err != nil {
					return err
				}
				args := strings.Fields(strings.ReplaceAll(c.args, "FILE", file))
				var (
					wg          sync.WaitGroup
					want        adminEffect
					originalErr error
				)
				wg.Go(func() { want, originalErr = original.run(ctx, tool, args) })
				got, err := ottla.run(ctx, tool, args)
				wg.Wait()
				if err := errors.Join(originalErr, err); err != nil {
					return err
				}
				if err := c.compare(want, got); err != nil {
					return fmt.Errorf("%w\n\toriginal: %v\n\tottla: %v", err, want, got)
				}
				return nil
			})
		}
	}
}

func (c adminCase) compare(original, ottla adminEffect) error {
	switch {
	case c.want == extended:
		if original.Exit == 0 || ottla.Exit != 0 || len(ottla.changed) == 0 {
			return errors.New("want a change by ottla alone")
		}
		return nil
	case c.want != fails && original.Exit != 0, (ottla.Exit != 0) != (c.want == fails || c.want == rejected):
		return errors.New("unexpected exit code")
	case c.want != rejected && !slices.Equal(original.changed, ottla.changed):
		return errors.New("the effects differ")
	case c.want != fails && (len(ottla.changed) > 0) != (c.want == changes):
		return errors.New("unexpected effect")
	case c.prints == "":
		return nil
	}
	pattern := regexp.MustCompile(c.prints)
	diff := diffLines(pattern.FindAllString(original.Stdout, -1), pattern.FindAllString(ottla.Stdout, -1))
	if len(diff) > 0 {
		return fmt.Errorf("the outputs differ: %q", diff)
	}
	return nil
}
