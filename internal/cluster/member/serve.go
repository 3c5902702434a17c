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
func (m *member) serve(ctx context.Context, server Server, v *volume.Volume, epoch int32, resign <-chan string, upgrade <-chan struct{}) (err error) {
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
	_ = server.Stop(expired()) // Stop without waiting. Changes that have not reached the store are discarded.
	_ = v.Close(expired())
	return m.reopen(ctx, epoch, failure)
}

// handOver shuts the server down cleanly and writes all pending changes to the store, so that the next owner of the
// volume sees them.
func (m *member) handOver(server Server, v *volume.Volume, epoch int32) error {
	defer m.setState(Left, epoch)
	return m.stopServing(server, v, epoch)
}

// stopServing is like handOver, but does not yet invite other brokers to take over.
func (m *member) stopServing(server Server, v *volume.Volume, epoch int32) error {
	m.setState(Stops, epoch)
	clients, cancel := context.WithTimeout(context.Background(), m.o.StopMax)
	defer cancel()
	err := server.Stop(clients)
	last, cancelLast := context.WithTimeout(context.Background(), closeMax)
	defer cancelLast()
	if closeErr := v.Close(last); closeErr != nil {
		err = errors.Join(err, fmt.Errorf("commit the last changes before the handover: %w", closeErr))
	}
	return err
}

func expired() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
