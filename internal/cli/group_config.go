package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/phrase"
	"ottla/internal/cli/connect"
	"ottla/internal/cli/usage"
	"ottla/internal/client/query"
)

// suggestGroupKey adds a suggestion to a broker's error about an unknown key of a group. The valid keys depend on the
// broker's version, so it requests them. If that fails, there is no suggestion.
func suggestGroupKey(ctx context.Context, c connect.Admin, r resource, refused error, keys []string) error {
	i := slices.IndexFunc(keys, func(key string) bool { return strings.HasSuffix(refused.Error(), "name: "+key) })
	if i < 0 {
		return refused
	}
	current, _ := resourceConfigs(ctx, c, r)
	var known []string
	for _, s := range current {
		known = append(known, s.Name)
	}
	key := keys[i]
	if slices.Contains(known, "share."+key) { // such as auto.offset.reset, which other consumers set in the client
		key = "share." + key
	}
	return fmt.Errorf("%w%s", refused, usage.DidYouMean(key, known))
}

// warnOfLateReset warns if changes set usage.ShareResetKey for a share group that has already started. Without the
// permission to describe the group, there is no warning.
func (f *clientFlags) warnOfLateReset(ctx context.Context, c connect.Admin, group string, changes []kadm.AlterConfig) {
	setsReset := func(x kadm.AlterConfig) bool { return x.Name == usage.ShareResetKey && x.Op == kadm.SetConfig }
	if !slices.ContainsFunc(changes, setsReset) {
		return
	}
	// The change is done, and must not wait for a coordinator.
	ctx, cancel := context.WithTimeout(ctx, connect.NoticeDelay)
	defer cancel()
	// On a new cluster, describing a group would create __consumer_offsets. Listing does not.
	if listed, _ := c.ListGroupsByType(ctx, []string{"share"}); !slices.Contains(listed.Groups(), group) {
		return
	}
	details, err := c.Query().DescribeGroups(ctx, group)
	if err != nil || !details[0].IsShare() {
		return
	}
	if slices.ContainsFunc(details[0].Positions, func(p query.Position) bool { return p.Committed != query.Unknown }) {
		f.PrintWarning(fmt.Sprintf("group %s has already started, so %s applies only to partitions that it has not read yet. To move it, use `ottla group reset-offsets`",
			phrase.Typed(group), usage.ShareResetKey))
	}
}
