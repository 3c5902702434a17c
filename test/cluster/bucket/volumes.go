package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// volumesMax is the highest modulus.
const volumesMax = 256

// volumeChecker holds the state of the check of one volume.
type volumeChecker struct {
	*checker
	number uint64
	parent *volumeChecker // nil unless a split has created the volume
	out    *output        // nil if the directory is not exported
	tree   *tree

	positions     []uint64 // the existing log positions, ascending
	last          uint64   // the newest log position
	first, newest head
	formats       map[uint64]int    // by epoch
	base          checkpoint        // the checkpoint that the newest log object refers to
	changed       bool              // whether the log has changes after that checkpoint
	logIDs        map[string]bool   // those of all heads, including ""
	void          map[string]string // the table of each log id that a head lists as void
	rows          []row             // all that the database has of the newest log id
	rowsApplied   int
	missing       mark // that of the last commit
	// broken is set once a change could not be applied. Later changes are then skipped, because the state of the
	// directory is unknown.
	broken bool
}

func (c *volumeChecker) String() string { return fmt.Sprint("volume ", c.number) }

// descendsFrom reports whether the given volume is this one or one of its ancestors.
func (c *volumeChecker) descendsFrom(number uint64) bool {
	return c != nil && (c.number == number || c.parent.descendsFrom(number))
}

// checkVolumes checks volume 0, the volumes that were imported with it, and all their descendants.
func (c *checker) checkVolumes(ctx context.Context) error {
	for n := uint64(0); n == 0 || n < c.volumes[0].first.modulus(); n++ {
		if err := c.checkVolume(ctx, n, nil); err != nil {
			return err
		}
	}
	return nil
}

// checkVolume checks a volume and then its children. In this order, a concurrent split is seen whole or not at all.
func (c *checker) checkVolume(ctx context.Context, number uint64, parent *volumeChecker) error {
	v := &volumeChecker{
		checker: c,
		number:  number,
		parent:  parent,
		tree:    newTree(),
		formats: map[uint64]int{},
		logIDs:  map[string]bool{},
		void:    map[string]string{},
	}
	if number >= volumesMax || c.volumes[number] != nil {
		return c.note(v.String(), faultf("the volume is listed twice, or its number is too high"))
	}
	c.volumes[number] = v
	if err := v.findEnd(ctx); err != nil {
		v.broken = true
		return c.note(v.String(), err) // All other checks depend on this object.
	}
	v.out = c.export
	if v.out != nil && (number > 0 || v.newest.modulus() > 1) {
		var err error
		if v.out, err = v.out.below(fmt.Sprint("volume_", number)); err != nil {
			return err
		}
	}
	if err := v.checkBase(ctx); err != nil {
		return err
	}
	if err := v.checkLog(ctx); err != nil {
		return err
	}
	if err := v.checkRows(); err != nil {
		return err
	}
	if err := v.checkTable(ctx); err != nil {
		return err
	}
	if _, there := v.tree.root.children["import-unfinished"]; there {
		_ = c.note("import-unfinished", faultf("an import was interrupted: no broker serves this directory"))
	}
	for _, child := range v.base.Children {
		if err := c.checkVolume(ctx, child, v); err != nil {
			return err
		}
	}
	return nil
}

// findNewest lists the log, and reads its newest head.
func (c *volumeChecker) findNewest(ctx context.Context) error {
	log, err := c.list(ctx, volumePrefix(c.number)+"log/")
	if err != nil {
		return err
	}
	for _, n := range slices.Backward(log) {
		c.positions = append(c.positions, n.n)
		c.last = n.n
	}
	switch {
	case len(log) > 0:
		h, _, err := c.readObject(ctx, c.last)
		if err != nil {
			return fmt.Errorf("%s: %w", c.position(c.last), err)
		}
		c.newest = h
	case c.parent != nil && !c.parent.changed: // The split is unfinished.
		c.newest = head{
			Format:  2,
			level:   c.parent.newest.level,
			Base:    c.parent.newest.Base,
			Modulus: c.parent.newest.Modulus,
		}
		c.first = c.newest
	case c.number > 0:
		return faultf("the log is missing")
	}
	return nil
}

