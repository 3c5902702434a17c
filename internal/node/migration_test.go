package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/base/disk"
	"ottla/internal/client/connection"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/membership"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// TestMigration copies a compacted topic with transactions, while the target is killed and restarted.
func TestMigration(t *testing.T) {
	t.Parallel()
	mem := disk.NewMem()
	from, to := start(t, disk.NewMem(), fewShards("log.cleaner.backoff.ms=10")...), start(t, mem, fewShards()...)
	source, target := newSide(t, from.Addr()), newSide(t, to.Addr())
	source.must(from.home.ids.SkipPast(target.newProducerID() + 1<<42))
	source.create(map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0")})
	written := 0
	poll(t, "compaction", func() bool {
		written += 2 * mailPartitions
		source.write("replaced")
		source.write(fmt.Sprint(written))
		return len(source.read(kgo.ReadUncommitted(), fmt.Sprint(written))) < written
	})
	// Without its cleaner, the source has exactly the records of the copy.
	_, err := source.admin.AlterTopicConfigs(source.ctx, []kadm.AlterConfig{{Name: "min.compaction.lag.ms", Value: new("3600000")}}, mail)
	source.must(err)
	stop(t, from)
	source = newSide(t, start(t, from.home.fs, fewShards()...).Addr())
	transactional := source.with(kgo.TransactionalID("t"))
	transactional.transact("aborted", kgo.TryAbort)
	transactional.transact("committed", kgo.TryCommit)
	source.commit(1)

	target.migrate(migrate.Check, source.connection(), "")
	target.migrate(migrate.Start, source.connection(), "")
	target.awaitRecordsOf(source, "committed")
	if _, err := target.sendFirstBatch(target.newProducerID()); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("a write during the copy: %v", err)
	}
	producer := source.newProducerID()
	offset, err := source.sendFirstBatch(producer)
	source.must(err)
	mem = mem.KillClone()
	to.Kill()
	transactional.transact("aborted later", kgo.TryAbort)
	stop(t, start(t, mem, fewShards()...))
	target = newSide(t, start(t, mem, fewShards()...).Addr())
	source.write("last")
	source.commit(3)

	target.migrate(migrate.Finish, nil, "")
	target.awaitRecordsOf(source, "last")
	target.wantCommitted(3)
	if got, err := target.sendFirstBatch(producer); got != offset || err != nil {
		t.Errorf("the retried batch is at %d, want %d: %v", got, offset, err)
	}
	if ours, theirs := target.newProducerID(), source.newProducerID(); ours <= theirs {
		t.Errorf("the target issues the producer id %d, and the source %d", ours, theirs)
	}
	target.with(kgo.TransactionalID("t")).transact("new", kgo.TryCommit)
	target.read(kgo.ReadCommitted(), "new")
}

// filesWith returns the files at or below path that contain text.
func filesWith(t *testing.T, fsys disk.FS, path, text string) (found []string) {
	if names, err := fsys.List(path); err == nil {
		for _, name := range names {
			found = append(found, filesWith(t, fsys, filepath.Join(path, name), text)...)
		}
		return found
	}
	content, err := disk.ReadFile(fsys, path, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(content), text) {
		return []string{path}
	}
	return nil
}

