package autopsy

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
)

// This file decides whether a count of producer entries is complete, meaning that it covers all of the broker's
// partitions and is not outdated. An incomplete count is a lower bound, which can show a leak but cannot rule one out.

const (
	// staleAfter is the age, relative to the other files, above which a class histogram is considered outdated. It is
	// also the time that a restarted broker is assumed to need to load its partitions.
	staleAfter = 10 * time.Minute
	// fullShare is the fraction of -Xmx that must be in use for a histogram to be accepted as showing the heap at the
	// time of an OutOfMemoryError.
	fullShare = 0.5
	// checkpointBytesMax limits the total bytes read from recovery-point-offset-checkpoint files. Each partition takes
	// about 40 bytes in such a file.
	checkpointBytesMax = 8 << 20
	// checkpointName is the file in which a broker lists the partitions of one data directory.
	checkpointName = "recovery-point-offset-checkpoint"
)

// ofDataDir reports whether a file's name is one that a broker keeps at the top of a data directory.
func ofDataDir(name string) bool { return name == "meta.properties" || name == checkpointName }

// dataDirFile records a data directory if f is one of its top-level files, along with the partitions that f lists.
func (r *reader) dataDirFile(f *file, name string) {
	if !ofDataDir(name) {
		return
	}
	dir := r.dataDir(filepath.Dir(f.path))
	if name != checkpointName {
		dir.properties = true
		text, _ := readHead(f, headBytes) // Without it, the id is unknown.
		if m := nodeID.FindSubmatch(text); m != nil {
			dir.node = string(m[1])
		}
		return
	}
	text, err := readHead(f, int(min(f.size, checkpointBytesMax-r.listedBytes)))
	r.listedBytes += int64(len(text))
	if err != nil || int64(len(text)) < f.size {
		r.unread(f.path, fmt.Errorf("only %d of its %d bytes were read", len(text), f.size))
	}
	// The file has a version line, a count line, and then one "topic partition offset" line per partition.
	dir.checkpoint = true
	for line := range bytes.Lines(text) {
		if words := strings.Fields(string(line)); len(words) == 3 {
			dir.listed = append(dir.listed, words[0]+"-"+words[1])
		}
	}
}

// dataDir holds the facts from the top-level files of a data directory.
type dataDir struct {
	node                             string
	properties, checkpoint, metadata bool     // it has meta.properties, the checkpoint, or a metadata log
	listed                           []string // the partitions in the checkpoint
}

func (r *reader) dataDir(path string) *dataDir {
	if r.dataDirs == nil {
		r.dataDirs = map[string]*dataDir{}
	}
	if r.dataDirs[path] == nil {
		r.dataDirs[path] = &dataDir{}
	}
	return r.dataDirs[path]
}

// checkDataDirs compares the partitions that were read with those that the checkpoints list.
func (r *reader) checkDataDirs() {
	read := map[string]bool{}
	withTopics := map[string]bool{}
	for i := range r.out.Partitions {
		if p := &r.out.Partitions[i]; p.Topic != metadataTopic {
			read[fmt.Sprintf("%s-%d", p.Topic, p.Partition)] = true
			withTopics[filepath.Dir(p.Dir)] = true
		}
	}
	for _, path := range slices.Sorted(maps.Keys(r.dataDirs)) {
		files := r.dataDirs[path]
		dir := DataDir{Path: path}
		// A directory with only the metadata log may be a controller's, and proves nothing about the partitions.
		onlyMetadata := files.metadata && !withTopics[path]
		isBrokerDir := files.checkpoint || (files.properties && !onlyMetadata)
		if !isBrokerDir {
			continue
		}
		for _, name := range files.listed {
			if !read[name] && name != metadataTopic+"-0" {
				dir.Missing++
			}
		}
		r.out.DataDirs = append(r.out.DataDirs, dir)
		r.out.Node = cmp.Or(r.out.Node, files.node)
	}
}

// crashed reports whether a log has an OutOfMemoryError, even if the broker was restarted after it.
func (r *remains) crashed() bool { return r.scan.Brokers[0].Death != nil || r.recovered != "" }

