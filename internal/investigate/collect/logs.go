package collect

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"ottla/internal/base/userfile"
	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/logline"
)

// Limits of log files.
const (
	logFilesMax  = 1_000
	logLineMax   = 1 << 20 // bytes; longer lines are passed over
	logPackedMax = 4       // one packing in another
)

var sourceLogs = source{
	name:        evidence.SourceLogs,
	what:        "the clients that requested producer ids, from the given request and authorizer logs",
	permissions: "no ACL, only read access to the files",
	run:         runLogs,
}

func runLogs(ctx context.Context, s *step) error {
	files := s.given(s.o.LogFiles, logFilesMax, "no request or authorizer log was given", "%d files were not read")
	if len(files) == 0 {
		return nil
	}
	c := newLogCounter(newbornTopics(s.scan))
	for i := range s.scan.Topics {
		c.names[s.scan.Topics[i].ID] = s.scan.Topics[i].Name
	}
	for _, name := range files {
		lines, err := c.readFile(ctx, name)
		s.did()
		switch {
		case err != nil:
			s.trouble(err, "")
		case lines == 0:
			s.trouble(fmt.Errorf("%s: not a request log or an authorizer log", filepath.Base(name)), "")
		default:
			s.ok()
		}
		if ctx.Err() != nil {
			break
		}
	}
	if c.long > 0 {
		s.leftOut(fmt.Sprintf("%d lines longer than %d bytes were skipped", c.long, logLineMax))
	}
	if c.unclear > 0 {
		s.leftOut(fmt.Sprintf("the times of %d lines are unknown, because dates such as 01/02/2026 are ambiguous", c.unclear))
	}
	found, left := c.attributions()
	if left > 0 {
		s.leftOut(fmt.Sprintf("%d clients with few requests were omitted", left))
	}
	s.write(func(scan *evidence.Scan) { scan.Attributions = append(scan.Attributions, found...) })
	return nil
}

// AddLogs reads request and authorizer logs into a recorded scan, as Scan does it into its own. What the scan had from files of the same names is
// replaced.
func AddLogs(ctx context.Context, scan *evidence.Scan, files []string, progress func(Progress)) {
	var names []string
	for _, file := range files {
		names = append(names, logName(filepath.Base(file)))
	}
	scan.Attributions = slices.DeleteFunc(scan.Attributions, func(a evidence.Attribution) bool {
		return slices.ContainsFunc(names, func(name string) bool { return a.From == name || strings.HasPrefix(a.From, name+"/") })
	})
	s := &session{o: Options{LogFiles: files, Progress: progress}, budget: &budget{}, now: time.Now, started: time.Now(), scan: scan}
	read := s.step(&sourceLogs)
	read.runRound(ctx, 0)
	line := read.ledger()
	if old := scan.Source(evidence.SourceLogs); old != nil {
		*old = line
	} else {
		scan.Sources = append(scan.Sources, line)
	}
}

// logName is how attributions call a log; of an archive its member follows behind a slash.
func logName(file string) string { return "log " + file }

// newbornTopics are the topics in which newborn producers were seen, by producer id.
func newbornTopics(scan *evidence.Scan) map[int64]string {
	out := map[int64]string{}
	for _, t := range burstsAndTails(scan) {
		for _, p := range t.Producers {
			if p.Born {
				out[p.PID] = t.Topic
			}
		}
	}
	return out
}

// logCounter counts requests by client, in bounded memory.
type logCounter struct {
	topics  map[int64]string  // of newborn producers
	names   map[string]string // of topics, by id
	tally   *clientlog.Tally
	spans   map[string]*span // by file
	long    int64
	unclear int64 // lines whose date has several meanings
}

type span struct{ first, last time.Time }

func newLogCounter(topics map[int64]string) *logCounter {
	return &logCounter{topics: topics, names: map[string]string{}, tally: clientlog.NewTally(), spans: map[string]*span{}}
}

// readFile reads a file, plain or packed, and says how many of its lines were understood.
func (c *logCounter) readFile(ctx context.Context, name string) (lines int64, err error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // else a pipe would wait for its writer
	if err != nil {
		return 0, err
	}
	defer f.Close()
	stop := context.AfterFunc(ctx, func() { _ = f.SetReadDeadline(time.Unix(1, 0)) }) // files have none, and always answer
	defer stop()
	lines, err = c.unpack(ctx, filepath.Base(name), f, 0)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = context.Cause(ctx)
	}
	if err != nil {
		err = fmt.Errorf("%s: after %d lines: %w", filepath.Base(name), lines, err)
	}
	return lines, err
}

// unpack reads what may be compressed, or an archive of several logs.
func (c *logCounter) unpack(ctx context.Context, name string, in io.Reader, depth int) (lines int64, err error) {
	buffered := bufio.NewReaderSize(in, 64<<10)
	head, _ := buffered.Peek(512) // an error comes with the first read
	kind := userfile.Packed(head)
	switch {
	case kind == "":
		return c.read(ctx, name, buffered)
	case depth >= logPackedMax || kind != "gzip" && !userfile.IsArchive(kind):
		return 0, userfile.UnpackFirst(kind, name)
	case kind == "gzip":
		z, err := gzip.NewReader(buffered)
		if err != nil {
			return 0, err
		}
		defer z.Close()
		return c.unpack(ctx, name, z, depth+1)
	}
	source := io.Reader(buffered)
	if f, ok := in.(*os.File); ok && kind == "zip" {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			source = f // its end comes first
		}
	}
	var damaged error // of one log; the others are read all the same
	err = userfile.Members(kind, source, func(m userfile.Member) error {
		n, err := c.unpack(ctx, name+"/"+m.Name, m, depth+1)
		lines += n
		damaged = cmp.Or(damaged, err)
		return ctx.Err()
	})
	return lines, cmp.Or(err, damaged)
}

func (c *logCounter) read(ctx context.Context, name string, in io.Reader) (understood int64, err error) {
	alive := func() error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return nil
	}
	unclear := false
	defer func() {
		if unclear { // a time of some of the requests would make a wrong rate of all
			delete(c.spans, logName(name))
		}
	}()
	for lines := logline.NewReader(in, logLineMax, time.Now(), alive); ; {
		line, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return understood, nil
		}
		if err != nil {
			return understood, err
		}
		if line.Long {
			c.long++
			continue
		}
		if r, ok := clientlog.ParseLine(line.Text); ok {
			understood++
			c.count(name, r, line.At)
			if line.Unclear {
				c.unclear++
				unclear = true
			}
		}
	}
}

func (c *logCounter) count(name string, r clientlog.Request, at time.Time) {
	r.From = logName(name)
	r.Topic = cmp.Or(r.Topic, c.names[r.TopicID])
	n := c.tally.Add(r)
	if topic, seen := c.topics[r.PID]; seen && r.Init && r.PID >= 0 {
		n.Match(topic)
	}
	if at.IsZero() {
		return
	}
	s := c.spans[r.From]
	if s == nil {
		s = &span{at, at}
		c.spans[r.From] = s
	}
	if at.Before(s.first) {
		s.first = at
	}
	if at.After(s.last) {
		s.last = at
	}
}

// attributions are the clients that did most; left is how many more there are.
func (c *logCounter) attributions() (out []evidence.Attribution, left int64) {
	out, left = c.tally.Attributions(evidence.AttributionsMax - metricClientsMax - registryClientsMax)
	for i := range out {
		if s := c.spans[out[i].From]; s != nil {
			out[i].Seconds = s.last.Sub(s.first).Seconds()
		}
	}
	return out, left
}
