package objects

import (
	"context"
	"encoding/xml"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

const (
	// azureRecent is the age up to which a blob, or the response to a deletion, shows the present settings.
	azureRecent = 10 * time.Minute
	// azureDay is the unit of soft delete's retention, and its minimum.
	azureDay = 24 * time.Hour
	// keptPagesMax is how many pages of a listing are searched for a soft-deleted blob.
	keptPagesMax = 10
)

// azureDeletion is Azure's response to the deletion of a blob.
type azureDeletion struct {
	name      string
	permanent bool
	at        time.Time
}

// Provider implements Inspector.
func (s *Azure) Provider() string { return "azure" }

// Settings implements Inspector.
func (s *Azure) Settings(ctx context.Context) (settings Settings) {
	var err, versioningErr error
	settings.SoftDelete, err = s.softDelete(ctx)
	settings.Versioning, versioningErr = s.versioning(ctx)
	if err != nil {
		// The inference comes after the reading of versioning, which changes what a deletion shows.
		inferred := s.inferSoftDelete(ctx, &settings)
		if !inferred {
			settings.addUnread(AboutSoftDelete, "soft delete: "+err.Error())
		} else if settings.SoftDeleteAtLeast {
			settings.addUnread(AboutSoftDelete, "the retention of soft delete: "+err.Error())
		}
	}
	if versioningErr == nil && !settings.Versioning {
		settings.Versioning, versioningErr = s.hasOldVersions(ctx)
	}
	if versioningErr != nil {
		settings.addUnread(AboutVersioning, "versioning: "+versioningErr.Error())
	}
	if settings.Lock, err = s.lock(ctx); err != nil {
		settings.addUnread(AboutLock, "locks: "+err.Error())
	}
	settings.RulesHidden = true
	settings.Archived = s.archived.describe(ctx, s)
	settings.addUnread(AboutLifecycle, "lifecycle rules: credentials for blobs cannot read them; "+
		`run "az storage account management-policy show"`)
	return settings
}

// hasOldVersions reports whether versions remain from a time with versioning. The first page of a listing shows that,
// because it has the heartbeats, which are replaced all the time.
func (s *Azure) hasOldVersions(ctx context.Context) (bool, error) {
	query := url.Values{
		"restype": {"container"}, "comp": {"list"}, "include": {"versions"},
		"maxresults": {strconv.Itoa(versionsSample)},
	}
	if s.prefix != "" {
		query.Set("prefix", s.prefix)
	}
	var page azurePage
	if err := s.document(ctx, "/"+s.container, query, &page); err != nil {
		return false, err
	}
	if page.Blobs == nil {
		return false, s.foreign(http.StatusOK)
	}
	for _, b := range page.Blobs.Blob {
		if b.Version != "" && !b.IsCurrentVersion {
			return true, nil
		}
	}
	return false, nil
}

// lock describes the container's immutability policy or legal hold, or returns "" if it has neither.
func (s *Azure) lock(ctx context.Context) (string, error) {
	r := azureRequest{method: http.MethodGet, path: "/" + s.container, query: url.Values{"restype": {"container"}}}
	header, err := s.exchange(ctx, r, http.StatusOK)
	switch {
	case err != nil:
		return "", err
	case header.Get("X-Ms-Has-Immutability-Policy") == "true":
		return "the container has an immutability policy", nil
	case header.Get("X-Ms-Has-Legal-Hold") == "true":
		return "the container has a legal hold", nil
	}
	return "", nil
}

func (s *Azure) softDelete(ctx context.Context) (time.Duration, error) {
	var properties struct {
		XMLName xml.Name `xml:"StorageServiceProperties"`
		Enabled *bool    `xml:"DeleteRetentionPolicy>Enabled"`
		Days    uint16   `xml:"DeleteRetentionPolicy>Days"`
	}
	err := s.document(ctx, "/", url.Values{"restype": {"service"}, "comp": {"properties"}}, &properties)
	e, _ := errors.AsType[*azureError](err)
	switch {
	case e != nil && e.code != "" && e.isDenial() && s.account.sas != nil:
		// The advice in the error itself is about blobs, and would blame a signature that works.
		return 0, errors.New("the shared access signature must be one for the account, with the resource type Service")
	case isAzureError(err, http.StatusForbidden, "AuthorizationPermissionMismatch"):
		return 0, errors.New("the credentials lack Microsoft.Storage/storageAccounts/blobServices/read on the account")
	case err != nil:
		return 0, err
	case properties.Enabled == nil || (*properties.Enabled && properties.Days == 0):
		return 0, errors.New("the server did not report its retention policy")
	case !*properties.Enabled:
		return 0, nil
	}
	return time.Duration(properties.Days) * azureDay, nil
}

// inferSoftDelete sets the fields of soft delete with the permissions of a container, and reports whether it has found
// evidence. Only a deletion can show that it is off. With versioning, which keeps a blob anyway, it shows nothing.
func (s *Azure) inferSoftDelete(ctx context.Context, settings *Settings) bool {
	last := s.recentDeletion(ctx)
	if last == nil || settings.Versioning {
		// Each broker deletes objects below check/ at startup. Later it deletes others all the time.
		settings.SoftDelete = s.keptFor(ctx, checkPrefix)
		if settings.SoftDelete == 0 {
			settings.SoftDelete = s.keptFor(ctx, "")
		}
		return settings.SoftDelete > 0
	}
	if !last.permanent {
		settings.SoftDelete = s.keptFor(ctx, last.name)
		if settings.SoftDelete == 0 {
			settings.SoftDelete = azureDay
			settings.SoftDeleteAtLeast = true
		}
	}
	return true
}

// recentDeletion returns a recent response to a deletion, or nil. A broker without a volume deletes only at startup, so
// it renews the response with an empty blob. A process that has never deleted may be a reader, and writes nothing.
func (s *Azure) recentDeletion(ctx context.Context) *azureDeletion {
	last := s.lastDeletion.Load()
	if last == nil || time.Since(last.at) <= azureRecent {
		return last
	}
	name := newCheckName()
	if err := s.Put(ctx, name, nil); err != nil {
		return nil
	}
	err := s.Delete(ctx, []string{name})
	if renewed := s.lastDeletion.Load(); err == nil && renewed != last {
		return renewed
	}
	return nil
}

// keptFor returns the longest retention of the first soft-deleted blobs below prefix. It returns 0 if it finds none or
// fails, which proves nothing.
func (s *Azure) keptFor(ctx context.Context, prefix string) (retention time.Duration) {
	query := url.Values{
		"restype": {"container"}, "comp": {"list"}, "include": {"deleted"}, "maxresults": {strconv.Itoa(pageMax)},
	}
	if s.prefix+prefix != "" {
		query.Set("prefix", s.prefix+prefix)
	}
	for range keptPagesMax {
		var page azurePage
		if err := s.document(ctx, "/"+s.container, query, &page); err != nil || page.Blobs == nil {
			return 0
		}
		for _, b := range page.Blobs.Blob {
			if !b.Deleted {
				continue
			}
			kept := (time.Duration(b.RemainingDays) + 1) * azureDay // Azure does not count the day that has started.
			if at, err := http.ParseTime(b.DeletedTime); err == nil {
				kept += max(time.Since(at), 0).Truncate(azureDay)
			}
			retention = max(retention, kept)
		}
		if retention > 0 || page.NextMarker == "" {
			break
		}
		query.Set("marker", page.NextMarker)
	}
	return retention
}

// versioning reports whether new blobs get a version. Only the management API has the setting itself. Without a write
// of this process to judge by, it looks at the newest blob of the first page, where a cluster has its heartbeats.
func (s *Azure) versioning(ctx context.Context) (bool, error) {
	if versioned := s.versioned.Load(); versioned != nil {
		return *versioned, nil
	}
	page, err := s.List(ctx, "", "", pageMax)
	if err != nil {
		return false, err
	}
	unknown := errors.New(`no recent object shows it; run "az storage account blob-service-properties show"`)
	if len(page) == 0 {
		return false, unknown
	}
	newest := slices.MaxFunc(page, func(a, b Object) int { return a.Modified.Compare(b.Modified) })
	header, err := s.exchange(ctx, azureRequest{method: http.MethodHead, path: s.blobPath(newest.Name)}, http.StatusOK)
	if err == nil {
		err = s.checkBlob(http.StatusOK, header)
	}
	switch {
	case err != nil:
		return false, err
	case header.Get("X-Ms-Version-Id") != "":
		return true, nil
	case time.Since(newest.Modified) > azureRecent: // Versioning may have been turned on since.
		return false, unknown
	}
	return false, nil
}
