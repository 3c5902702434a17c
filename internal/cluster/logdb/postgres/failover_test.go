package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"ottla/internal/cluster/logdb"
	"ottla/test/harness"
)

const countWaiting = "SELECT count(*) FROM pg_stat_activity WHERE usename = 'ottla' AND wait_event = 'SyncRep'"

func query(t *testing.T, p *harness.Postgres, statements ...string) string {
	t.Helper()
	value, err := p.Query(t.Context(), statements...)
	must(t, err)
	return value
}

func awaitValue(t *testing.T, p *harness.Postgres, sql, want string) {
	t.Helper()
	eventually(t, func() error {
		if got := query(t, p, sql); got != want {
			return fmt.Errorf("%s returns %s, want %s", sql, got, want)
		}
		return nil
	})
}

// disturbed returns the result of do, while hit is applied to its commits.
func disturbed(t *testing.T, hit func(context.Context) (int, error), do func() error) error {
	t.Helper()
	result := make(chan error, 1)
	go func() { result <- do() }()
	for {
		_, err := hit(t.Context())
		must(t, err)
		select {
		case err := <-result:
			return err
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// TestCancelledCommit checks that a row that only the primary has is never reported as durable.
func TestCancelledCommit(t *testing.T) {
	p, ctx := start(t, harness.PostgresOptions{Standby: true}), t.Context()
	query(t, p, "ALTER ROLE ottla SET client_min_messages = error", "ALTER ROLE ottla SET synchronous_commit = off")
	db := open(t, p.URL+"&options=-c%20synchronous_commit=local", Options{})
	k := newLog(t, db, 1)
	must(t, p.StopStandby(ctx))
	for i, hit := range []func(context.Context) (int, error){p.CancelCommits, p.BreakCommits} {
		add := func() error { return db.Append(ctx, k, mark(uint64(i+1), 1), 1, []byte("x")) }
		if err := disturbed(t, hit, add); err == nil || errors.Is(err, logdb.ErrStale) {
			t.Fatalf("a commit without the standby has a known outcome: %v", err)
		}
		awaitValue(t, p, "SELECT max(number) FROM ottla_log", fmt.Sprint(i+2))
		if disturbed(t, hit, add) == nil {
			t.Fatal("the repetition succeeds without the standby")
		}
		if err := disturbed(t, hit, func() error { _, _, err := db.Newest(ctx, k); return err }); err == nil {
			t.Fatal("a row without the standby counts as durable")
		}
	}
	must(t, p.RestartPrimary(ctx))
	must(t, p.StartStandby(ctx))
	eventually(t, func() error { return db.Probe(ctx) })
	must(t, p.Failover(ctx))
	eventually(t, func() error { return db.Probe(ctx) })
	wantRows(t, db, k, 1, "1/1:1", "2/1:x", "3/1:x")
}

// TestEachRequestWaitsForTheStandby covers the requests that find nothing to change, too. A former primary is one
// whose standby never returns.
func TestEachRequestWaitsForTheStandby(t *testing.T) {
	p, ctx := start(t, harness.PostgresOptions{Standby: true}), t.Context()
	db := open(t, p.PrimaryURL(), Options{})
	k := newLog(t, db, 2)
	must(t, db.Trim(ctx, k, mark(1, 1)))
	must(t, p.StopStandby(ctx))
	try := func(name string, do func() error) {
		if err := disturbed(t, p.CancelCommits, do); err == nil || !strings.Contains(err.Error(), "synchronous standby") {
			t.Fatalf("%s does not wait for the standby: %v", name, err)
		}
	}
	try("Create", func() error { return db.Create(ctx, "again") })
	try("repeated Create", func() error { return db.Create(ctx, "again") })
	for _, log := range []string{k.Log, "no such log", "no table"} {
		if k.Log = log; log == "no table" {
			query(t, p, "DROP TABLE ottla_log")
		}
		try("Newest of "+log, func() error { _, _, err := db.Newest(ctx, k); return err })
		try("Fence of "+log, func() error { _, _, err := db.Fence(ctx, k, 1); return err })
		try("Read of "+log, func() error { _, err := db.Read(ctx, k, 9); return err })
		try("Trim of "+log, func() error { return db.Trim(ctx, k, mark(1, 1)) })
		try("Drop of "+log, func() error { return db.Drop(ctx, logdb.Key{Log: log}) })
		try("Purge of "+log, func() error { return db.Purge(ctx, 0, []string{log}) })
		try("Probe with "+log, func() error { return db.probe(ctx) })
	}
}

func TestPurgeDeletesOnlyTheGivenSequences(t *testing.T) {
	p, ctx := start(t, harness.PostgresOptions{}), t.Context()
	db := open(t, p.URL, Options{})
	first, second, foreign := newLog(t, db, 2), newLog(t, db, 2), newLog(t, db, 2)
	must(t, db.Purge(ctx, first.Volume+1, []string{foreign.Log}))
	must(t, db.Purge(ctx, first.Volume, []string{first.Log, logdb.NewLog(), second.Log}))
	if got := query(t, p, "SELECT string_agg(DISTINCT log, ' ') FROM ottla_log WHERE data <> ''"); got != foreign.Log {
		t.Errorf("the logs with data are %q, want only %s", got, foreign.Log)
	}
}

// TestFormerPrimary fails over twice, so that the former primary is once the first host and once the last.
func TestFormerPrimary(t *testing.T) {
	p, ctx := start(t, harness.PostgresOptions{Standby: true}), t.Context()
	db := open(t, p.URL, Options{})
	k := newLog(t, db, 1)
	before, _ := db.Server()
	if !before.SynchronousStandby || before.Version == "" || !strings.Contains(p.PrimaryURL(), before.Address) {
		t.Fatalf("%+v", before)
	}
	for i := range uint64(2) {
		former := p.PrimaryURL()
		if i == 1 {
			must(t, p.SetReadOnly(ctx, true))
		}
		must(t, p.Promote(ctx))
		// The periodic check may have left a read-only server already. This request then reaches the new primary.
		if err := db.Append(ctx, k, mark(i+1, 1), 1, []byte("kept")); err != nil {
			must(t, db.Append(ctx, k, mark(i+1, 1), 1, []byte("kept"))) // One failure suffices to leave it.
		}
		if query(t, p, "SELECT max(number) FROM ottla_log") != fmt.Sprint(i+2) {
			t.Fatalf("%s has acknowledged a commit that the new primary lacks", Redact(former))
		}
		if s, _ := db.Server(); s.SynchronousStandby || !strings.Contains(p.PrimaryURL(), s.Address) {
			t.Fatalf("%+v", s)
		}
		must(t, p.RebuildStandby(ctx))
		eventually(t, func() error { // There are no requests.
			if s, _ := db.Server(); !s.SynchronousStandby {
				return errors.New("the new standby is not reported")
			}
			return nil
		})
	}
	wantRows(t, db, k, 2, "2/1:kept", "3/1:kept")
}

// TestNoSessionWaitsForEver checks both ways in which a wait for the standby ends.
func TestNoSessionWaitsForEver(t *testing.T) {
	p, ctx := start(t, harness.PostgresOptions{}), t.Context()
	db := open(t, p.URL, Options{})
	k := newLog(t, db, 0)
	query(t, p, "ALTER SYSTEM SET synchronous_standby_names = 'away'", "SELECT pg_reload_conf()")
	awaitValue(t, p, "SHOW synchronous_standby_names", "away")
	query(t, p, "CHECKPOINT")
	if err := db.Append(ctx, k, mark(0, 0), 1, nil); err == nil || !strings.Contains(err.Error(), "no response") {
		t.Fatal(err)
	}
	if err := db.probe(ctx); !errors.Is(err, ErrStandbyAway) || !strings.Contains(err.Error(), "synchronous_standby_names") {
		t.Fatalf("the error does not name the setting: %v", err)
	}
	db.Close()
	awaitValue(t, p, countWaiting, "0")

	s, _ := parse(p.URL)
	killed, err := s.dial(ctx, route{}, &db.hiding)
	must(t, err)
	killed.pg.Exec(ctx, barrierSQL.sql)
	awaitValue(t, p, countWaiting, "1")
	must(t, killed.pg.Conn().Close())
	eventually(t, func() error {
		c, err := s.dial(ctx, route{}, &db.hiding)
		must(t, err)
		if c.close(); query(t, p, countWaiting) != "0" {
			return errors.New("the session of a killed broker still waits")
		}
		return nil
	})
}