// heapGap returns a sentence on why the histogram may miss the objects that filled the heap, or "" if it is complete.
func (r *remains) heapGap() string {
	h := r.hist
	heap := &r.heap
	what := "The histogram"
	if slices.ContainsFunc(r.e.Dumps, func(d Dump) bool { return d.Path == h.Source }) {
		what = "The heap dump"
	}
	known := heap.Max > 0 && r.tooSmall == ""
	// A lack of other memory, or one large allocation, leaves the heap as it was.
	byAllocation := r.failed != nil && r.failed.Cause && r.failed.near(h.At)
	filled := heap.Died && r.shortage == "" && !byAllocation
	switch age := r.scan.Ended.Sub(h.At); {
	case h.Cut:
		return what + " is incomplete."
	case r.crashed() && known && float64(heap.Used) >= fullShare*float64(heap.Max):
		return ""
	case filled && known && !heap.DiedAt.IsZero() && h.At.Sub(heap.DiedAt).Abs() <= crashSlack:
		return fmt.Sprintf("%s shows a heap that is only %s full. Either one large allocation failed, or the broker had been restarted.",
			what, phrase.Percent(float64(heap.Used)/float64(heap.Max)))
	case filled && known:
		return fmt.Sprintf("%s shows a heap that is only %s full, so it is not from the time of the crash.",
			what, phrase.Percent(float64(heap.Used)/float64(heap.Max)))
	case filled && (heap.DiedAt.IsZero() || h.At.Sub(heap.DiedAt).Abs() > staleAfter):
		return what + " may not be from the time of the crash. Add --heap to check that."
	case !h.At.IsZero() && age > staleAfter && !filled:
		return fmt.Sprintf("%s is %s older than the other files.", what, phrase.SpanInWords(age.Seconds()))
	}
	return r.restartGap(what+" was taken", h.At)
}

// restartGap returns a warning for the report if the evidence was taken so soon after a restart that a leak may not
// show yet, and "" otherwise. "Soon" means within staleAfter or, if the broker had run out of memory, within the
// lifetime of a producer entry.
func (r *remains) restartGap(subject string, at time.Time) string {
	wait := staleAfter
	if r.recovered != "" {
		wait = stayOf(r.life)
	}
	switch up := at.Sub(r.started); {
	case r.recovered != "" && (r.started.IsZero() || at.IsZero()):
		return subject + " after a restart, or at an unknown time."
	case r.started.IsZero() || up < 0 || up >= wait:
		return ""
	default:
		return fmt.Sprintf("%s only %s after a restart.", subject, phrase.SpanInWords(max(up.Seconds(), 1)))
	}
}

// partitionGap returns a sentence on why the sum of the partitions may lack entries, or "" if it is complete.
func (r *remains) partitionGap() string {
	e := r.e
	if e.ottla() {
		return ""
	}
	count := func(n int) string { return phrase.Plural(float64(n), "partition", "partitions") }
	read := 0
	missing := 0
	behind := 0
	for _, dir := range e.DataDirs {
		missing += dir.Missing
	}
	for i := range e.Partitions {
		if p := &e.Partitions[i]; p.Topic != metadataTopic {
			read++
			if !p.current() {
				behind++
			}
		}
	}
	switch logged := r.loggedGap(); {
	case read == 0 && logged != "":
		return logged
	case read == 0:
		return "The files contain no complete count of the entries."
	case len(e.DataDirs) == 0:
		return fmt.Sprintf("The files cover only %s, not the whole data directory.", count(read))
	case missing > 0:
		return fmt.Sprintf("The files lack %s that the data directory's checkpoint lists.", count(missing))
	case e.InputsLeftOut > 0 || r.unread() != "":
		return "Some files were not read."
	case behind > 0:
		return fmt.Sprintf("For %s, the records since the last snapshot are missing or were not all read.", count(behind))
	case logged != "": // text logs mention partitions whose directories were not given, perhaps from another disk
		return logged
	case r.recovered != "":
		return r.restartGap("The files end", r.scan.Ended)
	}
	return ""
}

// loggedGap returns a warning for the report if the entry counts of some partitions come only from text logs, and ""
// otherwise. Such counts may be old, because a broker logs one only when it writes a producer snapshot.
func (r *remains) loggedGap() string {
	n := 0
	oldest := time.Time{}
	for _, h := range r.partitions {
		if h.logged {
			n++
			if oldest.IsZero() || h.last.At.Before(oldest) {
				oldest = h.last.At
			}
		}
	}
	if n == 0 {
		return ""
	}
	s := "The logs count the entries of only " + phrase.Plural(float64(n), "partition", "partitions")
	if age := r.scan.Ended.Sub(oldest); !oldest.IsZero() && age >= time.Minute {
		s += fmt.Sprintf(", up to %s before the logs end", phrase.SpanInWords(age.Seconds()))
	}
	return s + "."
}
