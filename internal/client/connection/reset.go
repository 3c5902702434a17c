package connection

import (
	"errors"
	"net"
	"syscall"
)

// LimitAdvice explains why a broker may close a connection that it has just accepted.
const LimitAdvice = "A likely cause is " + limitCause

// LimitAdviceSecond replaces LimitAdvice where wrong security settings, which are more common, give the same error.
const LimitAdviceSecond = "If the TLS and SASL settings are right, the cause may be " + limitCause

const limitCause = "a connection limit of the broker: max.connections, max.connections.per.ip, its open files, or a connection quota. On Ottla, the broker's own console and the warning `connection rejected` in its log name the client with the most connections; see also the metric ottla_server_connections"

// IsReset reports whether the other side has aborted a network connection, as a broker does above a connection limit.
func IsReset(err error) bool {
	op, is := errors.AsType[*net.OpError](err)
	return is && (errors.Is(op, syscall.ECONNRESET) || errors.Is(op, syscall.EPIPE))
}
