package objects

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"ottla/internal/base/fanout"
)

// ErrUnfit is returned if a store does not provide the guarantees that the Store interface requires.
var ErrUnfit = errors.New("the store cannot be shared by brokers")

// fitStores lists the stores that are known to work, for error messages.
const fitStores = "use a supported store: AWS S3, Google Cloud Storage (gs://), Azure Blob Storage (azblob://), Cloudflare R2, SeaweedFS (March 2026 or later), versitygw, or a directory if all brokers run on one machine; for MinIO, see the manual"

const (
	// Check creates checkRounds objects concurrently, each with checkCreates racing requests.
	checkRounds  = 6
	checkCreates = 8
	// orderSample is how many objects CheckReads lists.
	orderSample = 100
	// cleanUpMax is how long Check tries to delete its objects.
	cleanUpMax = 5 * time.Second
)

// checkPrefix starts the names of the test objects, except those of Probe. Readers of a store ignore them.
const checkPrefix = "check/"

// newCheckName returns a random name for a test object: checkPrefix and 16 hexadecimal digits.
func newCheckName() string { return fmt.Sprintf("%s%016x", checkPrefix, rand.Uint64()) }

// expiring is implemented by stores whose lifecycle rules can delete objects.
type expiring interface {
	// expiry describes the lifecycle rule that will delete objects written by this process. It returns "" if no such
	// rule is known.
	expiry() string
}

func expiryOf(s Store) string {
	if e, ok := s.(expiring); ok {
		return e.expiry()
	}
	return ""
}

// Check verifies the guarantees that a cluster relies on: only one of several racing creates succeeds, a new object can
// be read and listed immediately, listings are sorted, Put replaces an object, and no lifecycle rule expires objects.
// It takes five round trips. Requests are retried, because the store may be starting at the same time as the brokers.
func Check(ctx context.Context, s Store) error {
	// The names differ only in their last two digits, so that one prefix lists them all.
	name := newCheckName()
	c := checker{store: Retrying(s), prefix: name[:len(name)-2]}
	for i := range checkRounds + 1 {
		c.names = append(c.names, fmt.Sprintf("%s%02x", c.prefix, i))
	}
	err := c.run(ctx)
	if err != nil && !c.created {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, cleanUpMax)
	defer cancel()
	deleteErr := c.store.Delete(limited, c.names)
	if err != nil {
		return err
	}
	// The settings come last, because Azure reveals soft delete in its response to a deletion.
	if rule := checkSettings(ctx, s); rule != "" {
		return fmt.Errorf("%w: a lifecycle rule of the bucket expires its objects (%s), which would lose data; remove the rule, or use a prefix that it does not cover", ErrUnfit, rule)
	}
	// Ignore most failures to delete the test objects, which are small and harmless. But report a permanent rejection,
	// because brokers would then be unable to delete obsolete data too.
	if isRefusal(deleteErr) {
		return deleteErr
	}
	return nil
}

// CheckReads is the part of Check that needs no write permission. It verifies that the store responds and lists its
// first objects in order. It compares only names of lowercase letters, digits and slashes, because some stores sort
// other names as a file system does.
func CheckReads(ctx context.Context, s Store) error {
	page, err := Retrying(s).List(ctx, "", "", orderSample)
	isForeign := func(o Object) bool { return strings.Trim(o.Name, "/0123456789abcdefghijklmnopqrstuvwxyz") != "" }
	page = slices.DeleteFunc(page, isForeign)
	if err == nil && !slices.IsSortedFunc(page, func(a, b Object) int { return strings.Compare(a.Name, b.Name) }) {
		return unfit(unordered)
	}
	return err
}

// checker is the state of one call of Check.
type checker struct {
	store   Store
	prefix  string
	names   []string // the names of the test objects, sorted
	created bool     // the store has accepted a create, so there are objects to delete
}

func unfit(format string, args ...any) error {
	return fmt.Errorf("%w: %s; %s", ErrUnfit, fmt.Sprintf(format, args...), fitStores)
}

