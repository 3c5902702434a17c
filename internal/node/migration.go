package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/broker"
	"ottla/internal/client/connection"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/migrate/copier"
	"ottla/internal/migrate/manager"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// Each home runs a copier for `ottla migrate`, and that of volume 0 also the manager. Both are background tasks, so
// they stop before the catalog and the logs close.

// connectSource returns a client of a source. Like any kgo client by default, it creates no topics.
func (h *home) connectSource(c migrate.Connection, extra ...kgo.Opt) (*kgo.Client, error) {
	settings, err := connection.FromPortable(c.Brokers, c.Settings, c.Secrets, h.loginPolicy())
	if err != nil {
		return nil, err
	}
	opts, err := settings.Options()
	if err != nil {
		return nil, err
	}
	if h.dial != nil {
		opts = append(opts, kgo.Dialer(h.dial))
	}
	identity := []kgo.Opt{
		kgo.ClientID(migrate.ClientID), kgo.SoftwareNameAndVersion(migrate.ClientID, "1"), kgo.DisableClientMetrics(),
	}
	return kgo.NewClient(slices.Concat(opts, identity, extra)...)
}

// loginPolicy returns the limits on how this broker obtains credentials for a source.
func (h *home) loginPolicy() connection.Policy {
	return connection.Policy{
		TokenURLs: h.config.List("migrate.token.endpoint.urls"),
		AWSHosts:  h.config.List("migrate.aws.hosts"),
		AWSRoles:  h.config.List("migrate.aws.roles"),
	}
}

func (h *home) openCopier() error {
	o := copier.Options{Catalog: h.catalog, Source: h.migrationSource, Connect: h.connectSource, Logger: h.logger}
	if h.mode == modeCluster {
		o.Memory = h.front.copyMemory
		o.Pace = h.paceCopy
	}
	h.copier = copier.New(o)
	return nil
}

// migrationSource implements copier.Options.Source.
func (h *home) migrationSource(key string) (source migrate.Source, found bool) {
	from := h.catalog
	if h.share.Number > 0 {
		from = h.front.catalog // Only volume 0 stores secrets.
	}
	text, found := from.Entries(catalog.TableSources)[key]
	found = found && json.Unmarshal([]byte(text), &source) == nil
	return source, found
}

// openManager must precede startBackground, and the first request to handlers. a and handlers use the home's catalog.
func (h *home) openManager(a *access, handlers *broker.Broker, schemas *schemaRegistry) {
	h.manager = manager.New(manager.Options{
		Catalog:       h.catalog,
		Volumes:       migrationVolumes{h},
		Access:        h.accessTarget(a, handlers),
		Connect:       h.connectSource,
		Instance:      h.instance,
		Settings:      h.plainSettings(),
		CommitLatency: h.commitLatency,
		FreeBytes:     h.freeBytes,
		CheckStreams:  h.catalog.CheckKafka44,
		HasSchema:     schemas.hasSchema,
		Metrics:       h.metrics.Migration,
		Logger:        h.logger,
		Audit:         a.trail,
	})
}

// freeBytes implements manager.Options.FreeBytes. The disk of a cluster's broker is only a cache.
func (h *home) freeBytes() (bytes int64, known bool) {
	if h.mode != modeSingle {
		return 0, false
	}
	free, err := h.fs.FreeBytes(h.dir)
	return max(free-max(freeBytesMin(h.config), 0), 0), err == nil
}

// serveMigration implements broker.Home.Migrate.
func (h *home) serveMigration(ctx context.Context, principal string, r *migrate.Request) *migrate.Response {
	if r.Operation == migrate.Status && r.Local && r.Source != nil {
		renews := h.loginPolicy().AllowsEndpoint(r.Source.Secrets[connection.TokenURLKey])
		ownAWS := h.loginPolicy().CheckAWS(r.Source.Brokers, r.Source.Settings) == nil
		return &migrate.Response{Logins: &migrate.Logins{RenewsTokens: renews, UsesOwnAWS: ownAWS}}
	}
	if r.Operation == migrate.Check || r.Operation == migrate.Start || r.Operation == migrate.Resume {
		if err := h.checkCanCopy(r.Operation); err != nil {
			r.Ended(migrate.Ending{Stage: migrate.NotStarted, Err: err})
			return &migrate.Response{Error: err.Error()}
		}
	}
	return h.manager.Serve(ctx, principal, r)
}

// checkCanCopy returns an error if a broker of the cluster might not support the catalog's format for copies.
func (h *home) checkCanCopy(op migrate.Operation) error {
	switch {
	case h.mode == modeSingle:
		return nil
	case h.mode == modeLevel1:
		return errors.New("the cluster's store is at level 1, which cannot hold copied topics; first run `ottla cluster upgrade`")
	}
	for _, other := range h.front.cluster.View.Others() {
		supports := other.Copies && (other.Resumes || op != migrate.Resume)
		if !supports && !other.Offline {
			return fmt.Errorf("broker %d runs an older version, which would stop when a copy starts; upgrade all brokers first", other.ID)
		}
	}
	return nil
}

// copyOf implements coordinator.Options.CopyOf.
func (h *home) copyOf(topic string) coordinator.TopicCopy {
	t, found := h.catalog.Topic(topic)
	if !found {
		return coordinator.TopicCopy{}
	}
	var record migrate.Record
	if !t.Import.ReadOnly && t.Import.Record != "" {
		_ = json.Unmarshal([]byte(t.Import.Record), &record) // Without a valid record, the usual retention applies.
	}
	return coordinator.TopicCopy{Running: t.Import.ReadOnly, Ended: record.Ended}
}
