package postgres

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"ottla/internal/cluster/logdb"
)

// connectMax limits the time to connect to one address, unless the URL has connect_timeout.
const connectMax = 3 * time.Second

// route determines the order in which hosts and their addresses are tried.
type route struct {
	host, address string // of the last connection; empty before the first
	started       int64  // logdb.Instance.Started of the last connection
	// hung reports that a request to it has timed out. It is then tried last, because a former primary passes all
	// checks, but completes no commit. Otherwise it is tried first.
	hung bool
	only bool // other connections to it are open, so no other may be used
}

// order returns the candidates to try, given the position of the last connection among them, or -1.
func order[T any](r route, candidates []T, last int) []T {
	switch {
	case last < 0:
		return candidates
	case r.only:
		return candidates[last : last+1]
	case r.hung:
		last++
	}
	return slices.Concat(candidates[last:], candidates[:last])
}

// dial connects to the first host that is a usable primary. It reads the variables and files anew, so that a replaced
// password or certificate takes effect. For hiding, see conn.readTimeline.
func (s settings) dial(ctx context.Context, r route, hiding *atomic.Pointer[serverRun]) (*conn, error) {
	config, err := s.config()
	if err != nil {
		return nil, &failure{text: "invalid URL of the database: " + err.Error(), refusal: true}
	}
	hosts := []string{joinPort(config.Host, config.Port)}
	for _, f := range config.Fallbacks {
		if host := joinPort(f.Host, f.Port); !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	var texts []string
	refusal := false
	for _, host := range order(r, hosts, slices.Index(hosts, r.host)) {
		c, err := s.dialHost(ctx, host, r, hiding)
		if err == nil {
			return c, nil
		}
		f := explain(host, err)
		texts = append(texts, f.text)
		refusal = refusal || f.refusal
	}
	return nil, &failure{text: strings.Join(texts, "; "), refusal: refusal}
}

func joinPort(host string, port uint16) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// dialHost connects to one host. It has its own configuration, because pgconn looks only for the first host of a list
// in the password file.
func (s settings) dialHost(
	ctx context.Context, host string, r route, hiding *atomic.Pointer[serverRun],
) (_ *conn, err error) {
	s = maps.Clone(s)
	if s["host"], s["port"], err = net.SplitHostPort(host); err != nil {
		return nil, err
	}
	config, err := s.config()
	if err != nil {
		return nil, err
	}
	c := &conn{host: host, noFsync: s[fsyncParameter] == "true", replicated: s[storageParameter] == "true"}
	config.OnNotice = c.notice
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, connectMax)
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "ottla")
	lookup := config.LookupFunc
	config.LookupFunc = func(ctx context.Context, name string) ([]string, error) {
		ctx, cancel := context.WithTimeout(ctx, config.ConnectTimeout)
		defer cancel()
		ips, err := lookup(ctx, name)
		known := slices.IndexFunc(ips, func(ip string) bool { return joinPort(ip, config.Port) == r.address })
		return order(r, ips, known), err
	}
	config.ValidateConnect = func(ctx context.Context, pg *pgconn.PgConn) error {
		c.pg = pg
		c.prepared = map[*statement]bool{}
		c.direct = false
		c.serverRun = serverRun{}
		c.server = logdb.Server{Address: pg.Conn().RemoteAddr().String(), Version: pg.ParameterStatus("server_version")}
		if pg.ParameterStatus("in_hot_standby") == "on" { // A standby may reject even the check.
			return errStandby
		}
		return c.start(ctx, hiding)
	}
	if _, err = pgconn.ConnectConfig(ctx, config); errors.Is(err, context.DeadlineExceeded) {
		return nil, errors.New("failed to connect within " + config.ConnectTimeout.String())
	}
	return c, err
}
