package clustertool

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/peers"
	"ottla/internal/node"
	"ottla/internal/security/audit"
)

// auditWaitMax limits the search for a broker that takes the event of a command.
const auditWaitMax = 3 * time.Second

// Transport reaches the peer ports of brokers.
type Transport = peers.Transport

// Audit has a running broker record the event of a command, because the brokers' logs are those that are kept. If no
// broker confirms that, it writes the event to logger. It also works after ctx is cancelled. If t is nil, it connects
// to the brokers with the store's secret.
func Audit(ctx context.Context, e *node.CommandEvent, t Transport, logger *slog.Logger) {
	if objects.CheckLocation(e.Store) != nil { // The command has opened nothing, and the location may contain a secret.
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), auditWaitMax)
	defer cancel()
	if recorded := sendToBroker(ctx, e, t); !recorded {
		trail := audit.New(logger.Handler())
		defer trail.Close()
		_ = e.Record(trail) // This version has the actions of its own commands.
	}
}

// sendToBroker offers e to one broker after another, and reports whether one has recorded it. It drops the errors,
// because the caller then records the event itself.
func sendToBroker(ctx context.Context, e *node.CommandEvent, t Transport) bool {
	store, err := openStore(e.Store, slog.New(slog.DiscardHandler))
	if err != nil {
		return false
	}
	brokers, err := member.Entries(ctx, store)
	brokers = slices.DeleteFunc(brokers, func(b member.Entry) bool { return b.State == member.Left || b.Address == "" })
	if err != nil || len(brokers) == 0 {
		return false
	}
	if t == nil {
		if t, err = peers.Connect(ctx, store); err != nil {
			return false
		}
	}
	for _, b := range brokers {
		if _, err := node.AuditCall.Do(ctx, t, b.Address, e); err == nil {
			return true
		}
	}
	return false
}
