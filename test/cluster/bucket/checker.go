package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"ottla/internal/cluster/objects"
)

// listMax is the page size of a listing.
const listMax = 1000

// checker holds the state of one check. Brokers may use the store concurrently, so the checker considers each log only
// up to the newest position in its listing.
type checker struct {
	store  objects.Store
	export *output // nil if the directories are not exported
	table  table   // nil without a database
	faults []string

	objects map[string]int64 // sizes by object name
	brokers []broker
	volumes map[uint64]*volumeChecker

	needed   map[string]struct{} // the names of referenced objects
	unneeded []string
	uses     map[objectUse]struct{}
	pieces   [3]int // the number of pieces that were read, by format
	lists    int
}

// note records err and returns nil if err is a fault. It returns any other error unchanged.
func (c *checker) note(where string, err error) error {
	var f fault
	if errors.As(err, &f) {
		c.faults = append(c.faults, fmt.Sprintf("%s: %v", where, err))
		return nil
	}
	return err
}

const errMissing = fault("the object is missing")

// get reads an object; a missing one is a fault.
func (c *checker) get(ctx context.Context, object string, at, n int64) ([]byte, error) {
	data, err := c.store.Get(ctx, object, at, n)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errMissing
	}
	return data, err
}

// getSealed reads a whole object that ends with a checksum.
func (c *checker) getSealed(ctx context.Context, object string) ([]byte, error) {
	data, err := c.get(ctx, object, 0, -1)
	if err != nil {
		return nil, err
	}
	return unseal(data)
}

func (c *checker) run(ctx context.Context) error {
	c.objects = map[string]int64{}
	c.needed = map[string]struct{}{}
	c.volumes = map[uint64]*volumeChecker{}
	c.uses = map[objectUse]struct{}{}
	// Each log is listed again after this listing, and after the brokers were read. Otherwise, running brokers could
	// write objects of an epoch or position that is newer than the listed log.
	if _, err := c.list(ctx, ""); err != nil {
		return err
	}
	steps := []func(context.Context) error{c.readBrokers, c.checkVolumes, c.checkShares, c.checkIDs, c.checkGone}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	c.checkFormats()
	if v := c.volumes[0]; v.broken && v.newest.Format == 0 {
		return nil // The remaining checks would only repeat that the newest head is unknown.
	}
	c.checkBrokers()
	c.checkUnneeded()
	return nil
}

// list adds the objects with a prefix to c.objects, and returns their names. Only the listing of the whole store
// reports invalid names.
func (c *checker) list(ctx context.Context, prefix string) (names []name, err error) {
	for after := ""; ; {
		list, err := c.store.List(ctx, prefix, after, listMax)
		if err != nil || len(list) == 0 {
			return names, err
		}
		for _, o := range list {
			after = o.Name
			if path.Base(o.Name) == "probe" {
				continue // A broker has tested whether it can create objects here, and has not yet deleted this one.
			}
			if n, err := parseName(o.Name); err == nil {
				c.objects[o.Name] = o.Size
				names = append(names, n)
			} else if prefix == "" {
				_ = c.note("name", err)
			}
		}
	}
}

// need marks an object as referenced, and returns its size.
func (c *checker) need(ctx context.Context, object string) (int64, error) {
	c.needed[object] = struct{}{}
	if size, listed := c.objects[object]; listed {
		return size, nil
	}
	list, err := c.store.List(ctx, object, "", 1) // the object may be newer than the listing
	if err == nil && (len(list) == 0 || list[0].Name != object) {
		err = faultf("%s is missing", object)
	}
	if err != nil {
		return 0, err
	}
	c.objects[object] = list[0].Size
	return list[0].Size, nil
}

// standaloneKinds are the kinds of objects that hold no part of the data directory, so neither the log nor a checkpoint
// refers to them.
var standaloneKinds = []string{"b", "id", "drain", "secret", "grow", "level", "gone", "void", "losses.txt"}

// checkUnneeded checks the unreferenced objects. Most are harmless: they await deletion, or belong to a commit or
// checkpoint in progress.
func (c *checker) checkUnneeded() {
	for object := range c.objects {
		n, _ := parseName(object)
		if _, needed := c.needed[object]; needed || slices.Contains(standaloneKinds, n.kind) {
			continue
		}
		c.unneeded = append(c.unneeded, object)
		switch v := c.volumes[n.volume]; {
		case v == nil:
			_ = c.note(object, faultf("no split or import has created volume %d", n.volume))
		case n.epoch > v.newest.Epoch:
			_ = c.note(object, faultf("the log ends with epoch %d", v.newest.Epoch))
		case n.kind == "part" && n.n > v.last+1:
			_ = c.note(object, faultf("the log ends at position %d", v.last))
		}
	}
	slices.Sort(c.unneeded)
}
