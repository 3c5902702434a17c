package broker

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/base/iolock"
	"ottla/internal/base/metrics"
	"ottla/internal/base/timing"
	"ottla/internal/protocol/overview"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/acl"
	"ottla/internal/security/audit"
	"ottla/internal/security/login"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/sourcestore"
)

// Limits of what a request may ask for.
const (
	// LoadWaitMax is how long a request waits for a partition that is being
	// recovered, before the client is told to try again.
	LoadWaitMax = 5 * time.Second
	// FetchBytesMaxDefault is Kafka's default of fetch.max.bytes of a broker: 55 MiB.
	FetchBytesMaxDefault = 55 << 20
	// FetchSessionSlotsDefault is Kafka's default of max.incremental.fetch.session.cache.slots.
	FetchSessionSlotsDefault = 1000
	// ShareSessionsMaxDefault is Kafka's default of group.share.max.share.sessions.
	ShareSessionsMaxDefault = 2000
)

// Limits are what an operator may set; a zero field means its default.
type Limits struct {
	FetchBytesMax     int32 // fetch.max.bytes: the most record bytes in one answer
	FetchSessionSlots int   // max.incremental.fetch.session.cache.slots; below 0: none
	TelemetryBytesMax int32 // telemetry.max.bytes: the most bytes of metrics in one push
	ShareSessionsMax  int   // group.share.max.share.sessions
}

// Options say what a broker serves and who it says it is.
type Options struct {
	// Catalog is the catalog of Home, or in a front a copy of the controller's.
	Catalog *catalog.Catalog
	// Home is the permanent home. It is nil in a front, which gets its homes from AddHome.
	Home *Home
	// Cluster is set only in a front.
	Cluster Cluster
	// Layout returns the brokers and volumes of the cluster. A front calls it for each partition of a request, so it
	// must be cheap there. nil means that this broker is alone.
	Layout func() *layout.Layout
	// IsFormerID reports whether id belongs to a stopped broker that had the address of a listener. nil means never.
	IsFormerID func(listener string, id int32) bool
	// Overview returns the state of the cluster within a bounded time. nil disables overview.Tag.
	Overview func(context.Context) *overview.Report
	// ReloadCertificates has the broker with the given id, which may be another one, perform a reload within a bounded
	// time. Its errors are sent to the client. nil rejects all reloads.
	ReloadCertificates func(ctx context.Context, id int32, req *CertificateReload) error
	// Registry is the built-in schema registry. nil disables it.
	Registry SchemaRegistry
	// Rules say who may do what; nil: everybody may do everything.
	Rules *acl.Authorizer
	// Logins judges who logs in, and keeps the users, also where no listener asks for a login yet; nil: the APIs of users are not served.
	Logins    *login.Service
	NodeID    int32
	ClusterID string // unused in a front, which reads it from Catalog
	Rack      string // empty: none
	// Advertised gives the address that clients of a listener are told to use.
	Advertised func(listener string) (host string, port int32)
	// AutoCreate says whether auto.create.topics.enable is in force now. Nil: never.
	AutoCreate func() bool
	// ShareLockDuration returns a group's share.record.lock.duration.ms, which even a front without homes reports to
	// clients. Nil means Kafka's default.
	ShareLockDuration func(group string) time.Duration
	// Quotas are the limits of clients; nil: there are none yet.
	Quotas *quota.Manager
	// OtherSettings returns the configuration that a standby was started with, or false if id is not one. It is set
	// only at level 1.
	OtherSettings func(id int32) ([]catalog.StaticConfig, bool)
	DataDir       string
	Limits        Limits
	Metrics       *metrics.Metrics
	Logger        *slog.Logger
	Audit         *audit.Trail // nil discards the events
	// Events must be shared by the front and the controller of one process. Nil: a new log.
	Events *sourcestore.EventLog
}

