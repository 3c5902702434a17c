package clustertool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/timing"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/peers"
	"ottla/internal/node/membership"
)

// An export must show all volumes at one moment, or it could have a transaction's marker in one volume, and lack its
// records in another. Positions only increase. So if two consecutive readings of all logs are equal, all logs had
// these positions between the readings, and the export is what a crash of all brokers would have left at that moment.
// The same holds for the last rows of volumes that commit to a database.
//
// A pause only makes equal readings likely. One that is lost, late or repeated costs time, and never consistency.

const (
	// pausesMax is the number of pauses after which an export gives up.
	pausesMax = 8
	// cutReadsMin is how often an export reads the logs again before each pause.
	cutReadsMin = 3
	// cutReadDelay is the delay before each of those readings.
	cutReadDelay = 10 * time.Millisecond
)

// errKeptChanging is the cause of an export's failure if all brokers have paused.
var errKeptChanging = errors.New("the brokers paused, but the store responded too slowly, or volumes kept changing owners")

// cutter is the state of one call of consistentCut.
type cutter struct {
	logReader
	volumes []storedVolume // the last reading
	found   bool           // it equals the one before
}

// consistentCut returns the volumes of a store as of one moment. It calls the brokers only if there are several
// volumes, and these keep changing. If t is nil, it connects to them with the store's secret.
func consistentCut(ctx context.Context, r logReader, t peers.Transport) ([]storedVolume, error) {
	volumes, _, err := r.readVolumes(ctx)
	if err != nil || len(volumes) == 1 {
		return volumes, err
	}
	c := &cutter{logReader: r, volumes: volumes}
	if err := c.search(ctx, 0); c.found || err != nil {
		return c.volumes, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if t == nil {
		if t, err = peers.Connect(ctx, r.store); err != nil {
			return nil, noCutError(err)
		}
	}
	for pauses := 1; ; pauses++ {
		brokers, err := member.Entries(ctx, r.store)
		if err != nil {
			return nil, err
		}
		// Read without waiting for the responses: the pause would be over before a call to a dead broker has failed.
		wait := startPauses(ctx, t, brokers)
		if err := c.search(ctx, membership.PauseTime); c.found || err != nil {
			cancel()
			_ = wait()
			return c.volumes, err
		}
		callErr := wait()
		if pauses == pausesMax {
			return nil, noCutError(cmp.Or(callErr, errKeptChanging))
		}
		if !timing.Sleep(ctx, membership.PauseGap) {
			return nil, ctx.Err()
		}
	}
}

func noCutError(cause error) error {
	return fmt.Errorf("failed to read all volumes as of one moment, so nothing was exported: %w\n"+
		"While clients write, an export of several volumes must pause the brokers' commits. For that, it needs to read the object \"secret\", and to reach each broker at its store.peer.port. It needs neither if the cluster is idle or stopped",
		cause)
}

// search reads the logs until two readings are equal. It gives up after cutReadsMin readings, or after d if that is
// later.
func (c *cutter) search(ctx context.Context, d time.Duration) error {
	started := time.Now()
	for reads := 0; !c.found; reads++ {
		if reads >= cutReadsMin && time.Since(started) >= d {
			break
		}
		if !timing.Sleep(ctx, cutReadDelay) {
			return ctx.Err()
		}
		again, err := c.readLogs(ctx, c.volumes)
		if err != nil {
			return err
		}
		c.found = slices.EqualFunc(again, c.volumes, storedVolume.sameState)
		if !slices.Equal(sharesOf(again), sharesOf(c.volumes)) { // a split has added volumes
			if again, _, err = c.readVolumes(ctx); err != nil {
				return err
			}
		}
		c.volumes = again
	}
	return nil
}

// startPauses requests a pause of each broker that may serve a volume. The returned function waits for the results.
func startPauses(ctx context.Context, t peers.Transport, brokers []member.Entry) (wait func() error) {
	errs := make([]error, len(brokers))
	var calls sync.WaitGroup
	for i, b := range brokers {
		if b.State != member.Left || len(b.Volumes) > 0 {
			calls.Go(func() {
				if _, err := membership.PauseCall.Do(ctx, t, b.Address, &struct{}{}); err != nil {
					errs[i] = fmt.Errorf("broker %d: %w", b.ID, err)
				}
			})
		}
	}
	return func() error {
		calls.Wait()
		return errors.Join(errs...)
	}
}
