package autopsy

import (
	"bytes"
	"regexp"
	"slices"

	"ottla/internal/investigate/logline"
)

// This file separates the broker's lines from those of other processes in the same text.

// sourcesMax is the number of containers, services or files that are distinguished in one text.
const sourcesMax = 1 << 10

// A source is the lines of a text that have the same container, service or file name before them, or none.
type source struct {
	name   string
	signs  process
	writer process // by name and signs
	record process // the other process that wrote the previous line, or 0
}

func (s *source) add(sign process) {
	if s.signs|sign != s.signs {
		s.signs |= sign
		s.writer = writerOf(s.name, s.signs)
	}
}

func (p *textParser) sourceOf(name []byte) *source {
	s := p.sources[string(name)]
	if s != nil {
		return s
	}
	if len(name) == 0 || len(p.sources) >= sourcesMax {
		return &p.plain
	}
	s = &source{name: string(name), writer: writerOf(string(name), 0)}
	p.sources[s.name] = s
	return s
}

// exceptionLine matches the line of a stack trace that names the exception.
var exceptionLine = regexp.MustCompile(`^(Caused by: )?[\w.$]+(Error|Exception)\b`)

// setAside reports whether another process wrote the line, and records that. A record continues with its indented lines
// and its exception.
func (p *textParser) setAside(l logline.Line) bool {
	s := p.sourceOf(l.From)
	sign := lineSign(l.Text)
	if isFrame(l.Text) {
		if p.trace != nil && s.record == 0 && (s == &p.plain || !s.writer.foreign()) {
			return false // The whole trace decides.
		}
		sign &= neighbours // The tools call the broker's classes too.
	}
	if command, ok := bytes.CutPrefix(l.Text, []byte("java_command:")); ok { // in an hs_err file
		s.signs = 0
		sign = commandSign(string(command))
	}
	s.add(sign)
	indented := len(l.Text) > 0 && (l.Text[0] == ' ' || l.Text[0] == '\t')
	continuesRecord := s.record != 0 && sign == 0 && (indented || exceptionLine.Match(l.Text))
	if !continuesRecord {
		s.record = sign & neighbours
	}
	by := s.record
	if s != &p.plain && s.writer.foreign() {
		// A controller's blocks of producer ids apply to the whole cluster.
		isBlock := s.writer == byController && bytes.Contains(l.Text, []byte("ProducerIdsRecord"))
		if !isBlock {
			by = s.writer
		}
	}
	if by == 0 {
		return false
	}
	if _, crashed := outOfMemory(l.Text); crashed {
		p.log.asideCrashed |= by
	}
	p.log.aside |= by
	return true
}

// identify decides which process wrote the text, once all of it has been read.
func (p *textParser) identify() {
	l := p.log
	signs := p.plain.signs
	for _, s := range p.sources {
		if !s.writer.foreign() {
			signs |= s.signs & (byBroker | byServer)
		}
	}
	if len(l.Blocks)+len(l.Configs)+len(l.Partitions)+len(l.Clients) > 0 {
		signs |= byServer
	}
	onlyOnBrokers := func(p *LoggedPartition) bool { return p.Name != metadataTopic+"-0" }
	if l.names || slices.ContainsFunc(l.Partitions, onlyOnBrokers) {
		signs |= byBroker
	}
	l.writer = writerOf(l.Path, signs)
	l.shared = signs&byBroker != 0 && signs&byController != 0
}
