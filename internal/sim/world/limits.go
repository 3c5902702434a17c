package world

import (
	"time"

	"ottla/internal/base/longtest"
)

const (
	// SwitchMax is how soon the owners must commit to the store when the database fails.
	SwitchMax = 10 * time.Second
	// ReturnMax is how soon they must return to a database that works, after any number of failures.
	ReturnMax = 40 * time.Second
	// StopMax is the time that the unit and the chart allow for a stop.
	StopMax = 90 * time.Second
)

// AbandonedTimeout is the timeout of the transactions that their clients leave open.
const AbandonedTimeout = 5 * time.Second

// SteadyTime is how long no volume may move. In the long form, it exceeds the minute for which the controller remembers
// a failure.
var SteadyTime = longtest.Or(12*time.Second, 72*time.Second)

const (
	// RecoveryMax is how soon after the end of a fault every partition and coordinator must serve.
	RecoveryMax = 15 * time.Second
	// FailoverMax is how soon the volumes of a broker that remains out of service must be served by others.
	FailoverMax = 30 * time.Second
	// BystanderMax is how long a probe may take while another broker fails.
	BystanderMax = time.Second
	// BystanderPause is the time between two such probes.
	BystanderPause = 3 * time.Second
	// BalanceMax is how long splits and handovers may take after the last fault.
	BalanceMax = 90 * time.Second
)
