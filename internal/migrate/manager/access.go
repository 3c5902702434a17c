package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	clientquery "ottla/internal/client/query"
	"ottla/internal/migrate/access"
	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// accessChangesMax is the number of ACLs or quotas that are changed in one step of the catalog.
const accessChangesMax = 1000

// AccessTarget is the manager's access to the ACLs, quotas, users and groups of its cluster. The zero value has none.
type AccessTarget struct {
	// ACLs is nil without an authorizer.
	ACLs *acl.Authorizer
	// StoreACLs changes the rules and the ledger in one durable step.
	StoreACLs func(add, remove []acl.Rule, ledger []catalog.Entry) error
	// Quotas returns the current quotas, which the caller must not modify.
	Quotas func() map[quota.Entity]quota.Limits
	// CheckQuota implements access.Quotas.Check.
	CheckQuota func(*kmsg.AlterClientQuotasRequestEntry) (quota.Entity, string)
	// StoreQuotas changes the given limits and the ledger in one durable step. A value of 0 removes a limit.
	StoreQuotas func(limits map[quota.Entity]quota.Limits, ledger []catalog.Entry) error
	// HasUser reports whether a user has a password.
	HasUser func(name string) bool
	// Groups returns the names of all groups.
	Groups func(context.Context) ([]string, error)
}

// accessStep is the step of a move for which ACLs and quotas are compared.
type accessStep int

const (
	beforeStart  accessStep = iota // changes nothing, and predicts atStart
	atStart                        // copies what does not affect other topics
	beforeFinish                   // changes nothing, and predicts atFinish
	atFinish                       // likewise, and also widens access if that is accepted
)

// accessScope selects the ACLs and quotas of some topics of one source.
type accessScope struct {
	topics    []string
	groups    []survey.Group
	selection migrate.Selection
	step      accessStep
	accepted  bool // the user has accepted migrate.OfAccess
	resumes   bool // a resumed copy will apply the changes, instead of finish
	// postpone is called, unless it is nil, just before rules would change. If it returns true, they do not.
	postpone func() bool
}

func (s accessScope) applies() bool { return s.step == atStart || s.step == atFinish }

// actor returns the subject of the reasons that predict a change.
func (s accessScope) actor() string {
	if s.resumes {
		return "the resumed copy"
	}
	return "finish"
}

func (s accessScope) groupNames() (names []string) {
	for _, g := range s.groups {
		names = append(names, g.Name)
	}
	slices.Sort(names)
	return names
}

// accessReport is the result of compareAccess. A skipped ACL or quota may also be a difference, with the same name and
// reason.
type accessReport struct {
	copied, skipped []migrate.Item
	differences     []migrate.Difference
	lacking         []migrate.Difference // see access.Report
	onlyHere        []migrate.Item
}

func (r *accessReport) add(part access.Report) {
	r.copied = append(r.copied, part.Copied...)
	r.skipped = append(r.skipped, part.Skipped...)
	r.differences = append(r.differences, part.Differences...)
	r.lacking = append(r.lacking, part.Lacking...)
	r.onlyHere = append(r.onlyHere, part.OnlyHere...)
}

// compareAccess compares the ACLs and quotas, and changes those of this cluster as the step requires. A source that
// cannot be read is a difference, not an error. The caller must not hold write.
func (m *Manager) compareAccess(ctx context.Context, l *link, s accessScope) (r accessReport, err error) {
	if !l.rules().copiesAccess {
		const effect = ", so its users, ACLs, quotas and settings of groups are neither copied nor compared"
		r.add(access.NoRules(migrate.Note, l.restoreReason()+effect))
		return r, nil
	}
	limited, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	if err := errors.Join(m.compareRules(limited, l, s, &r), m.compareQuotas(limited, l, s, &r)); err != nil {
		return r, err
	}
	streams := accessScope{groups: filter(s.groups, func(g survey.Group) bool { return g.Streams })}
	if copyRulesOf(s.selection).followsGroupSettings { // None of them is left to report.
		s.groups = nil
	}
	skipped, notes := l.survey.Uncopied(limited, s.groupNames(), m.opts.Access.HasUser, streams.groupNames()...)
	r.add(access.Report{Skipped: skipped, Differences: notes})
	return r, ctx.Err()
}

