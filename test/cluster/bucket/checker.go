package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"ottla/internal/cluster/objects"
)

const (
	// listMax is the page size of a listing.
	listMax = 1000
	// copyBytes is how much of a file is in memory at a time.
	copyBytes = 4 << 20

	brokersPrefix, partsPrefix = "b/", "part/"
)

// checker holds the state of one check. Brokers may use the store concurrently, so the checker considers only the log
// up to the newest position in its listing.
type checker struct {
	store  objects.Store
	out    *output // nil if the directory is not exported
	tree   *tree
	faults []string

	objects   map[string]int64 // sizes by object name
	positions []uint64         // the existing log positions, ascending
	brokers   []broker

	last   uint64 // the newest log position
	newest head
	base   checkpoint          // the checkpoint that the newest log object refers to
	needed map[string]struct{} // the names of referenced objects
	// broken is set once a change could not be applied. Later changes are then skipped, because the state of the
	// directory is unknown.
	broken   bool
	unneeded []string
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
	c.objects, c.needed, c.tree = map[string]int64{}, map[string]struct{}{}, newTree()
	// List the objects in b/ and part/ before the log. Running brokers keep writing them, so a later listing could
	// refer to an epoch or position that is newer than the listed log.
	for _, prefix := range []string{brokersPrefix, partsPrefix} {
		if err := c.list(ctx, prefix); err != nil {
			return err
		}
	}
	if err := c.readBrokers(ctx); err != nil {
		return err
	}
	if err := c.list(ctx, ""); err != nil {
		return err
	}
	slices.Sort(c.positions)
	if len(c.positions) > 0 {
		c.last = c.positions[len(c.positions)-1]
		var err error
		if c.newest, _, err = c.readObject(ctx, c.last); err != nil {
			return c.note(position(c.last), err) // all other checks depend on this object
		}
	}
	for _, step := range []func(context.Context) error{c.checkBase, c.checkLog, c.checkIDs} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if _, there := c.tree.root.children["import-unfinished"]; there {
		_ = c.note("import-unfinished", faultf("an import was interrupted: no broker serves this directory"))
	}
	c.checkBrokers()
	c.checkUnneeded()
	return nil
}

func (c *checker) list(ctx context.Context, prefix string) error {
	for after := ""; ; {
		list, err := c.store.List(ctx, prefix, after, listMax)
		if err != nil || len(list) == 0 {
			return err
		}
		for _, o := range list {
			if after = o.Name; prefix == "" && (strings.HasPrefix(after, brokersPrefix) || strings.HasPrefix(after, partsPrefix)) {
				continue
			}
			n, err := parseName(o.Name)
			if err := c.note("name", err); err != nil {
				return err
			}
			if err != nil {
				continue
			}
			if c.objects[o.Name] = o.Size; n.kind == "log" {
				c.positions = append(c.positions, n.n)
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
var standaloneKinds = []string{"b", "id", "drain", "secret"}

// checkUnneeded checks the unreferenced objects. Most are harmless: they await deletion, or belong to a commit or
// checkpoint in progress.
func (c *checker) checkUnneeded() {
	for object := range c.objects {
		n, _ := parseName(object)
		if _, needed := c.needed[object]; needed || slices.Contains(standaloneKinds, n.kind) {
			continue
		}
		c.unneeded = append(c.unneeded, object)
		switch {
		case n.epoch > c.newest.Epoch:
			_ = c.note(object, faultf("the log ends with epoch %d", c.newest.Epoch))
		case n.kind == "part" && n.n > c.last+1:
			_ = c.note(object, faultf("the log ends at position %d", c.last))
		}
	}
	slices.Sort(c.unneeded)
}
