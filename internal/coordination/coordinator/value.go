package coordinator

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordination/group"
	"ottla/internal/protocol/fields"
)

// Versions of the value of an offset's record. Kafka 4.3 writes the last, and an old one for a commit that says itself when it
// expires (GroupCoordinatorRecordHelpers.offsetCommitValueVersion).
const (
	valueVersion        = 4
	valueExpiresVersion = 1
	valueEpochVersion   = 3 // from here on with leader epoch

	valueTagTopicID = 0
	// Tags that values have in the cold store alone. They are far from those that Kafka gives out.
	valueTagExpires = 1_000_000
	valueTagEnd     = 1_000_001
	// valueTagCopied is also in the log. It has no content.
	valueTagCopied = 1_000_002
	// valueTagRaisedBy is also in the log, and brings valueTagExpires there.
	valueTagRaisedBy = 1_000_003
)

// offsetValue is the value of an offset's record.
type offsetValue struct {
	offset    int64
	epoch     int32 // leader epoch; -1: none
	metadata  string
	committed int64    // milliseconds since 1970
	expires   int64    // the same; -1: by the retention that is configured
	topicID   [16]byte // zero: not known
	// end is the offset behind the value's record in the log, where the cold store has it; see offsetStore. 0: not known.
	end int64
	// copied is set if FollowOffsets wrote the value. Such a value has no expiry time.
	copied bool
	// raisedBy is how far the offset was raised to reach the start of the log; see inherited.go.
	raisedBy int64
}

// original returns the offset as it was committed or copied.
func (v *offsetValue) original() int64 { return v.offset - v.raisedBy }

// valueBytesMax is what an encoded value takes at most, beside its metadata.
const valueBytesMax = 2 + 8 + 4 + binary.MaxVarintLen32 + 8 + 3 + 16

func (v *offsetValue) encode() []byte {
	return v.append(make([]byte, 0, valueBytesMax+len(v.metadata)))
}

// append adds the encoded value to b.
func (v *offsetValue) append(b []byte) []byte {
	k := kmsg.OffsetCommitValue{
		Version: valueVersion, Offset: v.offset, LeaderEpoch: v.epoch, Metadata: v.metadata,
		CommitTimestamp: v.committed, ExpireTimestamp: v.expires, TopicID: v.topicID,
	}
	if v.copied {
		k.UnknownTags.Set(valueTagCopied, nil)
	}
	if v.raisedBy != 0 {
		k.UnknownTags.Set(valueTagRaisedBy, binary.BigEndian.AppendUint64(nil, uint64(v.raisedBy)))
	}
	if v.end != 0 {
		k.UnknownTags.Set(valueTagEnd, binary.BigEndian.AppendUint64(nil, uint64(v.end)))
	}
	switch {
	case v.expires == -1:
	case k.UnknownTags.Len() > 0: // The version that has the expiry time has no tags.
		k.UnknownTags.Set(valueTagExpires, binary.BigEndian.AppendUint64(nil, uint64(v.expires)))
	default:
		k.Version = valueExpiresVersion
	}
	return k.AppendTo(b)
}

// decodeOffset reads the value of an offset's record in any version that Kafka reads; unknown tags are passed over. What it cannot
// read is group.ErrRecord.
func decodeOffset(b []byte) (*offsetValue, error) {
	r := fields.NewReader(b, false)
	version := r.Int16()
	if version < 0 || version > valueVersion {
		return nil, fmt.Errorf("%w: unsupported version %d of a committed offset", group.ErrRecord, version)
	}
	r.Flexible = version >= valueVersion
	v := &offsetValue{offset: r.Int64(), epoch: -1, expires: -1}
	if version >= valueEpochVersion {
		v.epoch = r.Int32()
	}
	if version >= valueVersion {
		v.metadata = r.CompactString()
	} else {
		v.metadata = string(r.Span(int(r.Uint16())))
	}
	v.committed = r.Int64()
	if version == valueExpiresVersion {
		v.expires = r.Int64()
	}
	for tag, val := range r.Tags() {
		switch {
		case tag == valueTagTopicID && len(val) == len(v.topicID):
			copy(v.topicID[:], val)
		case tag == valueTagExpires && len(val) == 8:
			v.expires = int64(binary.BigEndian.Uint64(val))
		case tag == valueTagEnd && len(val) == 8:
			v.end = int64(binary.BigEndian.Uint64(val))
		case tag == valueTagRaisedBy && len(val) == 8:
			v.raisedBy = int64(binary.BigEndian.Uint64(val))
		case tag == valueTagCopied:
			v.copied = true
		}
	}
	if !r.Ok() || len(r.Src) > 0 {
		return nil, fmt.Errorf("%w: malformed committed offset of %d bytes", group.ErrRecord, len(b))
	}
	return v, nil
}
