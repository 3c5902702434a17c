package objects

import (
	"context"
	"fmt"
	"time"
)

// SettingsWait is how long ReadSettings waits for the next response.
const SettingsWait = 5 * time.Second

// versionsSample is how many objects are listed to find old versions in a bucket whose versioning is off.
const versionsSample = 100

// Settings are the properties of a bucket that keep deleted objects, or delete objects that are in use. A zero field
// means "off" only if Unchecked is empty.
type Settings struct {
	// SoftDelete is how long the provider keeps, and bills, a deleted or replaced object.
	SoftDelete time.Duration
	// SoftDeleteAtLeast reports that soft delete is on, but that SoftDelete is only the provider's minimum.
	SoftDeleteAtLeast bool
	// Versioning reports whether deleted and replaced objects remain as older versions, or have remained.
	Versioning bool
	// VersionsKept is the time within which lifecycle rules remove every older version, or 0 if none is known to.
	VersionsKept time.Duration
	// RulesHidden reports that no permission lets Ottla read the provider's lifecycle rules.
	RulesHidden bool
	// Expiry describes a lifecycle rule that deletes objects below the store's prefix.
	Expiry string
	// Announced is such a rule as S3 announces it in its responses, which needs no permission.
	Announced string
	// Archive describes a rule that moves those objects to a class in which they cannot be read immediately.
	Archive string
	// Archived describes an object that is already in such a class.
	Archived string
	// Lock describes a retention policy or a hold that applies to new objects. LockedFor is its period, if known.
	Lock      string
	LockedFor time.Duration
	// Unchecked has an entry for each setting that could not be read.
	Unchecked []Unread
}

// Subjects is a set of the parts of a bucket's configuration.
type Subjects uint8

// The parts that can fail to be read separately.
const (
	AboutSoftDelete Subjects = 1 << iota
	AboutVersioning
	AboutLifecycle
	AboutArchiveTiers
	AboutLock

	AboutAll = ^Subjects(0)
)

// Unread is a failure to read a part of a bucket's configuration.
type Unread struct {
	About Subjects
	Text  string // for the operator, in the form "versioning: the reason"
}

func (s *Settings) addUnread(about Subjects, text string) {
	s.Unchecked = append(s.Unchecked, Unread{About: about, Text: text})
}

// WhyUnread returns the text of the first failure to read one of the subjects, or "" if they were read.
func (s Settings) WhyUnread(about Subjects) string {
	for _, u := range s.Unchecked {
		if u.About&about != 0 {
			return u.Text
		}
	}
	return ""
}

// UncheckedTexts returns the texts of s.Unchecked. The result is never nil.
func (s Settings) UncheckedTexts() []string {
	texts := make([]string, len(s.Unchecked))
	for i, u := range s.Unchecked {
		texts[i] = u.Text
	}
	return texts
}

// Inspector is implemented by the stores that are a provider's buckets.
type Inspector interface {
	// Provider returns "aws", "google" or "azure".
	Provider() string
	// Settings reads the bucket's settings. It does not retry, and reports failures in Settings.Unchecked. It has no
	// time limit; see ReadSettings.
	Settings(ctx context.Context) Settings
}

// ReadSettings calls bucket.Settings, whose requests bypass the Observer, and stops it after SettingsWait without
// progress. A listing may need many requests, especially in a bucket that keeps deleted objects.
func ReadSettings(ctx context.Context, bucket Inspector) Settings {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(SettingsWait, func() { cancel(fmt.Errorf("no response for %s", SettingsWait)) })
	defer timer.Stop()
	return bucket.Settings(withProgress(ctx, func(int) { timer.Reset(SettingsWait) }))
}

// InspectorOf returns the bucket that s is or wraps. It reports false for other stores, such as a directory.
func InspectorOf(s Store) (Inspector, bool) {
	i, ok := innermost(s).(Inspector)
	return i, ok
}

// innermost returns s without its wrappers.
func innermost(s Store) Store {
	for {
		switch wrapper := s.(type) {
		case *Observer:
			s = wrapper.store
		case retrying:
			s = wrapper.store
		case interface{ Unwrap() Store }:
			s = wrapper.Unwrap()
		default:
			return s
		}
	}
}
