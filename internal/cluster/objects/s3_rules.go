package objects

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
	"time"
)

// s3Filter selects the objects of a lifecycle rule or of a configuration of Intelligent-Tiering. Its prefix has three
// possible places.
type s3Filter struct {
	Status, Prefix string
	FilterPrefix   string     `xml:"Filter>Prefix"`
	AndPrefix      string     `xml:"Filter>And>Prefix"`
	Tag            string     `xml:"Filter>Tag>Key"`
	AndTags        []struct{} `xml:"Filter>And>Tag"`
	Above          *int64     `xml:"Filter>ObjectSizeGreaterThan"`
	Below          *int64     `xml:"Filter>ObjectSizeLessThan"`
	AndAbove       *int64     `xml:"Filter>And>ObjectSizeGreaterThan"`
	AndBelow       *int64     `xml:"Filter>And>ObjectSizeLessThan"`
}

func (f *s3Filter) prefix() string { return cmp.Or(f.Prefix, f.FilterPrefix, f.AndPrefix) }

// selectsAny reports whether the filter may select an object below prefix. One that requires a tag never does, because
// the objects have none.
func (f *s3Filter) selectsAny(prefix string) bool {
	overlaps := strings.HasPrefix(prefix, f.prefix()) || strings.HasPrefix(f.prefix(), prefix)
	return f.Status == "Enabled" && f.Tag == "" && len(f.AndTags) == 0 && overlaps
}

// selectsAll reports whether the filter selects every object below prefix that can hold a record.
func (f *s3Filter) selectsAll(prefix string) bool {
	above := cmp.Or(f.Above, f.AndAbove)
	bySize := (above != nil && *above > 0) || f.Below != nil || f.AndBelow != nil
	return f.selectsAny(prefix) && strings.HasPrefix(prefix, f.prefix()) && !bySize
}

// s3Rule is a lifecycle rule.
type s3Rule struct {
	s3Filter
	ID             string
	Expiration     s3RuleExpiration
	Classes        []string   `xml:"Transition>StorageClass"`
	NoncurrentDays uint16     `xml:"NoncurrentVersionExpiration>NoncurrentDays"`
	VersionsSpared int        `xml:"NoncurrentVersionExpiration>NewerNoncurrentVersions"`
	Others         []xml.Name `xml:",any"`
}

// s3RuleExpiration is the action of a rule on current objects and delete markers.
type s3RuleExpiration struct {
	Days   *int
	Date   string
	Others []xml.Name `xml:",any"`
}

// s3Lifecycle is the lifecycle configuration of a bucket.
type s3Lifecycle struct {
	XMLName xml.Name `xml:"LifecycleConfiguration"`
	Rule    []s3Rule
}

// versionRules returns the ids of the rules that expire only old versions. It returns none if any rule may expire a
// current object below prefix, because a response announces only one rule, which would hide that one.
func (l *s3Lifecycle) versionRules(prefix string) (ids []string) {
	for _, r := range l.Rule {
		if !r.isUnderstood() || r.expiry(prefix) != "" {
			return nil
		}
		if r.NoncurrentDays > 0 && r.Expiration.Days == nil && r.Expiration.Date == "" {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// isUnderstood reports whether the status and all actions of the rule have a known meaning.
func (r *s3Rule) isUnderstood() bool {
	harmless := []string{"ExpiredObjectDeleteMarker", "AbortIncompleteMultipartUpload", "NoncurrentVersionTransition"}
	for _, element := range slices.Concat(r.Others, r.Expiration.Others) {
		if !slices.Contains(harmless, element.Local) {
			return false
		}
	}
	validDays := r.Expiration.Days == nil || *r.Expiration.Days > 0
	return validDays && (r.Status == "Enabled" || r.Status == "Disabled")
}

// expiry describes the rule if it deletes current objects below prefix, and returns "" otherwise.
func (r *s3Rule) expiry(prefix string) string {
	switch {
	case !r.selectsAny(prefix):
		return ""
	case r.Expiration.Days != nil && *r.Expiration.Days > 0:
		return fmt.Sprintf("the rule %q deletes objects after %d days", r.ID, *r.Expiration.Days)
	case r.Expiration.Date != "":
		return fmt.Sprintf("the rule %q deletes objects from %.10s on", r.ID, r.Expiration.Date)
	}
	return ""
}

// archive describes the rule if it moves current objects below prefix to an archive, and returns "" otherwise.
func (r *s3Rule) archive(prefix string) string {
	for _, class := range r.Classes {
		if isS3Archive(class) && r.selectsAny(prefix) {
			return fmt.Sprintf("the rule %q moves objects to %s, where they cannot be read", r.ID, class)
		}
	}
	return ""
}

// isS3Archive reports whether the objects of a storage class must be restored before they can be read.
func isS3Archive(class string) bool { return class == "GLACIER" || class == "DEEP_ARCHIVE" }

// versionsKept returns the time within which the rule removes every old version below prefix, or 0 if it spares some.
func (r *s3Rule) versionsKept(prefix string) time.Duration {
	if r.NoncurrentDays == 0 || r.VersionsSpared > 0 || !r.selectsAll(prefix) {
		return 0
	}
	return time.Duration(r.NoncurrentDays)*day + lifecycleLag
}

// shorterPeriod returns the shorter of two periods, of which 0 is endless.
func shorterPeriod(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}
