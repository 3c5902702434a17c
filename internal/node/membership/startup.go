package membership

import (
	"fmt"
	"sync/atomic"
	"time"

	"ottla/internal/cluster/objects"
)

// startup is the state behind the health checks of a broker that has not joined yet; see Host.ServeStartup.
type startup struct {
	database atomic.Pointer[database] // nil until the store has passed its check, and without store.log
	end      func()                   // frees the HTTP address; it may be called more than once

	awaitsAddress atomic.Bool // see awaitAddress
}

// startupPatience returns how long requests to the store and the database are retried until the broker has started.
func (p *process) startupPatience() objects.Patience {
	patience := StorePatience
	if p.options.Config.Bool("store.startup.wait") {
		patience.Failure = 0
	}
	return patience
}

// startupState describes what the broker waits for. It omits the errors, because /readyz requires no login.
func (p *process) startupState() string {
	const failing = "starting: requests to the %s have been failing for %s; see the broker's log"
	if p.startup.awaitsAddress.Load() {
		return "starting: the advertised address of store.startup.listener does not lead to this broker yet; see the broker's log"
	}
	if d := p.requests.Failing(); d > 0 {
		return fmt.Sprintf(failing, "object store", d.Round(time.Second))
	}
	if d := p.startup.database.Load(); d != nil && d.server != nil {
		if since, err := d.server.Failing(); err != nil {
			return fmt.Sprintf(failing, "database", time.Since(since).Round(time.Second))
		}
	}
	return "starting"
}
