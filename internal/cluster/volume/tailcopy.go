package volume

import (
	"context"

	"ottla/internal/cluster/logdb"
)

// A copy of the database's disk has the timeline of the original, but lacks the rows that were added since. For the
// tail of a dead owner, it therefore counts as a promoted standby; see tailfailover.go.

// asFailover returns s with a timeline that no header has.
func asFailover(s logdb.Server) logdb.Server {
	s.Timeline += "/copy"
	return s
}

// serverToJudge returns the server with which a takeover of the given rows must judge a failover.
func (o *Options) serverToJudge(ctx context.Context, k logdb.Key, now logdb.Server) (logdb.Server, error) {
	if o.IsCopy == nil || now.Instance.Started == 0 {
		return now, nil
	}
	isCopy, err := o.IsCopy(ctx, k, now.Instance)
	if isCopy {
		return asFailover(now), err
	}
	return now, err
}

// abandonedTimeline returns the timeline whose rows a doubtful takeover does without. It is "" after a move to a copy,
// where it would denote the current server too.
func (v *Volume) abandonedTimeline() string {
	now, _ := v.options.Database.Server()
	if now.Timeline == v.first.Server.Timeline {
		return ""
	}
	return v.first.Server.Timeline
}

// NoteCopy records that the rows were read from a copy of the server that has acknowledged them. It returns ErrDoubtful
// if a broker would stop the volume.
func (t *Tail) NoteCopy(now logdb.Server) error {
	t.doubt = t.head.Server.doubt(asFailover(now))
	return refuseDoubt(logdb.Key{Log: t.head.Database, Volume: t.number}, t.head, asFailover(now))
}
