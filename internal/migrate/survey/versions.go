package survey

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/phrase"
	"ottla/internal/client/query"
)

// The versions of requests that came with a release of Kafka.
const (
	metadataOfKafka23    = 8 // reports the user's permissions
	offsetFetchOfKafka25 = 7 // reports offsets in open transactions
	listOffsetsOfKafka30 = 7
	metadataOfKafka31    = 12 // finds a topic by its id
	listOffsetsOfKafka35 = 8  // finds the first offset that is not only in tiered storage
	oldestFetchOfKafka40 = 4  // Produce shows nothing, because Kafka 4 still advertises its removed versions
)

// Features are the abilities in which the supported versions of Kafka differ.
type Features struct {
	// StableOffsets is set if Groups notices committed offsets that an open transaction is about to change.
	StableOffsets bool
	// OldFormats is set if a topic's message.format.version determines the format of its new records.
	OldFormats bool
	// OldClients is set if the source serves the versions of requests that Kafka 4 has removed.
	OldClients bool
}

// Features returns the abilities of the source.
func (s *Source) Features(ctx context.Context) (Features, error) {
	v, err := s.versions(ctx)
	if err != nil {
		return Features{}, Explain(err)
	}
	return Features{
		StableOffsets: v.has(kmsg.OffsetFetch, offsetFetchOfKafka25),
		OldFormats:    !v.has(kmsg.ListOffsets, listOffsetsOfKafka30),
		OldClients:    v.hasBelow(kmsg.Fetch, oldestFetchOfKafka40),
	}, nil
}

type versions []kmsg.ApiVersionsResponseApiKey

func (s *Source) versions(ctx context.Context) (versions, error) {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, s.client)
	if err != nil {
		return nil, err
	}
	return resp.ApiKeys, kerr.ErrorForCode(resp.ErrorCode)
}

func (v versions) has(key kmsg.Key, version int16) bool {
	return slices.ContainsFunc(v, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == key.Int16() && k.MaxVersion >= version
	})
}

func (v versions) hasBelow(key kmsg.Key, version int16) bool {
	return slices.ContainsFunc(v, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == key.Int16() && k.MinVersion < version
	})
}

// supports reports whether the source has the given version of an API, or a later one.
func (s *Source) supports(ctx context.Context, key kmsg.Key, version int16) (bool, error) {
	v, err := s.versions(ctx)
	return v.has(key, version), err
}

// findStates sets the states that the list of groups lacks, as it does before Kafka 2.6. A group whose state cannot be
// read keeps an empty one, and so counts as active. Unlike query.DescribeGroups, it needs only one round trip.
func (s *groupScan) findStates(ctx context.Context, groups map[string]query.Group) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	for name, g := range groups {
		if g.State == "" {
			req.Groups = append(req.Groups, name)
		}
	}
	if len(req.Groups) == 0 {
		return
	}
	errs := map[string]error{}
	for _, shard := range s.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			for _, name := range shard.Req.(*kmsg.DescribeGroupsRequest).Groups {
				errs[name] = shard.Err
			}
			continue
		}
		for _, d := range shard.Resp.(*kmsg.DescribeGroupsResponse).Groups {
			errs[d.Group] = kerr.ErrorForCode(d.ErrorCode)
			if d.ErrorCode == kerr.GroupIDNotFound.Code { // deleted since it was listed
				d.ErrorCode = 0
				d.State = "Dead"
			}
			if g, found := groups[d.Group]; found && d.ErrorCode == 0 {
				g.State = d.State
				groups[d.Group] = g
			}
		}
	}
	for _, name := range req.Groups {
		// The request for the offsets needs the same permission, and reports the denial.
		if err := cmp.Or(errs[name], errNotInResponse); groups[name].State == "" && !query.IsDenied(err) {
			s.fail("read the state of group "+phrase.Typed(name), err)
		}
	}
}
