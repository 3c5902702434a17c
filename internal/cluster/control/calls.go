package control

import (
	"time"

	"ottla/internal/broker"
	"ottla/internal/cluster/peers"
	"ottla/internal/storage/layout"
)

const (
	// LeaseMax is how long a broker serves clients without contact with a controller. It bounds the life of a revoked
	// permission.
	LeaseMax = 30 * time.Second
	// pollMax is how long the controller holds a follow call if nothing changes.
	pollMax = time.Second
	// callMax is the timeout of a call that needs neither the store nor a large transfer.
	callMax = 3 * time.Second
	// quickUpdateMax is the longest timeout for an update of the catalog of up to quickUpdateBytesMax. It bounds how
	// long a lost call delays the return of a broker.
	quickUpdateMax      = 12 * time.Second
	quickUpdateBytesMax = 1 << 20
	// retryPause is the delay before a failed call is repeated.
	retryPause = 100 * time.Millisecond

	smallBytesMax   = 4 << 10
	reportBytesMax  = 4 << 20
	forwardBytesMax = 16 << 20  // the largest request that is forwarded has 4 MiB before it is encoded
	largeBytesMax   = 512 << 20 // a snapshot of a catalog with full tables, or the response to a forwarded request
)

var (
	followCall = peers.Call[report, news]{
		Name:             "follow",
		RequestBytesMax:  reportBytesMax,
		ResponseBytesMax: reportBytesMax,
		Timeout:          callMax,
	}
	// changesCall returns the result of Catalog.Since.
	changesCall = peers.Call[changesRequest, changesResponse]{
		Name:             "changes",
		RequestBytesMax:  smallBytesMax,
		ResponseBytesMax: largeBytesMax,
		Timeout:          time.Minute,
	}
	// revisionCall returns the catalog's revision after a new ownership check.
	revisionCall = peers.Call[struct{}, uint64]{
		Name:             "revision",
		RequestBytesMax:  smallBytesMax,
		ResponseBytesMax: smallBytesMax,
		Timeout:          callMax,
	}
	forwardCall = peers.Call[forwardRequest, forwardResponse]{
		Name:             "forward",
		RequestBytesMax:  forwardBytesMax,
		ResponseBytesMax: largeBytesMax,
		Timeout:          time.Minute,
	}
	// announceCall goes from the controller to a broker, which then follows it. It returns the broker's id.
	announceCall = peers.Call[Location, int32]{
		Name:             "announce",
		RequestBytesMax:  smallBytesMax,
		ResponseBytesMax: smallBytesMax,
		Timeout:          callMax,
	}
	// callBackCall asks a broker to call the controller. It returns the error of that call, or "".
	callBackCall = peers.Call[Location, string]{
		Name:             "callback",
		RequestBytesMax:  smallBytesMax,
		ResponseBytesMax: smallBytesMax,
		Timeout:          2 * callMax,
	}
)

// Location identifies a controller.
type Location struct {
	Epoch   int32  `json:"epoch"` // the epoch of volume 0
	Address string `json:"address"`
}

// stamp is a moment on the clock of one controller.
type stamp struct {
	Epoch int32         `json:"epoch"`
	Clock time.Duration `json:"clock"` // the time since the controller started
}

// Status is what a broker reports about itself.
type Status struct {
	layout.Broker
	Volumes []Held   `json:"volumes,omitempty"`
	Failed  []uint32 `json:"failed,omitempty"`  // the volumes that the broker declines after a failure
	Drained bool     `json:"drained,omitempty"` // the broker should have no volumes; also set during its shutdown
	// KnowsRacks is set by versions that follow layout.Layout.Racks and Successor.
	KnowsRacks bool `json:"knows_racks,omitempty"`
	// Earlier versions leave the following fields nil.
	Health  *Health  `json:"health,omitempty"`
	Profile *Profile `json:"profile,omitempty"`
}

// report is the request of a follow call.
type report struct {
	Status
	Process  uint64 `json:"process"`
	Sequence uint64 `json:"sequence"` // orders the reports of a process
	Stamp    stamp  `json:"stamp"`    // from the last response
	Revision uint64 `json:"revision"` // of the broker's copy of the catalog
	Version  uint64 `json:"version"`  // of the broker's layout
	Leaves   bool   `json:"leaves,omitempty"`
}

// news is the response of a follow call.
type news struct {
	Stamp stamp `json:"stamp"`
	// Closed is set if the broker is no longer the controller.
	Closed bool `json:"closed,omitempty"`
	// Accepted is false if the report's stamp was not current. The other fields are then empty.
	Accepted bool           `json:"accepted"`
	CheckAge time.Duration  `json:"check_age"` // the time since the last successful ownership check started
	Revision uint64         `json:"revision"`
	Version  uint64         `json:"version"`
	Layout   *layout.Layout `json:"layout,omitempty"` // nil if the broker has this version
	Orders   []layout.Share `json:"orders,omitempty"` // see Orders.Volumes
	// FirstRevision is that of Home.
	FirstRevision uint64 `json:"first_revision,omitempty"`
}

type changesRequest struct {
	Epoch int32  `json:"epoch"` // A copy must not get ahead of the controller that its broker follows.
	After uint64 `json:"after"`
	Large bool   `json:"large,omitempty"` // the caller allows time for more than quickUpdateBytesMax
}

type changesResponse struct {
	Update []byte `json:"update"`
	Large  bool   `json:"large,omitempty"` // the update was omitted; ask again with changesRequest.Large
}

type forwardRequest struct {
	ID      uint64            `json:"id"` // random
	Expires stamp             `json:"expires"`
	Request *broker.Forwarded `json:"request"`
}

type forwardResponse struct {
	Result   *broker.ForwardResult `json:"result"`   // nil if the broker is not the controller of that epoch
	Revision uint64                `json:"revision"` // includes the request's changes
	// Invalid is the reason why this controller will never serve the request.
	Invalid string `json:"invalid,omitempty"`
}
