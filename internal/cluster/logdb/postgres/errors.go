package postgres

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"ottla/internal/base/certfault"
	"ottla/internal/cluster/objects"
)

// ErrStandbyAway matches the error of a request that has not completed in time on a server with
// synchronous_standby_names. The server is most likely waiting for a standby.
var ErrStandbyAway = errors.New("the synchronous standby is away")

var (
	errClosed        = errors.New("the client is closed")
	errTimeout       = errors.New("no response in time; the server may be overloaded or cut off")
	errReplaced      = errors.New("another server has become the primary")
	errNoConnection  = errors.New("no connection became available in time")
	errNotReplicated = errors.New("the wait for the synchronous standby was cancelled, so the commit may not be durable")
	errStandby       = errors.New("the server is a standby; list the primary in the URL")
	errReadOnly      = errors.New("the database is read-only; check default_transaction_read_only and its free space")
	errStandbyWait   = errors.New("no response in time; the server may be overloaded, cut off, or waiting for the synchronous standby in its synchronous_standby_names")
	errNoFsync       = errors.New("the server runs with fsync=off, so a crash can lose commits; turn it on, or add " +
		fsyncParameter + "=true to the URL if its storage makes commits durable in another way")
)

const (
	undefinedTable  = "42P01"
	uniqueViolation = "23505"
)

const (
	insufficientPrivilege = "42501"
	noSchema              = "3F000"
)

var certificateAdvice = certfault.Advice{
	Server: "the database",
	Trust:  "add sslrootcert=FILE to its URL, with the certificate of its CA, which a provider offers for download",
	Name:   "connect by a name that the certificate has; if it has none that you can use, and its CA signs only this server, set sslmode=verify-ca and sslrootcert=FILE in the URL",
}

const poolerAdvice = "a pooler passes for a direct connection, but does not keep prepared statements; connect directly"

// causes explains error codes of PostgreSQL, whose own messages may be in any language. A refusal lasts until an
// operator acts.
var causes = map[string]struct {
	text    string
	refusal bool
}{
	"25006": {errReadOnly.Error(), true},
	"26000": {poolerAdvice, true},
	"28000": {"the login is not allowed; check the user, sslmode and pg_hba.conf", true},
	"28P01": {"wrong password or user; check the URL, PGPASSWORD, PGPASSWORD_FILE and the password file", true},
	"3D000": {"no such database; create it, or correct its name", true},
	"3F000": {"no permission for any schema of search_path; grant USAGE and CREATE on one", true},
	"42501": {
		"permission denied; the role needs CONNECT, and CREATE on the schema or SELECT, INSERT, UPDATE and DELETE on ottla_log",
		true,
	},
	"42P05": {poolerAdvice, true},
	"53100": {"the database is full; add disk space", false},
	"53300": {"too many connections; raise max_connections or the limit of the role", false},
}

// failure is the error of a request. It does not wrap its cause, which may match fs.ErrNotExist if a socket or a
// certificate is missing. objects.Retry would take that for a result.
type failure struct {
	text    string
	refusal bool
	// partial reports that the server has rejected one statement, and may still accept others.
	partial bool
	// hung reports that no server has completed the request in time. The next attempt may reach another one.
	hung bool
	// standby reports that the cause is probably a wait for the synchronous standby.
	standby bool
}

func (f *failure) Error() string { return f.text }

// Is makes a refusal match objects.ErrRefused, and a wait for the standby ErrStandbyAway.
func (f *failure) Is(target error) bool {
	return (f.refusal && target == objects.ErrRefused) || (f.standby && target == ErrStandbyAway)
}

// explain returns the failure for an error of the server at the given address.
func explain(address string, err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if e, ok := errors.AsType[*pgconn.ConnectError](err); ok {
		err = e.Unwrap()
	}
	f := &failure{text: strings.Join(strings.Fields(err.Error()), " "), hung: errors.Is(err, errNoConnection)}
	unusable := errors.Is(err, errReadOnly) || errors.Is(err, errNoFsync)
	// With sslmode=prefer, a failed check is followed by a login without TLS, whose rejection is not the cause.
	loggedIn := unusable || errors.Is(err, errStandby)
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && !(loggedIn && e.Code == "28000") {
		if cause, ok := causes[e.Code]; ok {
			f.text = cause.text + ": " + e.Error()
			f.refusal = cause.refusal
		}
	}
	untrusted := certificateAdvice.Explain(err)
	if untrusted != nil {
		f.text = untrusted.Error()
	}
	f.refusal = f.refusal || untrusted != nil || unusable || lacksPrivileges(err)
	f.text = "PostgreSQL at " + address + ": " + f.text
	return f
}

func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == code
}

// isRejection reports whether err concerns only one statement, so that its connection and its server remain usable.
func isRejection(err error) bool {
	if lacksPrivileges(err) {
		return true
	}
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || e.SeverityUnlocalized != "ERROR" {
		return false
	}
	// These codes show a read-only server, or a pooler that mixes up prepared statements.
	return e.Code != "25006" && e.Code != "26000" && e.Code != "42P05"
}
