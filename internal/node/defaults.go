package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/configkey"
	"ottla/internal/base/disk"
	"ottla/internal/client/query"
	"ottla/internal/cluster/member"
	"ottla/internal/node/config"
	"ottla/internal/node/membership"
	"ottla/internal/storage/catalog"
)

const (
	// DefaultsName is the file with the keys log.* of the last broker that has served a directory or volume 0.
	DefaultsName = ".ottla-defaults"
	// defaultsBytesMax is far more than all these keys need.
	defaultsBytesMax = 64 << 10
	// namedTopicsMax limits the topics that one warning names.
	namedTopicsMax = 10
	// absentKey is the entry of DefaultsName that lists the brokers whose absence has been evaluated.
	absentKey = "absent.brokers"
)

// defaults compares the defaults of topics with earlier ones, and warns of changes that can delete records.
type defaults struct {
	*homeOptions
	catalog *catalog.Catalog
}

func defaultsOf(h *home) defaults { return defaults{homeOptions: &h.homeOptions, catalog: h.catalog} }

// compareLocalDefaults calls defaults.compare on a single broker. Tools must not: they lack the broker's settings.
func (h *home) compareLocalDefaults() error {
	if h.mode != modeSingle {
		return nil
	}
	if err := defaultsOf(h).compare(); err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	return nil
}

// compareStored calls compare for a cluster, whose brokers notice no difference among themselves if all
// start with a new default. It runs in the background, so that a takeover does not wait for another commit.
func (d defaults) compareStored(ctx context.Context) {
	if d.mode == modeSingle || d.share.Number > 0 {
		return
	}
	if err := d.compare(); err != nil && ctx.Err() == nil {
		d.logger.Info("failed to save the defaults; the next owner of volume 0 will compare with earlier ones", "error", err)
	}
}

// defaultsWatch notices the changes of the defaults while a home is open. It is owned by retainLoop.
type defaultsWatch struct {
	defaults
	absent []int32
	values map[string]string // the defaults at the last check; nil before the first
}

// check must precede each pass of retention.
func (w *defaultsWatch) check(ctx context.Context) {
	if absent, known := w.absentBrokers(); known && !slices.Equal(absent, w.absent) {
		w.absent = absent
		w.compareStored(ctx)
	}
	if w.share.Number == 0 {
		self := catalog.Peer{ID: int32(w.config.Int("node.id")), Settings: membership.PublishedSettings(w.config)}
		values := w.catalog.DefaultsOf(self)
		if w.values != nil && !maps.Equal(w.values, values) {
			w.warnOfPins(w.values, values)
		}
		w.values = values
	}
}

// absentBrokers returns the brokers that have their own settings, but do not run. Such a broker may have been replaced
// by one with a new id. known is false if the list of the running brokers is not current.
func (d defaults) absentBrokers() (ids []int32, known bool) {
	var others []member.Other
	known = true
	if d.others != nil {
		others, known = d.others()
	}
	running := map[int32]bool{int32(d.config.Int("node.id")): true}
	for _, o := range others {
		if isRunningBroker(o) {
			running[o.ID] = true
		}
	}
	return slices.DeleteFunc(d.catalog.ConfiguredBrokers(), func(id int32) bool { return running[id] }), known
}

func isRunningBroker(o member.Other) bool { return !o.Offline && o.State != member.Left }

// compare warns if this run's settings delete records that those of the last run kept, and then saves them.
func (d defaults) compare() error {
	current := topicDefaults(d.config)
	name := filepath.Join(d.dir, DefaultsName)
	saved, err := disk.ReadFile(d.fs, name, defaultsBytesMax)
	var former map[string]string
	if err == nil {
		err = json.Unmarshal(saved, &former)
	}
	if err == nil { // A missing or invalid file is only replaced: earlier versions did not write it.
		d.warnOfChanges(former, current)
	}
	if absent := d.warnOfAbsentBrokers(former[absentKey], current); absent != "" {
		current[absentKey] = absent
	}
	text, _ := json.Marshal(current) // marshalling strings cannot fail
	if err == nil && bytes.Equal(saved, text) {
		return nil
	}
	err = disk.WriteFileAtomic(d.fs, name, text)
	if disk.NoSpaceLeft(err) { // The shorter retention may be meant to free that space.
		return nil
	}
	return err
}

