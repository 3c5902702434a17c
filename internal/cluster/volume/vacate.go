package volume

import "context"

// Vacate follows Close in a command. It records that the volume has no owner, so that brokers do not wait for this one.
// It returns ErrLost if the volume has been taken over.
func (v *Volume) Vacate(ctx context.Context) error {
	_, err := fence(ctx, v.options.Store, v.options.Number, noOwner, func(before head) (head, error) {
		if before.Epoch != v.epoch && before.Owner != noOwner {
			return before, ErrLost
		}
		return before, nil
	})
	return err
}
