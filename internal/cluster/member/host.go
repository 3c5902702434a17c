package member

import (
	"context"

	"ottla/internal/cluster/volume"
)

// Host is the broker that Run runs. Run decides when it stands by and when it serves; the host does both, and adds what
// it knows of itself and of the other brokers.
//
// Run calls Joined once. It then repeats StandBy and Serve in turn, from the same goroutine; a takeover that fails
// skips Serve. Describe and Listens are also called before Joined. They and the methods after Failed are called from
// several goroutines.
type Host interface {
	// Joined is called when the broker's id is settled. leave is called after the volume was handed over, before the
	// heartbeats end and the local directory is unlocked.
	Joined(id int32, process uint64, view *View) (leave func(), err error)
	// StandBy is called whenever this broker becomes a standby. end is called before the broker starts to serve, stands
	// by again, or exits.
	StandBy(*View) (end func(), err error)
	// Serve starts the server that handles Kafka clients. It is called each time this broker takes over.
	Serve(context.Context, Assignment) (Server, error)
	// Started is called once, when this broker serves or has found that it must stand by.
	Started()
	// Failed is called with the reason why the volume has stopped, or could not be opened.
	Failed(error)

	// Describe returns the descriptive fields of this broker's entry, such as its addresses. Standbys probe
	// Entry.Address to detect that the process has exited.
	Describe() Entry
	// Blocked reports whether this broker cannot open a volume. It then starts no takeover, and gives up one that is in
	// progress.
	Blocked() bool
	// Probe is the ProbeFunc with which a standby tries what the owner reports in Fitness.Stuck.
	Probe(ctx context.Context, stuck string, bytes int64) error
	// Listens probes an address. It returns nil if a process listens there, and ECONNREFUSED if none does. Any other
	// error is inconclusive.
	Listens(ctx context.Context, address string) error

	// Rank returns how many brokers are fitter than this one. A standby gives them time to take over first. An owner
	// hands the volume over if it is unfit, which means that a fitter broker should have the volume.
	Rank() (fitter int, unfit bool)
	// RackTurns returns how many more turns a standby leaves to brokers in better racks.
	RackTurns(context.Context) int
	// HasSuccessor reports whether the owner should hand the volume over to a broker in a better rack.
	HasSuccessor() bool
	// OwnerLeaves reports whether the owner is known to be handing over. A standby then reads its status entry without
	// waiting for the next heartbeat.
	OwnerLeaves() bool
	// OwnerResponds reports whether the owner is known to be alive and to read the store, whatever its heartbeats show.
	OwnerResponds() bool
}

// Assignment holds the id and the resources that a broker needs in order to serve.
type Assignment struct {
	ID     int32
	Dir    string // the path of the data directory within Volume
	Volume *volume.Volume
	View   *View
	Epoch  int32 // the epoch in which this broker owns Volume
}

// Server is a running broker, as started by Host.Serve.
type Server interface {
	// Stop shuts the broker down. Requests in flight may finish until ctx is done.
	Stop(ctx context.Context) error
	// Offline returns a channel that is closed when the broker can no longer write.
	Offline() <-chan struct{}
}

// NoController can be embedded in a Host that neither hears from a controller nor reports to one. The heartbeats alone
// then decide on a takeover.
type NoController struct{}

// Failed implements Host.
func (NoController) Failed(error) {}

// Rank implements Host.
func (NoController) Rank() (fitter int, unfit bool) { return 0, false }

// RackTurns implements Host.
func (NoController) RackTurns(context.Context) int { return 0 }

// HasSuccessor implements Host.
func (NoController) HasSuccessor() bool { return false }

// OwnerLeaves implements Host.
func (NoController) OwnerLeaves() bool { return false }

// OwnerResponds implements Host.
func (NoController) OwnerResponds() bool { return false }
