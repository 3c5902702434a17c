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

// compareLocalDefaults calls compareDefaults on a single broker. Tools must not: they lack the broker's settings.
func (h *home) compareLocalDefaults() error {
	if h.mode != modeSingle {
		return nil
	}
	if err := h.compareDefaults(); err != nil {
		return fmt.Errorf("data directory %s: %w", h.dir, err)
	}
	return nil
}

// compareStoredDefaults calls compareDefaults for a cluster, whose brokers notice no difference among themselves if all
// start with a new default. It runs in the background, so that a takeover does not wait for another commit.
func (h *home) compareStoredDefaults(ctx context.Context) {
	if h.mode == modeSingle || h.share.Number > 0 {
		return
	}
	if err := h.compareDefaults(); err != nil && ctx.Err() == nil {
		h.logger.Info("failed to save the defaults; the next owner of volume 0 will compare with earlier ones", "error", err)
	}
}

// defaultsWatch notices the changes of the defaults while a home is open. It is owned by retainLoop.
type defaultsWatch struct {
	home   *home
	absent []int32
	values map[string]string // the defaults at the last check; nil before the first
}

// check must precede each pass of retention.
func (w *defaultsWatch) check(ctx context.Context) {
	if absent, known := w.home.absentBrokers(); known && !slices.Equal(absent, w.absent) {
		w.absent = absent
		w.home.compareStoredDefaults(ctx)
	}
	if h := w.home; h.share.Number == 0 {
		self := catalog.Peer{ID: int32(h.config.Int("node.id")), Settings: membership.PublishedSettings(h.config)}
		values := h.catalog.DefaultsOf(self)
		if w.values != nil && !maps.Equal(w.values, values) {
			h.warnOfPins(w.values, values)
		}
		w.values = values
	}
}

// absentBrokers returns the brokers that have their own settings, but do not run. Such a broker may have been replaced
// by one with a new id. known is false if the list of the running brokers is not current.
func (h *home) absentBrokers() (ids []int32, known bool) {
	var others []member.Other
	known = true
	if h.others != nil {
		others, known = h.others()
	}
	return slices.DeleteFunc(h.catalog.ConfiguredBrokers(), func(id int32) bool {
		runs := func(o member.Other) bool { return o.ID == id && !o.Offline && o.State != member.Left }
		return id == int32(h.config.Int("node.id")) || slices.ContainsFunc(others, runs)
	}), known
}

// compareDefaults warns if this run's settings delete records that those of the last run kept, and then saves them.
func (h *home) compareDefaults() error {
	current := membership.PublishedSettings(h.config)
	maps.DeleteFunc(current, func(key, _ string) bool {
		return !strings.HasPrefix(key, "log.") || strings.HasPrefix(key, "log.dir")
	})
	name := filepath.Join(h.dir, DefaultsName)
	saved, err := disk.ReadFile(h.fs, name, defaultsBytesMax)
	var former map[string]string
	if err == nil && json.Unmarshal(saved, &former) == nil { // Earlier versions did not write the file.
		h.warnOfDefaults(former, current)
	}
	if absent := h.warnOfAbsentBrokers(former[absentKey], current); absent != "" {
		current[absentKey] = absent
	}
	text, _ := json.Marshal(current) // marshalling strings cannot fail
	if err == nil && bytes.Equal(saved, text) {
		return nil
	}
	err = disk.WriteFileAtomic(h.fs, name, text)
	if disk.NoSpaceLeft(err) { // The shorter retention may be meant to free that space.
		return nil
	}
	return err
}

// warnOfDefaults logs a line for each setting whose change can delete records of a topic.
func (h *home) warnOfDefaults(former, current map[string]string) {
	former = maps.Clone(former)
	delete(former, absentKey)
	if maps.Equal(former, current) {
		return
	}
	id := int32(h.config.Int("node.id"))
	before := h.catalog.DefaultsOf(catalog.Peer{ID: id, Settings: former})
	after := h.catalog.DefaultsOf(catalog.Peer{ID: id, Settings: current})
	before[removalHold] = former[removalHold]
	after[removalHold] = strconv.FormatBool(h.catalog.RemovalHeld())
	h.warnOfLosses(before, after,
		"a default has changed since the last run, and can delete records; if that is a mistake, stop all brokers now")
	h.warnOfPins(before, after)
}

// warnOfPins logs a line for each default that has grown beyond the pins of topics. Kafka's tools do not show pins.
func (h *home) warnOfPins(before, after map[string]string) {
	change := query.NewDefaultChange(before, after)
	now := time.Now()
	topics := map[string][]string{}
	for _, t := range h.catalog.Topics() {
		if t.Import.ReadOnly { // A running copy has the settings of its source.
			continue
		}
		for _, key := range change.OutgrownPins(t.Overrides(), now) {
			topics[key] = append(topics[key], t.Name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(topics)) {
		fields := changeFields(configkey.Topic.Find(key).Defaults[0], before, after, topics[key])
		h.logger.Warn("a default has grown, but topics with a pin keep their lower value, and delete records sooner",
			append(fields, "to_follow", "ottla topic alter --unset "+key+" TOPIC")...)
	}
}

// warnOfAbsentBrokers warns of the records that only the settings of an absent broker keep. It skips the brokers in
// evaluated, and returns the next value of that list.
func (h *home) warnOfAbsentBrokers(evaluated string, static map[string]string) string {
	absent, known := h.absentBrokers()
	if !known {
		return evaluated
	}
	own := h.catalog.DefaultsOf(catalog.Peer{ID: int32(h.config.Int("node.id")), Settings: static})
	var names []string
	for _, id := range absent {
		name := strconv.Itoa(int(id))
		names = append(names, name)
		if !slices.Contains(strings.Split(evaluated, ","), name) {
			h.warnOfLosses(h.catalog.DefaultsOf(catalog.Peer{ID: id, Settings: static}), own,
				"the settings of an absent broker keep records that this broker's can delete; to keep them, set the value for all brokers now", "absent_broker", id)
		}
	}
	return strings.Join(names, ",")
}

// warnOfLosses logs message for each default whose change can delete records of a topic.
func (h *home) warnOfLosses(before, after map[string]string, message string, fields ...any) {
	change := query.NewDefaultChange(before, after)
	now := time.Now()
	topics := map[string][]string{}
	for _, t := range h.catalog.Topics() {
		for key := range change.Losses(t.Overrides(), now) {
			topics[key] = append(topics[key], t.Name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(topics)) {
		h.logger.Warn(message, append(changeFields(key, before, after, topics[key]), fields...)...)
	}
}

// changeFields returns the fields of a line about a changed default. topics must be sorted.
func changeFields(key string, before, after map[string]string, topics []string) []any {
	return []any{
		"setting", key, "from", before[key], "to", after[key], "topics", len(topics),
		"examples", strings.Join(topics[:min(len(topics), namedTopicsMax)], ","),
	}
}
