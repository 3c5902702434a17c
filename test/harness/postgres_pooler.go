package harness

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/jackc/pgx/v5/pgconn"
)

// poolerBinary is where Debian's package pgbouncer installs it.
const poolerBinary = "/usr/sbin/pgbouncer"

// StartPooler starts PgBouncer in front of the primary, in transaction mode and with three sessions. It returns the URL
// that leads through it.
func (p *Postgres) StartPooler(ctx context.Context) (url string, stop func(), err error) {
	if _, err := exec.LookPath(poolerBinary); err != nil {
		return "", nil, errors.New("found no PgBouncer; run apt-get install pgbouncer")
	}
	address, err := FreeAddress()
	if err != nil {
		return "", nil, err
	}
	users := filepath.Join(p.data, "users.txt")
	config := filepath.Join(p.data, "pgbouncer.ini")
	err = errors.Join(p.install.writeFile(users, fmt.Appendf(nil, "%q %q\n", "ottla", PostgresPassword)),
		p.install.writeFile(config, fmt.Appendf(nil, `[databases]
ottla = host=127.0.0.1 port=%d
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = scram-sha-256
auth_file = %s
pool_mode = transaction
default_pool_size = 3
server_round_robin = 1
`, p.primary.address.Port, address.Port, users)))
	if err != nil {
		return "", nil, err
	}
	cmd := p.install.command(context.Background(), "", config)
	cmd.Path = poolerBinary
	cmd.Args[0] = poolerBinary
	process, err := StartProcess(cmd, filepath.Join(p.Dir, "pgbouncer.log"))
	if err != nil {
		return "", nil, err
	}
	url = fmt.Sprintf("postgres://ottla:%s@%s/ottla?sslmode=disable", PostgresPassword, address)
	err = process.Poll(ctx, func() error {
		c, err := pgconn.Connect(ctx, url)
		if err != nil {
			return err
		}
		return c.Close(ctx)
	})
	if err != nil {
		process.Kill()
		return "", nil, err
	}
	return url, process.Kill, nil
}
