package objects

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"ottla/internal/base/disk"
)

// ErrRefused marks a request that the store will keep rejecting until an operator corrects permissions, names or
// settings.
var ErrRefused = errors.New("the store rejected the request")

// The schemes of the locations gs://BUCKET/PREFIX and azblob://ACCOUNT/CONTAINER/PREFIX.
const (
	GCSPrefix   = "gs://"
	AzurePrefix = "azblob://"
)

// BucketForms lists the locations of buckets, for messages.
const BucketForms = "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azblob://ACCOUNT/CONTAINER/PREFIX"

// IsBucket reports whether location names a store that is reached over the network, as opposed to a directory.
func IsBucket(location string) bool {
	return strings.HasPrefix(location, S3Prefix) || strings.HasPrefix(location, GCSPrefix) ||
		strings.HasPrefix(location, AzurePrefix)
}

// remote is a store that is reached over the network.
type remote interface {
	Store
	// OnLoopback reports whether the endpoint is a loopback address.
	OnLoopback() bool
}

// openBucket sends no request. The store is valid only if the error is nil.
func openBucket(location string) (remote, error) {
	switch {
	case strings.HasPrefix(location, S3Prefix):
		return NewS3(location)
	case strings.HasPrefix(location, GCSPrefix):
		return NewGCS(location)
	case strings.HasPrefix(location, AzurePrefix):
		return NewAzure(location)
	}
	return nil, errors.New("the location names an unknown kind of store")
}

// CheckLocation validates a location as Open does, without sending requests or creating a directory.
func CheckLocation(location string) error {
	if _, simulated := substitutes.Load(location); simulated { // It must not depend on this machine's configuration.
		return nil
	}
	if IsBucket(location) {
		_, err := openBucket(location)
		return err
	}
	// As a directory, a connection string would be created, and shown in messages with its secret.
	lower := strings.ToLower(location)
	if strings.Contains(lower, "accountkey=") || strings.Contains(lower, "sharedaccesssignature=") {
		return fmt.Errorf("the location must be %s or a directory; set a connection string in %s", BucketForms, azureConnectionVariable)
	}
	// A location with a scheme is a mistyped bucket URL, not a directory. A single letter is allowed, because it is a
	// drive on Windows.
	scheme, rest, found := strings.Cut(location, ":/")
	if found && len(scheme) > 1 && !strings.ContainsAny(scheme, `/\`) {
		typed := scheme + ":/"
		if strings.HasPrefix(rest, "/") {
			typed += "/"
		}
		return fmt.Errorf("the location must be %s or a directory, not %s", BucketForms, typed)
	}
	return nil
}

// substitutes has the stores of Substitute, by their locations.
var substitutes sync.Map

// Substitute makes Open return store for location, until undo is called. Only simulations call it, so that the real
// commands reach a store in memory.
func Substitute(location string, store Store) (undo func()) {
	substitutes.Store(location, store)
	return func() { substitutes.Delete(location) }
}

// Open returns the store at location, which is one of BucketForms or a local directory. local reports whether only
// processes on this machine can reach the store.
func Open(location string) (store Store, local bool, err error) {
	if err := CheckLocation(location); err != nil {
		return nil, false, err
	}
	if simulated, found := substitutes.Load(location); found {
		return simulated.(Store), false, nil
	}
	if !IsBucket(location) {
		store, err = NewDir(disk.OS(), location)
		return store, true, err
	}
	s, err := openBucket(location)
	if err != nil {
		return nil, false, err
	}
	return s, s.OnLoopback(), nil
}
