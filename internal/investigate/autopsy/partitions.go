package autopsy

import (
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"sort"

	"ottla/internal/investigate/evidence"
)

// partitions reads what was gathered of each partition: the snapshots, and the headers of the newest segments.
// It reads topic by topic, so that only one topic's events are in memory at a time.
func (r *reader) partitions() error {
	dirs := r.dirNames[:min(len(r.dirNames), PartitionsMax)]
	r.out.InputsLeftOut += int64(len(r.dirNames) - len(dirs))
	byTopic := map[string][]int{}
	for i, dir := range dirs {
		p := Partition{Dir: dir}
		p.Topic, p.Partition = partitionFromDir(dir)
		r.out.Partitions, byTopic[p.topic()] = append(r.out.Partitions, p), append(byTopic[p.topic()], i)
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		var t topicEvents
		counted := map[int32]bool{} // A partition that moves between disks has two directories.
		for _, i := range byTopic[topic] {
			if err := r.ctx.Err(); err != nil {
				return err
			}
			p := &r.out.Partitions[i]
			if one := r.readPartition(p); one != nil && !counted[p.Partition] {
				counted[p.Partition] = true
				t.addPeriod(one)
			}
		}
		r.out.timelines.add(t.timeline(topic, evidence.SourceHistory, 1))
	}
	r.checkDataDirs()
	return nil
}

// readPartition fills in p from the files in its directory, and returns the period that they cover, or nil.
func (r *reader) readPartition(p *Partition) *period {
	files := r.dirs[p.Dir]
	delete(r.dirs, p.Dir)
	var ranges []*logRange
	if p.Snapshots = r.readSnapshots(files.snapshots); len(files.segments) > 0 {
		p.Segments, ranges = r.readSegments(files.segments, p)
		r.countRecovery(files.segments, p)
	}
	covered := p.period(ranges)
	if s := p.snapshot(); s != nil && s.Content != nil {
		s.Content.writes, s.Content.times = s.Content.times.lastWrites(), nil
	}
	if n := r.stored.ofTopic(p.Topic); n != nil && covered != nil {
		n.limitTo(covered.bounds)
	}
	return covered
}

// readSnapshots counts all snapshots of a partition by their size and opens some of them.
func (r *reader) readSnapshots(files []*file) []Snapshot {
	out := make([]Snapshot, len(files))
	for i, f := range files {
		s := Snapshot{Path: f.path, Offset: offsetFromName(filepath.Base(f.path)), ModTime: f.mod}
		entries, ok := snapshotEntries(f.size)
		if s.Entries = entries; !ok && !f.gzip {
			s.Damaged = "invalid size for a snapshot; the file is truncated or corrupt"
			s.Entries = max(0, (f.size-snapshotHeader)/snapshotEntry)
		}
		out[i] = s
	}
	order := make([]int, len(files))
	for i := range order {
		order[i] = i
	}
	sort.SliceStable(order, func(a, b int) bool { return out[order[a]].Offset < out[order[b]].Offset })
	sorted := make([]Snapshot, len(out))
	for i, j := range order {
		sorted[i] = out[j]
		if i == len(order)-1 || i == 0 || i == len(order)/2 || files[j].gzip {
			r.openSnapshot(files[j], &sorted[i], i == len(order)-1)
		}
		if sorted[i].Damaged != "" {
			r.problem(sorted[i].Path, "%s", sorted[i].Damaged)
		}
	}
	return sorted
}

func (r *reader) openSnapshot(f *file, s *Snapshot, newest bool) {
	if r.snapshots += f.size; r.snapshots > snapshotsBudget {
		return // counted by its size
	}
	now := f.mod
	if r.o.Now.Before(now) || now.IsZero() {
		now = r.o.Now
	}
	h, err := f.open()
	if err != nil {
		s.Damaged = err.Error()
		return
	}
	var once *distinct
	if newest {
		once = &r.once
	}
	content, err := readSnapshot(h, now.UnixMilli(), once)
	_ = h.Close() // read only
	if errors.Is(err, errNoSnapshot) {
		s.Damaged, s.Entries = err.Error(), 0
		return
	}
	if err != nil {
		s.Damaged = err.Error()
	}
	if s.Opened, s.Content = true, content; !newest {
		content.times = nil
	}
	if f.gzip {
		s.Entries = content.Entries
	}
}

// readSegments reads the headers of a partition's segments, the newest first, up to the partition's budget. It also
// returns the ranges that it has read, in the same order.
func (r *reader) readSegments(files []*file, p *Partition) (_ *Segments, ranges []*logRange) {
	sort.SliceStable(files, func(i, j int) bool { return filepath.Base(files[i].path) > filepath.Base(files[j].path) })
	s := newSegmentTally()
	s.FilesOf, s.saved, s.names = len(files), p.saved(), r.stored.ofTopic(p.Topic)
	for _, f := range files {
		s.BytesOf += f.size
	}
	left := min(int64(segmentBudget), segmentsBudget-r.segments)
	whole := true // so far, each segment was read from its start to its end
	for _, f := range files {
		if left <= 0 {
			break
		}
		covered, since, err := r.readSegment(f, s, left)
		if n := len(ranges); n == 0 || !ranges[n-1].prepend(s.segment, since >= 0) {
			ranges, whole = append(ranges, s.segment), n == 0
		}
		if whole && since >= 0 {
			s.From = since
		}
		whole = whole && since >= 0 && since == offsetFromName(filepath.Base(f.path))
		left -= covered
		r.segments += covered
		if err != nil {
			r.problem(f.path, "%v", err)
		}
		s.Files++
		if f.mod.After(s.ModTime) {
			s.ModTime = f.mod
		}
	}
	if s.names != nil && (!whole || s.Files < s.FilesOf) {
		s.names.partial = true
	}
	for pid, p := range s.pids.kept {
		if p.born {
			r.once.thin(s.pids.mask)
			r.once.add(pid)
		}
	}
	return s.done(ranges), ranges
}
