package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/phrase"
)

// NoOffset stands in a file of offsets for a partition without an offset. Kafka's script rejects the word, whereas it
// would take -1 for the start of the partition.
const NoOffset = "none"

// OffsetLine returns a line of a file of offsets. group is omitted if it is nil, and offset may be Unknown.
func OffsetLine(group *string, at TopicPartition, offset int64) string {
	fields := []string{at.Topic, strconv.Itoa(int(at.Partition)), NoOffset}
	if offset != Unknown {
		fields[2] = strconv.FormatInt(offset, 10)
	}
	if group != nil {
		fields = slices.Insert(fields, 0, *group)
	}
	return phrase.CSVLine(fields...)
}

// FormerOffsets returns the file of offsets that undoes moves, or "" if they have changed nothing. It includes the
// moves whose result is unknown.
func FormerOffsets(group *string, moves []Move) string {
	var file strings.Builder
	changed := false
	for _, m := range moves {
		if !IsRejected(m.Err) {
			file.WriteString(OffsetLine(group, m.TopicPartition, m.Committed))
			changed = changed || m.To != m.Committed
		}
	}
	if !changed {
		return ""
	}
	return file.String()
}

// IsRejected reports whether the result of Commit, or of one of its moves, proves that nothing was changed.
func IsRejected(err error) bool {
	code, is := errors.AsType[*kerr.Error](err)
	return is && !code.Retriable && !IsUnknown(err)
}

// removeOffsets applies the moves that leave a partition of a consumer or streams group without an offset.
func (c *Client) removeOffsets(ctx context.Context, group string, moves []Move) {
	removes := func(m Move) bool { return m.To == Unknown && !m.Uncommitted() }
	partitions := kadm.TopicsSet{}
	for _, m := range moves {
		if removes(m) {
			partitions.Add(m.Topic, m.Partition)
		}
	}
	if len(partitions) == 0 {
		return
	}
	results, err := c.admin.DeleteOffsets(ctx, group, partitions)
	for i, m := range moves {
		if !removes(m) {
			continue
		}
		switch result, found := results[m.Topic][m.Partition]; {
		case errors.Is(err, kerr.GroupIDNotFound): // An earlier attempt has removed the group's last offset.
			moves[i].Err = nil
		case err != nil:
			moves[i].Err = fmt.Errorf("failed to delete the committed offset: %w", err)
		case !found:
			moves[i].Err = errNotInResponse
		default:
			moves[i].Err = result
		}
	}
}
