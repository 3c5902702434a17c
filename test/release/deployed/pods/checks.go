//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/base/timing"
	"ottla/test/cluster/delayed"
	"ottla/test/harness"
)

const (
	pauseMax   = 10 * time.Second
	outageTime = 2 * time.Minute
	// databaseDelay is longer than a broker without store.startup.wait would wait.
	databaseDelay = 45 * time.Second
	// inCluster are the values of a cluster on the bucket of startStore.
	inCluster = "store: s3://" + delayed.Bucket + "/orders\nenvFrom: [{secretRef: {name: bucket}}]\n"
)

// steps calls each function until one fails.
func steps(all ...func() error) error {
	for _, step := range all {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// startStore starts a bucket that the pods reach at the node's address, and creates the secret "bucket".
func (k *cluster) startStore(ctx context.Context, delays delayed.Delays) (*delayed.Server, error) {
	server, err := delayed.Start(filepath.Join(k.dir, "bucket"), 0, delays)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	k.secrets["bucket"] = map[string]string{}
	for _, variable := range delayed.Env("http://" + k.network.IP + ":9000") {
		name, value, _ := strings.Cut(variable, "=")
		k.secrets["bucket"][name] = value
	}
	_, err = k.network.Forward(":9000", nil, strings.TrimPrefix(server.URL, "http://"))
	return server, err
}

// underLoad calls during while a client writes to a new topic. It then checks the records with another client, and
// returns the longest pause of a partition.
func (k *cluster) underLoad(
	ctx context.Context, topic string, connect func() (*kgo.Client, error), during func() error,
) (time.Duration, error) {
	client, err := connect()
	if err != nil {
		return 0, err
	}
	l, err := startLoad(ctx, topic, client)
	if err != nil {
		return 0, err
	}
	if err := during(); err != nil {
		return 0, err
	}
	pause, end, err := l.finish()
	if err != nil {
		return 0, err
	}
	if client, err = connect(); err != nil {
		return 0, err
	}
	records, err := l.verify(ctx, client)
	if err == nil {
		k.logf("topic %s has each of %d records once; the longest pause was %s, until %s",
			topic, records, pause, end.UTC().Format(time.TimeOnly))
	}
	return pause, err
}

func (k *cluster) fromInside() (*kgo.Client, error) { return k.connect() }

// awaitBalance waits until each pod leads a partition of the topic, so that the load uses all their addresses.
func (k *cluster) awaitBalance(ctx context.Context, topic string) error {
	client, err := k.connect()
	if err != nil {
		return err
	}
	defer client.Close()
	for leaders := map[int32]bool{}; len(leaders) < len(k.allPods()); {
		if !timing.Sleep(ctx, time.Second) {
			return fmt.Errorf("only the brokers %v lead partitions", leaders)
		}
		clear(leaders)
		request := kmsg.NewPtrMetadataRequest()
		request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		if resp, err := request.RequestWith(ctx, client); err == nil && len(resp.Topics) == 1 {
			for _, p := range resp.Topics[0].Partitions {
				leaders[p.Leader] = true
			}
			delete(leaders, -1)
		}
	}
	return nil
}

// checkStore runs the commands that inspect the store, without flags, inside a pod.
func (k *cluster) checkStore(ctx context.Context) error {
	out, err := k.pod(0).Exec(ctx, "/ottla", "cluster", "check")
	if err == nil && !strings.Contains(out, " 0 problems") {
		err = fmt.Errorf("cluster check printed: %s", out)
	}
	if err == nil {
		_, err = k.pod(0).Exec(ctx, "/ottla", "cluster", "dump", "catalog.log")
	}
	if err == nil {
		k.logf("cluster check and dump work in a pod")
	}
	return err
}

// checkACLs checks with the image's commands that a new user may read only after an ACL allows it.
func (k *cluster) checkACLs(ctx context.Context, topic string) error {
	user := scram.Auth{User: "billing", Pass: "billing-password"}
	consume := "consume " + topic + " -n 1"
	if _, err := k.job(ctx, k.admin(), user.Pass, "user add billing --password-file /job/input"); err != nil {
		return err
	}
	if out, err := k.job(ctx, user, "", consume); err == nil || !strings.Contains(out, "AUTHORIZATION") {
		return fmt.Errorf("a user without an ACL was not denied: %s", out)
	}
	if out, err := k.job(ctx, scram.Auth{User: "billing", Pass: "wrong"}, "", "topic list"); err == nil {
		return fmt.Errorf("a wrong password was accepted: %s", out)
	}
	grant := "acl add --user billing --consume --group billing --topic " + topic
	if _, err := k.job(ctx, k.admin(), "", grant); err != nil {
		return err
	}
	out, err := k.job(ctx, user, "", consume)
	if err != nil || !strings.Contains(out, "0\n") {
		return errors.Join(fmt.Errorf("a user with an ACL read %q", out), err)
	}
	k.logf("a user in another namespace is denied without an ACL, and reads with one")
	return nil
}

// checkSingle replaces the pod of a broker with the default values, which must keep its records and its user.
func checkSingle(ctx context.Context, k *cluster) error {
	k.dns.ttl = time.Second
	if err := steps(func() error { return k.install(ctx, "") }, func() error { return k.awaitReady(ctx) }); err != nil {
		return err
	}
	_, err := k.underLoad(ctx, "orders", k.fromInside, func() error { return k.rollOut(ctx) })
	return err
}

// checkFull reads and deletes a topic through the bootstrap Service, while the disk of the only broker counts as full.
func checkFull(ctx context.Context, k *cluster) error {
	k.dns.ttl = time.Second
	run := func(command, want string) func() error {
		return func() error {
			out, err := k.job(ctx, k.admin(), "", command)
			if err == nil && !strings.Contains(out, want) {
				err = fmt.Errorf("ottla %s printed %q, want %q in it", command, out, want)
			}
			return err
		}
	}
	isFull := func() error {
		if out, _ := k.pod(0).Exec(ctx, "/ottla", "ready"); !strings.Contains(out, "writes are temporarily rejected") {
			return fmt.Errorf("the disk does not count as full: %s", out)
		}
		return nil
	}
	return steps(
		func() error { return k.install(ctx, "") },
		func() error { return k.awaitReady(ctx) },
		func() error {
			_, err := k.underLoad(ctx, "orders", k.fromInside, func() error { return nil })
			return err
		},
		func() error { return k.render(ctx, "config: {log.free.disk.min.bytes: '1152921504606846976'}") },
		func() error { return k.rollOut(ctx) },
		isFull, run("consume orders -n 1", "0\n"), run("topic delete orders", "orders"),
	)
}

// checkAccess uses a cluster from another namespace, and from outside through node ports. One name appears late.
func checkAccess(ctx context.Context, k *cluster) error {
	const values = inCluster + `
config: {store.balance.delay.ms: 0} # the pods are ready sooner
external: {type: NodePort, host: "kafka-{n}` + outsideDomain +
		`", port: "3100{n}", bootstrap: {port: 31100}, tlsSecret: outside,
  waitForAddress: true}`
	k.dns.ttl = time.Second
	k.missingName.Store("kafka-2" + outsideDomain)
	trust := k.addCertificate("outside")
	fromOutside := func() (*kgo.Client, error) { return k.connectFromOutside("kafka"+outsideDomain+":31100", trust) }
	write := func(topic string, connect func() (*kgo.Client, error)) error {
		_, err := k.underLoad(ctx, topic, connect, func() error { return k.awaitBalance(ctx, topic) })
		return err
	}
	return steps(
		func() error { _, err := k.startStore(ctx, delayed.Delays{}); return err },
		func() error { return k.install(ctx, values) },
		func() error { return k.awaitLateName(ctx) },
		func() error { return k.awaitReady(ctx) },
		func() error { return write("inside", k.fromInside) },
		func() error { return write("outside", fromOutside) },
		func() error { return k.checkACLs(ctx, "inside") },
		func() error { return k.checkStore(ctx) },
	)
}

// awaitLateName checks that the last pod stays out of the cluster until its name exists, and then creates the name.
func (k *cluster) awaitLateName(ctx context.Context) error {
	late := k.pod(2)
	for !k.pod(0).ready() || !k.pod(1).ready() {
		if !timing.Sleep(ctx, pollInterval) {
			return fmt.Errorf("the pods whose names exist are not ready: %w", ctx.Err())
		}
	}
	if _, err := late.Await(ctx, "waiting until the advertised address"); err != nil {
		return err
	}
	if out, _ := late.Exec(ctx, "/ottla", "ready"); !strings.Contains(out, "does not lead to this broker yet") {
		return late.Failure("does not wait for its name", errors.New(out))
	}
	k.logf("a pod whose name is missing does not join")
	k.missingName.Store("")
	return nil
}

// checkRolling changes a setting of a cluster under load.
func checkRolling(ctx context.Context, k *cluster) error {
	balance := func() error { return k.awaitBalance(ctx, "orders") }
	update := func() error { return steps(balance, func() error { return k.rollOut(ctx) }, balance) }
	return steps(
		func() error { _, err := k.startStore(ctx, delayed.S3()); return err },
		func() error { return k.install(ctx, inCluster) },
		func() error { return k.awaitReady(ctx) },
		func() error { return k.render(ctx, inCluster+"config: {num.partitions: 2}") },
		func() error { return k.withShortPauses(ctx, update) },
	)
}

// withShortPauses is like underLoad for the topic orders, and also limits the pauses.
func (k *cluster) withShortPauses(ctx context.Context, during func() error) error {
	pause, err := k.underLoad(ctx, "orders", k.fromInside, during)
	if err == nil && pause > pauseMax {
		err = fmt.Errorf("a partition paused for %s, which is more than %s", pause, pauseMax)
	}
	return err
}

// checkOutage stops the store under load. One pod is killed, and its successor starts during the outage.
func checkOutage(ctx context.Context, k *cluster) error {
	store, err := k.startStore(ctx, delayed.Delays{})
	if err != nil {
		return err
	}
	outage := func() error {
		address, err := netip.ParseAddrPort(strings.TrimPrefix(store.URL, "http://"))
		k.pod(2).stopProbes()
		k.pod(2).Host.Close()
		if err := errors.Join(err, store.Close(), k.startPod(ctx, 2)); err != nil {
			return err
		}
		if err := k.staysUnready(ctx, outageTime, "requests to the store are failing"); err != nil {
			return err
		}
		store, err = delayed.Start(filepath.Join(k.dir, "bucket"), int(address.Port()), delayed.Delays{})
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = store.Close() })
		return k.awaitReady(ctx)
	}
	return steps(
		func() error { return k.install(ctx, inCluster) },
		func() error { return k.awaitReady(ctx) },
		func() error { _, err := k.underLoad(ctx, "orders", k.fromInside, outage); return err },
		func() error { return k.checkStore(ctx) },
	)
}

