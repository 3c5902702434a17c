package autopsy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/investigate/clientlog"
	"ottla/internal/investigate/diagnose/setup"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/logline"
)

// lineBytesMax is how much of a line is looked at, in bytes.
const lineBytesMax = 256 << 10

// unknownTextMax is after how much of a packed text, in bytes, the rest is not read if nothing in it was recognised: a small archive may have
// any number of them. Others are read to their end, as a histogram may come behind anything.
const unknownTextMax = 2 << 20

var errUnknownText = fmt.Errorf("nothing was recognised in its first %d MiB, so the rest was not read", unknownTextMax>>20)

// text reads a text file: histograms, logs of a broker or controller, logs of the garbage collector, in any order.
func (r *reader) text(f *file, head []byte, walked bool) error {
	description := descriptionIn(f, head)
	log, hists, err := r.readLines(f, logline.AnyOrder)
	if err == nil && log.unclear > 0 && log.order != logline.AnyOrder && f.again() { // a later line showed the order
		log, hists, err = r.readLines(f, log.order)
	}
	if r.ctx.Err() != nil {
		return r.ctx.Err()
	}
	if err != nil {
		r.problem(f.path, "%v", err)
	}
	if log == nil {
		return nil
	}
	r.dates(log)
	containers := containersIn(description)
	if len(log.kills) == 0 && killedField.MatchString(description) { // The lines omit JSON that is like a log's.
		log.kills = []Kill{{Path: f.path, Victim: "a container"}}
	}
	r.addKills(log, containers)
	own := r.ownHistograms(log, hists)
	r.out.Histograms = append(r.out.Histograms, own[:min(len(own), HistogramsMax-len(r.out.Histograms))]...)
	if log.told() || log.aside != 0 {
		r.bound(log)
		r.out.Logs = append(r.out.Logs, *log)
	} else if len(hists)+len(containers)+len(log.kills) == 0 && !walked && err == nil {
		r.problem(f.path, "nothing was recognised in this text; expected a class histogram, a broker log or a GC log")
	}
	return nil
}

// ownHistograms returns the histograms of a text that may be the broker's, and records their problems.
func (r *reader) ownHistograms(log *TextLog, hists []Histogram) (own []Histogram) {
	var others process
	for _, one := range hists {
		if by := one.owner(log.writer); by.foreign() {
			others |= by
			continue
		}
		if one.unclear != "" {
			r.problem(log.Path, "histogram %d: the date %q before it is ambiguous or invalid, and was ignored; use the form 2026-02-01 08:00", one.Index+1, one.unclear)
		}
		if one.Cut {
			r.problem(log.Path, "histogram %d is incomplete: %s; its counts are lower bounds", one.Index+1, one.why)
		}
		own = append(own, one)
	}
	switch {
	case others == 0:
	case own != nil || log.writer == byBroker:
		log.aside |= others
	default: // The rest of the text, such as a GC log, is from the same process.
		log.writer, log.aside = others.first(), others
	}
	return own
}

// readLines reads a text whose dates in numbers have one of the given orders.
func (r *reader) readLines(f *file, order logline.Order) (*TextLog, []Histogram, error) {
	h, err := f.open()
	if err != nil {
		return nil, nil, err
	}
	defer h.Close() // read only
	return readText(f, r.unpacking(h, f.gzip), order, &r.logged, func() error { return r.ctx.Err() })
}

// dates says what of a log's times could not be read.
func (r *reader) dates(log *TextLog) {
	switch {
	case len(log.Partitions)+len(log.Blocks) == 0 && log.OutOfMem == 0:
	case log.unclear > 0:
		r.problem(log.Path, "%d lines have an ambiguous date such as 01/02/2026, so their times are unknown; use a log that includes a day after the 12th", log.unclear)
	case log.undated != "":
		r.problem(log.Path, "the lines about producers have no recognisable date, so the rate is unknown; the first begins with %q", log.undated)
	}
}

