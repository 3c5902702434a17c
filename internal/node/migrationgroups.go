package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"ottla/internal/cluster/peers"
	"ottla/internal/coordination/coordinator"
	"ottla/internal/migrate/manager"
	"ottla/internal/protocol/migrate"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/partition"
)

// This file has the calls with which the manager of copies reads and writes the offsets of groups.

const (
	// topicNamesBytesMax allows for all topics that can be copied.
	topicNamesBytesMax = 256 * catalog.ImportsMax
	// groupsBytesMax limits the offsets of all volumes in memory. Packed, and as JSON, they fit into reportBytesMax.
	groupsBytesMax = 180 << 20
	// followOffsetsMax is the maximum number of offsets in one call. Even with the longest metadata, they fit into
	// followBytesMax.
	followOffsetsMax = 1000
	followBytesMax   = 48 << 20
)

var (
	groupsLimits = callLimits{
		requestBytes:  topicNamesBytesMax,
		responseBytes: reportBytesMax,
		timeout:       migrationCallTimeout,
	}
	groupsCall = newHomeCall("migrate-groups", groupsLimits, serveGroups)

	followLimits = callLimits{
		requestBytes:  followBytesMax,
		responseBytes: smallBodyBytes,
		timeout:       migrationCallTimeout,
	}
	followCall = newHomeCall("migrate-follow", followLimits, serveFollow)
	// advanceCall is served for a manager of an earlier version. It is never sent, because such a broker would not
	// mark the offsets.
	advanceCall = newHomeCall("migrate-offsets", followLimits, serveFollow)
)

// adviseUpgrade explains the error of a call that an earlier version lacks.
func adviseUpgrade(err error) error {
	if peers.IsUnknownCall(err) {
		return fmt.Errorf("a broker runs an earlier version of Ottla; upgrade it to copy offsets: %w", err)
	}
	return err
}

// Groups implements manager.Volumes. The result is sorted by name.
func (v migrationVolumes) Groups(ctx context.Context, topics []string) ([]migrate.Group, error) {
	packed, err := gatherReports(v.numbers(), func(number uint64) (*reportOf[packedGroup], error) {
		return groupsCall.do(ctx, v.home, number, &topics)
	})
	if err != nil {
		return nil, adviseUpgrade(err)
	}
	// During a split, a parent and its child may both have reported a group. The report with more offsets is kept.
	slices.SortFunc(packed, func(a, b packedGroup) int {
		return cmp.Or(bytes.Compare(a.Name, b.Name), b.Count-a.Count)
	})
	packed = slices.CompactFunc(packed, func(a, b packedGroup) bool {
		return bytes.Equal(a.Name, b.Name) && a.Share == b.Share
	})
	return unpackGroups(packed, topics, groupsBytesMax)
}

func serveGroups(ctx context.Context, h *home, topics *[]string) (*reportOf[packedGroup], error) {
	ctx, cancel := context.WithTimeout(ctx, migrationCallTimeout) // A call within one home has no other limit.
	defer cancel()
	groups, err := h.groups.Groups(ctx, *topics, groupsBytesMax)
	if err != nil {
		return nil, err
	}
	return &reportOf[packedGroup]{Share: h.share, Items: packGroups(groups, *topics)}, h.checkOwnership(ctx)
}

// packedGroup is a migrate.Group whose offsets are binary. As JSON, a million of them would take seconds to decode.
type packedGroup struct {
	Name  []byte `json:"name"`
	Share bool   `json:"share,omitempty"`
	InUse bool   `json:"in_use,omitempty"`
	Count int    `json:"count"`
	// Offsets has for each: the index of the topic in the request, the partition, the offset, Copied and the metadata.
	Offsets []byte `json:"offsets"`
}

