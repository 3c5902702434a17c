package console

import (
	"encoding/base64"
	"encoding/binary"

	"ottla/internal/client/query"
)

const (
	// readPartitionsMax limits the partitions that one page of records reads, because the broker must open them all.
	readPartitionsMax = 1024
	// linkBytesMax limits the link to a neighboring page. nginx rejects a request line or a Referer above 8 KiB. The
	// difference leaves space for the host name and the parameters of a download.
	linkBytesMax = 7800
)

// encodeBoundary returns b as a URL parameter. It stores differences, because partitions tend to have similar offsets.
func encodeBoundary(b query.Boundary) string {
	var out []byte
	previous := int64(0)
	for _, offset := range b {
		out = binary.AppendVarint(out, offset-previous)
		previous = offset
	}
	return base64.RawURLEncoding.EncodeToString(out)
}

// boundary parses a parameter written by encodeBoundary. It returns nil if the parameter is empty.
func (r *request) boundary(key string) (out query.Boundary, _ error) {
	b, err := base64.RawURLEncoding.DecodeString(r.get(key))
	if err != nil {
		return nil, invalidBoundary(key)
	}
	offset := int64(0)
	for len(b) > 0 {
		difference, size := binary.Varint(b)
		offset += difference
		if size <= 0 || offset < query.Unknown || len(out) == readPartitionsMax {
			return nil, invalidBoundary(key)
		}
		out = append(out, offset)
		b = b[size:]
	}
	return out, nil
}

func invalidBoundary(key string) error {
	return invalid("The parameter %s is not a position in a topic. Remove it from the URL to get the first page.", key)
}

// neighbors holds the links to the older and the newer page of records. A link is empty if there is no such page.
type neighbors struct {
	Older, Newer string
	TooLong      bool // the links are omitted because of linkBytesMax
}

func (r *request) neighbors(at query.Progress) (n neighbors) {
	if at.Older != nil {
		n.Older = r.link("/messages", r.URL.Query(), "before", encodeBoundary(at.Older), "after", "")
	}
	if at.Newer != nil {
		n.Newer = r.link("/messages", r.URL.Query(), "after", encodeBoundary(at.Newer), "before", "")
	}
	if max(len(n.Older), len(n.Newer)) > linkBytesMax {
		return neighbors{TooLong: true}
	}
	return n
}

// partitionRange describes the partitions that a page reads of a topic with too many. Previous and Next are the first
// partitions of the adjacent ranges.
type partitionRange struct{ First, Last, Total, Previous, Next int }

// rangeOf returns nil if q reads one partition, or all of them.
func rangeOf(q *query.Read, total int) *partitionRange {
	first := int(q.FirstPartition)
	if q.Partition != query.AllPartitions || (first == 0 && total <= readPartitionsMax) {
		return nil
	}
	next := min(first+readPartitionsMax, total)
	return &partitionRange{
		First:    first,
		Last:     next - 1,
		Total:    total,
		Previous: max(first-readPartitionsMax, 0),
		Next:     next,
	}
}
