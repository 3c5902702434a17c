package clustertool

import (
	"cmp"
	"context"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/cluster/member"
	"ottla/internal/cluster/objects"
	"ottla/internal/node/membership"
)

// Bucket holds the settings of a bucket that keep or delete objects. A nil field is unknown.
type Bucket struct {
	Provider          string  `json:"provider"`
	SoftDeleteSeconds *int64  `json:"soft_delete_seconds"`
	Versioning        *bool   `json:"versioning"`
	Expiry            *string `json:"expiry"` // a lifecycle rule that deletes the store's objects, or ""
	// SoftDeleteAtLeast reports that SoftDeleteSeconds is only the provider's minimum.
	SoftDeleteAtLeast bool `json:"soft_delete_at_least,omitempty"`
	// Unchecked has the reasons why settings are unknown.
	Unchecked []string `json:"unchecked"`
	// Findings has the state of each setting. In a status, it includes what the brokers have found.
	Findings []objects.Finding `json:"findings"`

	settings objects.Settings
}

// inspectBucket returns the settings of a bucket, or nil for a directory.
func inspectBucket(ctx context.Context, store objects.Store) *Bucket {
	inspector, ok := objects.InspectorOf(store)
	if !ok {
		return nil
	}
	s := objects.ReadSettings(ctx, inspector)
	b := &Bucket{
		Provider:          inspector.Provider(),
		SoftDeleteAtLeast: s.SoftDeleteAtLeast,
		Unchecked:         s.UncheckedTexts(),
		Findings:          s.Findings(),
		settings:          s,
	}
	// A setting is known if it was found to be on, or if it could be read.
	if s.SoftDelete > 0 || s.WhyUnread(objects.AboutSoftDelete) == "" {
		b.SoftDeleteSeconds = new(wholeSeconds(s.SoftDelete))
	}
	if s.Versioning || s.WhyUnread(objects.AboutVersioning) == "" {
		b.Versioning = &s.Versioning
	}
	if expiry := cmp.Or(s.Expiry, s.Announced); expiry != "" || s.WhyUnread(objects.AboutLifecycle) == "" {
		b.Expiry = &expiry
	}
	return b
}

// Retention returns in words how long soft delete keeps an object. SoftDeleteSeconds must not be nil.
func (b *Bucket) Retention() string {
	span := phrase.SpanInWords(float64(*b.SoftDeleteSeconds))
	if b.SoftDeleteAtLeast {
		return "at least " + span
	}
	return span
}

// Lines describes each setting in words.
func (b *Bucket) Lines() []string {
	const effect = "; deleted objects still cost money, and are not erased"
	softDelete := b.describe(objects.SettingSoftDelete, "off")
	if b.SoftDeleteSeconds != nil && *b.SoftDeleteSeconds > 0 {
		softDelete = "ON for " + b.Retention() + effect
	}
	versioning := b.describe(objects.SettingVersioning, "off")
	if b.Versioning != nil && *b.Versioning {
		if objects.FindingOf(b.Findings, objects.SettingVersioning).State == objects.Fine {
			versioning = "ON; " + versioning
		} else {
			versioning = "ON" + effect + " unless a lifecycle rule expires all old versions"
		}
	}
	expiry := b.describe(objects.SettingExpiry, "none deletes the store's objects")
	if b.Expiry != nil && *b.Expiry != "" {
		expiry = "one WILL DELETE DATA, so remove it: " + phrase.Typed(*b.Expiry)
	}
	return []string{
		"soft delete: " + softDelete,
		"versioning: " + versioning,
		"lifecycle rules: " + expiry,
		"archiving: " + b.describe(objects.SettingArchive, "none"),
		"locks: " + b.describe(objects.SettingLock, "none"),
	}
}

func (b *Bucket) describe(setting, fine string) string {
	f := objects.FindingOf(b.Findings, setting)
	switch f.State {
	case objects.Harmful:
		return "HARMFUL: " + phrase.Typed(f.Detail)
	case objects.Fine:
		return phrase.Typed(cmp.Or(f.Detail, fine))
	}
	return "not checked"
}

// addBrokers completes the command's own check with that of the brokers, which may have other permissions, and see the
// responses to writes. It returns what is then known of the deleted objects that the bucket keeps.
func (b *Bucket) addBrokers(brokers []BrokerStatus) *member.Bucket {
	if b == nil {
		return nil
	}
	var all, live []member.Entry
	for _, broker := range brokers {
		all = append(all, broker.Entry)
		if broker.Lives && broker.Bucket != nil {
			live = append(live, broker.Entry)
		}
	}
	state := member.NewestBucket(all).After(b.settings, time.Now())
	if len(live) == 0 {
		b.Findings = state.Findings
	}
	for _, e := range live {
		b.adopt(e.Bucket.Findings)
	}
	if expiry := objects.FindingOf(b.Findings, objects.SettingExpiry); expiry.State == objects.Harmful {
		b.Expiry = &expiry.Detail
	}
	if state.Unknown != "" && len(live) > 0 && !b.keepsWithoutLimit() {
		state = member.NewestBucket(live)
	}
	state.Findings = b.Findings
	return &state
}

// adopt takes a broker's findings about the settings that are unchecked so far, and the harm that objects show.
func (b *Bucket) adopt(findings []objects.Finding) {
	for i, own := range b.Findings {
		other := objects.FindingOf(findings, own.Setting)
		fillsGap := own.State == objects.Unchecked && other.State != objects.Unchecked
		if fillsGap || (own.State == objects.Fine && other.FromObjects) {
			b.Findings[i] = other
		}
	}
}

func (b *Bucket) keepsWithoutLimit() bool {
	return b.SoftDeleteAtLeast || objects.FindingOf(b.Findings, objects.SettingVersioning).State == objects.Harmful
}

// danger describes a setting that makes data unreadable, or returns "".
func (b *Bucket) danger() string {
	if b == nil {
		return ""
	}
	if f := objects.FindingOf(b.Findings, objects.SettingExpiry); f.State == objects.Harmful {
		return "a lifecycle rule would delete data: " + f.Detail
	}
	if f := objects.FindingOf(b.Findings, objects.SettingArchive); f.State == objects.Harmful {
		return "the bucket archives data: " + f.Detail
	}
	return ""
}

// describeErasure sets s.Erasure, and keeps the brokers' own times within what the bucket allows.
func (s *ClusterStatus) describeErasure(entries []member.Entry) {
	var differences []string
	if s.Fitness != nil {
		differences = s.Fitness.Differences
	}
	s.Erasure = membership.ErasureOf(entries, differences)
	state := s.Bucket.addBrokers(s.Brokers)
	membership.LimitErasure(s.Erasure, state)
	if state == nil || (state.Unknown == "" && state.KeptMillis == 0) {
		return
	}
	for _, broker := range s.Brokers {
		if broker.Erasure != nil {
			var before time.Time
			if s.Erasure.Before != nil {
				before = *s.Erasure.Before
			}
			broker.Erasure.Before = before
		}
	}
}
