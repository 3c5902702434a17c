package harness

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
)

// AwaitSpread waits until the store has the given number of volumes, and the brokers serve even shares of them, so that
// no volume is about to move. All brokers of the store must have started. It reads their heartbeats, because Metadata
// shows volumes only through topics, and a suite may expect to find none.
func AwaitSpread(ctx context.Context, brokers []*Broker, volumes int) error {
	store, _, err := objects.Open(brokers[0].Store)
	if err != nil {
		return err
	}
	return brokers[0].Poll(ctx, func() error {
		entries, err := member.Entries(ctx, store)
		if err != nil {
			return err
		}
		if len(entries) != len(brokers) {
			return fmt.Errorf("the store lists %d brokers, not %d", len(entries), len(brokers))
		}
		return checkSpread(entries, volumes)
	})
}

func checkSpread(entries []member.Entry, volumes int) error {
	served := map[uint32]bool{}
	for _, e := range entries {
		if n, even := len(e.Volumes), volumes/len(entries); n != even && n != even+1 {
			return fmt.Errorf("broker %d serves %d of %d volumes", e.ID, n, volumes)
		}
		for _, v := range e.Volumes {
			if int(v.Modulus) != volumes || served[v.Number] {
				return fmt.Errorf("volume %d is being split or moved", v.Number)
			}
			served[v.Number] = true
		}
	}
	if len(served) != volumes {
		return fmt.Errorf("%d of %d volumes are served", len(served), volumes)
	}
	return nil
}

// volumes returns the value of store.volumes in the settings.
func (o *Options) volumes() (n int, err error) {
	n = 1
	for _, setting := range o.Settings {
		if value, found := strings.CutPrefix(setting, "store.volumes="); found {
			n, err = strconv.Atoi(value)
		}
	}
	return n, err
}
