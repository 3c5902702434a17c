package objects

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/phrase"
)

// Provider implements Inspector. Other servers with the S3 API count as AWS.
func (*S3) Provider() string { return "aws" }

// Settings implements Inspector. S3 has no soft delete.
func (s *S3) Settings(ctx context.Context) (out Settings) {
	s.readVersioning(ctx, &out)
	s.readRules(ctx, &out)
	if out.Versioning || out.WhyUnread(AboutVersioning) != "" { // Object Lock needs versioning.
		s.readLock(ctx, &out)
	}
	s.recheckExpiration(ctx)
	out.Announced = s.expiry()
	out.Archived = s.archived.describe(ctx, s)
	return out
}

func (s *S3) setting(ctx context.Context, name string, result any) error {
	return s.document(ctx, s3Request{method: http.MethodGet, query: url.Values{name: {""}}}, result)
}

// readVersioning prefers the setting to the headers of responses, because some servers send a version id without
// keeping versions. Suspended versioning counts as on: it keeps the objects that were written before.
func (s *S3) readVersioning(ctx context.Context, out *Settings) {
	var versioning struct {
		XMLName xml.Name `xml:"VersioningConfiguration"`
		Status  string
	}
	err := s.setting(ctx, "versioning", &versioning)
	if err != nil {
		on, known := s.inferVersioning(ctx, err)
		out.Versioning = on
		if !known {
			out.addUnread(AboutVersioning, "versioning: "+whyUnread(err, "s3:GetBucketVersioning"))
		}
		return
	}
	out.Versioning = versioning.Status == "Enabled" || versioning.Status == "Suspended"
	s.versionedWhenRead.Store(new(out.Versioning))
	if !out.Versioning && versioning.Status != "" {
		out.addUnread(AboutVersioning, fmt.Sprintf("versioning: the status %.40q is unknown", versioning.Status))
	}
}

// readLifecycle reads the rules, and updates s.versionRules.
func (s *S3) readLifecycle(ctx context.Context) (lifecycle s3Lifecycle, err error) {
	if err := s.setting(ctx, "lifecycle", &lifecycle); err != nil {
		s.versionRules.Store(nil)
		return s3Lifecycle{}, err
	}
	s.versionRules.Store(new(lifecycle.versionRules(s.prefix)))
	return lifecycle, nil
}

func (s *S3) readRules(ctx context.Context, out *Settings) {
	lifecycle, err := s.readLifecycle(ctx)
	if err != nil {
		if !hasS3Code(err, "NoSuchLifecycleConfiguration") {
			out.addUnread(AboutLifecycle, "lifecycle rules: "+whyUnread(err, "s3:GetLifecycleConfiguration"))
		}
		return
	}
	tiered := false
	for _, r := range lifecycle.Rule {
		out.Expiry = cmp.Or(out.Expiry, r.expiry(s.prefix))
		out.Archive = cmp.Or(out.Archive, r.archive(s.prefix))
		out.VersionsKept = shorterPeriod(out.VersionsKept, r.versionsKept(s.prefix))
		tiered = tiered || (r.selectsAny(s.prefix) && slices.Contains(r.Classes, "INTELLIGENT_TIERING"))
	}
	// Brokers write to the default class, so only a rule brings objects into Intelligent-Tiering.
	if out.Archive == "" && (tiered || s.sawTiered.Load()) {
		s.readArchiveTiers(ctx, out)
	}
}

// readArchiveTiers reads the configurations of Intelligent-Tiering. Each enables a tier that needs a restore.
func (s *S3) readArchiveTiers(ctx context.Context, out *Settings) {
	var list struct {
		XMLName        xml.Name
		IsTruncated    bool
		Configurations []struct {
			s3Filter
			ID string `xml:"Id"`
		} `xml:"IntelligentTieringConfiguration"`
	}
	err := s.setting(ctx, "intelligent-tiering", &list)
	// One configuration that applies settles the matter, even if the list is incomplete.
	for _, c := range list.Configurations {
		if c.selectsAny(s.prefix) {
			out.Archive = fmt.Sprintf("the configuration %q of Intelligent-Tiering archives idle objects", c.ID)
			return
		}
	}
	switch {
	case err != nil:
		out.addUnread(AboutArchiveTiers, "archive tiers: "+whyUnread(err, "s3:GetIntelligentTieringConfiguration"))
	case list.IsTruncated || !strings.Contains(list.XMLName.Local, "IntelligentTiering"):
		out.addUnread(AboutArchiveTiers, "archive tiers: the server did not list all configurations")
	}
}

// readLock reads the default retention of Object Lock. Lifecycle rules do not remove a locked version.
func (s *S3) readLock(ctx context.Context, out *Settings) {
	var lock struct {
		XMLName xml.Name `xml:"ObjectLockConfiguration"`
		Days    uint16   `xml:"Rule>DefaultRetention>Days"`
		Years   uint8    `xml:"Rule>DefaultRetention>Years"`
	}
	err := s.setting(ctx, "object-lock", &lock)
	if err != nil && !hasS3Code(err, "ObjectLockConfigurationNotFoundError") {
		out.addUnread(AboutLock, "object lock: "+whyUnread(err, "s3:GetBucketObjectLockConfiguration"))
	}
	const leapYear = 366 * day
	out.LockedFor = time.Duration(lock.Days)*day + time.Duration(lock.Years)*leapYear
	if out.LockedFor > 0 {
		out.Lock = "Object Lock keeps every object for " + phrase.SpanInWords(out.LockedFor.Seconds())
	}
}

func hasS3Code(err error, code string) bool {
	e, ok := errors.AsType[*serverError](err)
	return ok && e.Code == code
}

// whyUnread explains a failure to read a setting. The advice in the error itself is about objects.
func whyUnread(err error, permission string) string {
	e, ok := errors.AsType[*serverError](err)
	switch {
	case ok && e.Code == "AccessDenied":
		return "access is denied; grant " + permission
	case ok && e.Code != "":
		return fmt.Sprintf("the server responds with %.60s (status %d)", e.Code, e.status)
	}
	return err.Error()
}
