package node

import (
	"math"
	"path/filepath"
	"slices"
	"time"

	"ottla/internal/cluster/member"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/logfile"
)

// While removal is held, nothing is removed unless a client asks for it. The catalog holds retention and compaction
// through the settings of the partitions. The home holds the rest: the expiry of offsets, producers and transactional
// ids (see keepMillis), and the cleanup after topics that the catalog does not know.

// The keys of the hold, and of the expirations that it suspends.
const (
	removalHold        = catalog.HoldKey
	offsetsRetention   = "offsets.retention.minutes"
	producerExpiration = "producer.id.expiration.ms"
	txnExpiration      = "transactional.id.expiration.ms"
)

// LiftHoldCommand lifts a hold that is stored in the catalog.
const LiftHoldCommand = "ottla broker alter --unset " + removalHold

// removalHeld reports whether this broker or another one of its cluster holds removal.
func (h *home) removalHeld() bool {
	if h.catalog.RemovalHeld() {
		return true
	}
	if h.others == nil {
		return false
	}
	others, _ := h.others()
	return slices.ContainsFunc(others, func(o member.Other) bool { return o.Settings[removalHold] == "true" })
}

// liftHold returns the action that lifts the hold, for a broker with the catalog c.
func liftHold(c *catalog.Catalog) string {
	if c.RemovalHeld() && !c.HeldFromStartup() {
		return "run `" + LiftHoldCommand + "`"
	}
	return "restart the brokers that have " + removalHold + " without it"
}

// warnOfHold logs a reminder if removal is held, because the disk fills up in the meantime.
func (h *home) warnOfHold() {
	if h.removalHeld() {
		h.logger.Warn("removal is held: retention, compaction and expiry are suspended; review the settings, then lift the hold", "to_lift", liftHold(h.catalog))
	}
}

// journalOwners returns the function that selects the topic whose journal records are replayed into a directory. The
// records of topics that the catalog does not know are normally dropped, as deleted. If it has lost steps, they may
// be of topics that it lacks, so they are written to their directories, which are then set aside.
func (h *home) journalOwners() func(log string) (id [16]byte, owned bool) {
	if !h.catalog.MayLackTopics() {
		return h.catalog.TopicID
	}
	newest := map[string][16]byte{}
	records, _, _ := journal.Read(h.fs, h.dir) // The replay reads them again, and reports the errors.
	for _, r := range records {
		pieces, _ := logfile.DecodePieces(r)
		for _, p := range pieces {
			newest[p.Log] = p.TopicID
		}
	}
	return func(log string) ([16]byte, bool) {
		id, owned := h.catalog.TopicID(log)
		if !owned {
			return newest[log], true
		}
		if id != newest[log] { // The directory may belong to a later topic of the same name, which the catalog lacks.
			missing, err := logfile.CheckTopicID(h.fs, filepath.Join(h.dir, log), newest[log])
			if err == nil && !missing {
				return newest[log], true
			}
		}
		return id, true
	}
}

// keepMillis returns a function that returns the highest value of a key on the other brokers, in milliseconds. That
// is 0 on a single broker, and unlimited while removal is held.
func (h *home) keepMillis(key string, unit time.Duration) func() int64 {
	return func() int64 {
		if h.removalHeld() {
			return math.MaxInt64
		}
		return h.others.KeepMillis(key, unit)
	}
}
