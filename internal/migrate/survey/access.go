package survey

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/client/query"
	"ottla/internal/protocol/migrate"
)

// uncopied is the state of one call of Uncopied.
type uncopied struct {
	*Source
	groups  []string
	streams []string // the streams groups among them
	hasUser func(name string) bool
	skipped items
}

// Uncopied lists the users and the settings of the groups, which a copy leaves behind, and says which of them could not
// be read. hasUser reports whether the target has a user, and may be nil. The notes are about requests that the source
// does not support, and about topics that it may hide. streams lists the streams groups, whose settings are copied.
func (s *Source) Uncopied(
	ctx context.Context, groups []string, hasUser func(string) bool, streams ...string,
) (skipped []migrate.Item, notes []migrate.Difference) {
	c := &uncopied{Source: s, groups: groups, streams: sorted(streams), hasUser: hasUser}
	for _, step := range []struct {
		kind, action, permission string
		run                      func(context.Context) error
	}{
		{kindUser, "list the users", "DESCRIBE on the cluster", c.skipUsers},
		{kindSetting, "list the settings of groups", "DESCRIBE_CONFIGS on the groups", c.skipGroupConfigs},
		{kindTopic, "see whether hidden topics match, or share a group", "DESCRIBE on all topics", c.probeHiddenTopics},
	} {
		switch err := step.run(ctx); {
		case query.IsUnsupported(err):
			notes = append(notes, migrate.Difference{
				Kind:     migrate.OfAccess,
				Severity: migrate.Note,
				Name:     everything,
				Reason:   "the source does not support the request to " + step.action,
			})
		case err != nil:
			reason := Unread(step.action, step.permission, err)
			c.skipped.add(step.kind, everything, reason)
			if step.kind == kindTopic {
				notes = append(notes, migrate.Difference{
					Kind:     migrate.OfTopics,
					Severity: migrate.Warning,
					Name:     everything,
					Reason:   reason,
				})
			}
		}
	}
	c.skipped.add(kindTransaction, everything,
		"the state of transactional ids is not copied; restart transactional producers at the cut-over")
	return c.skipped, notes
}

// Unread explains why an action on the source has failed. permission is the one that the action needs.
func Unread(action, permission string, err error) string {
	if query.IsDenied(err) {
		return "to " + action + ", " + lacking + permission
	}
	return failed(action, err).Error()
}

// users lists the users of the source. It takes two round trips to prove that there are none. A cut-over repeats the
// question several times, and needs only one for each repetition.
func (s *Source) users(ctx context.Context) (users kadm.DescribedUserSCRAMs, err error) {
	if s.hadNoUsers.Load() {
		users, err = s.query.RelistUsers(ctx)
	} else {
		users, err = s.query.Users(ctx)
	}
	s.hadNoUsers.Store(err == nil && len(users) == 0)
	return users, err
}

// noteClusterDenied records that the user lacks DESCRIBE on the cluster. The next listing of users then avoids the
// short form, to which Kafka 4.3.1 would never respond.
func (s *Source) noteClusterDenied() { s.hadNoUsers.Store(false) }

func (c *uncopied) skipUsers(ctx context.Context) error {
	users, err := c.users(ctx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if c.hasUser != nil && c.hasUser(name) {
			c.skipped.add(kindUser, name, "passwords cannot be read; the user exists here, and keeps its password")
		} else {
			c.skipped.add(kindUser, name, "passwords cannot be read; create the user with `ottla user add`")
		}
	}
	return nil
}

func (c *uncopied) skipGroupConfigs(ctx context.Context) (first error) {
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
				if config.Own && config.Value != nil && !c.isCopied(name, config.Name) {
					c.skipped.add(kindSetting, "group "+name+": "+config.Name+"="+*config.Value,
						"this setting of a group is not copied")
				}
			}
		}
	}
	return first
}

// isCopied reports whether a copy takes a setting of a group along.
func (c *uncopied) isCopied(group, key string) bool {
	return slices.Contains(ShareKeys, key) || (IsStreamsKey(key) && contains(c.streams, group))
}

// probeHiddenTopics returns a denial unless the user may describe arbitrary topics. Lists of topics and of a group's
// offsets silently omit forbidden topics, but a request by name reports the denial, even if the topic does not exist.
func (c *uncopied) probeHiddenTopics(ctx context.Context) error {
	if _, err := c.query.Topic(ctx, "ottla-migrate-probe"); !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	return nil
}
