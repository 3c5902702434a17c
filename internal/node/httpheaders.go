package node

import (
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"ottla/internal/base/timing"
)

const (
	// httpHeaderBytesMax limits the headers of a request to http.listener. A proxy for single sign-on sends a person's
	// groups three times: in the token, in its cookies, and in a header.
	httpHeaderBytesMax = 128 << 10
	// httpHeaderReadMax is where the server stops reading, which bounds the memory of a connection. It is higher than
	// the limit, because net/http rejects a request without an explanation, and has no hook to log it.
	httpHeaderReadMax = 2 * httpHeaderBytesMax
	// registryHeaderBytesMax is lower, because the registry's clients are not browsers.
	registryHeaderBytesMax = 16 << 10
)

// limitHeaders rejects a request whose headers exceed httpHeaderBytesMax, and logs at most one a minute.
func limitHeaders(next http.Handler, logger *slog.Logger) http.Handler {
	var warnings timing.Limiter
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size := 0
		for name, values := range r.Header {
			for _, value := range values {
				size += len(name) + len(": \r\n") + len(value)
			}
		}
		if size <= httpHeaderBytesMax {
			next.ServeHTTP(w, r)
			return
		}
		if omitted, allowed := warnings.Allow(time.Minute); allowed {
			logger.Warn("HTTP request rejected: its headers are too large",
				"client", r.RemoteAddr, "bytes", size, "limit", httpHeaderBytesMax, "omitted", omitted)
		}
		message := fmt.Sprintf("The headers of this request have %d bytes, and the limit is %d KiB. Delete this site's cookies, or have your identity provider put fewer groups into the token.", size, httpHeaderBytesMax>>10)
		http.Error(w, message, http.StatusRequestHeaderFieldsTooLarge)
	})
}
