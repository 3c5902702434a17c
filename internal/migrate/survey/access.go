package survey

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
	"ottla/internal/security/acl"
)

// Target is the cluster that is copied to. The zero value has no authorizer, quotas, users or topics.
type Target struct {
	// ACLs is nil without an authorizer.
	ACLs *acl.Authorizer
	// AddACLs durably adds valid rules. After an error, a prefix of them may be added. See broker.AddCopiedACLs.
	AddACLs func([]acl.Rule) error
	// AddQuotas durably sets the quotas that are not set. Each entry has one operation. It returns for each entry the
	// reason why the target does not have that value afterwards, or "". See broker.AddCopiedQuotas.
	AddQuotas func(entries []kmsg.AlterClientQuotasRequestEntry, dryRun bool) (reasons []string, err error)
	// HasUser reports whether a user has a password.
	HasUser func(name string) bool
	// Topics returns the names of all topics.
	Topics func() []string
}

// accessCopy is the state of one call of CopyAccess.
type accessCopy struct {
	*Source
	to              Target
	topics, groups  []string // sorted
	dryRun          bool
	copied, skipped items
}

// CopyAccess adds the ACLs of the topics and groups, and the source's quotas, to the target. It never removes or
// changes any, so it is safe to repeat. With dryRun it only reports.
//
// copied includes those that the target already has. skipped also lists the users, the settings of groups, and anything
// that the user on the source may not read. After an error, both are incomplete.
func (s *Source) CopyAccess(ctx context.Context, to Target, names []string, groups []Group, dryRun bool) (copied, skipped []migrate.Item, err error) {
	c := &accessCopy{Source: s, to: to, topics: sorted(names), dryRun: dryRun}
	for _, g := range groups {
		c.groups = append(c.groups, g.Name)
	}
	slices.Sort(c.groups)
	for _, step := range []struct {
		kind, action, permission string
		run                      func(context.Context) error
	}{
		{kindACL, "copy the ACLs", "DESCRIBE on the cluster", c.copyACLs},
		{kindQuota, "copy the quotas", "DESCRIBE_CONFIGS on the cluster", c.copyQuotas},
		{kindUser, "list the users", "DESCRIBE on the cluster", c.skipUsers},
		{kindSetting, "list the settings of groups", "DESCRIBE_CONFIGS on the groups", c.skipGroupConfigs},
		{kindTopic, "see whether hidden topics match, or share a group", "DESCRIBE on all topics", c.probeHiddenTopics},
	} {
		switch err := step.run(ctx); {
		case query.IsDenied(err):
			c.skipped.add(step.kind, everything, "to "+step.action+", "+lacking+step.permission)
		case query.IsUnsupported(err):
			c.skipped.add(step.kind, everything, "the source does not support the request to "+step.action)
		case err != nil:
			return c.copied, c.skipped, failed(step.action, err)
		}
	}
	c.skipped.add(kindTransaction, everything, "the state of transactional ids is not copied; restart transactional producers at the cut-over")
	return c.copied, c.skipped, nil
}

func (c *accessCopy) skipUsers(ctx context.Context) error {
	// An empty list means all users, and so does null. But Kafka 4.3 never responds to null if it denies the request.
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	var names []string
	for _, r := range resp.Results {
		names = append(names, r.User)
	}
	for _, name := range sorted(names) {
		if c.to.HasUser != nil && c.to.HasUser(name) {
			c.skipped.add(kindUser, name, "passwords cannot be read; the user exists here, and keeps its password")
		} else {
			c.skipped.add(kindUser, name, "passwords cannot be read; create the user with `ottla user add`")
		}
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (c *accessCopy) skipGroupConfigs(ctx context.Context) (first error) {
	// Groups have settings since Kafka 4.0, which also added this version. Older brokers log the request as an error.
	if has, err := c.supports(ctx, kmsg.ConsumerGroupHeartbeat, 1); !has {
		return err
	}
	for batch := range slices.Chunk(c.groups, namesPerRequest) {
		configs, errs, err := c.query.GroupConfigs(ctx, batch)
		if err != nil {
			return err
		}
		for _, name := range batch {
			if err := errs[name]; query.IsDenied(err) {
				first = cmp.Or(first, err)
			} else if err != nil {
				c.skipped.add(kindSetting, "group "+name, "failed to read the settings of the group: "+err.Error())
			}
			for _, config := range configs[name] {
				if config.Own && config.Value != nil && !slices.Contains(ShareKeys, config.Name) {
					c.skipped.add(kindSetting, "group "+name+": "+config.Name+"="+*config.Value, "this setting of a group is not copied")
				}
			}
		}
	}
	return first
}

// probeHiddenTopics returns a denial unless the user may describe arbitrary topics. Lists of topics and of a group's
// offsets silently omit forbidden topics, but a request by name reports the denial, even if the topic does not exist.
func (c *accessCopy) probeHiddenTopics(ctx context.Context) error {
	if _, err := c.query.Topic(ctx, "ottla-migrate-probe"); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	return nil
}
