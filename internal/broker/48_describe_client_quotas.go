package broker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
	"ottla/internal/security/quota"
)

// DescribeClientQuotas, versions 0 and 1 (KIP-546).
//
// An entity matches if each component of the filter does; with a strict filter it has no other part. A filter that makes no sense is refused as
// ClientQuotaCache.describeClientQuotas does.

func (b *Broker) handleDescribeClientQuotas(_ context.Context, r *wire.Request) wire.Reply {
	req := r.Body.(*kmsg.DescribeClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	code, why := codeClusterAuth, errClusterAuth.Error()
	if b.mayCluster(r, opDescribeConfigs) {
		code, why = quotaFilterRefusal(req.Components)
	}
	resp.ErrorCode, resp.ErrorMessage = code, &why
	if code == codeNone {
		resp.Entries = b.describedQuotas(req) // null is for errors
	}
	return wire.Ready(resp)
}

func (b *Broker) describedQuotas(req *kmsg.DescribeClientQuotasRequest) []kmsg.DescribeClientQuotasResponseEntry {
	out := []kmsg.DescribeClientQuotasResponseEntry{}
	all := b.o.Quotas.Entities()
	matching := slices.DeleteFunc(slices.Collect(maps.Keys(all)), func(e quota.Entity) bool { return !quotaMatches(req, &e) || len(all[e].Keys()) == 0 })
	slices.SortFunc(matching, func(x, y quota.Entity) int { return cmp.Compare(x.Key(), y.Key()) })
	for _, e := range matching {
		entry := kmsg.NewDescribeClientQuotasResponseEntry()
		for _, kind := range quota.Kinds {
			n := e.Name(kind)
			if !n.Given() {
				continue
			}
			part := kmsg.NewDescribeClientQuotasResponseEntryEntity()
			if part.Type = kind; !n.Default {
				part.Name = &n.Text
			}
			entry.Entity = append(entry.Entity, part)
		}
		limits := all[e]
		for _, key := range limits.Keys() {
			v := kmsg.NewDescribeClientQuotasResponseEntryValue()
			v.Key, v.Value = key, limits[key]
			entry.Values = append(entry.Values, v)
		}
		out = append(out, entry)
	}
	return out
}

func quotaMatches(req *kmsg.DescribeClientQuotasRequest, e *quota.Entity) bool {
	parts := 0
	for _, kind := range quota.Kinds {
		if e.Name(kind).Given() {
			parts++
		}
	}
	if req.Strict && parts != len(req.Components) {
		return false
	}
	for i := range req.Components {
		c := &req.Components[i]
		n := e.Name(c.EntityType)
		switch {
		case !n.Given(), c.MatchType == kmsg.QuotasMatchTypeDefault && !n.Default:
			return false
		case c.MatchType == kmsg.QuotasMatchTypeExact && (n.Default || n.Text != storedQuotaName(c.EntityType, *c.Match)):
			return false
		}
	}
	return true
}

func quotaFilterRefusal(components []kmsg.DescribeClientQuotasRequestComponent) (code int16, why string) {
	seen := map[string]bool{}
	for i := range components {
		c := &components[i]
		switch c.EntityType {
		case quota.User, quota.ClientID, quota.IP:
		case "":
			return codeInvalidRequest, "Invalid empty entity type."
		default:
			return codeUnsupportedVersion, "Unsupported entity type " + c.EntityType
		}
		if seen[c.EntityType] {
			return codeInvalidRequest, fmt.Sprintf("Entity type %s cannot appear more than once in the filter.", c.EntityType)
		}
		seen[c.EntityType] = true
		switch {
		case c.MatchType == kmsg.QuotasMatchTypeExact && c.Match == nil:
			return codeInvalidRequest, "Request specified MATCH_TYPE_EXACT, but set match string to null."
		case c.MatchType == kmsg.QuotasMatchTypeDefault && c.Match != nil:
			return codeInvalidRequest, "Request specified MATCH_TYPE_DEFAULT, but also specified a match string."
		case c.MatchType == kmsg.QuotasMatchTypeAny && c.Match != nil:
			return codeInvalidRequest, "Request specified MATCH_TYPE_SPECIFIED, but also specified a match string."
		case c.MatchType < kmsg.QuotasMatchTypeExact || c.MatchType > kmsg.QuotasMatchTypeAny:
			return codeInvalidRequest, fmt.Sprintf("Unknown match type %d", c.MatchType)
		}
	}
	if seen[quota.IP] && (seen[quota.User] || seen[quota.ClientID]) {
		return codeInvalidRequest, "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component."
	}
	return codeNone, ""
}