// checkFirst checks the head at position 1.
func (c *volumeChecker) checkFirst(h head) error {
	c.first = h
	base, err := parseName(h.Base)
	basedOnParent := c.parent != nil && err == nil && base.kind == "base" && base.volume == c.parent.number
	switch {
	case !h.Fence || h.Epoch != 1 || h.Covered != 0 || len(h.Parts) > 0:
		return faultf("the log does not start with a fence of epoch 1")
	case c.number > 0 && h.Format != 2:
		return faultf("only volume 0 can have format 1")
	case c.parent == nil && h.Base != "":
		return faultf("the volume has no parent, but starts with checkpoint %s", h.Base)
	case c.parent != nil && (h.Owner != 0 || !basedOnParent):
		return faultf("a child must start with a vacant fence that names a checkpoint of %s", c.parent)
	case h.level == 3 && (h.Database != "" || h.Void != nil):
		return faultf("a log at level 3 starts with an open tail, or a void sequence")
	case h.Row != mark{}:
		return faultf("the log starts with %s", h.Row)
	case c.parent != nil && h.level < 3 && !c.parent.broken && !c.parent.logIDs[h.Database]:
		return faultf("a child starts with log id %q, which %s never had", h.Database, c.parent)
	}
	return nil
}

// readGrowth returns the chain of moduli, starting with 1.
func (c *checker) readGrowth(ctx context.Context) ([]uint64, error) {
	steps, err := c.list(ctx, "grow/")
	if err != nil {
		return nil, err
	}
	chain := []uint64{1}
	for step := (name{kind: "grow", n: 1}); slices.Contains(steps, step); step.n = chain[len(chain)-1] {
		var g struct {
			Format  int
			Volumes uint64
		}
		text, err := c.getSealed(ctx, step.String())
		if err == nil {
			err = decodeJSON(text, &g, &g.Format, 2)
		}
		if err == nil && (g.Volumes <= step.n || g.Volumes%step.n != 0 || g.Volumes > volumesMax) {
			err = faultf("%d volumes cannot follow %d", g.Volumes, step.n)
		}
		if err != nil {
			return chain, c.note(step.String(), err)
		}
		chain = append(chain, g.Volumes)
	}
	for _, step := range steps {
		if !slices.Contains(chain, step.n) {
			_ = c.note(step.String(), faultf("the object is not part of the chain %v", chain))
		}
	}
	return chain, nil
}

// checkShares checks that the volumes follow the chain of moduli, and that each partition is in exactly one of them. It
// reads the chain after the logs, so the chain includes every split that they show.
func (c *checker) checkShares(ctx context.Context) error {
	chain, err := c.readGrowth(ctx)
	if err != nil {
		return err
	}
	// Each modulus of the chain divides the last one, so higher partition numbers repeat this pattern.
	holders := make([][]uint64, chain[len(chain)-1])
	for _, number := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[number]
		for p := number; p < uint64(len(holders)); p += v.newest.modulus() {
			holders[p] = append(holders[p], number)
		}
		_ = c.note(v.String(), v.checkSplits(chain))
	}
	if p := slices.IndexFunc(holders, func(volumes []uint64) bool { return len(volumes) != 1 }); p >= 0 {
		_ = c.note("volumes", faultf("partition number %d is in the volumes %v, want exactly one", p, holders[p]))
	}
	return nil
}

// checkSplits compares the volume's moduli and children with the chain.
func (c *volumeChecker) checkSplits(chain []uint64) error {
	from := slices.Index(chain, c.first.modulus())
	to := slices.Index(chain, c.newest.modulus())
	switch {
	case c.broken:
		return nil // The fault is reported, and the moduli may be unknown.
	case from < 0 || to < from:
		return faultf("the modulus went from %d to %d, but the chain is %v",
			c.first.modulus(), c.newest.modulus(), chain)
	case c.number >= chain[from], from > 1 && c.number < chain[from-1]:
		return faultf("the volume cannot start with modulus %d; if its log is missing, it was lost", chain[from])
	}
	var children []uint64
	for i := from; i < to; i++ {
		for n := c.number + chain[i]; n < chain[i+1]; n += chain[i] {
			children = append(children, n)
		}
	}
	if !slices.Equal(children, c.base.Children) {
		return faultf("the children are %v, want %v", c.base.Children, children)
	}
	return nil
}
