package autopsy

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"ottla/internal/base/phrase"
)

// This file leaves out the files of other processes, and words that for the report.

// Omitted is a file, or a part of one, that another process than the broker wrote.
type Omitted struct {
	Path    string `json:"path"`
	Process string `json:"process"`
	// Partly is set if only some lines or histograms of the file were left out.
	Partly      bool `json:"partly,omitempty"`
	OutOfMemory bool `json:"out_of_memory,omitempty"`
}

func (o Omitted) name() string {
	if o.Partly {
		return "part of " + o.Path
	}
	return o.Path
}

func (r *reader) omit(path string, by process, partly, crashed bool) {
	o := Omitted{Path: path, Process: processNames[by.first()], Partly: partly, OutOfMemory: crashed}
	if n := len(r.out.Omitted); n == 0 || r.out.Omitted[n-1] != o {
		r.out.Omitted = append(r.out.Omitted, o)
	}
}

// omitLogs leaves out the logs of other processes. It runs after all files have been read, because a GC log does not
// name its process, and must be identified by the logs next to it.
func (r *reader) omitLogs() {
	inDir := map[string]process{} // the writers of the files that have Kafka's default names
	for i := range r.out.Logs {
		if l := &r.out.Logs[i]; l.writer == byBroker || serverFile.MatchString(filepath.Base(l.Path)) {
			inDir[filepath.Dir(l.Path)] |= l.writer
		}
	}
	for i := range r.out.Logs {
		l := &r.out.Logs[i]
		switch dir := inDir[filepath.Dir(l.Path)].first(); {
		case l.writer == byServer && dir != 0 && serverFile.MatchString(filepath.Base(l.Path)):
			l.writer = dir
		case l.writer == 0 && dir == byController:
			l.writer = dir
		case l.writer == 0 && dir == 0 && dirSign(l.Path).foreign():
			l.writer = dirSign(l.Path)
		}
	}
	r.compareHeaps()
	kept := r.out.Logs[:0]
	for _, l := range r.out.Logs {
		if l.writer.foreign() {
			r.omit(l.Path, l.writer, false, l.OutOfMem > 0 || l.asideCrashed != 0)
			if len(l.Blocks) > 0 { // A controller's blocks of producer ids apply to the whole cluster.
				kept = append(kept, TextLog{
					Path:   l.Path,
					Lines:  l.Lines,
					First:  l.First,
					Last:   l.Last,
					Blocks: l.Blocks,
				})
			}
			continue
		}
		for rest := l.aside; rest != 0; rest &^= rest.first() {
			r.omit(l.Path, rest, true, l.asideCrashed&rest.first() != 0)
		}
		if l.told() {
			kept = append(kept, l)
		}
	}
	r.out.Logs = kept
}

// comparedMax is the number of GC logs, from the newest, that are compared with each other.
const comparedMax = 200

// compareHeaps finds GC logs that show heaps of different sizes at the same time, and so are from different processes.
// The one that is more surely the broker's applies. If they are equally sure, neither does.
func (r *reader) compareHeaps() {
	var logs []*TextLog
	for i := range r.out.Logs {
		if l := &r.out.Logs[i]; l.HeapSize > 0 && l.Starts == 0 && !l.writer.foreign() {
			logs = append(logs, l)
		}
	}
	logs = logs[max(len(logs)-comparedMax, 0):]
	sure := func(l *TextLog) int { return slices.Index([]process{0, byServer, byBroker}, l.writer) }
	for _, a := range logs {
		for _, b := range logs {
			overlap := a.First.Before(b.Last) && b.First.Before(a.Last)
			sameSize := cmp.Or(a.HeapMax, a.HeapSize) == cmp.Or(b.HeapMax, b.HeapSize)
			if !overlap || sameSize || a.writer.foreign() || b.writer.foreign() {
				continue
			}
			// Each pair is visited in both orders, so a surer b needs no case here.
			if sure(a) > sure(b) {
				b.writer = byOther
			} else if sure(a) == sure(b) && a.HeapMax > 0 && b.HeapMax > 0 {
				a.rival = b.Path
			}
		}
	}
}

// omittedNamesMax is the number of files that the report names for each process.
const omittedNamesMax = 2

// omittedWords returns sentences on the files that were left out, and on those that mix several processes.
func (e *Evidence) omittedWords() (out []string) {
	byProcess := map[string][]Omitted{}
	for _, o := range e.Omitted {
		byProcess[o.Process] = append(byProcess[o.Process], o)
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(byProcess)) {
		all := byProcess[name]
		var files []string
		for _, o := range all[:min(len(all), omittedNamesMax)] {
			files = append(files, o.name())
		}
		if more := len(all) - len(files); more > 0 {
			files = append(files, fmt.Sprintf("%d more", more))
		}
		if slices.ContainsFunc(all, func(o Omitted) bool { return o.OutOfMemory }) {
			name += ", which ran out of memory"
		}
		parts = append(parts, fmt.Sprintf("%s (%s)", phrase.List(files), name))
	}
	if parts != nil {
		out = append(out, "Left out, because they are not the broker's: "+strings.Join(parts, "; ")+".")
	}
	return append(out, e.mixedWords())
}

// mixedWords returns a warning if the remaining logs are from several processes that cannot be told apart, or "".
func (e *Evidence) mixedWords() string {
	var first *TextLog
	for i := range e.Logs {
		l := &e.Logs[i]
		switch {
		case l.rival != "":
			return fmt.Sprintf("%s and %s show different heaps at the same time, so neither is used. Pass only the broker's, or add --heap.", l.Path, l.rival)
		case l.shared:
			return l.Path + " also has the lines of a separate KRaft controller, so an error or a start in it may not be the broker's."
		}
		if l.brokerID() == "" {
			continue
		}
		switch {
		case first == nil:
			first = l
		case first.brokerID() != l.brokerID():
			return fmt.Sprintf("%s is from broker %s, but %s from broker %s. The report mixes them; pass the files of one broker.",
				first.Path, first.brokerID(), l.Path, l.brokerID())
		}
	}
	return ""
}

// brokerID returns the id that the broker logged at startup, or "".
func (t *TextLog) brokerID() string {
	for _, key := range []string{"node.id", "broker.id"} {
		if id := t.Configs[key]; id != "" && id != "-1" {
			return id
		}
	}
	return ""
}