// topicDefaults returns the published keys log.* of a broker, except for its directories.
func topicDefaults(c *config.Config) map[string]string {
	settings := membership.PublishedSettings(c)
	maps.DeleteFunc(settings, func(key, _ string) bool {
		return !strings.HasPrefix(key, "log.") || strings.HasPrefix(key, "log.dir")
	})
	return settings
}

// warnOfChanges logs a line for each setting whose change can delete records of a topic.
func (d defaults) warnOfChanges(former, current map[string]string) {
	former = maps.Clone(former)
	delete(former, absentKey)
	if maps.Equal(former, current) {
		return
	}
	id := int32(d.config.Int("node.id"))
	before := d.catalog.DefaultsOf(catalog.Peer{ID: id, Settings: former})
	after := d.catalog.DefaultsOf(catalog.Peer{ID: id, Settings: current})
	before[removalHold] = former[removalHold]
	after[removalHold] = strconv.FormatBool(d.catalog.RemovalHeld())
	d.warnOfLosses(before, after,
		"a default has changed since the last run, and can delete records; if that is a mistake, stop all brokers now")
	d.warnOfPins(before, after)
}

// warnOfPins logs a line for each default that has grown beyond the pins of topics. Kafka's tools do not show pins.
func (d defaults) warnOfPins(before, after map[string]string) {
	change := query.NewDefaultChange(before, after)
	now := time.Now()
	topics := map[string][]string{}
	for _, t := range d.catalog.Topics() {
		if t.Import.ReadOnly { // A running copy has the settings of its source.
			continue
		}
		for _, key := range change.OutgrownPins(t.Overrides(), now) {
			topics[key] = append(topics[key], t.Name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(topics)) {
		fields := changeFields(configkey.Topic.Find(key).Defaults[0], before, after, topics[key])
		d.logger.Warn("a default has grown, but topics with a pin keep their lower value, and delete records sooner",
			append(fields, "to_follow", "ottla topic alter --unset "+key+" TOPIC")...)
	}
}

// warnOfAbsentBrokers warns of the records that only the settings of an absent broker keep. It skips the brokers in
// evaluated, and returns the next value of that list.
func (d defaults) warnOfAbsentBrokers(evaluated string, static map[string]string) string {
	absent, known := d.absentBrokers()
	if !known {
		return evaluated
	}
	own := d.catalog.DefaultsOf(catalog.Peer{ID: int32(d.config.Int("node.id")), Settings: static})
	var names []string
	for _, id := range absent {
		name := strconv.Itoa(int(id))
		names = append(names, name)
		if !slices.Contains(strings.Split(evaluated, ","), name) {
			d.warnOfLosses(d.catalog.DefaultsOf(catalog.Peer{ID: id, Settings: static}), own,
				"the settings of an absent broker keep records that this broker's can delete; to keep them, set the value for all brokers now", "absent_broker", id)
		}
	}
	return strings.Join(names, ",")
}

// warnOfLosses logs message for each default whose change can delete records of a topic.
func (d defaults) warnOfLosses(before, after map[string]string, message string, fields ...any) {
	change := query.NewDefaultChange(before, after)
	now := time.Now()
	topics := map[string][]string{}
	for _, t := range d.catalog.Topics() {
		for key := range change.Losses(t.Overrides(), now) {
			topics[key] = append(topics[key], t.Name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(topics)) {
		d.logger.Warn(message, append(changeFields(key, before, after, topics[key]), fields...)...)
	}
}

// changeFields returns the fields of a line about a changed default. topics must be sorted.
func changeFields(key string, before, after map[string]string, topics []string) []any {
	return []any{
		"setting", key, "from", before[key], "to", after[key], "topics", len(topics),
		"examples", strings.Join(topics[:min(len(topics), namedTopicsMax)], ","),
	}
}
