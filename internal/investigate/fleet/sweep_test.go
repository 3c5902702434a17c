package fleet

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/diagnose"
	"ottla/internal/investigate/evidence"
)

// sweeper returns a function that advances the clock by an hour and then sweeps a fake cluster. A sweep is a minimal
// scan that sends only one InitProducerId request to each broker. The function's arguments are the producer ids that
// the brokers return.
func sweeper(t *testing.T, vendor evidence.Vendor) func(pids ...int64) Row {
	state, err := OpenState(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return func(pids ...int64) Row {
		pass(time.Hour)
		ask := func(_ context.Context, o collect.Options) (*evidence.Scan, error) {
			s := counted(o, 0)
			s.Cluster.Vendor, s.Brokers, s.Counter = vendor, nil, nil
			for i, pid := range pids {
				s.Brokers = append(s.Brokers, evidence.Broker{ID: int32(i)})
				s.Counter = append(s.Counter, evidence.CounterProbe{At: s.Ended, Broker: int32(i), PID: pid})
			}
			return s, nil
		}
		return Run(t.Context(), list(LevelSweep, "c"), Options{Ask: ask, State: state, Baseline: true}).Rows[0]
	}
}

func TestSweepAcrossATakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const first, second = 1 << 45, 1<<45 + 3*evidence.RestartJump
		sweep := sweeper(t, evidence.VendorOttla)
		sweep(first, first+1)
		if r := sweep(second, second+1); r.BirthsKnown || r.Level != diagnose.Healthy || r.Why == "" {
			t.Errorf("across the takeover: %+v", r)
		}
		if r := sweep(second+360_002, second+360_003); math.Round(r.BirthsPerSecond) != 100 || r.Level != diagnose.Healthy {
			t.Errorf("after the takeover: %+v", r)
		}
	})
}

func TestSweepThatMissesABroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sweep := sweeper(t, evidence.VendorKafka)
		if r := sweep(5, -1); r.Level != diagnose.Inconclusive {
			t.Errorf("first reading: %+v", r)
		}
		sweep = sweeper(t, evidence.VendorKafka)
		sweep(5, 1005)
		if r := sweep(6); r.Level != diagnose.Inconclusive {
			t.Errorf("a low rate without the second broker: %+v", r)
		}
		if r := sweep(90_000); r.Level != diagnose.Armed || !r.BirthsAtLeast {
			t.Errorf("a high rate without the second broker: %+v", r)
		}
		if r := sweep(-1); r.Change != ChangeUnknown {
			t.Errorf("no reading after a high rate: %+v", r)
		}
	})
}
