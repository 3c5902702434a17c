package node

import (
	"strconv"

	"ottla/internal/base/configkey"
	"ottla/internal/node/config"
	"ottla/internal/storage/catalog"
)

// staticConfigs hands the configuration to the catalog, which shows it to clients and derives the defaults of topics from it.
func staticConfigs(c *config.Config) []catalog.StaticConfig {
	var out []catalog.StaticConfig
	for _, v := range c.Values() {
		if v.Key.Type == configkey.Password {
			v.Text = "" // nobody is shown it, so it need not be there
		}
		out = append(out, catalog.StaticConfig{
			Name: v.Key.Name, Value: v.Text, Sensitive: v.Key.Type == configkey.Password, Default: v.Key.Default,
			Explicit: v.Origin != config.FromDefault, Null: v.Text == "" && v.Key.Default == "", NoValue: v.Key.Default == "",
			Type: v.Key.Type, Doc: v.Key.Doc, Dynamic: v.Key.Dynamic, ClusterWide: v.Key.ClusterWide,
		})
	}
	return out
}

// StaticConfigs returns the configuration in the form that a catalog takes, for tools that open none.
func StaticConfigs(c *config.Config) []catalog.StaticConfig { return staticConfigs(c) }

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
