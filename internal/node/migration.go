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
	"ottla/internal/node/config"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
)

// Each home runs a copier for `ottla migrate`, and that of volume 0 also the manager. Both are background tasks, so
// they stop before the catalog and the logs close.

// sourceDialer connects to the sources of copies, within the limits of the broker's settings.
type sourceDialer struct {
	config *config.Config
	dial   dialFunc // see Options.DialSource
}

// connect returns a client of a source. Like any kgo client by default, it creates no topics.
func (d sourceDialer) connect(c migrate.Connection, extra ...kgo.Opt) (*kgo.Client, error) {
	settings, err := connection.FromPortable(c.Brokers, c.Settings, c.Secrets, loginPolicy(d.config))
	if err != nil {
		return nil, err
	}
	opts, err := settings.Options()
	if err != nil {
		return nil, err
	}
	if d.dial != nil {
		opts = append(opts, kgo.Dialer(d.dial))
	}
	identity := []kgo.Opt{
		kgo.ClientID(migrate.ClientID), kgo.SoftwareNameAndVersion(migrate.ClientID, "1"), kgo.DisableClientMetrics(),
	}
	return kgo.NewClient(slices.Concat(opts, identity, extra)...)
}

// loginPolicy returns the limits on how this broker obtains credentials for a source.
func loginPolicy(c *config.Config) connection.Policy {
	return connection.Policy{
		TokenURLs: c.List("migrate.token.endpoint.urls"),
		AWSHosts:  c.List("migrate.aws.hosts"),
		AWSRoles:  c.List("migrate.aws.roles"),
	}
}

// migrationHost gives the copier and the manager what they need to know of a home.
type migrationHost struct{ home *home }

func (h *home) openCopier() error {
	host := migrationHost{h}
	o := copier.Options{
		Catalog: h.catalog,
		Source:  host.source,
		Connect: sourceDialer{config: h.config, dial: h.dial}.connect,
		Logger:  h.logger,
	}
	if h.mode == modeCluster {
		o.Memory = h.front.copyMemory
		o.Pace = host.paceCopy
	}
	h.copier = copier.New(o)
	return nil
}

// source implements copier.Options.Source.
func (m migrationHost) source(key string) (source migrate.Source, found bool) {
	from := m.home.catalog
	if m.home.share.Number > 0 {
		from = m.home.front.catalog // Only volume 0 stores secrets.
	}
	text, found := from.Entries(catalog.TableSources)[key]
	if !found {
		return source, false
	}
	err := json.Unmarshal([]byte(text), &source)
	return source, err == nil
}

// openManager must precede startBackground, and the first request to handlers. a and handlers use the home's catalog.
func (h *home) openManager(a *access, handlers *broker.Broker, schemas *schemaRegistry) {
	host := migrationHost{h}
	h.manager = manager.New(manager.Options{
		Catalog:       h.catalog,
		Volumes:       migrationVolumes{h},
		Access:        host.accessTarget(a, handlers),
		Connect:       sourceDialer{config: h.config, dial: h.dial}.connect,
		Instance:      h.instance,
		Settings:      plainSettings(h.config),
		CommitLatency: host.commitLatency,
		FreeBytes:     host.freeBytes,
		CheckStreams:  h.catalog.CheckKafka44,
		HasSchema:     schemas.hasSchema,
		Metrics:       h.metrics.Migration,
		Logger:        h.logger,
		Audit:         a.trail,
	})
}

// freeBytes implements manager.Options.FreeBytes. The disk of a cluster's broker is only a cache.
func (m migrationHost) freeBytes() (bytes int64, known bool) {
	if m.home.mode != modeSingle {
		return 0, false
	}
	free, err := m.home.fs.FreeBytes(m.home.dir)
	return max(free-max(freeBytesMin(m.home.config), 0), 0), err == nil
}

// serveMigration implements broker.Home.Migrate.
func (h *home) serveMigration(ctx context.Context, principal string, r *migrate.Request) *migrate.Response {
	asksForLogins := r.Operation == migrate.Status && r.Local && r.Source != nil
	if asksForLogins {
		renews := loginPolicy(h.config).AllowsEndpoint(r.Source.Secrets[connection.TokenURLKey])
		ownAWS := loginPolicy(h.config).CheckAWS(r.Source.Brokers, r.Source.Settings) == nil
		return &migrate.Response{Logins: &migrate.Logins{RenewsTokens: renews, UsesOwnAWS: ownAWS}}
	}
	if r.Operation == migrate.Check || r.Operation == migrate.Start || r.Operation == migrate.Resume {
		if err := (migrationHost{h}).checkCanCopy(r.Operation); err != nil {
			r.Ended(migrate.Ending{Stage: migrate.NotStarted, Err: err})
			return &migrate.Response{Error: err.Error()}
		}
	}
	return h.manager.Serve(ctx, principal, r)
}

// checkCanCopy returns an error if a broker of the cluster might not support the catalog's format for copies.
func (m migrationHost) checkCanCopy(op migrate.Operation) error {
	switch {
	case m.home.mode == modeSingle:
		return nil
	case m.home.mode == modeLevel1:
		return errors.New("the cluster's store is at level 1, which cannot hold copied topics; first run `ottla cluster upgrade`")
	}
	for _, other := range m.home.front.cluster.View.Others() {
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
	if !found || !isEndedCopy(t) {
		return coordinator.TopicCopy{Running: found && t.Import.ReadOnly}
	}
	var record migrate.Record
	if err := json.Unmarshal([]byte(t.Import.Record), &record); err != nil { // The copy was forgotten.
		return coordinator.TopicCopy{Ended: h.catalog.CopyEnd(t.ID)}
	}
	return coordinator.TopicCopy{Ended: record.Ended}
}
