// Package results owns what a run of the benchmark leaves behind: JSON with every single measurement. The page is made from it.
// Fields are added and never change their meaning, so that runs of years ago can be read.
package results

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
)

// Broker names who was measured: a broker with its settings, or a server that does as little as possible.
type Broker string

const (
	Kafka            Broker = "kafka"              // as shipped: it answers before its records are on disk
	KafkaFsync       Broker = "kafka-fsync"        // told to fsync before each answer
	Ottla            Broker = "ottla"              // as shipped: it fsyncs before each answer
	OttlaNoFsync     Broker = "ottla-nofsync"      // told to answer before its records are on disk
	OttlaBefore      Broker = "ottla-before"       // another build of Ottla, told the same
	OttlaBeforeFsync Broker = "ottla-before-fsync" // that build as shipped
	OttlaBucket      Broker = "ottla-bucket"       // three brokers on a bucket alone
	OttlaPostgres    Broker = "ottla-postgres"     // three brokers with their log in PostgreSQL
	MirrorMaker      Broker = "mirrormaker"        // MirrorMaker 2, which writes to an Ottla as shipped
	Null             Broker = "null"               // answers and keeps nothing: what the client can do
	NullDisk         Broker = "null-disk"          // answers when the request is on disk: what client and disk can do
	NullLog          Broker = "null-log"           // also verifies checksums, and appends to a file for each partition: the limit of a log
)

// IsKafka reports whether b is Apache Kafka.
func (b Broker) IsKafka() bool { return b == Kafka || b == KafkaFsync }

// Silent begins the text of a broker that has died of a storm.
const Silent = "no more answers"

// Better says which values are good.
type Better string

const (
	Higher Better = "higher"
	Lower  Better = "lower"
	Fact   Better = "" // neither
)

// Metric is a kind of value.
type Metric struct {
	Name   string `json:"name"` // the key in Sample.Values
	Title  string `json:"title"`
	Unit   string `json:"unit"`
	Better Better `json:"better"`
	Detail bool   `json:"detail,omitempty"` // for a second table
}

// Section is a table of the page.
type Section struct {
	Name    string   `json:"name"`
	Title   string   `json:"title"`
	About   string   `json:"about"` // how it is measured
	Metrics []Metric `json:"metrics"`
}

// ClusterSection is the name of the section that compares clusters.
const ClusterSection = "cluster"

// Sample is what one load of one broker gave.
type Sample struct {
	Section string             `json:"section"`
	Row     string             `json:"row"`
	Broker  Broker             `json:"broker"`
	Round   int                `json:"round"` // from 1; round 0 warmed up and does not count
	Values  map[string]float64 `json:"values"`
	Texts   map[string]string  `json:"texts,omitempty"` // values in words
	Note    string             `json:"note,omitempty"`  // what went wrong
	Curve   [][2]float64       `json:"curve,omitempty"` // resident memory in MiB along what the broker had to remember

	Seconds         float64 `json:"seconds,omitempty"`          // of the whole run, with its preparation
	CompilerSeconds float64 `json:"compiler_seconds,omitempty"` // processor time of the JVM's compilers, in round 0
}

// ResidentMemory is the key in Sample.Values of a broker's resident memory, in MiB.
const ResidentMemory = "rss"

// BrokerCores and ClientCores are the keys in Sample.Values of the processor time divided by the elapsed time.
const (
	BrokerCores = "broker-cores"
	ClientCores = "client-cores"
)

const (
	// CompilerShare is the key in Sample.Values of the share of a core that the compilers of the JVMs took.
	CompilerShare = "compiler-share"
	// ColdShare is the CompilerShare above which Kafka is still getting faster. A cold Kafka can have less than half of
	// its final rate.
	ColdShare = 0.15
)

// Setting is something that brokers or clients were told.
type Setting struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Run is all of one run.
type Run struct {
	Began    string            `json:"began"` // RFC 3339, UTC
	Ended    string            `json:"ended"`
	Command  string            `json:"command"`
	Commit   string            `json:"commit"`
	Machine  map[string]string `json:"machine"`
	Versions map[string]string `json:"versions"`
	Setup    []Setting         `json:"setup,omitempty"`
	Rounds   int               `json:"rounds"`
	Sections []Section         `json:"sections"`
	Samples  []Sample          `json:"samples"`
}

// FileName returns the name of the run's file.
func (r *Run) FileName() string { return strings.ReplaceAll(r.Began, ":", "") + ".json" }

// Save replaces the file at once: a run that is interrupted leaves the file as it was.
func (r *Run) Save(file string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return fmt.Errorf("save results: %w", err)
	}
	if err := os.WriteFile(file+".part", append(text, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(file+".part", file)
}

// Read reads a run.
func Read(file string) (*Run, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var r Run
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &r, nil
}