// staysUnready waits, and then checks that each pod is unready and has logged the cause. An exit, or a failure of the
// liveness probe, ends ctx.
func (k *cluster) staysUnready(ctx context.Context, d time.Duration, cause string) error {
	if !timing.Sleep(ctx, d) {
		return ctx.Err()
	}
	for _, p := range k.allPods() {
		if _, logged := p.Find(cause); !logged || p.ready() {
			return p.Failure("is ready, or has not logged the cause", errors.New(cause))
		}
	}
	k.logf("no pod has exited after %s in which %s", d, cause)
	return nil
}

// checkDatabase starts a cluster before its database can be reached. Under load, it then replaces a pod, and another
// while the database is down. All pods must be ready without it.
func checkDatabase(ctx context.Context, k *cluster) error {
	db, err := harness.StartPostgres(ctx, harness.PostgresOptions{Dir: filepath.Join(k.dir, "database")})
	if err != nil {
		return err
	}
	k.closeDatabase = db.Close
	u, err := url.Parse(db.URL)
	if err != nil {
		return err
	}
	server := u.Host
	u.Host = "db" + outsideDomain + ":5432"
	k.secrets["database"] = map[string]string{"url": u.String()}
	replace := func(pod int) error {
		return steps(func() error { return k.deletePod(ctx, pod) }, func() error { return k.startPod(ctx, pod) },
			func() error { return k.awaitReady(ctx) }, func() error { return k.awaitBalance(ctx, "orders") })
	}
	inDatabase := func() error { return k.awaitStatus(ctx, "log: the newest commits are in a database") }
	disturb := func() error {
		return steps(inDatabase, func() error { return replace(0) }, inDatabase,
			func() error { return db.KillPrimary(ctx) },
			func() error { return k.awaitStatus(ctx, "log: in the store alone") },
			func() error { return replace(1) },
			func() error { return db.StartPrimary(ctx) }, inDatabase)
	}
	return steps(
		func() error { _, err := k.startStore(ctx, delayed.Delays{}); return err },
		func() error { return k.install(ctx, inCluster+"database: {secret: database}") },
		func() error { return k.staysUnready(ctx, databaseDelay, "requests to the database are failing") },
		func() error { _, err := k.network.Forward(":5432", nil, server); return err },
		func() error { return k.awaitReady(ctx) },
		func() error { return k.withShortPauses(ctx, disturb) },
		func() error { return k.awaitStatus(ctx, "accepts writes, and fits the log in the store") },
		func() error { return k.checkStore(ctx) },
	)
}

// awaitStatus waits until ottla cluster status prints a text in a pod. The command may fail while the database does.
func (k *cluster) awaitStatus(ctx context.Context, text string) error {
	for {
		out, err := k.pod(0).Exec(ctx, "/ottla", "cluster", "status")
		if strings.Contains(out, text) {
			k.logf("cluster status prints %q", text)
			return nil
		}
		if !timing.Sleep(ctx, time.Second) {
			return errors.Join(fmt.Errorf("cluster status does not print %q: %s", text, out), err)
		}
	}
}
