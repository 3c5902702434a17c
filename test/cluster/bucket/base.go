package main

import (
	"context"
	"fmt"
)

// checkBase reads the checkpoint that the newest log object refers to, and adds the checkpoint's directories and files
// to c.tree.
func (c *checker) checkBase(ctx context.Context) error {
	object := c.newest.Base
	if object == "" {
		return nil
	}
	_, err := c.need(ctx, object)
	var text []byte
	if err == nil {
		text, err = c.getSealed(ctx, object)
	}
	if err == nil {
		err = decodeJSON(text, &c.base, &c.base.Format)
	}
	if err == nil && c.base.Covered != c.newest.Covered {
		err = faultf("the checkpoint covers position %d, but the log expects %d", c.base.Covered, c.newest.Covered)
	}
	if err != nil {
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

// checkFile checks that the store contains every byte range of a file that the checkpoint lists. It adds the file to
// c.tree, and copies its content to the output directory, if there is one.
func (c *checker) checkFile(ctx context.Context, f savedFile) error {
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
		n, err := parseName(p.Object)
		if err != nil || n.kind != "data" {
			return faultf("a piece refers to %q, which is not a data object", p.Object)
		}
		size, err := c.need(ctx, p.Object)
		if err != nil {
			return err
		}
		if p.At < 0 || p.Bytes <= 0 || p.At > size-p.Bytes {
			return faultf("a piece is out of range: %d bytes at offset %d of %s, which has %d bytes", p.Bytes, p.At, p.Object, size)
		}
		if err := c.copyPiece(ctx, f.Name, p, at); err != nil {
			return err
		}
		at += p.Bytes
	}
	if at != f.Size {
		return faultf("the pieces have %d of %d bytes", at, f.Size)
	}
	return nil
}

func (c *checker) copyPiece(ctx context.Context, file string, p piece, to int64) error {
	if c.out == nil {
		return nil
	}
	for done := int64(0); done < p.Bytes; {
		data, err := c.get(ctx, p.Object, p.At+done, min(p.Bytes-done, copyBytes))
		if err != nil {
			return err
		}
		if len(data) == 0 {
			return faultf("%s is truncated", p.Object)
		}
		if err := c.out.write(file, data, to+done); err != nil {
			return err
		}
		done += int64(len(data))
	}
	return nil
}
