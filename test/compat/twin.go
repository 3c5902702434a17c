package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/harness"
)

// twin is one of the two equal brokers on which adminTools runs a command line. The broker is replaced after every
// change, so the cases are independent.
type twin struct {
	suite suite // a copy of the suite that points at this twin's broker
	ottla bool  // whether this twin runs ottla instead of Kafka's script

	dir     string
	process *harness.Target // nil while stopped
	client  *kgo.Client
	started time.Time
	initial []string // the state after populate
}

// adminEffect is the result of a command line.
type adminEffect struct {
	toolResult
	changed []string // the difference in the broker's state
}

func (e adminEffect) String() string {
	return fmt.Sprintf("exit code %d, changes %q, output %.300q", e.Exit, e.changed, e.Stdout+e.Stderr)
}

// diffLines returns the removed lines with the prefix "-" and the added lines with "+", sorted.
func diffLines(before, after []string) (out []string) {
	for _, line := range slices.Concat(before, after) {
		if !slices.Contains(after, line) {
			out = append(out, "-"+line)
		} else if !slices.Contains(before, line) {
			out = append(out, "+"+line)
		}
	}
	slices.Sort(out)
	return out
}

func (t *twin) run(ctx context.Context, tool adminTool, args []string) (e adminEffect, err error) {
	defer func() {
		// Stop the broker after an error or a change, so that the next case gets a new one. Also stop it well before
		// the transaction that populate left open times out.
		if err != nil || len(e.changed) > 0 || time.Since(t.started) > leftOpenMax/4 {
			t.stop()
		}
	}()
	if t.process == nil {
		if err := t.start(ctx); err != nil {
			return e, fmt.Errorf("preparing a broker: %w", err)
		}
	}
	args = append([]string{"--bootstrap-server", t.process.Address}, args...)
	if t.ottla {
		e.toolResult, err = runProgram(ctx, t.suite.options.ottla, "", append([]string{tool.script}, args...)...)
	} else {
		e.toolResult, err = t.suite.jvm.tool(ctx, tool.class, args...)
	}
	if err != nil {
		return e, err
	}
	state, err := t.state(ctx)
	e.changed = diffLines(t.initial, state)
	return e, errors.Join(err, t.process.Crashed())
}

func (t *twin) start(ctx context.Context) (err error) {
	if t.dir, err = os.MkdirTemp(t.suite.dir, "twin-"); err != nil {
		return err
	}
	t.process, err = harness.NewTarget(harness.Options{
		Binary: t.suite.options.ottla,
		Data:   filepath.Join(t.dir, "data"),
		Log:    filepath.Join(t.dir, "stdout.log"),
		Settings: []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:ANONYMOUS", "log.retention.ms=-1"},
	})
	if err != nil {
		return err
	}
	if err := t.process.Start(ctx); err != nil {
		return err
	}
	t.suite.broker = &broker{bootstrap: t.process.Address}
	t.started = time.Now()
	if t.client, err = t.suite.broker.client(kgo.RecordPartitioner(kgo.ManualPartitioner())); err != nil {
		return err
	}
	defer t.client.Close()
	if err := errors.Join(t.populate(ctx), t.populateAccess(ctx)); err != nil {
		return err
	}
	t.initial, err = t.state(ctx)
	return err
}

func (t *twin) stop() {
	if t.process != nil {
		t.process.Kill()
		t.process = nil
		_ = os.RemoveAll(t.dir) // The suite's directory is removed later anyway.
	}
}

// populate creates the topics, the groups and an open transaction. The records of a partition are an hour apart, from
// the start of 2020. Partition 0 of top-a starts at offset 2, and grp-a has no offset on partition 1.
func (t *twin) populate(ctx context.Context) error {
	a := kadm.NewClient(t.client)
	created, err := a.CreateTopics(ctx, 2, 1, map[string]*string{"retention.ms": kadm.StringPtr("-1")},
		"top-a", "top-b", "top.b", "top-c", "top-open")
	if err := errors.Join(err, created.Error()); err != nil {
		return err
	}
	var records []*kgo.Record
	for i := range 40 {
		records = append(records, &kgo.Record{
			Topic:     []string{"top-a", "top-b"}[i/20],
			Partition: int32(i / 10 % 2),
			Key:       []byte{byte(i)},
			Value:     []byte("v"),
			Timestamp: time.Date(2020, 1, 1, i%10, 0, 0, 0, time.UTC),
		})
	}
	if err := t.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	at := func(topic string, offset int64) kadm.Offsets {
		return kadm.OffsetsList{{Topic: topic, At: offset, LeaderEpoch: -1}}.Offsets()
	}
	deleted, err := a.DeleteRecords(ctx, at("top-a", 2))
	err = errors.Join(err, deleted.Error(), a.CommitAllOffsets(ctx, "grp-a", at("top-a", 5)),
		a.CommitAllOffsets(ctx, "grp-b", at("top-b", 3)))
	if err != nil {
		return err
	}
	open, err := t.suite.beginTransaction(ctx, "txn-a", "top-open", 0)
	if err == nil {
		open.Close()
	}
	return err
}

