package objects

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"ottla/internal/base/disk"
)

// ErrRefused marks a request that the store will keep rejecting until an operator corrects permissions, names or
// settings.
var ErrRefused = errors.New("the store rejected the request")

// CheckLocation validates a location as Open does, without sending requests or creating a directory.
func CheckLocation(location string) error {
	if strings.HasPrefix(location, S3Prefix) {
		_, err := NewS3(location)
		return err
	}
	// A location with a scheme is a mistyped bucket URL, not a directory. A single letter is allowed, because it is a
	// drive on Windows.
	if scheme, rest, found := strings.Cut(location, ":/"); found && len(scheme) > 1 && !strings.ContainsAny(scheme, `/\`) {
		typed := scheme + ":/"
		if strings.HasPrefix(rest, "/") {
			typed += "/"
		}
		return fmt.Errorf("the location must be s3://BUCKET/PREFIX or a directory, not %s", typed)
	}
	return nil
}

// Open returns the store at location, which is s3://BUCKET/PREFIX or a local directory. local reports whether only
// processes on this machine can reach the store.
func Open(location string) (store Store, local bool, err error) {
	if err := CheckLocation(location); err != nil {
		return nil, false, err
	}
	if !strings.HasPrefix(location, S3Prefix) {
		store, err = NewDir(disk.OS(), location)
		return store, true, err
	}
	s, err := NewS3(location)
	if err != nil {
		return nil, false, err
	}
	return s, s.OnLoopback(), nil
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && ip.IsLoopback()
}
