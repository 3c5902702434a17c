package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"ottla/test/kit/relay"
)

const postgresAdminPassword = "admin-5be0a4c6"

// postgresInstall runs the programs of PostgreSQL.
type postgresInstall struct {
	bin  string
	user *syscall.Credential // nil unless this process is root, as which PostgreSQL refuses to run
}

func findPostgres(ctx context.Context) (*postgresInstall, error) {
	dirs, _ := filepath.Glob("/usr/lib/postgresql/*/bin") // The pattern is valid.
	if out, err := exec.CommandContext(ctx, "pg_config", "--bindir").Output(); err == nil {
		dirs = append(dirs, strings.TrimSpace(string(out)))
	}
	in := &postgresInstall{}
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, "initdb")); err == nil {
			in.bin = dir
		}
	}
	if in.bin == "" {
		return nil, errors.New("found no PostgreSQL server; run apt-get install postgresql")
	}
	if os.Geteuid() != 0 {
		return in, nil
	}
	account, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, uidErr := strconv.ParseUint(account.Uid, 10, 32)
	gid, gidErr := strconv.ParseUint(account.Gid, 10, 32)
	in.user = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
	return in, errors.Join(uidErr, gidErr)
}

// dataDir creates a directory for the server's user: in dir if that user can reach it, and otherwise a temporary one.
func (in *postgresInstall) dataDir(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	for parent := dir; in.user != nil && parent != "/"; parent = filepath.Dir(parent) {
		if info, err := os.Stat(parent); err != nil || info.Mode()&0o001 == 0 {
			dir = "/tmp"
		}
	}
	data, err := os.MkdirTemp(dir, "ottla-postgres-")
	if err != nil {
		return "", err
	}
	return data, in.chown(data)
}

func (in *postgresInstall) chown(name string) error {
	if in.user == nil {
		return nil
	}
	return os.Chown(name, int(in.user.Uid), int(in.user.Gid))
}

func (in *postgresInstall) writeFile(name string, data []byte) error {
	return errors.Join(os.WriteFile(name, data, 0o600), in.chown(name))
}

func (in *postgresInstall) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(in.bin, name), args...)
	// No PG* variable may redirect it.
	cmd.Dir = "/"
	cmd.Env = []string{"LC_ALL=C"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: in.user}
	return cmd
}

func (in *postgresInstall) run(ctx context.Context, name string, args ...string) error {
	if out, err := in.command(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", name, err, out)
	}
	return nil
}

// postgresServer is a primary or a standby.
type postgresServer struct {
	install  *postgresInstall
	address  *net.TCPAddr
	line     *relay.Line // leads to address; nil without a delay
	dir, log string
	process  *Process
}

// host returns the address for clients and for the standby.
func (s *postgresServer) host() string {
	if s.line != nil {
		return s.line.Address()
	}
	return s.address.String()
}

func (s *postgresServer) close() {
	s.kill()
	if s.line != nil {
		s.line.Close()
	}
}

func (s *postgresServer) running() bool { return s.process != nil && s.process.Alive() }

// start starts the server unless it runs, and waits until it accepts connections.
func (s *postgresServer) start(ctx context.Context) (err error) {
	if !s.running() {
		cmd := s.install.command(context.Background(), "postgres", "-D", s.dir, "-p", strconv.Itoa(s.address.Port))
		if s.process, err = StartProcess(cmd, s.log); err != nil {
			return err
		}
	}
	return s.process.Poll(ctx, func() error {
		_, err := s.queryIn(ctx, "postgres")
		return err
	})
}

// kill ends all processes of the server at once, as the failure of its machine would.
func (s *postgresServer) kill() {
	if !s.running() {
		return
	}
	_ = s.process.Signal(syscall.SIGSTOP) // It then neither starts children nor frees their ids.
	for _, pid := range childrenOf(s.process.Pid()) {
		_ = syscall.Kill(pid, syscall.SIGKILL) // The child may have exited.
	}
	s.process.Kill()
	// The seventh line has the key and the id of a shared memory segment, which would otherwise remain until a reboot.
	text, _ := os.ReadFile(filepath.Join(s.dir, "postmaster.pid"))
	if lines := strings.Split(string(text), "\n"); len(lines) > 6 {
		var key, id int
		if _, err := fmt.Sscan(lines[6], &key, &id); err == nil {
			_, _ = unix.SysvShmCtl(id, unix.IPC_RMID, nil)
		}
	}
}

// childrenOf returns the child processes of a process. It needs Linux.
func childrenOf(parent int) (pids []int) {
	names, _ := filepath.Glob("/proc/[0-9]*/stat") // The pattern is valid.
	for _, name := range names {
		stat, _ := os.ReadFile(name) // The process may have exited.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if len(fields) > 1 && fields[1] == strconv.Itoa(parent) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(name)))
			pids = append(pids, pid)
		}
	}
	return pids
}

func adminURL(host, database string) string {
	return fmt.Sprintf("postgres://postgres:%s@%s/%s?sslmode=disable", postgresAdminPassword, host, database)
}

// connect opens a superuser's session, which no fault affects.
func (s *postgresServer) connect(ctx context.Context, database string) (*pgconn.PgConn, error) {
	const settings = "&synchronous_commit=local&default_transaction_read_only=off"
	return pgconn.Connect(ctx, adminURL(s.address.String(), database)+settings)
}

func (s *postgresServer) query(ctx context.Context, statements ...string) (string, error) {
	return s.queryIn(ctx, "ottla", statements...)
}

func (s *postgresServer) queryIn(ctx context.Context, database string, statements ...string) (value string, err error) {
	c, err := s.connect(ctx, database)
	if err != nil {
		return "", err
	}
	defer c.Close(ctx)
	for _, sql := range statements {
		if value, err = firstValue(ctx, c, sql); err != nil {
			return "", err
		}
	}
	return value, nil
}

func firstValue(ctx context.Context, c *pgconn.PgConn, sql string) (string, error) {
	results, err := c.Exec(ctx, sql).ReadAll()
	if err != nil {
		return "", fmt.Errorf("%s: %w", sql, err)
	}
	if len(results) == 0 || len(results[0].Rows) == 0 || len(results[0].Rows[0]) == 0 {
		return "", nil
	}
	return string(results[0].Rows[0][0]), nil
}

// await repeats a query until it returns true.
func (s *postgresServer) await(ctx context.Context, sql string) error {
	c, err := s.connect(ctx, "ottla")
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	return s.process.Poll(ctx, func() error {
		if value, err := firstValue(ctx, c, sql); value != "t" {
			return errors.Join(fmt.Errorf("%s returns %q", sql, value), err)
		}
		return nil
	})
}

// set changes a setting of the server, and waits until that has signalled its processes.
func (s *postgresServer) set(ctx context.Context, name, value string) error {
	loaded, err := s.query(ctx, fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", name, value),
		"SELECT pg_conf_load_time(), pg_reload_conf()")
	if err != nil {
		return err
	}
	return s.await(ctx, "SELECT pg_conf_load_time() > '"+loaded+"'")
}
