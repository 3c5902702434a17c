package objects

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
)

// Signs is what ordinary responses have shown of a bucket's settings. A change is a reason to read the settings.
type Signs struct{ expires, versioned, archived bool }

// SignsOf returns the signs of a bucket, without a request.
func SignsOf(bucket Inspector) (signs Signs) {
	switch s := bucket.(type) {
	case *S3:
		signs.expires = s.expiration.Load() != nil
		signs.versioned = s.sawVersion.Load() || s.writtenWithID.Load() != nil
		signs.archived = s.archived.name.Load() != nil
	case *Azure:
		last := s.versioned.Load()
		signs.versioned = last != nil && *last
		signs.archived = s.archived.name.Load() != nil
	}
	return signs
}

// archivedObject remembers one object that a listing has shown in a class that cannot be read immediately. Sweeps list
// all objects, so this needs no permission for the bucket's settings.
type archivedObject struct{ name atomic.Pointer[string] }

// note records the class of a listed object.
func (a *archivedObject) note(name string, archived bool) {
	if archived {
		a.name.Store(new(name))
	} else if last := a.name.Load(); last != nil && *last == name {
		a.name.CompareAndSwap(last, nil)
	}
}

// describe lists the object again, and describes it unless it has been restored or deleted. s must call note.
func (a *archivedObject) describe(ctx context.Context, s Store) string {
	last := a.name.Load()
	if last == nil {
		return ""
	}
	listed, err := s.List(ctx, *last, "", 1)
	if err == nil && (len(listed) == 0 || listed[0].Name != *last) {
		a.note(*last, false)
	}
	last = a.name.Load()
	if last == nil {
		return ""
	}
	return fmt.Sprintf("the object %q is archived, and cannot be read", *last)
}

// noteClass records the storage class of a listed object.
func (s *S3) noteClass(name, class string) {
	s.archived.note(name, isS3Archive(class))
	if class == "INTELLIGENT_TIERING" {
		s.sawTiered.Store(true)
	}
}

// s3Expiration is the expiry that S3 has announced for an object.
type s3Expiration struct {
	name, rule string
	empty      bool
}

// noteExpiration records the header of a response about an object. A rule may cover only some objects, so only the
// same object can show that the rule is gone.
func (s *S3) noteExpiration(ctx context.Context, name string, empty bool, header http.Header) {
	if rule := header.Get("X-Amz-Expiration"); s.announcesExpiry(rule) {
		s.recordExpiration(ctx, &s3Expiration{name: name, rule: rule, empty: empty})
	} else if last := s.expiration.Load(); last != nil && last.name == name {
		s.expiration.CompareAndSwap(last, nil)
	}
}

// announcesExpiry reports whether a value of x-amz-expiration means that the object will be deleted. Ceph also sends
// the header for a rule that expires only old versions.
func (s *S3) announcesExpiry(value string) bool {
	_, id, named := strings.Cut(value, `rule-id="`)
	harmless := s.versionRules.Load()
	disproved := named && harmless != nil && slices.Contains(*harmless, strings.TrimSuffix(id, `"`))
	return strings.Contains(value, "expiry-date") && !disproved
}

// recordExpiration records an announcement unless the rules disprove it. It reads them only for the first one. After
// that, Settings keeps them current.
func (s *S3) recordExpiration(ctx context.Context, e *s3Expiration) {
	s.announcing.Lock()
	defer s.announcing.Unlock()
	if s.expiration.Load() == nil && s.announcesExpiry(e.rule) {
		ctx, cancel := context.WithTimeout(ctx, SettingsWait)
		defer cancel()
		_, _ = s.readLifecycle(ctx) // After a failure, the announcement applies.
	}
	if s.announcesExpiry(e.rule) {
		s.expiration.Store(e)
	}
}

// noteWrittenVersion records the header of the response to a write. Its version id proves nothing before a read has one
// too, because R2 sends an id without keeping versions.
func (s *S3) noteWrittenVersion(name string, header http.Header) {
	if id := header.Get("X-Amz-Version-Id"); id != "" && id != "null" {
		s.writtenWithID.Store(&name)
	} else {
		s.wroteUnversioned.Store(true)
		s.sawNullVersion.CompareAndSwap(false, id == "null")
	}
}

// noteReadVersion records the header of the response to a read. One version id settles the matter, because S3 can only
// suspend versioning, which keeps the existing versions. A bucket with suspended versioning responds to a write
// without an id, like one that never had it, and to a read with the id "null".
func (s *S3) noteReadVersion(name string, header http.Header) {
	written := s.writtenWithID.Load()
	switch id := header.Get("X-Amz-Version-Id"); {
	case id == "null":
		s.sawNullVersion.Store(true)
	case id != "":
		s.sawVersion.Store(true)
	case written != nil && *written == name: // Another object may be older than versioning.
		s.readLackedID.Store(true)
	}
}

// inferVersioning returns what responses have shown of versioning, after the setting failed to be read with err. They
// never overrule an earlier reading of the setting.
func (s *S3) inferVersioning(ctx context.Context, err error) (on, known bool) {
	off := s.wroteUnversioned.Load()
	if written := s.writtenWithID.Load(); written != nil && !s.sawVersion.Load() {
		_, _ = s.Get(ctx, *written, 0, 1) // for noteReadVersion; a failure adds no evidence
		// If only some writes had an id, versioning has been switched, whatever the reads show.
		off = s.readLackedID.Load() && !s.wroteUnversioned.Load()
	}
	on = s.sawVersion.Load()
	if read := s.versionedWhenRead.Load(); read != nil && *read != on {
		return false, false
	}
	maybeSuspended := s.sawNullVersion.Load() && !hasS3Code(err, "NotImplemented")
	return on, on || (off && !maybeSuspended)
}

// recheckExpiration requests the object whose expiry was announced last, or a neighbour if it has been deleted. A
// failure leaves the announcement in place.
func (s *S3) recheckExpiration(ctx context.Context) {
	last := s.expiration.Load()
	if last == nil {
		return
	}
	header, err := s.headerOf(ctx, last.name, last.empty)
	if err == nil {
		s.noteExpiration(ctx, last.name, last.empty, header)
		return
	}
	if !hasS3Code(err, "NoSuchKey") {
		return
	}
	neighbours, err := s.List(ctx, last.name[:strings.LastIndex(last.name, "/")+1], "", 1)
	if err != nil {
		return
	}
	for _, o := range neighbours {
		if header, err = s.headerOf(ctx, o.Name, o.Size == 0); err != nil {
			return
		}
		s.noteExpiration(ctx, o.Name, o.Size == 0, header)
	}
	// If the neighbour expires too, its announcement has replaced last, and remains.
	s.expiration.CompareAndSwap(last, nil)
}

// headerOf reads at most one byte of an object. The response to HEAD would not have the code of an error.
func (s *S3) headerOf(ctx context.Context, name string, empty bool) (http.Header, error) {
	r := s3Request{method: http.MethodGet, key: s.prefix + name}
	if !empty {
		r.header = http.Header{"Range": {"bytes=0-0"}}
	}
	resp, err := s.send(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp.Header, resp.Body.Close()
}
