package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"ottla/test/kit/relay"
)

// PostgresPassword is the password of the role ottla. It occurs nowhere else, so a check can search for it.
const PostgresPassword = "pw-7f3c91d2e8"

// postgresStepMax limits each method of Postgres, unless its context ends sooner.
const postgresStepMax = 2 * time.Minute

// PostgresOptions describe a database.
type PostgresOptions struct {
	Dir     string // holds the logs, and the data if the server's user can reach it
	Standby bool   // adds a standby, for which commits wait
	Async   bool   // with Standby: commits do not wait for it
	Spare   bool   // with Standby: URL has a third host, for AddAsyncStandby
	TLS     bool   // the servers offer TLS, with a certificate of the authority in Dir/ca.pem
	// Delay is added in each direction between the clients of URL and a server, and between primary and standby.
	Delay time.Duration
}

// Postgres is a PostgreSQL server on loopback with fsync on, and optionally its standby. Its database ottla belongs to
// the role ottla, which is no superuser. The methods are safe for concurrent use, and run one at a time.
type Postgres struct {
	PostgresOptions
	URL string // lists all hosts, and includes the password

	install *postgresInstall
	data    string // holds the data directories

	mu               sync.Mutex
	primary, standby *postgresServer // standby is nil without that option
	spare            *postgresServer // nil without that option
	promoted         bool            // standby is a former primary
}

// StartPostgres starts a database, which the caller must close.
func StartPostgres(ctx context.Context, o PostgresOptions) (_ *Postgres, err error) {
	p := &Postgres{PostgresOptions: o}
	if p.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, err
	}
	if p.install, err = findPostgres(ctx); err != nil {
		return nil, err
	}
	if p.data, err = p.install.dataDir(p.Dir); err != nil {
		return nil, err
	}
	if err := p.step(ctx, p.start); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// step calls do with the lock and a time limit.
func (p *Postgres) step(ctx context.Context, do ...func(context.Context) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, postgresStepMax)
	defer cancel()
	for _, do := range do {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (p *Postgres) start(ctx context.Context) (err error) {
	if p.primary, err = p.newServer("postgres-1"); err != nil {
		return err
	}
	hosts := p.primary.host()
	if p.Standby {
		if p.standby, err = p.newServer("postgres-2"); err != nil {
			return err
		}
		hosts += "," + p.standby.host()
	}
	if p.Spare {
		if p.spare, err = p.newServer("postgres-3"); err != nil {
			return err
		}
		hosts += "," + p.spare.host()
	}
	mode := "disable"
	if p.TLS {
		mode = "verify-full&sslrootcert=" + filepath.Join(p.Dir, "ca.pem")
	}
	p.URL = fmt.Sprintf("postgres://ottla:%s@%s/ottla?sslmode=%s", PostgresPassword, hosts, mode)
	if err := p.initialize(ctx); err != nil {
		return err
	}
	if err := p.primary.start(ctx); err != nil {
		return err
	}
	_, err = p.primary.queryIn(ctx, "postgres", "CREATE ROLE ottla LOGIN PASSWORD '"+PostgresPassword+"'",
		"CREATE DATABASE ottla OWNER ottla")
	if err != nil || !p.Standby {
		return err
	}
	return p.buildStandby(ctx)
}

func (p *Postgres) newServer(name string) (*postgresServer, error) {
	address, err := FreeAddress()
	s := &postgresServer{
		install: p.install,
		address: address,
		dir:     filepath.Join(p.data, name),
		log:     filepath.Join(p.Dir, name+".log"),
	}
	if err != nil || p.Delay == 0 {
		return s, err
	}
	near, err := FreeAddress()
	if err != nil {
		return nil, err
	}
	s.line = &relay.Line{Target: address.String(), Delay: p.Delay}
	if err := s.line.Listen(near.String()); err != nil {
		return nil, err
	}
	return s, nil
}

// initialize creates the primary's data directory.
func (p *Postgres) initialize(ctx context.Context) error {
	password := filepath.Join(p.data, "password")
	if err := p.install.writeFile(password, []byte(postgresAdminPassword)); err != nil {
		return err
	}
	err := p.install.run(ctx, "initdb", "--pgdata", p.primary.dir, "--username", "postgres", "--pwfile", password,
		"--auth", "scram-sha-256", "--no-sync", "--no-locale", "--encoding", "UTF8")
	if err != nil {
		return err
	}
	// A killed server would leave its segments in /dev/shm.
	config := "listen_addresses = '127.0.0.1'\nunix_socket_directories = ''\ndynamic_shared_memory_type = mmap\n" +
		"wal_retrieve_retry_interval = 100ms\nmax_slot_wal_keep_size = 8GB\nlog_min_error_statement = panic\n"
	if p.TLS {
		if err := WriteCertificates(p.Dir, "ottla"); err != nil {
			return err
		}
		pair, err := os.ReadFile(filepath.Join(p.Dir, "broker.pem"))
		if err := errors.Join(err, p.install.writeFile(filepath.Join(p.primary.dir, "server.pem"), pair)); err != nil {
			return err
		}
		config += "ssl = on\nssl_cert_file = 'server.pem'\nssl_key_file = 'server.pem'\n"
	}
	return p.install.writeFile(filepath.Join(p.primary.dir, "postgresql.conf"), []byte(config))
}

// buildStandby replaces the standby with a copy of the primary.
func (p *Postgres) buildStandby(ctx context.Context) error {
	p.standby.kill()
	if p.spare != nil {
		p.spare.kill()
	}
	if err := os.RemoveAll(p.standby.dir); err != nil {
		return err
	}
	_, err := p.primary.query(ctx, "SELECT pg_create_physical_replication_slot('standby', true) WHERE NOT EXISTS (SELECT FROM pg_replication_slots)")
	if err != nil {
		return err
	}
	// The slot is still in use for a moment if a standby has just been killed.
	if err := p.primary.await(ctx, "SELECT NOT active FROM pg_replication_slots"); err != nil {
		return err
	}
	err = p.install.run(ctx, "pg_basebackup", "--dbname", adminURL(p.primary.host(), "postgres"),
		"--pgdata", p.standby.dir, "--slot", "standby", "--write-recovery-conf",
		"--checkpoint", "fast", "--no-sync", "--no-manifest")
	if err != nil {
		return err
	}
	p.promoted = false
	return p.startStandby(ctx)
}

// startStandby returns once the standby has all commits, and later ones wait for it unless it is asynchronous.
func (p *Postgres) startStandby(ctx context.Context) error {
	if err := p.standby.start(ctx); err != nil {
		return err
	}
	err := p.primary.await(ctx, "SELECT count(*) > 0 FROM pg_stat_replication WHERE state = 'streaming'")
	if err != nil {
		return err
	}
	if !p.Async {
		if err := p.primary.set(ctx, "synchronous_standby_names", "*"); err != nil {
			return err
		}
	}
	return p.awaitStandby(ctx)
}

// awaitStandby returns once each standby has all commits, and a change of synchronous_standby_names has taken effect.
func (p *Postgres) awaitStandby(ctx context.Context) error {
	// The checkpointer is the process that makes the setting take effect.
	position, err := p.primary.query(ctx, "CHECKPOINT", "SELECT pg_current_wal_flush_lsn()")
	if err != nil {
		return err
	}
	return p.primary.await(ctx, "SELECT bool_and(flush_lsn >= '"+position+"') FROM pg_stat_replication")
}

func (p *Postgres) servers() []*postgresServer {
	var all []*postgresServer
	for _, s := range []*postgresServer{p.primary, p.standby, p.spare} {
		if s != nil && s.running() {
			all = append(all, s)
		}
	}
	return all
}

// Close kills the servers, and removes their data. It may be called more than once.
func (p *Postgres) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range []*postgresServer{p.primary, p.standby, p.spare} {
		if s != nil {
			s.close()
		}
	}
	_ = os.RemoveAll(p.data) // It is temporary.
}