// bound keeps the points of all logs together within PointsMax: of a log that comes later, the first and the last of each
// partition, and when there is no room for those, none. It keeps the clients of all logs within evidence.AttributionsMax.
func (r *reader) bound(log *TextLog) {
	if r.clients += len(log.Clients); r.clients > evidence.AttributionsMax {
		log.Clients = nil
	}
	kept := log.Partitions[:0]
	for _, p := range log.Partitions {
		n := int64(len(p.Points))
		if r.points+n > PointsMax && n > 2 {
			p.Points = []Point{p.Points[0], p.Points[n-1]}
			log.LeftOut += n - 2
			n = 2
		}
		if r.points+n > 2*PointsMax {
			log.LeftOut += n
			continue
		}
		r.points += n
		kept = append(kept, p)
	}
	if log.Partitions = kept; len(kept) == 0 {
		log.Partitions = nil
	}
	if log.LeftOut > 0 {
		r.problem(log.Path, "skipped %d lines about snapshots and producer id blocks, because there are too many", log.LeftOut)
	}
}

// told says whether the log is one of a broker or its virtual machine.
func (t *TextLog) told() bool {
	return !t.First.IsZero() || t.Version != "" || t.OutOfMem > 0 || len(t.Partitions) > 0 || len(t.Blocks) > 0 || t.FullPauses > 0 || t.HeapMax > 0 || t.HeapSize > 0 || len(t.Configs) > 0 || len(t.Clients) > 0 ||
		len(t.Discarded) > 0
}

// textParser takes the lines of one text.
type textParser struct {
	log   *TextLog
	hist  *histogramParser
	byTP  map[string]*LoggedPartition
	who   *clientlog.Tally
	now   time.Time // of the last line that had a time
	total int
	// logged is shared by all logs, because several of them can have the same line.
	logged *coordinated

	sources map[string]*source
	plain   source // the lines without a name before them
	trace   *trace // the OutOfMemoryError whose frames are being read, or nil
	kill    Kill   // the part of the kernel's report that was read so far
}

func readText(f *file, in io.Reader, order logline.Order, logged *coordinated, alive func() error) (*TextLog, []Histogram, error) {
	p := &textParser{log: &TextLog{Path: f.path}, hist: &histogramParser{path: f.path, fallback: f.mod}, byTP: map[string]*LoggedPartition{}, who: clientlog.NewTally(), logged: logged}
	p.sources = map[string]*source{}
	lines := logline.NewReader(in, lineBytesMax, f.mod, alive)
	lines.Order = order
	packed := f.gzip || f.depth > 0
	for size := 0; ; {
		line, err := lines.Next()
		if size += len(line.Text) + 1; packed && size > unknownTextMax && err == nil && !p.known() {
			err = errUnknownText
		}
		if err != nil {
			p.log.order = lines.Order
			if errors.Is(err, io.EOF) {
				err = nil
			}
			p.log.Clients, _ = p.who.Attributions(ClientsMax)
			p.endTrace()
			p.identify()
			return p.log, p.hist.done(), err
		}
		p.log.Lines++
		p.line(line)
	}
}

// known says that something was recognised so far, be it only times.
func (p *textParser) known() bool {
	return p.hist.cur != nil || len(p.hist.out) > 0 || p.hist.newest > 0 || !p.hist.printed.IsZero() || p.log.unclear > 0 || p.log.told() ||
		p.trace != nil || p.log.aside != 0 || len(p.log.kills) > 0
}

func (p *textParser) line(l logline.Line) {
	if p.hist.line(l) || p.killLine(l) || p.setAside(l) {
		return
	}
	if !l.At.IsZero() || l.Unclear {
		p.now = l.At
	}
	switch {
	case l.Unclear:
		p.log.unclear++
	case l.Date:
		p.hist.printed = l.At
	case !l.At.IsZero():
		if p.log.First.IsZero() {
			p.log.First = l.At
		}
		p.log.Last = l.At
	}
	if p.crashLine(l.Text) {
		return
	}
	if bytes.Contains(l.Text, []byte("[Class Histogram")) {
		p.hist.collected(l, p.now)
	}
	if r, ok := clientlog.ParseLine(l.Text); ok {
		r.From = "log " + filepath.Base(p.log.Path)
		p.who.Add(r)
		return
	}
	p.broker(l.Text)
	p.machine(l.Text)
}

