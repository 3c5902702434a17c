//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"ottla/internal/base/timing"
	"ottla/test/cluster/delayed"
)

// checkSingle starts deploy/compose.yaml.
func (l *lab) checkSingle(ctx context.Context, f file) error {
	p, err := l.newProject(f, "ottla")
	if err != nil {
		return err
	}
	defer p.network.Close()
	c, err := p.serve(ctx, "ottla", at("localhost:9092"))
	if err == nil && c.health == nil {
		return errors.New("the service has no health check")
	}
	return err
}

// checkCluster starts deploy/compose-cluster.yaml. A local S3 server stands in for the services s3 and bucket. With
// restart, each broker is then replaced by a new container.
func (l *lab) checkCluster(ctx context.Context, f file, restart bool) error {
	brokers := []string{"broker1", "broker2", "broker3"}
	p, err := l.newProject(f, append(brokers, "s3")...)
	if err != nil {
		return err
	}
	store, err := delayed.Start(filepath.Join(p.work, "bucket"), 0, delayed.Delays{})
	if err != nil {
		p.network.Close()
		return err
	}
	defer store.Close()
	defer p.network.Close()
	if _, err := p.hosts["s3"].Forward(":7070", nil, strings.TrimPrefix(store.URL, "http://")); err != nil {
		return err
	}
	containers := make([]*container, len(brokers))
	for i, name := range brokers {
		if containers[i], err = p.start(name); err != nil {
			return err
		}
	}
	for i, c := range containers {
		if err := c.awaitMember(ctx); err != nil {
			return fmt.Errorf("%s: %w", brokers[i], err)
		}
	}
	records := &ledger{partitions: 6}
	endpoints := at("localhost:9092", "localhost:9093", "localhost:9094",
		"broker1:19092", "broker2:19092", "broker3:19092")
	if err := p.exchange(ctx, records, endpoints...); err != nil {
		return err
	}
	if _, err := containers[1].Exec(ctx, "/ottla", "cluster", "check"); err != nil || !restart {
		return err
	}
	for i, c := range containers {
		if err := c.stop(ctx); err != nil {
			return err
		}
		if c, err = p.start(brokers[i]); err != nil {
			return err
		}
		if err := c.awaitMember(ctx); err != nil {
			return fmt.Errorf("after a restart of %s: %w", brokers[i], err)
		}
	}
	return p.exchange(ctx, records, endpoints...)
}

// awaitMember waits until a broker of a cluster passes its health check. Unlike awaitHealthy, it does not wait for the
// log line "ready", which such a broker writes only once it has been given a volume.
func (c *container) awaitMember(ctx context.Context) error {
	if c.health == nil {
		return errors.New("the service has no health check")
	}
	for {
		_, err := c.Exec(ctx, c.health...)
		if err == nil {
			return nil
		}
		if !c.Alive() || !timing.Sleep(ctx, 2*pollInterval) {
			return c.Failure("is not healthy", err)
		}
	}
}
