package objects

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
)

// The settings that a Finding is about. They are values of a metric's label, and are stored.
const (
	SettingExpiry     = "expiry"
	SettingArchive    = "archive"
	SettingVersioning = "versioning"
	SettingSoftDelete = "soft_delete"
	SettingLock       = "lock"
)

// The states of a Finding.
const (
	Fine      = "fine"
	Harmful   = "harmful"
	Unchecked = "unchecked"
)

const (
	day = 24 * time.Hour
	// lifecycleLag is how long after its period a lifecycle rule is assumed to have removed an object. S3 rounds up to
	// midnight, and all providers apply their rules in the background.
	lifecycleLag = 2 * day
	// detailBytesMax limits the texts that brokers put into each heartbeat.
	detailBytesMax = 300
)

// Finding is the assessment of one setting of a bucket.
type Finding struct {
	Setting string `json:"setting"`
	State   string `json:"state"`
	Detail  string `json:"detail,omitempty"`
	// FromObjects reports that objects show the harm, and not the setting itself. The store tracks such evidence until
	// it is disproved, so the finding is not carried over to a later check.
	FromObjects bool `json:"from_objects,omitempty"`
}

// Findings assesses each setting, always in the same order.
func (s Settings) Findings() []Finding {
	rulesUnread := s.WhyUnread(AboutLifecycle)
	expiry := assess(SettingExpiry, cmp.Or(s.Expiry, s.Announced), rulesUnread)
	expiry.FromObjects = s.Expiry == "" && s.Announced != ""
	archive := assess(SettingArchive, cmp.Or(s.Archive, s.Archived), s.WhyUnread(AboutLifecycle|AboutArchiveTiers))
	archive.FromObjects = s.Archive == "" && s.Archived != ""
	return []Finding{
		expiry,
		archive,
		s.assessVersioning(),
		assess(SettingSoftDelete, s.describeSoftDelete(), s.WhyUnread(AboutSoftDelete)),
		assess(SettingLock, s.Lock, s.WhyUnread(AboutLock)),
	}
}

func assess(setting, harm, unread string) Finding {
	switch {
	case harm != "":
		return Finding{Setting: setting, State: Harmful, Detail: shorten(harm)}
	case unread != "":
		return Finding{Setting: setting, State: Unchecked, Detail: shorten(unread)}
	}
	return Finding{Setting: setting, State: Fine}
}

func shorten(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), detailBytesMax)], "")
}

func (s Settings) assessVersioning() Finding {
	rulesUnread := s.WhyUnread(AboutLifecycle)
	switch {
	case !s.Versioning:
		return assess(SettingVersioning, "", s.WhyUnread(AboutVersioning))
	case s.VersionsKept > 0:
		detail := "old versions are gone within " + phrase.SpanInWords(s.VersionsKept.Seconds())
		return Finding{Setting: SettingVersioning, State: Fine, Detail: detail}
	case rulesUnread != "" && !s.RulesHidden:
		return assess(SettingVersioning, "", "whether the old versions that versioning keeps expire; "+rulesUnread)
	}
	const endless = "versioning keeps deleted objects, and no lifecycle rule is known to expire all old versions"
	return assess(SettingVersioning, endless, "")
}

func (s Settings) describeSoftDelete() string {
	span := phrase.SpanInWords(s.SoftDelete.Seconds())
	switch {
	case s.SoftDelete == 0:
		return ""
	case s.SoftDeleteAtLeast:
		return "soft delete keeps deleted objects for at least " + span
	}
	return "soft delete keeps deleted objects for " + span
}

// Keeps returns the longest time for which the bucket keeps an object after its deletion, or the reason why no such
// time is known. The periods add up, because an expired version can be soft-deleted.
func (s Settings) Keeps() (kept time.Duration, unknown string) {
	versioning := s.assessVersioning()
	softDeleteUnread := s.WhyUnread(AboutSoftDelete)
	switch {
	case versioning.State == Harmful:
		return 0, "the bucket's " + versioning.Detail
	case s.SoftDeleteAtLeast:
		return 0, "the bucket's " + s.describeSoftDelete()
	case versioning.State == Unchecked:
		return 0, "the bucket may keep deleted objects; failed to check " + versioning.Detail
	case s.SoftDelete == 0 && softDeleteUnread != "":
		return 0, "the bucket may keep deleted objects; failed to check " + shorten(softDeleteUnread)
	case s.Versioning && s.Lock != "" && s.LockedFor == 0:
		return 0, s.Lock + ", which keeps its old versions"
	case s.Versioning:
		return s.SoftDelete + s.VersionsKept + s.LockedFor, ""
	}
	// Without versions, a lock makes the deletion itself fail, which the brokers notice.
	return s.SoftDelete, ""
}

// CarryOver returns current, with the harmful findings of earlier in place of the settings that were not checked.
func CarryOver(current, earlier []Finding) []Finding {
	out := slices.Clone(current)
	for i, f := range out {
		if last := FindingOf(earlier, f.Setting); f.State == Unchecked && last.State == Harmful && !last.FromObjects {
			out[i] = last
		}
	}
	return out
}

// FindingOf returns the finding about a setting. It is unchecked if there is none.
func FindingOf(findings []Finding, setting string) Finding {
	for _, f := range findings {
		if f.Setting == setting {
			return f
		}
	}
	return Finding{Setting: setting, State: Unchecked}
}
