package harness

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// This file has the servers that exist in addition to the primary and its standby.

// AddAsyncStandby starts a second standby, for which commits do not wait. StopStandby and Promote then act on that one,
// while the synchronous standby keeps running. RebuildStandby undoes it. It needs the option Spare.
func (p *Postgres) AddAsyncStandby(ctx context.Context) error {
	return p.step(ctx, p.needStandby, func(ctx context.Context) error {
		if p.spare == nil || p.spare.running() {
			return errors.New("the database has no spare server")
		}
		// This is the name of a standby that has been given none.
		if err := p.primary.set(ctx, "synchronous_standby_names", "walreceiver"); err != nil {
			return err
		}
		if err := os.RemoveAll(p.spare.dir); err != nil {
			return err
		}
		source := adminURL(p.primary.host(), "postgres") + "&application_name=spare"
		err := p.install.run(ctx, "pg_basebackup", "--dbname", source, "--pgdata", p.spare.dir,
			"--write-recovery-conf", "--checkpoint", "fast", "--no-sync", "--no-manifest")
		if err != nil {
			return err
		}
		p.standby, p.spare = p.spare, p.standby
		if err := p.standby.start(ctx); err != nil {
			return err
		}
		// A primary that was once a standby passes on the name of its slot.
		if err := p.standby.set(ctx, "primary_slot_name", ""); err != nil {
			return err
		}
		return p.primary.await(ctx, "SELECT count(*) = 2 FROM pg_stat_replication WHERE state = 'streaming' AND (application_name, sync_state) IN (('spare', 'async'), ('walreceiver', 'sync'))")
	})
}

// WithFormerPrimary runs the killed primary of the last promotion while it calls use. The server has an address that is
// not in URL, and does not wait for a standby.
func (p *Postgres) WithFormerPrimary(ctx context.Context, use func(url string) error) error {
	var former *postgresServer
	err := p.step(ctx, func(ctx context.Context) error {
		if !p.promoted || p.standby.running() {
			return errors.New("the database has no former primary that is down")
		}
		address, err := FreeAddress()
		if err != nil {
			return err
		}
		former = &postgresServer{install: p.install, address: address, dir: p.standby.dir, log: p.standby.log}
		if err := former.start(ctx); err != nil {
			return err
		}
		if err := former.set(ctx, "synchronous_standby_names", ""); err != nil {
			return err
		}
		_, err = former.query(ctx, "CHECKPOINT") // The checkpointer makes the setting take effect.
		return err
	})
	if former != nil {
		defer former.kill()
	}
	if err != nil {
		return err
	}
	return use(fmt.Sprintf("postgres://ottla:%s@%s/ottla?sslmode=disable", PostgresPassword, former.host()))
}
