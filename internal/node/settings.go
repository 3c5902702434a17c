package node

import (
	"strconv"

	"ottla/internal/node/config"
)

// The keys that can be changed while the node runs, beside the defaults of topics. (Kafka's others of the cleaner are its memory and
// threads.)
const (
	cleanerBackoff = "log.cleaner.backoff.ms"
	cleanerRate    = "log.cleaner.io.max.bytes.per.second"

	shareAssignmentInterval   = "group.share.assignment.interval.ms"
	streamsAssignmentInterval = "group.streams.assignment.interval.ms"
)

// number is the value in force of a key that can be changed while the node runs. What another version has stored and cannot be read
// counts as not there.
func number[T any](h *home, key string, atStart func(string) T, parse func(string) (T, error)) T {
	if v, err := parse(h.catalog.BrokerValue(key)); err == nil {
		return v
	}
	return atStart(key)
}

func parseInt(text string) (int64, error) { return strconv.ParseInt(text, 10, 64) }

func parseFloat(text string) (float64, error) { return strconv.ParseFloat(text, 64) }

// namesMax returns the value of metrics.groups.max or metrics.topics.max, or 0 if names are turned off.
func namesMax(c *config.Config, key string) int {
	if !c.Bool("metrics.names.enable") {
		return 0
	}
	return int(c.Int(key))
}

// journalBytes is the size of each of the journal's two files; below zero there is none. A volume is a journal itself.
func (h *home) journalBytes() int64 {
	if bytes := h.config.Int("log.journal.bytes"); bytes > 0 && h.mode == modeSingle {
		return max(bytes/2, 1)
	}
	return -1
}

// sharedFlushLogBytes is how much log lies between two flushes of the producer store in a cluster. It is well below the
// distance between the volume's checkpoints, so a takeover finds most batches to replay in the log that it reads anyway.
const sharedFlushLogBytes = 32 << 20

func (h *home) flushLogBytes() int64 {
	if h.mode != modeSingle {
		return sharedFlushLogBytes
	}
	return 0
}

// fetchSessions translates "none", which the broker has as a negative number.
func fetchSessions(c *config.Config) int {
	if n := c.Int("max.incremental.fetch.session.cache.slots"); n > 0 {
		return int(n)
	}
	return -1
}

// freeBytesMin translates "no minimum", which the log writes as a negative number.
func freeBytesMin(c *config.Config) int64 {
	if n := c.Int("log.free.disk.min.bytes"); n > 0 {
		return n
	}
	return -1
}
