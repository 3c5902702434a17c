package objects

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// gcsRule is a lifecycle rule. An object must meet all of its conditions. Those that are left out here, such as the
// age, are assumed to be met one day.
type gcsRule struct {
	Action    struct{ Type string }
	Condition struct {
		MatchesPrefix, MatchesSuffix                 []string
		IsLive                                       *bool
		NumNewerVersions                             int
		DaysSinceNoncurrentTime, DaysSinceCustomTime *int
		NoncurrentTimeBefore, CustomTimeBefore       string
		Age                                          *uint16
		CreatedBefore                                string
		MatchesStorageClass                          []string
	}
}

// deletesBelow reports whether the rule may delete the current version of an object that a broker wrote below prefix.
func (r gcsRule) deletesBelow(prefix string) bool {
	c := r.Condition
	noncurrentTime := c.DaysSinceNoncurrentTime != nil || c.NoncurrentTimeBefore != ""
	oldVersions := (c.IsLive != nil && !*c.IsLive) || c.NumNewerVersions > 0 || noncurrentTime
	customTime := c.DaysSinceCustomTime != nil || c.CustomTimeBefore != "" // brokers set none
	if r.Action.Type != "Delete" || oldVersions || customTime {
		return false
	}
	overlaps := func(p string) bool { return strings.HasPrefix(p, prefix) || strings.HasPrefix(prefix, p) }
	mayEndName := func(suffix string) bool { return path.Ext(suffix) == "" } // names have no dot below the prefix
	prefixMatches := len(c.MatchesPrefix) == 0 || slices.ContainsFunc(c.MatchesPrefix, overlaps)
	suffixMatches := len(c.MatchesSuffix) == 0 || slices.ContainsFunc(c.MatchesSuffix, mayEndName)
	return prefixMatches && suffixMatches
}

// versionsKept returns the time within which the rule removes every old version below prefix, or 0 if it spares some.
// The last version of a deleted object has no newer one.
func (r gcsRule) versionsKept(prefix string) time.Duration {
	c := r.Condition
	covers := func(p string) bool { return strings.HasPrefix(prefix, p) }
	byName := len(c.MatchesSuffix) > 0 || (len(c.MatchesPrefix) > 0 && !slices.ContainsFunc(c.MatchesPrefix, covers))
	byDate := c.CreatedBefore != "" || c.NoncurrentTimeBefore != "" || c.CustomTimeBefore != ""
	byState := (c.IsLive != nil && *c.IsLive) || c.NumNewerVersions > 0 || c.DaysSinceCustomTime != nil
	if r.Action.Type != "Delete" || byName || byDate || byState || len(c.MatchesStorageClass) > 0 {
		return 0
	}
	days := 0
	if c.DaysSinceNoncurrentTime != nil {
		days = *c.DaysSinceNoncurrentTime
	}
	if c.Age != nil {
		days = max(days, int(*c.Age))
	}
	return time.Duration(days)*day + lifecycleLag
}

// Provider implements Inspector.
func (s *GCS) Provider() string { return "google" }

// Settings implements Inspector. No storage class is harmful, because Google serves even Archive immediately.
func (s *GCS) Settings(ctx context.Context) Settings {
	var b struct {
		Kind                  string
		Versioning            struct{ Enabled bool }
		Lifecycle             struct{ Rule []gcsRule }
		DefaultEventBasedHold bool
		RetentionPolicy       *struct {
			RetentionPeriod uint32 `json:",string"`
		}
		SoftDeletePolicy struct {
			RetentionDurationSeconds uint32 `json:",string"`
		}
	}
	r := gcsRequest{
		method: http.MethodGet,
		path:   s.bucketPath(),
		query:  url.Values{"fields": {"kind,versioning,lifecycle,softDeletePolicy,retentionPolicy,defaultEventBasedHold"}},
	}
	isBucket := func() bool { return b.Kind == "storage#bucket" }
	if err := s.aboutBucket(s.document(ctx, r, &b, isBucket)); err != nil {
		reason := err.Error()
		if e, ok := errors.AsType[*gcsError](err); ok && e.status == http.StatusForbidden && !e.isBusy() {
			reason = "grant storage.buckets.get on the bucket"
		}
		return Settings{
			Unchecked: []Unread{
				{About: AboutSoftDelete, Text: "soft delete: " + reason},
				{About: AboutVersioning, Text: "versioning: " + reason},
				{About: AboutLifecycle | AboutLock, Text: "lifecycle rules and locks: " + reason},
			},
		}
	}
	out := Settings{
		SoftDelete: time.Duration(b.SoftDeletePolicy.RetentionDurationSeconds) * time.Second,
		Versioning: b.Versioning.Enabled,
	}
	if i := slices.IndexFunc(b.Lifecycle.Rule, func(r gcsRule) bool { return r.deletesBelow(s.prefix) }); i >= 0 {
		out.Expiry = fmt.Sprintf("rule %d of %d, with the action Delete", i+1, len(b.Lifecycle.Rule))
	}
	if !out.Versioning { // Old versions remain after versioning has been turned off.
		var err error
		if out.Versioning, err = s.hasOldVersions(ctx); err != nil {
			out.addUnread(AboutVersioning, "versioning: "+err.Error())
		}
	}
	for _, r := range b.Lifecycle.Rule {
		out.VersionsKept = shorterPeriod(out.VersionsKept, r.versionsKept(s.prefix))
	}
	switch {
	case b.RetentionPolicy != nil:
		out.Lock = "the bucket has a retention policy"
		out.LockedFor = time.Duration(b.RetentionPolicy.RetentionPeriod) * time.Second
	case b.DefaultEventBasedHold:
		out.Lock = "the bucket puts a hold on each new object"
	}
	return out
}

// hasOldVersions reports whether versions remain from a time with versioning. The first page of a listing shows that,
// because it has the heartbeats, which are replaced all the time.
func (s *GCS) hasOldVersions(ctx context.Context) (bool, error) {
	type item struct{ TimeDeleted time.Time }
	var page struct {
		Kind  string
		Items []item
	}
	query := url.Values{
		"versions":   {"true"},
		"prefix":     {s.prefix},
		"maxResults": {strconv.Itoa(versionsSample)},
		"fields":     {"kind,items(timeDeleted)"},
	}
	r := gcsRequest{method: http.MethodGet, path: s.bucketPath() + "/o", query: query}
	err := s.aboutBucket(s.document(ctx, r, &page, func() bool { return page.Kind == "storage#objects" }))
	return slices.ContainsFunc(page.Items, func(i item) bool { return !i.TimeDeleted.IsZero() }), err
}
