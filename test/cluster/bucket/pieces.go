package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

const (
	blockBytesMax = 1 << 20
	listBytesMax  = 4 << 20
	// copyBytes is how much of a file is in memory at a time.
	copyBytes = 4 << 20
)

// piece is a range of a file's bytes in a data object, or of the bytes that a list of such pieces describes.
type piece struct {
	Object            string
	At, Bytes         int64
	Block, Skip, Rest int64
	List, From        int64
}

// validate checks the rules for a piece that do not depend on its object.
func (p piece) validate() error {
	const numberMax = 1 << 56 // keeps all sums from overflowing
	switch {
	case min(p.At, p.Bytes-1, p.Block, p.Skip, p.Rest, p.List, p.From) < 0, max(p.At, p.Bytes, p.From) > numberMax,
		p.Block > blockBytesMax, p.List > listBytesMax, p.Skip > p.At, p.Block > 0 && max(p.Skip, p.Rest) >= p.Block:
		return faultf("a piece has a field out of range: %+v", p)
	case p.Block == 0 && max(p.Skip, p.Rest, p.List) > 0,
		p.List > 0 && max(p.Skip, p.Rest) > 0,
		p.List == 0 && p.From > 0:
		return faultf("a piece has fields that exclude each other: %+v", p)
	}
	return nil
}

// readPiece verifies a piece of a checkpoint, and passes its bytes to use, in order.
func (c *volumeChecker) readPiece(ctx context.Context, p piece, use func([]byte) error) error {
	if err := p.validate(); err != nil {
		return err
	}
	if p.Block > 0 && c.base.Format == 1 {
		return faultf("a checkpoint of format 1 has a piece with blocks")
	}
	if p.List == 0 {
		return c.readRun(ctx, p, use)
	}
	c.lists++
	var text []byte
	err := c.readRun(ctx, piece{Object: p.Object, At: p.At, Bytes: p.List, Block: p.Block}, func(b []byte) error {
		text = append(text, b...)
		return nil
	})
	if err != nil {
		return err
	}
	var list []piece
	if err := decodeStrictly(text, &list); err != nil {
		return fmt.Errorf("the list in %s: %w", p.Object, err)
	}
	// relative to the start of the next piece of the list
	from := p.From
	to := p.From + p.Bytes
	for _, q := range list {
		err := q.validate()
		switch {
		case err != nil:
		case q.List > 0:
			err = faultf("a list contains a list")
		case from < q.Bytes && to > 0:
			err = c.readRun(ctx, q, window(from, to, use))
		}
		if err != nil {
			return fmt.Errorf("the list in %s: %w", p.Object, err)
		}
		from = max(from-q.Bytes, 0)
		to = max(to-q.Bytes, 0)
	}
	if to > 0 {
		return faultf("the list in %s is %d bytes too short", p.Object, to)
	}
	return nil
}

// window returns a function that takes a stream of bytes, and passes those between two offsets to use.
func window(from, to int64, use func([]byte) error) func([]byte) error {
	return func(b []byte) error {
		n := int64(len(b))
		b = b[min(from, n):min(to, n)]
		from = max(from-n, 0)
		to = max(to-n, 0)
		return use(b)
	}
}

// readRun is readPiece for a valid piece that is not a list.
func (c *volumeChecker) readRun(ctx context.Context, p piece, use func([]byte) error) error {
	n, err := parseName(p.Object)
	if err != nil || n.kind != "data" {
		return faultf("a piece refers to %q, which is not a data object", p.Object)
	}
	if !c.descendsFrom(n.volume) {
		return faultf("a piece refers to %s, but volume %d is not an ancestor", p.Object, n.volume)
	}
	size, err := c.need(ctx, p.Object)
	if err != nil {
		return err
	}
	format := 1
	stored := p.Skip + p.Bytes + p.Rest
	step := int64(copyBytes)
	if p.Block > 0 {
		format = 2
		stored += crc32.Size * ((stored + p.Block - 1) / p.Block)
		step -= step % (p.Block + crc32.Size)
	}
	c.uses[objectUse{n, format}] = struct{}{}
	c.pieces[format]++
	at := p.At - p.Skip
	end := p.At - p.Skip + stored
	if end > size {
		return faultf("a piece is out of range: %d bytes at offset %d of %s, which has %d bytes", stored, at, p.Object, size)
	}
	if p.Block == 0 && c.out == nil {
		return nil // The bytes have no checksum, and no use.
	}
	for use = window(p.Skip, p.Skip+p.Bytes, use); at < end; at += step {
		data, err := c.get(ctx, p.Object, at, min(end-at, step))
		if err == nil && int64(len(data)) != min(end-at, step) {
			err = faultf("the object is truncated")
		}
		if err == nil && p.Block > 0 {
			data, err = unblock(p.Object, at, int(p.Block), data)
		}
		if err == nil {
			err = use(data)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.Object, err)
		}
	}
	return nil
}

// unblock verifies consecutive blocks that start at the offset at of an object, and returns their content.
func unblock(object string, at int64, blockBytes int, blocks []byte) ([]byte, error) {
	content := make([]byte, 0, len(blocks))
	for len(blocks) > 0 {
		n := min(blockBytes, len(blocks)-crc32.Size)
		if blockSum(object, at, blocks[:n]) != binary.BigEndian.Uint32(blocks[n:]) {
			return nil, faultf("checksum mismatch in the block at offset %d", at)
		}
		content = append(content, blocks[:n]...)
		blocks = blocks[n+crc32.Size:]
		at += int64(n + crc32.Size)
	}
	return content, nil
}

func blockSum(object string, at int64, content []byte) uint32 {
	place := binary.BigEndian.AppendUint64([]byte(object), uint64(at))
	return crc32.Update(crc32.Checksum(place, castagnoli), castagnoli, content)
}

// objectUse records that a data object or a checkpoint was read in a format.
type objectUse struct {
	object name
	format int
}

// checkFormats checks that each object was read in the format of the epoch that wrote it.
func (c *checker) checkFormats() {
	for u := range c.uses {
		if v := c.volumes[u.object.volume]; v != nil && !v.broken && v.formats[u.object.epoch] != u.format {
			_ = c.note(u.object.String(), faultf("the object is used in format %d, but the log has no epoch %d of that format", u.format, u.object.epoch))
		}
	}
}