func packGroups(groups []migrate.Group, topics []string) []packedGroup {
	indexes := make(map[string]int32, len(topics))
	for i, name := range topics {
		indexes[name] = int32(i)
	}
	packed := make([]packedGroup, len(groups))
	for i, g := range groups {
		var b []byte
		for _, o := range g.Offsets {
			b = kbin.AppendVarint(b, indexes[o.Topic])
			b = kbin.AppendVarint(b, o.Partition)
			b = kbin.AppendVarlong(b, o.Offset)
			b = kbin.AppendBool(b, o.Copied)
			b = kbin.AppendVarintBytes(b, o.Metadata)
		}
		packed[i] = packedGroup{Name: g.Name, Share: g.Share, InUse: g.InUse, Count: len(g.Offsets), Offsets: b}
	}
	return packed
}

// unpackGroups is the inverse of packGroups. It fails if the offsets would take more than bytesMax in memory.
func unpackGroups(packed []packedGroup, topics []string, bytesMax int) ([]migrate.Group, error) {
	const offsetBytes = 64 // of a migrate.Offset in memory, without its metadata
	groups := make([]migrate.Group, len(packed))
	size := 0
	for i, p := range packed {
		malformed := func() error { return fmt.Errorf("received malformed offsets of group %q", p.Name) }
		// The count is from another broker, and sizes an allocation. Each offset takes at least one byte.
		if p.Count < 0 || p.Count > len(p.Offsets) {
			return nil, malformed()
		}
		size += p.Count*offsetBytes + len(p.Offsets)
		if size > bytesMax {
			return nil, fmt.Errorf("the offsets take more than %d MiB; copy fewer topics at a time", bytesMax>>20)
		}
		r := kbin.Reader{Src: p.Offsets}
		offsets := make([]migrate.Offset, p.Count)
		for j := range offsets {
			topic := int(r.Varint())
			if topic < 0 || topic >= len(topics) {
				return nil, malformed()
			}
			offsets[j] = migrate.Offset{
				Topic:     topics[topic],
				Partition: r.Varint(),
				Offset:    r.Varlong(),
				Copied:    r.Bool(),
				Metadata:  r.VarintBytes(),
			}
		}
		if !r.Ok() || len(r.Src) > 0 {
			return nil, malformed()
		}
		groups[i] = migrate.Group{Name: p.Name, Share: p.Share, InUse: p.InUse, Offsets: offsets}
	}
	return groups, nil
}

type followRequest struct {
	Group   []byte           `json:"group"` // JSON would alter a string that is not valid UTF-8
	Share   bool             `json:"share,omitempty"`
	Offsets []migrate.Offset `json:"offsets"`
}

type followResponse struct {
	InUse bool `json:"in_use,omitempty"`
}

// FollowOffsets implements manager.Volumes.
func (v migrationVolumes) FollowOffsets(ctx context.Context, g migrate.Group) error {
	if err := v.home.groups.EnsureTopic(); err != nil {
		return fmt.Errorf("failed to create %s: %w", coordinator.Topic, err)
	}
	t, found := v.home.catalog.Topic(coordinator.Topic)
	if !found {
		return fmt.Errorf("%s was deleted", coordinator.Topic)
	}
	number := t.Number(partition.ForName(string(g.Name), int32(t.PartitionCount())))
	for chunk := range slices.Chunk(g.Offsets, followOffsetsMax) {
		resp, err := followCall.do(ctx, v.home, number, &followRequest{Group: g.Name, Share: g.Share, Offsets: chunk})
		switch {
		case err != nil:
			return adviseUpgrade(err)
		case resp.InUse:
			return manager.ErrGroupInUse
		}
	}
	return nil
}

func serveFollow(ctx context.Context, h *home, r *followRequest) (*followResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, migrationCallTimeout) // A call within one home has no other limit.
	defer cancel()
	wrote, err := h.groups.FollowOffsets(ctx, migrate.Group{Name: r.Group, Share: r.Share, Offsets: r.Offsets})
	inUse := errors.Is(err, coordinator.ErrGroupInUse)
	unchanged := err == nil && !wrote
	if inUse || unchanged { // No commit has confirmed the ownership.
		err = h.checkOwnership(ctx) // A later owner may have other members and offsets.
	}
	return &followResponse{InUse: inUse}, err
}
