package member

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ottla/internal/cluster/volume"
)

// serve blocks until this broker must stop serving, and then stops the server and closes the volume. resign
// delivers the log message of a voluntary handover.
func (m *member) serve(
	ctx context.Context, server Server, v *volume.Volume, epoch int32, resign <-chan string, upgrade <-chan struct{},
) (err error) {
	saves := time.NewTicker(saveInterval)
	defer saves.Stop()
	defer m.savePosition(v, epoch)
	m.savePosition(v, epoch)
	for {
		select {
		case <-saves.C:
			m.savePosition(v, epoch)
		case <-ctx.Done():
			return m.handOver(server, v, epoch)
		case err = <-m.failed:
			return errors.Join(err, m.handOver(server, v, epoch))
		case message := <-resign:
			m.options.Logger.Info(message)
			if err := m.handOver(server, v, epoch); err != nil {
				m.options.Logger.Warn("failed to hand over cleanly; the next broker will recover as after a crash", "error", err)
			}
			return errStandBy
		case <-upgrade:
			return m.upgrade(ctx, server, v, epoch)
		case <-v.Lost():
			return m.abandon(ctx, server, v, epoch)
		case <-server.Offline():
			return m.abandon(ctx, server, v, epoch)
		}
	}
}

// abandon stops serving after the volume or the server has failed. It does not wait for clients.
func (m *member) abandon(ctx context.Context, server Server, v *volume.Volume, epoch int32) error {
	failure := v.Err()
	v.Release(0)
	_ = server.Stop(expired())        // The failure is reported instead.
	_ = v.Close(context.Background()) // If only the server has failed, this commits what it has acknowledged.
	return m.reopen(ctx, epoch, failure)
}

// handOver shuts the server down cleanly and writes all pending changes to the store, so that the next owner of the
// volume sees them.
func (m *member) handOver(server Server, v *volume.Volume, epoch int32) error {
	defer m.setState(Left, epoch)
	return m.stopServing(server, v, epoch)
}

// stopServing is like handOver, but does not yet invite other brokers to take over. Volume.Release limits its waits.
func (m *member) stopServing(server Server, v *volume.Volume, epoch int32) error {
	m.setState(Stops, epoch)
	v.Release(m.options.StopMax)
	clients, cancel := context.WithTimeout(context.Background(), m.options.StopMax)
	defer cancel()
	err := server.Stop(clients)
	if closeErr := v.Close(context.Background()); closeErr != nil {
		err = errors.Join(err, fmt.Errorf("commit the last changes before the handover: %w", closeErr))
	}
	return err
}

// expired returns a context that is already cancelled, for calls that must not wait.
func expired() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
