package broker

import (
	"errors"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/security/audit"
)

var errExpiredOffsetsMax = errors.New("too many offsets have expired at the same time")

// LogExpiredOffsets logs offsets that have expired, in the same form as those before a deletion.
func LogExpiredOffsets(trail *audit.Trail, group string, offsets []coordinator.ExpiredOffset, isComplete bool) {
	f := &formerOffsets{group: group}
	for _, o := range offsets {
		f.offsets = append(f.offsets, formerOffset{topic: o.Topic, partition: o.Partition, offset: o.Offset})
	}
	if !isComplete {
		f.missing = errExpiredOffsetsMax
	}
	trail.RecordParts(audit.Event{
		Action:   audit.OffsetsExpire,
		Actor:    audit.Actor{Principal: "Broker:expiry"},
		Resource: groupResource(group),
		Result:   audit.OK,
	}, f.lines())
}
