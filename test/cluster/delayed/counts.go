package delayed

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Kind is a kind of request.
type Kind string

// The kinds of requests. Get includes HeadObject. Other is HeadBucket and GetBucketLocation.
const (
	Put    Kind = "put"
	Get    Kind = "get"
	List   Kind = "list"
	Delete Kind = "delete"
	Other  Kind = "other"
)

// Class identifies the requests that are counted together.
type Class struct {
	Kind Kind
	// Prefix is the key up to and including its first slash, such as "log/", or "" if it has none. A list request is
	// classified by its prefix, and DeleteObjects by its first key. The prefix of a volume, such as "v/1/", is skipped.
	Prefix string
}

// Count is a number of requests, including failed ones, and the bytes of objects that they transferred.
type Count struct{ Requests, Bytes int64 }

// Counts holds a count for each class that has had a request.
type Counts map[Class]Count

// Counts returns a copy of the counts since the start.
func (s *Server) Counts() Counts {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.counts)
}

func (s *Server) count(kind Kind, key string, requests, bytes int64) {
	if rest, found := strings.CutPrefix(key, "v/"); found {
		_, key, _ = strings.Cut(rest, "/")
	}
	class := Class{kind, key[:strings.IndexByte(key, '/')+1]}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counts[class]
	s.counts[class] = Count{c.Requests + requests, c.Bytes + bytes}
}

// Since returns the increase over earlier counts.
func (c Counts) Since(earlier Counts) Counts {
	out := Counts{}
	for class, now := range c {
		if then := earlier[class]; now != then {
			out[class] = Count{now.Requests - then.Requests, now.Bytes - then.Bytes}
		}
	}
	return out
}

// Total returns the sum for one kind over all prefixes.
func (c Counts) Total(kind Kind) (total Count) {
	for class, count := range c {
		if class.Kind == kind {
			total.Requests += count.Requests
			total.Bytes += count.Bytes
		}
	}
	return total
}

// String returns the counts on one line, sorted by kind and prefix.
func (c Counts) String() string {
	var parts []string
	for class, count := range c {
		part := fmt.Sprintf("%s %s* %d", class.Kind, class.Prefix, count.Requests)
		if count.Bytes > 0 {
			part += fmt.Sprintf(" (%.1f MiB)", float64(count.Bytes)/(1<<20))
		}
		parts = append(parts, part)
	}
	slices.Sort(parts)
	return strings.Join(parts, ", ")
}