// run tests in three stages: racing creates, reads of their results, and listings along with a replacement.
func (c *checker) run(ctx context.Context) error {
	// Write the object in the middle of the name order last. This exposes a store that sorts its listings by creation
	// time, in either direction.
	late := c.names[checkRounds/2]
	raced := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return name == late })
	winners := make([][]byte, len(raced))
	errs := fanout.All(len(raced), len(raced), func(i int) (err error) {
		winners[i], err = c.race(ctx, raced[i])
		return err
	})
	c.created = slices.ContainsFunc(errs, func(err error) bool { return err == nil || errors.Is(err, ErrUnfit) })
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	put := []byte("put")
	steps := []func() error{
		func() error { return c.store.Put(ctx, late, put) },
		func() error { return c.createTaken(ctx, raced[1]) },
		func() error { return c.readMissing(ctx, c.prefix+"ff") },
	}
	for i := range raced {
		steps = append(steps, func() error { return c.read(ctx, raced[i], winners[i]) })
	}
	if err := runAll(steps...); err != nil {
		return err
	}
	return runAll(
		func() error { return c.list(ctx, "", len(c.names)+1, c.names) },
		func() error { return c.list(ctx, "", 1, c.names[:1]) },
		func() error { return c.list(ctx, c.names[1], 2, c.names[2:4]) },
		func() error { return c.read(ctx, late, put) },
		func() error {
			// A store that allows one write per second to an object rejects this at first, but accepts a retry.
			if err := c.store.Put(ctx, raced[0], put); err != nil {
				return err
			}
			return c.read(ctx, raced[0], put)
		},
	)
}

const (
	ignoresCondition = "the store ignores the If-None-Match header (on Google, ifGenerationMatch), which brokers need to agree on the owner of the data"
	unordered        = "the store does not list objects in name order, which brokers need to find the newest data"
)

// race sends concurrent creates for one name, and returns the content of the one that succeeded. It returns nil if the
// winner's response was lost and its retry found the name taken.
func (c *checker) race(ctx context.Context, name string) (winner []byte, err error) {
	content := func(i int) []byte { return fmt.Appendf(nil, "request %d", i) }
	winners := 0
	create := func(i int) error { return c.store.Create(ctx, name, content(i)) }
	for i, err := range fanout.All(checkCreates, checkCreates, create) {
		if err == nil {
			winner = content(i)
			winners++
		} else if !errors.Is(err, fs.ErrExist) {
			return nil, err
		}
	}
	if winners > 1 {
		return nil, unfit("%d of %d concurrent requests succeeded in creating the same object: %s",
			winners, checkCreates, ignoresCondition)
	}
	return winner, nil
}

func (c *checker) createTaken(ctx context.Context, name string) error {
	switch err := c.store.Create(ctx, name, []byte("too late")); {
	case err == nil:
		return unfit("a request to create an existing object succeeded: %s", ignoresCondition)
	case !errors.Is(err, fs.ErrExist):
		return err
	}
	return nil
}

// read checks that an object exists, and has the wanted content unless that is nil.
func (c *checker) read(ctx context.Context, name string, want []byte) error {
	got, err := c.store.Get(ctx, name, 0, -1)
	if errors.Is(err, fs.ErrNotExist) || (err == nil && want != nil && !bytes.Equal(got, want)) {
		return unfit("a read does not return the object that was just written")
	}
	return err
}

// readMissing checks that reading a missing object returns fs.ErrNotExist. The serving broker relies on this: it
// confirms that it has not been replaced by checking that the next object of its log does not exist.
func (c *checker) readMissing(ctx context.Context, name string) error {
	switch _, err := c.store.Get(ctx, name, 0, 0); {
	case err == nil:
		return unfit("a read returns an object that does not exist")
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return nil
}

func (c *checker) list(ctx context.Context, after string, limit int, want []string) error {
	got, err := c.store.List(ctx, c.prefix, after, limit)
	switch {
	case err != nil:
		return err
	case len(got) < len(want):
		return unfit("a listing omits objects that were just written")
	case !slices.EqualFunc(got, want, func(o Object, name string) bool { return o.Name == name }):
		return unfit(unordered)
	}
	return nil
}

// runAll runs the steps concurrently, and returns the error of the first one that failed.
func runAll(steps ...func() error) error {
	errs := fanout.All(len(steps), len(steps), func(i int) error { return steps[i]() })
	return cmp.Or(errs...)
}
