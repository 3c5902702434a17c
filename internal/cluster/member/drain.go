package member

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"ottla/internal/cluster/objects"
)

const drainPrefix = "drain/"

func drainName(id int32) string { return fmt.Sprintf("%s%d", drainPrefix, id) }

// Drain asks a broker to hand over the volume if it is serving, and not to take over until Undrain is called.
func Drain(ctx context.Context, s objects.Store, id int32) error {
	return objects.Retrying(s).Put(ctx, drainName(id), nil)
}

// Undrain allows a broker to serve again.
func Undrain(ctx context.Context, s objects.Store, id int32) error {
	return objects.Retrying(s).Delete(ctx, []string{drainName(id)})
}

// IsDrained reports whether a broker must not serve.
func IsDrained(ctx context.Context, s objects.Store, id int32) (bool, error) {
	_, err := objects.Retrying(s).Get(ctx, drainName(id), 0, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// readDrained is like IsDrained, but gives up after heartbeatInterval.
func (m *member) readDrained(ctx context.Context, id int32) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, heartbeatInterval)
	defer cancel()
	return IsDrained(ctx, m.options.Store, id)
}

// refreshDrained updates View.Drained, and returns it.
func (m *member) refreshDrained(ctx context.Context) bool {
	if drained, err := m.readDrained(ctx, m.id); err == nil {
		m.view.undrained.Store(!drained)
	}
	return m.view.Drained()
}

// isKnownDrained reports whether another broker is drained. It returns false if the store cannot be read.
func (m *member) isKnownDrained(ctx context.Context, id int32) bool {
	drained, _ := m.readDrained(ctx, id)
	return drained
}