// populateAccess creates ACLs, a quota and a SCRAM user. It ignores the per-item error codes in the responses: if the
// broker rejects an item, the test case that removes that item fails.
func (t *twin) populateAccess(ctx context.Context) error {
	a := kadm.NewClient(t.client)
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:usr-a").Topics("top-a").Groups("grp-a").
			Operations(kadm.OpRead, kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral),
		kadm.NewACLs().Deny("User:usr-b").DenyHosts("127.0.0.9").Topics("top-a").
			Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral),
		kadm.NewACLs().Allow("User:usr-c").Topics("top").
			Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed),
	} {
		if _, err := a.CreateACLs(ctx, acls); err != nil {
			return err
		}
	}
	_, quotaErr := a.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("usr-a")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 50e6}},
	}})
	_, err := a.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
		{User: "usr-a", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"},
	})
	return errors.Join(quotaErr, err)
}

// stateReader collects the state of a broker as lines of text.
type stateReader struct {
	client *kgo.Client
	lines  []string
	err    error
}

func (r *stateReader) add(fields ...any) { r.lines = append(r.lines, fmt.Sprintf("%v", fields)) }

func (r *stateReader) fail(errs ...error) { r.err = errors.Join(append(errs, r.err)...) }

// state returns everything that the scripts can change. It uses a new client, which has no cached metadata.
func (t *twin) state(ctx context.Context) ([]string, error) {
	client, err := t.suite.broker.client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	r := &stateReader{client: client}
	r.configs(ctx, kmsg.ConfigResourceTypeBroker, "", "1")
	r.configs(ctx, kmsg.ConfigResourceTypeGroupConfig, "grp-a")
	r.data(ctx)
	r.access(ctx)
	return r.lines, r.err
}

func (r *stateReader) data(ctx context.Context) {
	a := kadm.NewClient(r.client)
	topics, err := a.ListTopics(ctx)
	r.fail(err)
	r.configs(ctx, kmsg.ConfigResourceTypeTopic, topics.Names()...)
	for name, list := range map[string]func(context.Context, ...string) (kadm.ListedOffsets, error){
		"start": a.ListStartOffsets, "stable": a.ListCommittedOffsets,
	} {
		offsets, err := list(ctx, topics.Names()...)
		r.fail(err, offsets.Error())
		offsets.Each(func(o kadm.ListedOffset) { r.add(name, o.Topic, o.Partition, o.Offset) })
	}
	groups, err := a.ListGroups(ctx)
	r.fail(err)
	for name := range groups {
		r.add("group", name)
		offsets, err := a.FetchOffsets(ctx, name)
		r.fail(err, offsets.Error())
		offsets.Each(func(o kadm.OffsetResponse) { r.add("committed", name, o.Topic, o.Partition, o.At) })
	}
	transactions, err := a.ListTransactions(ctx, nil, nil)
	r.fail(err)
	for id, txn := range transactions {
		r.add("transaction", id, txn.State)
	}
}

func (r *stateReader) configs(ctx context.Context, kind kmsg.ConfigResourceType, names ...string) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kind,
			ResourceName: name,
		})
	}
	resp, err := req.RequestWith(ctx, r.client)
	if err != nil {
		r.fail(err)
		return
	}
	for _, resource := range resp.Resources {
		for _, c := range resource.Configs {
			if c.Value != nil && c.Source != kmsg.ConfigSourceDefaultConfig {
				r.add(kind, resource.ResourceName, c.Name, *c.Value, c.Source)
			}
		}
	}
}

func (r *stateReader) access(ctx context.Context) {
	a := kadm.NewClient(r.client)
	acls, err := a.DescribeACLs(ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
		Allow().AllowHosts().Deny().DenyHosts().Operations(kadm.OpAny))
	r.fail(err)
	for _, result := range acls {
		r.fail(result.Err)
		for _, acl := range result.Described {
			r.add("ACL", acl)
		}
	}
	quotas, err := a.DescribeClientQuotas(ctx, false, nil)
	r.fail(err)
	for _, quota := range quotas {
		for _, value := range quota.Values {
			r.add("quota", quota.Entity, value)
		}
	}
	users, err := a.DescribeUserSCRAMs(ctx)
	r.fail(err)
	for name, user := range users {
		for _, credential := range user.CredInfos {
			r.add("user", name, credential)
		}
	}
}
