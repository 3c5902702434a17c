package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"ottla/internal/migrate/survey"
	"ottla/internal/protocol/migrate"
)

// The leader epochs of a source jump after an import as they do after a restore, and stop its copies. Only the logs
// show whether it has lost anything. A stopped copy may have the only records, so comparing it must change nothing.

var (
	errNoOverlap = errors.New("the source has deleted all records that the copy has, so none can be compared")
	errReturned  = errors.New("the source has records again at offsets that it had deleted, which the copy would skip")
)

// verifyStopped returns a result for each of the parts whose copy has stopped. nil means that the source continues it.
func (c *Copier) verifyStopped(ctx context.Context, parts []*part) map[*part]error {
	results := map[*part]error{}
	probes := map[string][]*part{} // by source
	originals := map[*part]*part{} // by probe
	for _, p := range parts {
		record := p.get().record
		if record.State != migrate.Stopped {
			continue
		}
		probe, err := c.newProbe(ctx, p)
		results[p] = err
		if err == nil {
			probes[record.Source] = append(probes[record.Source], probe)
			originals[probe] = p
		}
	}
	for key, ofSource := range probes {
		failed, err := c.verify(ctx, key, ofSource)
		for _, probe := range ofSource {
			results[originals[probe]] = cmp.Or(err, failed[probe], probe.checkOverlap(ctx))
		}
	}
	return results
}

// newProbe returns a part for the log of p that accepts any higher leader epoch, and has no earlier divergence.
func (c *Copier) newProbe(ctx context.Context, p *part) (*part, error) {
	probe := &part{log: p.log, topicID: p.topicID, sourceTopicID: p.sourceTopicID, epochBase: math.MaxInt32}
	probe.state.record = &migrate.Record{}
	if err := c.load(ctx, probe); err != nil {
		return nil, err
	}
	local, err := p.log.State(ctx)
	if err != nil || probe.state.hasLast() || local.End == local.LogStart {
		return probe, err
	}
	// The last batch is not one of the source. The end of its epoch still shows whether the source has gone back.
	probe.state.contact = time.Now()
	probe.state.epoch, err = p.log.EpochAt(ctx, local.End-1)
	return probe, err
}

// checkOverlap fails if a comparison has passed only because the two logs have no record in common. An empty copy has
// neither a batch nor an epoch to compare, so only the log start shows that its source has gone back.
func (p *part) checkOverlap(ctx context.Context) error {
	local, err := p.log.State(ctx)
	if err != nil {
		return err
	}
	start := p.get().source.start
	if local.End > local.LogStart && start >= local.End {
		return errNoOverlap
	}
	if local.End == local.LogStart && start < local.End {
		return errReturned
	}
	return nil
}

// stoppedProgress returns the report for a result of verifyStopped. It always has a Problem, so that no cut-over takes
// it for that of a running copy.
func (p *part) stoppedProgress(result error) migrate.Progress {
	out := p.progress(errNotCopying)
	out.Continued = result == nil && out.Loaded
	if result != nil {
		out.Code = codeOf(result)
		out.Problem = fmt.Sprintf("partition %d: %v", out.Partition, survey.Explain(result))
	}
	return out
}