// PrimaryURL is like URL, but has only the host that is now the primary.
func (p *Postgres) PrimaryURL() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprintf("postgres://ottla:%s@%s/ottla?sslmode=disable", PostgresPassword, p.primary.host())
}

// Query runs statements on the primary as a superuser, each in its own transaction, without waiting for the standby.
// It returns the first value of the last one, or "".
func (p *Postgres) Query(ctx context.Context, statements ...string) (value string, err error) {
	return p.QueryIn(ctx, "ottla", statements...)
}

// QueryIn is like Query for another database.
func (p *Postgres) QueryIn(ctx context.Context, database string, statements ...string) (value string, err error) {
	err = p.step(ctx, func(ctx context.Context) error {
		value, err = p.primary.queryIn(ctx, database, statements...)
		return err
	})
	return value, err
}

// AddDatabase creates another database of the role ottla on the same servers, and returns its URL.
func (p *Postgres) AddDatabase(ctx context.Context, name string) (url string, err error) {
	_, err = p.Query(ctx, "CREATE DATABASE "+name+" OWNER ottla")
	return strings.Replace(p.URL, "/ottla?", "/"+name+"?", 1), err
}

func (p *Postgres) queryInt(ctx context.Context, statements ...string) (int64, error) {
	value, err := p.Query(ctx, statements...)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(value, 10, 64)
}

// TableBytes returns the size of the table ottla_log, with its indexes and its TOAST table.
func (p *Postgres) TableBytes(ctx context.Context) (int64, error) {
	return p.queryInt(ctx, "SELECT pg_total_relation_size('ottla_log')")
}

// Pids returns the ids of all processes of the servers. The processor time of those that have exited is in the fields
// cutime and cstime of their parent's /proc/PID/stat.
func (p *Postgres) Pids() (pids []int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.servers() {
		pids = append(append(pids, s.process.Pid()), childrenOf(s.process.Pid())...)
	}
	return pids
}

// BareInserts returns the durations of count prepared INSERTs of size bytes, one after the other, into a table with a
// primary key. They wait for the standby as commits do.
func (p *Postgres) BareInserts(ctx context.Context, size, count int) (took []time.Duration, err error) {
	c, err := pgconn.Connect(ctx, p.PrimaryURL())
	if err != nil {
		return nil, err
	}
	defer c.Close(ctx)
	err = c.Exec(ctx, "DROP TABLE IF EXISTS bare; CREATE TABLE bare (number bigint PRIMARY KEY, data bytea); ALTER TABLE bare ALTER data SET STORAGE EXTERNAL").Close()
	if err == nil {
		_, err = c.Prepare(ctx, "bare", "INSERT INTO bare VALUES ($1, $2)", nil)
	}
	data := make([]byte, size)
	for i := 0; i < count && err == nil; i++ {
		began := time.Now()
		_, err = c.ExecPrepared(ctx, "bare", [][]byte{[]byte(strconv.Itoa(i)), data}, []int16{0, 1}, nil).Close()
		took = append(took, time.Since(began))
	}
	return took, cmp.Or(err, c.Exec(ctx, "DROP TABLE bare").Close())
}