var (
	wroteSnapshot = regexp.MustCompile(`ProducerStateManager partition=(.+?)\].*Wrote producer snapshot at offset (\d+) with (\d+) producer ids`)
	number        = `(?:=|:\s*)(\d+)`
	blockNext     = regexp.MustCompile(`nextProducerId` + number)
	blockFirst    = regexp.MustCompile(`(?:firstProducerId|producerIdStart|blockStartProducerId)` + number)
	blockSize     = regexp.MustCompile(`(?:\bsize|producerIdLen)` + number)
	blockEnd      = regexp.MustCompile(`blockEndProducerId` + number)
	blockBroker   = regexp.MustCompile(`(?:assignedBrokerId|brokerId)` + number)
	kafkaVersion  = regexp.MustCompile(`Kafka version ?: ?(\d+\.\d+[0-9A-Za-z.\-]*)`)
	memoryMax     = regexp.MustCompile(`environment:os\.memory\.max=(\d+)MB`)
	flagXmx       = regexp.MustCompile(`.*-Xmx(\d+[kKmMgG]?)\b`) // the last one applies
	maxHeapSize   = regexp.MustCompile(`MaxHeapSize=(\d+)`)
	gcHeapMax     = regexp.MustCompile(`(?:Heap Max Capacity|Max Capacity): (\d+)([KMG])`)
	gcFull        = regexp.MustCompile(`(?:Pause Full|Full GC)[^\d]*(?:\([^)]*\) *)*.*?(\d+)([KMG])->(\d+)([KMG])\((\d+)([KMG])\)`)
	gcCapacity    = regexp.MustCompile(`->\d+(?:\.\d+)?[BKMG]\((\d+(?:\.\d+)?)([KMG])\)`)
	listenerHost  = regexp.MustCompile(`://([\w-]{1,63})`)
	configLine    = regexp.MustCompile(`^\s*([a-z][a-z.]+[a-z]) = (\S+)`)
)

// keptConfigs are the settings that a broker prints when it starts and that the rules use.
var keptConfigs = map[string]bool{
	"producer.id.expiration.ms": true, "transactional.id.expiration.ms": true, "broker.id": true, "node.id": true, "log.retention.ms": true,
	"log.retention.hours": true, "inter.broker.protocol.version": true, "producer.id.expiration.check.interval.ms": true,
	cleanerBufferKey: true, "num.recovery.threads.per.data.dir": true, "log.dirs": true,
}

// broker reads what brokers and controllers log (ProducerStateManager, ProducerIdManager, ProducerIdControlManager,
// AppInfoParser, KafkaConfig).
func (p *textParser) broker(b []byte) {
	switch {
	case bytes.Contains(b, []byte("roducer")) && p.producers(b):
	case p.logged.addLine(b, p.now):
		p.log.names = true
	case bytes.Contains(b, []byte("Kafka version")):
		if m := kafkaVersion.FindSubmatch(b); m != nil {
			p.log.Version = string(m[1])
			p.log.Starts++
			p.log.started, p.log.recovered = p.now, p.log.OutOfMem > 0
		}
	case bytes.Contains(b, []byte("kafka:type=kafka.Log4jController")): // the first line of a process
		p.log.launched = true
		p.log.expiration = 0
	case bytes.Contains(b, []byte("advertised.listeners = ")):
		if m := listenerHost.FindSubmatch(b); m != nil {
			p.log.host = string(m[1])
		}
	case bytes.Contains(b, []byte("environment:os.memory.max=")):
		if mb, ok := find(memoryMax, b); ok {
			p.log.HeapMax = mb << 20
		}
	case len(b) > 2 && (b[0] == '\t' || b[0] == ' ') && bytes.Contains(b, []byte(" = ")):
		if m := configLine.FindSubmatch(b); m != nil && keptConfigs[string(m[1])] {
			if p.log.Configs == nil {
				p.log.Configs = map[string]string{}
			}
			p.log.Configs[string(m[1])] = string(m[2])
		}
	}
}

// producers takes a line about snapshots of producers or blocks of their ids.
func (p *textParser) producers(b []byte) bool {
	switch {
	case bytes.Contains(b, []byte("Wrote producer snapshot at offset")):
		if m := wroteSnapshot.FindSubmatch(b); m != nil {
			p.dated(b)
			p.point(string(m[1]), atoi(m[2]), atoi(m[3]))
		}
	case bytes.Contains(b, []byte(setup.KeyProducerExpiration)):
		ms, _ := find(loggedExpiration, b)
		p.log.expiration = max(p.log.expiration, evidence.Duration(float64(ms)/1000))
		return false // It may be a line of the settings.
	case bytes.Contains(b, []byte("Failed to load producer snapshot")):
		p.discard(b)
	case bytes.Contains(b, []byte("Replaying ProducerIdsRecord")):
		if next, ok := find(blockNext, b); ok {
			p.block(b, next)
		}
	case bytes.Contains(b, []byte("Acquired new producerId block")), bytes.Contains(b, []byte("Got next producer ID block")):
		p.acquired(b)
	default:
		return false
	}
	return true
}

