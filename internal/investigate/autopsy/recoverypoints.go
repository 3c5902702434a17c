package autopsy

import (
	"bufio"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"
)

const (
	// recoveryPointsFile has a version, a count, and then a line with a topic, a partition and an offset for each log.
	recoveryPointsFile = "recovery-point-offset-checkpoint"
	// recoveryPointsBytesMax allows for PartitionsMax lines with the longest names.
	recoveryPointsBytesMax = PartitionsMax * 300
)

// firstRecovered returns the offset of the oldest segment that Kafka recovers after a crash. That is the one with the
// saved recovery point, which lags behind a new segment for up to a minute. If the files lack it, it returns that of
// the last segment. The segments must be sorted with the newest first.
func (r *reader) firstRecovered(segments []*file, p *Partition) int64 {
	dataDir := filepath.Dir(filepath.Dir(segments[0].path))
	if r.recoveryPoints == nil {
		r.recoveryPoints = map[string]map[string]int64{}
	}
	if _, read := r.recoveryPoints[dataDir]; !read {
		r.recoveryPoints[dataDir] = readRecoveryPoints(filepath.Join(dataDir, recoveryPointsFile))
	}
	point, known := r.recoveryPoints[dataDir][p.name()]
	base := int64(0)
	for _, f := range segments {
		base = offsetFromName(filepath.Base(f.path))
		if !known || base <= point {
			break
		}
	}
	return base
}

// readRecoveryPoints returns the offsets by the name of their partition. It skips what it cannot read.
func readRecoveryPoints(path string) map[string]int64 {
	f, err := openRegular(path)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // read only
	points := map[string]int64{}
	lines := bufio.NewScanner(io.LimitReader(f, recoveryPointsBytesMax))
	for len(points) < PartitionsMax && lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) != 3 {
			continue
		}
		if offset, err := strconv.ParseInt(fields[2], 10, 64); err == nil {
			points[fmt.Sprintf("%s-%s", fields[0], fields[1])] = offset
		}
	}
	return points
}