func TestMigrationLeavesNoSecret(t *testing.T) {
	t.Parallel()
	const password = "a-rare-password"
	file, pair := certificate(t, "broker")
	authorizer := "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	from := start(t, disk.NewMem(), "listeners=SASL_SSL://127.0.0.1:0", "ssl.keystore.location="+file, authorizer, "super.users=User:app",
		"sasl.enabled.mechanisms=PLAIN", "connection.failed.authentication.delay.ms=0",
		`listener.name.sasl_ssl.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_app="`+password+`";`)
	source := newSide(t, from.Addr(), kgo.DialTLSConfig(trusting(pair)), kgo.SASL(plain.Auth{User: "app", Pass: password}.AsMechanism()))
	source.create(nil)
	source.write("last")
	_, err := source.admin.CreateACLs(source.ctx, kadm.NewACLs().Allow("User:bob").Topics(mail).Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))
	source.must(err)
	_, err = source.admin.AlterClientQuotas(source.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("bob")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1000}},
	}})
	source.must(err)
	expires := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	login := func(password string) *migrate.Connection {
		c, settings := source.connection(), new(connection.Settings)
		settings.Bootstrap("SASL_SSL://" + from.Addr())
		for _, flag := range []string{"tls.ca=" + file, "ssl.endpoint.identification.algorithm=", "sasl.mechanism=PLAIN", "user=app", "pass=" + password} {
			source.must(settings.Flag(flag))
		}
		c.Settings, c.Secrets, err = settings.Portable()
		source.must(err)
		c.Expires = expires
		return c
	}

	mem, log := disk.NewMem(), new(output)
	to, err := Start(t.Context(), Options{
		Config: testConfig(t, authorizer, "super.users=User:ANONYMOUS", "migrate.token.endpoint.urls=https://id.invalid/a"),
		FS:     mem, Killable: true,
		Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	source.must(err)
	t.Cleanup(to.Kill)
	target := newSide(t, to.Addr())
	responses := fmt.Sprint(target.migrate(migrate.Start, login(password+"-mistyped"), "SASL"), target.migrate(migrate.Start, login(password), ""))
	if files := filesWith(t, mem.KillClone(), "data", password); fmt.Sprint(files) != "[data/catalog.log]" {
		t.Errorf("during the copy, the password is in %v", files)
	}
	for address, want := range map[string]bool{"https://id.invalid/a": true, "https://id.invalid/ab": false, "": false} {
		asked := &migrate.Connection{Secrets: migrate.Secrets{connection.TokenURLKey: address}}
		r, err := migrate.Do(target.ctx, target.Client, migrate.Request{Operation: migrate.Status, Local: true, Source: asked}, nil)
		if err != nil || r.Logins == nil || r.Logins.RenewsTokens != want {
			t.Errorf("the token endpoint %q: got %+v, %v", address, r, err)
		}
	}
	status := target.migrate(migrate.Status, nil, "")
	if got := status.Topics[0].CredentialsExpire; !got.Equal(expires) {
		t.Errorf("the credentials expire at %v", got)
	}
	responses += fmt.Sprint(status, target.migrate(migrate.Finish, nil, ""))
	if files := filesWith(t, mem.KillClone(), "data", password); len(files) > 0 {
		t.Errorf("after the copy, the password is in %v", files)
	}
	target.awaitRecordsOf(source, "last")
	if acls, quotas := to.catalog.Entries(catalog.TableACLs), to.quotas.Entities(); len(acls) != 1 || len(quotas) != 1 {
		t.Errorf("copied the ACLs %v and the quotas %v", acls, quotas)
	}
	stop(t, to)
	if text := responses + log.String(); strings.Contains(text, password) {
		t.Errorf("the password is shown:\n%s", text)
	}
}

func TestMigrationStatusHidesNames(t *testing.T) {
	t.Parallel()
	source := newSide(t, start(t, disk.NewMem(), fewShards()...).Addr())
	source.create(nil)
	_, err := source.admin.CreateTopic(source.ctx, 1, -1, nil, "hidden")
	source.must(err)
	to := start(t, disk.NewMem(), fewShards("listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "super.users=User:ANONYMOUS",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "sasl.enabled.mechanisms=PLAIN",
		`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_bob="b";`)...)
	operator, bob := newSide(t, to.Addr()), newSide(t, to.Addrs()[1], kgo.SASL(plain.Auth{User: "bob", Pass: "b"}.AsMechanism()))
	bob.migrate(migrate.Status, nil, "on the cluster")
	describe := kadm.NewACLs().Allow("User:bob").Clusters().Topics(mail).Groups("shown").Operations(kadm.OpDescribe)
	_, err = operator.admin.CreateACLs(operator.ctx, describe.ResourcePatternType(kadm.ACLPatternLiteral))
	operator.must(err)
	bob.migrate(migrate.Start, source.connection(), "on the cluster")
	for _, group := range []string{"shown", "hidden"} { // The status lists them, because they are in use.
		source.must(source.admin.CommitAllOffsets(source.ctx, group, kadm.OffsetsList{{Topic: mail}}.Offsets()))
		join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		join.Group, join.MemberID, join.RebalanceTimeoutMillis = group, "member", 1000
		join.SubscribedTopicNames, join.Topics = []string{mail}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		joined, err := join.RequestWith(operator.ctx, operator)
		operator.must(err)
		operator.must(kerr.ErrorForCode(joined.ErrorCode))
	}
	do := func(s *side, r migrate.Request) string {
		resp, err := migrate.Do(s.ctx, s.Client, r, nil)
		s.must(err)
		return fmt.Sprint(resp)
	}
	do(operator, migrate.Request{Operation: migrate.Start, Topics: []string{".*"}, Source: source.connection()})
	status := migrate.Request{Operation: migrate.Status}
	poll(t, "the skipped groups", func() bool { return strings.Contains(do(operator, status), "{group hidden") })
	if got := do(bob, status); strings.Contains(got, "hidden") || !strings.Contains(got, "{"+mail) || !strings.Contains(got, "{group shown") {
		t.Errorf("got %s", got)
	}
}

// joinCluster starts a broker of a cluster, and returns when it accepts clients.
func joinCluster(t *testing.T, store string) (s *side, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	s = newSide(t, freeAddress(t))
	c, ended := testConfig(t, fewShards("store="+store, "listeners="+s.address, "http.listener=off")...), make(chan error, 1)
	go func() {
		ended <- ServeShared(ctx, Options{Config: c, FS: disk.NewMem(), Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	}()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	poll(t, "the broker", func() bool { return s.Ping(s.ctx) == nil })
	return s, stop
}

// splitInTwo grows the store in dir from one volume to two, and waits until both are served.
func (s *side) splitInTwo(dir string) {
	s.t.Helper()
	store, _, err := objects.Open(dir)
	s.must(err)
	s.must(volume.Grow(s.ctx, store, 1, 2))
	served := map[layout.Share]bool{}
	poll(s.t, "both volumes", func() bool {
		brokers, err := member.Entries(s.ctx, store)
		s.must(err)
		for _, b := range brokers {
			for _, v := range b.Volumes {
				served[v.Share] = true
			}
		}
		return served[layout.Share{Number: 0, Modulus: 2}] && served[layout.Share{Number: 1, Modulus: 2}]
	})
}

// TestMigrationThroughCluster copies a topic into a cluster that splits and loses its controller, and from there to a
// single broker.
func TestMigrationThroughCluster(t *testing.T) {
	t.Parallel()
	source, store := newSide(t, start(t, disk.NewMem(), fewShards()...).Addr()), t.TempDir()
	source.create(nil)
	transactional := source.with(kgo.TransactionalID("t"))
	transactional.transact("aborted", kgo.TryAbort)
	source.write("before the split")
	_, stopController := joinCluster(t, store)
	cluster, _ := joinCluster(t, store)
	cluster.migrate(migrate.Start, source.connection(), "")
	cluster.awaitRecordsOf(source, "before the split")

	cluster.splitInTwo(store)
	transactional.transact("after the split", kgo.TryCommit)
	cluster.awaitRecordsOf(source, "after the split")

	// The open transaction keeps the command pending until its controller has stopped.
	source.must(transactional.BeginTransaction())
	transactional.write("last")
	takeOver := sync.OnceFunc(func() {
		stopController()
		source.commit(3)
		source.must(transactional.EndTransaction(source.ctx, kgo.TryCommit))
	})
	finish := migrate.Request{Operation: migrate.Finish, Topics: []string{mail}}
	if resp, err := migrate.Do(cluster.ctx, cluster.Client, finish, func(*migrate.Response) { takeOver() }); err != nil || resp.Error != "" {
		t.Fatalf("finish: %+v, %v", resp, err)
	}
	// The client still knows the stopped broker, and may ask it for a coordinator. Only migrate.Do has to cope with
	// that, so the checks use a client that has never heard of it.
	poll(t, "the stopped broker to leave the metadata", func() bool {
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(cluster.ctx, cluster.SeedBrokers()[0])
		return err == nil && len(resp.Brokers) == 1
	})
	cluster = cluster.with()
	cluster.awaitRecordsOf(source, "last")
	cluster.wantCommitted(3)
	cluster.write("on the cluster")

	single := newSide(t, start(t, disk.NewMem(), fewShards()...).Addr())
	single.migrate(migrate.Start, cluster.connection(), "")
	single.migrate(migrate.Finish, nil, "")
	single.awaitRecordsOf(cluster, "on the cluster")
	single.wantCommitted(3)
}

// TestMigrationNeedsUpgrade covers a store at level 1, and one at level 2 with a broker of an older version.
func TestMigrationNeedsUpgrade(t *testing.T) {
	t.Parallel()
	atBothLevels(t, func(t *testing.T, dir string, level int) {
		target, _ := joinCluster(t, dir)
		if level == 1 {
			target.migrate(migrate.Check, target.connection(), "ottla cluster upgrade")
			target.migrate(migrate.Start, target.connection(), "ottla cluster upgrade")
			return
		}
		store, _, err := objects.Open(dir)
		target.must(err)
		port, err := net.Listen("tcp", "127.0.0.1:0")
		target.must(err)
		defer port.Close()
		older := member.Entry{Format: 1, ID: 9, State: member.StandsBy, Formats: 2, Level: 2, Splits: true, Address: port.Addr().String()}
		poll(t, "the refusal", func() bool {
			older.Beat++
			entry, err := json.Marshal(older)
			target.must(errors.Join(err, store.Put(target.ctx, "b/9", entry)))
			resp, err := migrate.Do(target.ctx, target.Client, migrate.Request{Operation: migrate.Start}, nil)
			target.must(err)
			return strings.Contains(resp.Error, "broker 9 runs an older version")
		})
	})
}

func TestReportsMustCoverAllPartitions(t *testing.T) {
	for _, c := range []struct {
		moduli   []uint32 // by volume; 0 does not respond
		reports  int
		complete bool
	}{{[]uint32{1}, 1, true}, {[]uint32{2}, 1, false}, {[]uint32{2, 0}, 1, false}, {[]uint32{2, 4}, 2, false}, {[]uint32{4, 2, 4}, 3, true}} {
		all, err := gatherReports([]uint64{0, 1, 2}[:len(c.moduli)], func(n uint64) (*volumeReport, error) {
			if c.moduli[n] == 0 {
				return nil, membership.ErrNotHere
			}
			return &volumeReport{layout.Share{Number: uint32(n), Modulus: c.moduli[n]}, make([]migrate.Progress, 1)}, nil
		})
		if len(all) != c.reports || (err == nil) != c.complete {
			t.Errorf("moduli %v: %d reports, %v", c.moduli, len(all), err)
		}
	}
}

func TestFormerOwnerReportsNoProgress(t *testing.T) {
	store := objects.NewMem()
	var owners [2]home
	for i := range owners {
		v, err := volume.Open(t.Context(), volume.Options{Store: store, Local: disk.NewMem(), Dir: "/copy"})
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close(t.Context())
		owners[i].mode, owners[i].volume = modeLevel1, v
	}
	for i, want := range []error{volume.ErrLost, nil} {
		if _, err := owners[i].report(t.Context(), []migrate.Progress{{Closed: true}}); !errors.Is(err, want) {
			t.Errorf("owner %d: got %v, want %v", i, err, want)
		}
	}
}

func TestCopiedACLsSpareOtherGroups(t *testing.T) {
	t.Parallel()
	secured := fewShards("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	to := start(t, disk.NewMem(), secured...)
	source, target := newSide(t, start(t, disk.NewMem(), secured...).Addr()), newSide(t, to.Addr())
	source.create(nil)
	_, err := target.admin.CreateTopic(target.ctx, 1, -1, nil, "orders")
	target.must(err)
	target.must(target.admin.CommitAllOffsets(target.ctx, "shop-1", kadm.OffsetsList{{Topic: "orders"}}.Offsets()))
	rules := kadm.NewACLs().Allow("User:bob").Topics(mail).Groups("shop-", "bob-").Operations(kadm.OpRead)
	_, err = source.admin.CreateACLs(source.ctx, rules.ResourcePatternType(kadm.ACLPatternPrefixed))
	source.must(err)
	target.migrate(migrate.Start, source.connection(), "")
	if acls := fmt.Sprint(to.catalog.Entries(catalog.TableACLs)); !strings.Contains(acls, "bob-") || strings.Contains(acls, "shop-") {
		t.Errorf("copied the ACLs %s", acls)
	}
}
