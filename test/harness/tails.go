package harness

import (
	"context"
	"fmt"
	"slices"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
)

// Tails returns, for each volume of a store, the id of the rows in a database that continue its log. It is "" if the
// tail is closed, so that the volume commits to the store. At level 3, a tail gets a new id each time that it opens.
func Tails(ctx context.Context, store objects.Store) (ids []string, err error) {
	for number, count := uint32(0), uint32(1); number < count; number++ {
		last, err := volume.LastOf(ctx, store, number)
		if err != nil {
			return nil, err
		}
		ids = append(ids, last.Database)
		count = max(count, last.Modulus)
	}
	return ids, nil
}

// AwaitTails waits until all volumes of the broker's store commit to a database.
func (b *Broker) AwaitTails(ctx context.Context) error {
	store, _, err := objects.Open(b.Store)
	if err != nil {
		return err
	}
	return b.Poll(ctx, func() error {
		ids, err := Tails(ctx, store)
		if number := slices.Index(ids, ""); number >= 0 {
			err = fmt.Errorf("volume %d does not commit to the database", number)
		}
		return err
	})
}