func (m *Manager) compareRules(ctx context.Context, l *link, s accessScope, r *accessReport) error {
	if s.selection.NoACLs {
		r.add(access.NoRules(migrate.Note, "ACLs are neither copied nor compared, because of --no-acls"))
		return nil
	}
	source, err := l.survey.Rules(ctx)
	switch disabled := errors.Is(err, kerr.SecurityDisabled); {
	case disabled && m.opts.Access.ACLs == nil:
		r.add(access.NoRules(migrate.Note, "neither cluster has an authorizer"))
	case disabled:
		r.add(access.NoRules(migrate.Note, "the source has no authorizer, but this cluster has; grant access with `ottla acl add`"))
	case err != nil:
		r.add(access.NoRules(migrate.Blocking, survey.Unread("read the ACLs", "DESCRIBE on the cluster", err)))
	default:
		in := access.Rules{Source: source}
		if here := m.opts.Access.ACLs; here == nil || here.Options().AllowIfNoRule {
			in.SourceClosed, err = l.deniesByDefault(ctx)
		}
		return errors.Join(err, m.withRemovals(ctx, l, func(state sourceState) error {
			return m.followRules(ctx, state, l.source.ClusterID, in, s, r)
		}))
	}
	return nil
}

// deniesByDefault reads the setting once for each link, because only a restart of the source changes it.
func (l *link) deniesByDefault(ctx context.Context) (bool, error) {
	if l.closed == nil {
		closed, err := l.survey.DeniesByDefault(ctx)
		if err != nil {
			return false, err
		}
		l.closed = &closed
	}
	return *l.closed, nil
}

// followRules completes in, which describes only the source.
func (m *Manager) followRules(
	ctx context.Context, state sourceState, clusterID string, in access.Rules, s accessScope, r *accessReport,
) error {
	to, topics := m.opts.Access, m.sortTopics(clusterID, s.topics)
	in.Topics = slices.Sorted(slices.Values(s.topics))
	in.Groups = s.groupNames()
	in.Later = topics.later
	in.OtherTopics = topics.others
	in.Untracked = topics.untracked
	if copyRulesOf(s.selection).addsTopics {
		in.Expects = m.standbys.expects(clusterID)
	}
	if to.ACLs == nil {
		r.add(in.Plan().Report)
		return state.refusal()
	}
	if len(in.OtherTopics) > 0 {
		groups, err := to.Groups(ctx)
		// Until the cut-over, a group that exists here may serve another topic, even if it also reads a copied one.
		in.OtherGroups = filter(groups, func(name string) bool {
			_, moves := slices.BinarySearch(in.Groups, name)
			return !moves || s.step == beforeStart || s.step == atStart
		})
		slices.Sort(in.OtherGroups)
		in.GroupsUnknown = err != nil
	}
	// The lock keeps other jobs and followers from changing the ledger or the rules until the plan is stored.
	m.write.Lock()
	defer m.write.Unlock()
	ledger, err := m.readLedger(clusterID)
	if err != nil {
		return err
	}
	in.Here = to.ACLs.Find(&acl.Filter{})
	in.Authorizer = new(to.ACLs.Options())
	in.Doubt = state.doubt()
	plan, edits := ledger.PlanRules(in)
	if err := state.permit(plan.Spared); err != nil {
		return err
	}
	r.add(plan.Report)
	if s.step == beforeFinish {
		r.add(plan.Pending(s.actor()))
	}
	if !s.applies() {
		return nil
	}
	if s.step == atFinish && s.accepted {
		plan.Changes = append(plan.Changes, plan.Widening...)
	}
	if len(plan.Changes) > 0 && s.postpone != nil && s.postpone() {
		return nil
	}
	if err := m.storeLedger(edits.Entries()...); err != nil {
		return err
	}
	return m.storeRules(ledger, plan.Changes)
}

func (m *copyState) storeLedger(entries ...catalog.Entry) error {
	for step := range slices.Chunk(entries, accessChangesMax) {
		if err := m.opts.Catalog.SetEntries(catalog.TableCopiedAccess, step); err != nil {
			return fmt.Errorf("failed to store the list of copied ACLs, quotas and settings of groups: %w", err)
		}
	}
	return nil
}

func (m *Manager) storeRules(ledger access.Ledger, changes []access.RuleChange) error {
	for step := range slices.Chunk(changes, accessChangesMax) {
		var add, remove []acl.Rule
		var entries []catalog.Entry
		for _, c := range step {
			entries = append(entries, catalog.Entry{
				Key:     ledger.RuleKey(c.Rule),
				Value:   string(c.Origin),
				Removed: c.Origin == "",
			})
			switch c.Origin {
			case access.Copied:
				add = append(add, c.Rule)
			case "":
				remove = append(remove, c.Rule)
			}
		}
		// The rules and their entries in the ledger are stored together, so a crash leaves no copied rule unmarked.
		if err := m.opts.Access.StoreACLs(add, remove, entries); err != nil {
			return fmt.Errorf("failed to store the ACLs: %w", err)
		}
	}
	return nil
}