// Broker serves Kafka's APIs over a catalog of partitions. It implements
// wire.Handler and is safe for concurrent use.
type Broker struct {
	o          Options
	log        *slog.Logger
	handlers   map[int16]api
	apis       []wire.API
	sessions   *sessionCache
	alarms     sync.Pool // of *fetchAlarm
	telemetry  *telemetry
	failures   timing.Limiter
	userLog    userLog
	userChange iolock.Mutex // held by changeUser
	rules      ruleChanges

	home             *openHome // Options.Home; nil in a front
	homes            homeList  // includes home
	idBatches        idBatches
	firstBatches     firstBatches
	shareSessions    *shareSessions
	forwardedDecoder func() (*wire.Decoder, error)

	featureChange iolock.Mutex // held by updateFeatures
	quotaChange   iolock.Mutex // held by alterQuotas

	misrouted sync.Map // a set of *wire.Session; see closeMisrouted

	silentOwners atomic.Pointer[[]silentOwner] // the latest first; see NoteSilentOwner
}

// New returns a broker. It starts nothing.
func New(o Options) *Broker {
	if o.Limits.FetchBytesMax <= 0 {
		o.Limits.FetchBytesMax = FetchBytesMaxDefault
	}
	if o.Limits.FetchSessionSlots == 0 {
		o.Limits.FetchSessionSlots = FetchSessionSlotsDefault
	}
	if o.Limits.TelemetryBytesMax <= 0 {
		o.Limits.TelemetryBytesMax = TelemetryBytesMaxDefault
	}
	if o.Limits.ShareSessionsMax <= 0 {
		o.Limits.ShareSessionsMax = ShareSessionsMaxDefault
	}
	if o.AutoCreate == nil {
		o.AutoCreate = func() bool { return false }
	}
	if o.ShareLockDuration == nil {
		o.ShareLockDuration = func(string) time.Duration { return 30 * time.Second }
	}
	if o.Quotas == nil {
		o.Quotas = quota.NewManager(nil)
	}
	if o.Events == nil {
		o.Events = &sourcestore.EventLog{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Home == nil && o.Cluster == nil {
		o.Home = &Home{Catalog: o.Catalog}
	}
	b := &Broker{
		o:         o,
		log:       o.Logger,
		handlers:  make(map[int16]api, len(apiTable)),
		sessions:  newSessionCache(o.Limits.FetchSessionSlots, sessionPartitionsMax),
		telemetry: newTelemetry(),
	}
	b.shareSessions = newShareSessions(o.Limits.ShareSessionsMax, o.Metrics)
	b.forwardedDecoder = sync.OnceValues(b.newForwardedDecoder)
	if o.Home != nil {
		b.home = b.homes.add(o.Home)
	}
	for _, a := range apiTable {
		if !b.has(a.needs) {
			continue
		}
		b.handlers[a.key] = a
		b.apis = append(b.apis, wire.API{Key: a.key, Min: a.min, Max: a.max, FrameBytesMax: a.frameBytesMax})
	}
	return b
}

// has reports whether a need is met. A front serves the APIs of coordinators even while it has no home.
func (b *Broker) has(n need) bool {
	switch n {
	case needsGroups:
		return b.home == nil || b.home.Groups != nil
	case needsTransactions:
		return b.home == nil || b.home.Transactions != nil
	case needsShares, needsStreams: // A store at level 1 has neither.
		return b.home == nil || b.home.Groups != nil && b.home.Queues != nil
	case needsLogins:
		return b.o.Logins != nil
	}
	return true
}

// APIs lists what the broker serves, by ascending key.
func (b *Broker) APIs() []wire.API { return b.apis }

// Handle answers one request. The request's key and version are among APIs, but for
// ApiVersions, which is answered in every version.
func (b *Broker) Handle(ctx context.Context, r *wire.Request) wire.Reply {
	a, found := b.handlers[r.Key]
	known := r.Body != nil && r.Version >= a.min && r.Version <= a.max
	if !found || (!known && (!r.Unsupported || r.Key != keyAPIVersions)) {
		return wire.Close() // the server refuses these; a caller that does not gets no answer
	}
	if b.o.Logins != nil && !b.admits(r) {
		return wire.Close()
	}
	var reply wire.Reply
	if b.o.Cluster != nil {
		reply = b.handleInFront(ctx, &a, r)
	} else {
		reply = b.withOwnershipCheck(r, a.check, b.audited(r, a.handle(b, ctx, r)))
	}
	return b.throttled(r, a.quota, reply, time.Since(r.Received)-visitOf(r).waited())
}

// replyFunc is a reply that is computed on the connection's writer.
type replyFunc func(ctx context.Context) (wire.Response, error)

// Wait computes the answer.
func (f replyFunc) Wait(ctx context.Context) (wire.Response, error) { return f(ctx) }
