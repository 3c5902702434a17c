package objects

import (
	"context"
	"strings"
)

// checkSettings describes the lifecycle rule that deletes the objects of s, or returns "" if none is known. If s is an
// Observer, it logs the settings that keep deleted objects, and those that it could not read.
func checkSettings(ctx context.Context, s Store) (rule string) {
	o, observed := s.(*Observer)
	if observed {
		s = o.store
	}
	bucket, ok := s.(Inspector)
	// A store that announces an expiry with each write needs no further request or permission.
	if _, announces := s.(expiring); announces || !ok {
		return expiryOf(s)
	}
	settings := ReadSettings(ctx, bucket)
	if observed && (settings.SoftDelete > 0 || (settings.Versioning && settings.VersionsKept == 0)) {
		retention := settings.SoftDelete.String()
		if settings.SoftDeleteAtLeast {
			retention = "at least " + retention
		}
		o.logger.Warn("the bucket keeps deleted objects, which costs money and delays erasure",
			"soft_delete", retention, "versioning", settings.Versioning)
	}
	if observed && len(settings.Unchecked) > 0 {
		o.logger.Info("some settings of the bucket were not checked",
			"reasons", strings.Join(settings.UncheckedTexts(), "; "))
	}
	return settings.Expiry
}