func (p *textParser) acquired(b []byte) {
	if end, ok := find(blockEnd, b); ok {
		p.block(b, end+1)
		return
	}
	first, ok1 := find(blockFirst, b)
	size, ok2 := find(blockSize, b)
	if ok1 && ok2 && first < 1<<62 && size < 1<<31 {
		p.block(b, first+size)
	}
}

// undatedBytesMax is how much of a line without a time is shown.
const undatedBytesMax = 40

func (p *textParser) dated(b []byte) {
	if p.now.IsZero() && p.log.undated == "" {
		p.log.undated = strings.ToValidUTF8(string(b[:min(len(b), undatedBytesMax)]), "?")
	}
}

func (p *textParser) block(b []byte, next int64) {
	p.dated(b)
	if len(p.log.Blocks) >= BlocksMax || p.now.IsZero() {
		p.log.LeftOut++
		return
	}
	broker, ok := find(blockBroker, b)
	if !ok {
		broker = -1
	}
	p.log.Blocks = append(p.log.Blocks, Block{At: p.now, Broker: int32(min(broker, 1<<31-1)), Next: next})
}

func (p *textParser) point(name string, offset, entries int64) {
	tp := p.byTP[name]
	if tp == nil && len(name) > topicNameMax+len("-2147483647") {
		return
	}
	if p.total >= PointsMax {
		if p.log.LeftOut++; tp != nil { // the newest is the number of entries
			tp.Points[len(tp.Points)-1], tp.Offset = Point{p.now, entries}, offset
		}
		return
	}
	if tp == nil {
		tp = &LoggedPartition{Name: name}
		p.byTP[name] = tp
		p.log.Partitions = append(p.log.Partitions, tp)
	}
	tp.Points, tp.Offset = append(tp.Points, Point{p.now, entries}), offset
	p.total++
}

// machine reads what the virtual machine says of its memory.
func (p *textParser) machine(b []byte) {
	p.collected(b)
	switch {
	case bytes.Contains(b, []byte("Pause Full")), bytes.Contains(b, []byte("Full GC")):
		if m := gcFull.FindSubmatch(b); m != nil {
			p.log.FullPauses++
			p.log.LiveBytes, p.log.liveAt = atoi(m[3])*unit(m[4]), p.now
		}
	case bytes.Contains(b, []byte("Max Capacity")):
		if m := gcHeapMax.FindSubmatch(b); m != nil {
			p.log.HeapMax = atoi(m[1]) * unit(m[2])
		}
	case bytes.Contains(b, []byte("-Xmx")):
		if m := flagXmx.FindSubmatch(b); m != nil {
			if n, err := phrase.ParseSize(string(m[1])); err == nil {
				p.log.HeapMax = n
			}
		}
	case bytes.Contains(b, []byte("MaxHeapSize=")):
		if n, ok := find(maxHeapSize, b); ok {
			p.log.HeapMax = n
		}
	}
}

// collected reads how large the heap was after a collection: the last size of its line, as those of its parts come before, and that of other memory behind.
func (p *textParser) collected(b []byte) {
	if !bytes.Contains(b, []byte("->")) || !slices.ContainsFunc(gcWords, func(word []byte) bool { return bytes.Contains(b, word) }) {
		return
	}
	b, _, _ = bytes.Cut(b, []byte("Metaspace"))
	sizes := gcCapacity.FindAllSubmatch(b, -1)
	if len(sizes) == 0 {
		return
	}
	last := sizes[len(sizes)-1]
	if n, err := strconv.ParseFloat(string(last[1]), 64); err == nil {
		p.log.HeapSize = max(p.log.HeapSize, int64(min(n*float64(unit(last[2])), 1<<52)))
	}
}

// gcWords are in each line of a collector that ends with the size of the heap.
var gcWords = [][]byte{[]byte("Pause "), []byte("GC"), []byte("Heap: ")}

func find(re *regexp.Regexp, b []byte) (int64, bool) {
	m := re.FindSubmatch(b)
	if m == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(string(m[1]), 10, 64)
	return n, err == nil
}

// atoi reads digits; what is too large for a number of bytes or entries is cut.
func atoi(b []byte) int64 {
	n, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil || n > 1<<52 {
		return 1 << 52
	}
	return n
}

func unit(b []byte) int64 {
	n, _ := phrase.ParseSize("1" + string(b))
	return n
}