func (m *Manager) compareQuotas(ctx context.Context, l *link, s accessScope, r *accessReport) error {
	if s.selection.NoQuotas {
		r.add(access.NoQuotas(migrate.Note, "quotas are neither copied nor compared, because of --no-quotas"))
		return nil
	}
	source, err := l.survey.Quotas(ctx)
	switch {
	case clientquery.IsUnsupported(err):
		r.add(access.NoQuotas(migrate.Note, "the source does not support the request to read the quotas; set them with `ottla quota set`"))
	case err != nil:
		reason := survey.Unread("read the quotas", "DESCRIBE_CONFIGS on the cluster", err)
		r.add(access.NoQuotas(migrate.Warning, reason))
	case m.opts.Access.Quotas != nil:
		return m.withRemovals(ctx, l, func(state sourceState) error {
			return m.followQuotas(l.source.ClusterID, source, state, s, r)
		})
	case len(source) > 0:
		r.add(access.NoQuotas(migrate.Warning, "this cluster has no quotas"))
	}
	return nil
}

func (m *Manager) followQuotas(
	clusterID string, source []kmsg.AlterClientQuotasRequestEntry, state sourceState, s accessScope, r *accessReport,
) error {
	to, topics := m.opts.Access, m.sortTopics(clusterID, s.topics)
	// The lock keeps other jobs and followers from changing the ledger or the quotas until the plan is stored.
	m.write.Lock()
	defer m.write.Unlock()
	ledger, err := m.readLedger(clusterID)
	if err != nil {
		return err
	}
	plan, edits := ledger.PlanQuotas(access.Quotas{
		Source:    source,
		Check:     to.CheckQuota,
		Here:      to.Quotas(),
		Doubt:     state.doubt(),
		InUse:     len(topics.others) > 0,
		Moved:     topics.moved,
		Untracked: len(topics.untracked) > 0,
	})
	if err := state.permit(plan.Spared); err != nil {
		return err
	}
	r.add(plan.Report)
	if s.step == beforeFinish {
		r.add(plan.Pending(s.actor()))
	}
	if !s.applies() {
		return nil
	}
	if err := m.storeLedger(edits.Entries()...); err != nil {
		return err
	}
	for step := range slices.Chunk(plan.Changes, accessChangesMax) {
		limits := map[quota.Entity]quota.Limits{}
		var entries []catalog.Entry
		for _, c := range step {
			entries = append(entries, catalog.Entry{
				Key:     ledger.QuotaKey(c.Quota),
				Value:   string(c.Origin),
				Removed: c.Origin == "",
			})
			if c.Set {
				if limits[c.Entity] == nil {
					limits[c.Entity] = quota.Limits{}
				}
				limits[c.Entity][c.Key] = c.Value
			}
		}
		if err := to.StoreQuotas(limits, entries); err != nil {
			return fmt.Errorf("failed to store the quotas: %w", err)
		}
	}
	return nil
}

// topicRoles has the topics of this cluster in the roles that access.Rules describes.
type topicRoles struct {
	later, others, untracked []string
	moved                    bool // a topic that was copied is open for writes
}

func (m *Manager) sortTopics(clusterID string, moving []string) (roles topicRoles) {
	sources := m.sources()
	moving = slices.Sorted(slices.Values(moving))
	for _, t := range m.opts.Catalog.Topics() {
		var c topicCopy
		if t.Import.Record != "" {
			c = decode(t)
		}
		same := c.Source != "" && sources[c.Source].ClusterID == clusterID
		if same && !c.AccessTracked {
			roles.untracked = append(roles.untracked, t.Name)
		}
		if _, moves := slices.BinarySearch(moving, t.Name); moves || catalog.IsInternal(t.Name) {
			continue
		}
		if same && (c.State == migrate.Copying || c.State == migrate.Stopped) {
			roles.later = append(roles.later, t.Name)
		} else {
			roles.others = append(roles.others, t.Name)
			roles.moved = roles.moved || t.Import.EpochBase > 0 // Unlike the record, this outlives forget.
		}
	}
	return roles
}
