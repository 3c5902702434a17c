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
	for served := true; served; {
		m.savePosition(v, epoch)
		served = false
		select {
		case <-saves.C:
			served = true
		case <-ctx.Done():
			return m.handOver(server, v, epoch)
		case err = <-m.failed:
			return errors.Join(err, m.handOver(server, v, epoch))
		case message := <-resign:
			m.o.Logger.Info(message)
			if err := m.handOver(server, v, epoch); err != nil {
				m.o.Logger.Warn("failed to hand over cleanly; the next broker will recover as after a crash", "error", err)
			}
			return errStandBy
		case <-upgrade:
			return m.upgrade(ctx, server, v, epoch)
		case <-v.Lost():
		case <-server.Offline():
		}
	}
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
	v.Release(m.o.StopMax)
	clients, cancel := context.WithTimeout(context.Background(), m.o.StopMax)
	defer cancel()
	err := server.Stop(clients)
	if closeErr := v.Close(context.Background()); closeErr != nil {
		err = errors.Join(err, fmt.Errorf("commit the last changes before the handover: %w", closeErr))
	}
	return err
}

func expired() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
