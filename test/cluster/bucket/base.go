package main

import (
	"context"
	"fmt"
)

// checkBase reads the checkpoint that the newest log object refers to, and adds the checkpoint's directories and files
// to c.tree.
func (c *volumeChecker) checkBase(ctx context.Context) error {
	object := c.newest.Base
	if object == "" {
		return nil
	}
	if err := c.readBase(ctx, object); err != nil {
		c.broken = true
		return c.note(object, err)
	}
	for _, dir := range c.base.Dirs {
		err := c.tree.makeDir(dir)
		if err == nil && c.out != nil {
			err = c.out.apply(change{kind: makeDir, name: dir}, "")
		}
		if err := c.note(object, err); err != nil {
			return err
		}
	}
	for _, f := range c.base.Files {
		if err := c.note(fmt.Sprintf("%s: %s", object, f.Name), c.checkFile(ctx, f)); err != nil {
			return err
		}
	}
	return nil
}

// readBase sets c.base, and compares it with the newest head.
func (c *volumeChecker) readBase(ctx context.Context, object string) error {
	n, err := parseName(object)
	if err != nil {
		return err
	}
	if _, err := c.need(ctx, object); err != nil {
		return err
	}
	text, err := c.getSealed(ctx, object)
	if err != nil {
		return err
	}
	b := &c.base
	if err := decodeJSON(text, b, &b.Format, 1, 2); err != nil {
		return err
	}
	c.uses[objectUse{n, b.Format}] = struct{}{}
	if n.volume != c.number { // The checkpoint is inherited.
		b.Covered = 0
		b.Fences = nil
		b.Children = nil
	}
	switch {
	case b.Format == 1 && (b.Modulus != 0 || b.Children != nil):
		return errNewFields
	case b.Covered != c.newest.Covered:
		return faultf("the checkpoint covers position %d, but the log expects %d", b.Covered, c.newest.Covered)
	case max(b.Modulus, 1) != c.newest.modulus():
		return faultf("the checkpoint has modulus %d, but the log expects %d", b.Modulus, c.newest.modulus())
	}
	return nil
}

// checkFile checks that the store contains every byte range of a file that the checkpoint lists. It adds the file to
// c.tree, and copies its content to the output directory, if there is one.
func (c *volumeChecker) checkFile(ctx context.Context, f savedFile) error {
	if err := c.tree.makeFile(f.Name, f.ID, f.Size); err != nil {
		return err
	}
	if c.out != nil {
		if err := c.out.apply(change{kind: makeFile, name: f.Name}, ""); err != nil {
			return err
		}
	}
	at := int64(0)
	for _, p := range f.Pieces {
		to := at
		err := c.readPiece(ctx, p, func(data []byte) (err error) {
			if c.out != nil {
				err = c.out.write(f.Name, data, to)
			}
			to += int64(len(data))
			return err
		})
		if err != nil {
			return err
		}
		at += p.Bytes
	}
	if at != f.Size {
		return faultf("the pieces have %d of %d bytes", at, f.Size)
	}
	return nil
}
